//! Requests about rooms, and their answers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;

use super::addresses::address;

/// A request about a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RoomAction {
    /// Show it.
    Show,
    /// Create it.
    Create {
        /// Its first owner.
        #[serde(with = "address")]
        owner: BareJid,
    },
    /// Destroy it.
    Destroy {
        /// A text for its occupants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// Change a person's affiliation.
    Affiliate {
        /// The person.
        #[serde(with = "address")]
        person: BareJid,
        /// `owner`, `admin`, `member`, `outcast` or `none`.
        affiliation: String,
    },
    /// Change its configuration.
    Configure {
        /// Names of settings with their values. Commas separate several values of one setting.
        settings: Vec<(String, String)>,
    },
}

/// A page of rooms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomPage {
    /// In the order of their addresses.
    pub entries: Vec<RoomEntry>,
    /// True if there may be more rooms after these.
    pub has_more: bool,
}

/// A room in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomEntry {
    /// Its address.
    #[serde(with = "address")]
    pub jid: BareJid,
    /// Its name.
    pub name: String,
}

/// One room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomDetails {
    /// Its address.
    #[serde(with = "address")]
    pub jid: BareJid,
    /// Its configuration, by the names that [`RoomAction::Configure`] takes.
    pub settings: BTreeMap<String, String>,
    /// Everybody with an affiliation.
    pub people: Vec<RoomMember>,
    /// The addresses of its occupants.
    pub occupants: Vec<String>,
    /// The nickname of each occupant, by its address.
    #[serde(default)]
    pub nicknames: BTreeMap<String, String>,
}

/// A person with an affiliation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomMember {
    /// The person's address, or a domain.
    #[serde(with = "address")]
    pub jid: BareJid,
    /// The affiliation.
    pub affiliation: String,
}
