//! The messages between the groups of a host, its accounts and its rooms. Each is JSON in an internal element.

use crate::stored;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, Event, Key};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Stanza, ns};

/// A value that travels in an element.
pub(crate) trait Message: Serialize + DeserializeOwned {
    /// The name of the element.
    const NAME: &str;

    /// The element with this value.
    fn to_element(&self) -> Element {
        // JSON leaves these two as they are, but XML does not allow them.
        let text = serde_json::to_string(self).unwrap_or_default();
        let text = text.replace('\u{fffe}', "\\ufffe").replace('\u{ffff}', "\\uffff");
        ElementBuilder::new(Self::NAME, ns::STENTOR_GROUPS).text(&text).build()
    }

    /// A request with this value.
    fn to_iq(&self) -> Stanza {
        let mut stanza = Stanza::iq(IqType::Set, Self::NAME);
        stanza.push(&self.to_element());
        stanza
    }

    /// Sends the value to an entity, in the name of the server. It may be lost.
    fn send(&self, to: Key, effects: &mut Effects) {
        let mut stanza = self.to_iq();
        stanza.set_from(Some(to.jid().to_domain().to_jid()));
        stanza.set_to(Some(to.jid().to_jid()));
        effects.send(to, Event::Relay(stanza));
    }

    /// True if a stanza carries such a value. An error may only quote one.
    fn is_in(stanza: &Stanza) -> bool {
        !stanza.is_error() && stanza.has_child(Self::NAME, ns::STENTOR_GROUPS)
    }

    /// The value in a stanza.
    fn within(stanza: &Stanza) -> Option<Self> {
        let element = stanza.child(Self::NAME, ns::STENTOR_GROUPS).filter(|_| !stanza.is_error())?;
        stored::read(element.text().as_bytes())
    }
}

/// Tells an account everything that a group gives it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Update {
    pub id: String,
    /// The version of the host's groups. An account ignores one that is older than the last.
    pub version: u64,
    /// `None` if the account has left.
    pub membership: Option<Membership>,
    /// True if an import has added the account.
    pub is_imported: bool,
    /// The localparts and names of the members that belong on its roster.
    pub contacts: Vec<(String, Option<String>)>,
}

/// An account's place in a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    /// When the account that is meant was created.
    pub created: u64,
    /// The group's name.
    pub name: String,
    /// The address of the group's room.
    pub room: Option<String>,
}

/// An account has stored an [`Update`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Updated {
    pub id: String,
    pub version: u64,
    pub local: String,
    /// The number of contacts for which its roster had no room. `None` if the account cannot be a member.
    pub missing: Option<usize>,
}

/// Tells a group's room its name, and some of its members.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RoomUpdate {
    pub host: String,
    /// As in [`Update`].
    pub version: u64,
    pub name: String,
    /// False if the group has no room any more. Then none is created.
    pub is_wanted: bool,
    /// True if the group may take an imported room.
    pub is_imported: bool,
    /// Localparts, each with true for a member.
    pub people: Vec<(String, bool)>,
}

/// A room has stored a [`RoomUpdate`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RoomUpdated {
    pub id: String,
    pub version: u64,
    /// The localparts in the update.
    pub people: Vec<String>,
    /// The version since which the room is the group's. `None` if it is not.
    pub since: Option<u64>,
}

/// A member's account was removed. This comes by mail.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Removed {
    pub id: String,
    pub created: u64,
}

impl Message for Update {
    const NAME: &str = "update";
}

impl Message for Updated {
    const NAME: &str = "updated";
}

impl Message for RoomUpdate {
    const NAME: &str = "room-update";
}

impl Message for RoomUpdated {
    const NAME: &str = "room-updated";
}

impl Message for Removed {
    const NAME: &str = "removed";
}
