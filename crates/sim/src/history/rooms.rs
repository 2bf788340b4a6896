//! The messages in a room, and their positions in its log.

use super::MessageHistory;
use std::fmt;
use stentor_engine::EntityKey;

/// A message in a room: the client that sent it, and its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RoomMessageId {
    pub client: usize,
    pub n: u64,
}

impl fmt::Display for RoomMessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r:{}:{}:", self.client, self.n)
    }
}

impl RoomMessageId {
    /// Reads the sender and number from the body of a message.
    pub(crate) fn find(bytes: &[u8]) -> Option<Self> {
        let (_, body) = std::str::from_utf8(bytes).ok()?.split_once("<body>r:")?;
        let mut parts = body.split(':');
        Some(Self { client: parts.next()?.parse().ok()?, n: parts.next()?.parse().ok()? })
    }
}

impl MessageHistory {
    /// Records an entry of the room's log, which is now durable.
    pub(super) fn record_room_entry(&mut self, owner: &EntityKey, value: &[u8]) {
        if !matches!(owner, EntityKey::Room(_)) {
            return;
        }
        let Some(id) = RoomMessageId::find(value) else { return };
        let position = self.room_messages.len() as u64 + 1;
        if self.room_messages.insert(id, position).is_some() {
            self.violate(format!("the room has {id} twice"));
        }
    }

    /// The number of messages in the room's log.
    pub(crate) fn room_message_count(&self) -> u64 {
        self.room_messages.len() as u64
    }

    /// The position of a message in the room's log, counted from 1. It is 0 if the message is not durable.
    pub(crate) fn position_in_room(&self, id: RoomMessageId) -> u64 {
        self.room_messages.get(&id).copied().unwrap_or_default()
    }
}
