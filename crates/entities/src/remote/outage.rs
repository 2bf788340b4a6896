//! The stanzas that wait while a domain cannot be reached.
//!
//! Messages that their senders keep, and errors, wait in line. Of presence, only the last state waits. Requests fail.
//!
//! Rooms need more. An error removes an occupant, and a client relies on the order of presence, history and subject. So
//! during a short outage of another server, the stanzas of rooms stay in line too. After that they are refused, and rooms
//! remove that server's occupants. A component starts anew with each connection, so its occupants are removed at once.

use super::link::{Item, Link};
use stentor_engine::Now;
use stentor_xmpp::{Kind, PresenceType};

/// The kind of a pause.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    Short,
    Long,
}

impl Outage {
    /// The kind of the link's current pause.
    pub(super) fn of(link: &Link, now: Now, is_component: bool) -> Self {
        if !is_component && link.is_briefly_away(now) { Self::Short } else { Self::Long }
    }

    /// Keeps a stanza that was in line when the pause began. Returns it if it has to be refused.
    pub(super) fn keep(self, link: &mut Link, item: Item) -> Option<Item> {
        if item.name.is_none() && !item.is_error() && !self.is_kept_for_room(&item) {
            return link.keep_presence(item);
        }
        link.push(item);
        None
    }

    /// Keeps a new stanza, if there is room. Returns it if it has to be refused.
    pub(super) fn admit(self, link: &mut Link, item: Item) -> Option<Item> {
        match link.is_full_of_relayed() {
            false => self.keep(link, item),
            true if self == Self::Short && item.is_passing() => None,
            true => link.keep_presence(item),
        }
    }

    /// True for a stanza between a room and an occupant, during a short outage. Presence to a full address counts as
    /// one.
    fn is_kept_for_room(self, item: &Item) -> bool {
        let stanza = &item.stanza;
        let is_of_room = match stanza.kind() {
            Kind::Presence => {
                stanza.to().is_some_and(|to| !to.is_bare()) && stanza.presence_type() != PresenceType::Probe
            }
            Kind::Message | Kind::Iq => item.is_groupchat(),
        };
        self == Self::Short && is_of_room
    }
}
