//! The stages in the life of a room, and what remains of a destroyed one.

use serde::{Deserialize, Serialize};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, ns};

/// Milliseconds for which only its former owners may create a destroyed room again.
const TOMBSTONE_TTL: u64 = 30 * 24 * 3_600 * 1_000;

/// The stage in the life of a room.
#[derive(Clone, Debug, Default)]
pub(crate) enum RoomLifecycle {
    /// Nobody has created it.
    #[default]
    Vacant,
    /// An owner has destroyed it.
    Destroyed(RoomTombstone),
    /// It was created, and must be configured before others may enter.
    Locked,
    Open,
}

impl RoomLifecycle {
    /// True if the room exists.
    pub(crate) fn exists(&self) -> bool {
        matches!(self, Self::Locked | Self::Open)
    }

    /// The element that notifies an occupant that the room has ended (10.9), if it has.
    pub(crate) fn destroy_element(&self) -> Option<Element> {
        let mut destroy = ElementBuilder::new("destroy", ns::MUC_USER);
        if let Self::Destroyed(RoomTombstone { alternate, reason, .. }) = self {
            if let Some(alternate) = alternate {
                destroy = destroy.attr("jid", alternate);
            }
            if let Some(reason) = reason {
                destroy = destroy.open("reason", ns::MUC_USER).text(reason).close();
            }
        }
        (!self.exists()).then(|| destroy.build())
    }
}

/// The record that remains of a destroyed room.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RoomTombstone {
    pub(super) v: u8,
    /// When the room was destroyed, in milliseconds since 1970 UTC.
    pub(super) at: u64,
    /// The address of the room that replaces it.
    #[serde(rename = "venue")]
    pub alternate: Option<String>,
    pub reason: Option<String>,
    pub(super) owners: Vec<String>,
    /// The owner who has destroyed the room. It is not stored, since only the notices of that moment need it.
    #[serde(skip)]
    pub actor: Option<Jid>,
}

impl RoomTombstone {
    /// True if this person may create the room again.
    pub(crate) fn allows_recreation(&self, expiry_time: u64, user: &BareJid) -> bool {
        self.at.saturating_add(TOMBSTONE_TTL) <= expiry_time
            || self.owners.iter().any(|owner| owner == user.as_str())
    }
}
