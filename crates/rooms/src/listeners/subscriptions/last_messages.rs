//! A room's log ends with the room. So its recent messages go to the accounts with the end of their subscriptions.

use super::room::RoomMucSubView;
use std::collections::BTreeMap;
use stentor_engine::{FormatChange, LogId};
use stentor_entity_core::protocol::subscriptions::{LastRoomMessage, LastRoomMessages};

/// Milliseconds for which a message is recent. Long before that, each account has decided whether it was missed.
const RECENT_AGE_MAX: u64 = 60_000;
/// Bytes of the copies for all subscribers together, which wait in the room's outbox.
const COPIES_BYTES_MAX: usize = 16 * 1024 * 1024;

impl RoomMucSubView<'_> {
    /// Keeps the recent messages of a room that is about to end, for [`Self::unsubscribe`].
    pub(super) fn keep_last_messages(&mut self) {
        if !self.hosts().level.allows(FormatChange::LastRoomMessages) {
            return;
        }
        let since = self.now.unix.saturating_sub(RECENT_AGE_MAX);
        let mut recent: Vec<_> =
            self.history().since(LogId(0)).filter(|message| message.at >= since).collect();
        if recent.is_empty() {
            return;
        }
        let bytes_max = COPIES_BYTES_MAX / self.members().subscriber_count().max(1);
        let mut bytes: usize = recent.iter().map(|message| message.stanza.size()).sum();
        let mut omitted = 0;
        while bytes > bytes_max {
            let oldest = recent.remove(0);
            bytes -= oldest.stanza.size();
            omitted = oldest.id.0;
        }
        let mut copies = BTreeMap::new();
        for (user, _, delivery) in self.members().subscribers() {
            if delivery.is_on() {
                let messages = recent.iter().map(|message| {
                    LastRoomMessage::new(message, self.has_occupant_id_of(user, &message.stanza))
                });
                copies.insert(user.clone(), LastRoomMessages { messages: messages.collect(), omitted });
            }
        }
        self.last_messages = copies;
    }
}
