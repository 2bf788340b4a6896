//! Rooms of this server to which the account belongs. A room reports this to the account, and is notified when the
//! account is removed. Otherwise, the members of an encrypted room would still encrypt for the account, and its next
//! owner would be treated as the same person.

use crate::protocol::{
    Internal,
    rooms::{Belongs, Removed},
};
use crate::stored;
use crate::user::User;
use crate::user::collection::STATE;
use crate::user::received::{Received, Step};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Effects, Key, Now};
use stentor_xmpp::BareJid;

/// The name of their record, in the collection `state`.
pub(super) const ROOMS: &str = "rooms";
/// Rooms that are remembered. In further rooms, the account stays a member after its removal.
const ROOMS_MAX: usize = 10_000;

/// The addresses of the rooms.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Memberships {
    v: u8,
    rooms: BTreeSet<Box<str>>,
}

impl Memberships {
    /// Restores the record.
    pub(super) fn recover(value: &[u8]) -> Self {
        stored::read(value).unwrap_or_default()
    }
}

impl User {
    /// Takes and stores a room's report that the account belongs to it, or does not any more.
    pub(crate) fn take_membership(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { stanza, .. } = received;
        let Some(belongs) = Belongs::within(stanza) else { return Step::Continue };
        // A room never forwards messages from its bare address, so this comes from the room itself.
        let is_room = |from: &&stentor_xmpp::Jid| from.is_bare() && self.hosts.has_rooms(from.domain());
        let Some(room) = stanza.from().filter(is_room) else { return Step::Continue };
        let rooms = &mut self.rooms.memberships.rooms;
        let is_changed = match belongs.is {
            true if rooms.len() >= ROOMS_MAX && !rooms.contains(room.as_str()) => {
                let text = format!(
                    "The limit of rooms that an account remembers is {ROOMS_MAX}. \
                     If your account is removed, it stays a member of {room}."
                );
                self.tell_of_limit(&text, effects);
                false
            }
            true => rooms.insert(room.as_str().into()),
            false => rooms.remove(room.as_str()),
        };
        if is_changed {
            self.rooms.memberships.v = 1;
            effects.put(STATE, ROOMS, serde_json::to_vec(&self.rooms.memberships).unwrap_or_default());
        }
        Step::TAKEN
    }

    /// Notifies the rooms that the account was removed.
    pub(super) fn leave_rooms(&mut self, now: Now, effects: &mut Effects) {
        let memberships = std::mem::take(&mut self.rooms.memberships);
        for room in memberships.rooms.iter().filter_map(|room| BareJid::parse(room).ok()) {
            let told = Removed {}.to_message(&self.jid, &room);
            self.mail.post(now, Key::Room(room), told, effects);
        }
    }
}
