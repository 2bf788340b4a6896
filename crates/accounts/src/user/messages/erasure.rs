//! Erases log entries for a deletion by the person, by an operator or by a ban. A message that one client has received
//! can still wait for others: in the inbox, in the queue of a resumable stream, or in a push notification.

use crate::user::{AccountFact, User};
use std::collections::BTreeSet;
use stentor_engine::{Effects, LogId, Now};
use stentor_entity_core::delivery::SettledEntry;
use stentor_entity_core::node_model::notification::NotificationOutcome;

impl User {
    /// Removes entries from the log, and from all that still waits for the account's clients. A sent message that is
    /// in flight stays in the log, since its recipient still has to get it.
    pub(crate) fn erase_entries(&mut self, now: Now, ids: &BTreeSet<LogId>, effects: &mut Effects) {
        if ids.is_empty() {
            return;
        }
        self.withdraw_unacknowledged(|_, _, entry| entry.is_some_and(|id| ids.contains(&id)), effects);
        self.erase_unsent_entries(now, ids, effects);
    }

    /// [`Self::erase_entries`] for entries that are in the queue of no stream. It saves searching those queues.
    pub(super) fn erase_unsent_entries(&mut self, now: Now, ids: &BTreeSet<LogId>, effects: &mut Effects) {
        if ids.is_empty() {
            return;
        }
        // An entry that is settled only in memory still proves which stanzas of a stream were handled.
        self.write_settled(now, effects);
        for id in ids.iter().copied() {
            self.emit(now, AccountFact::Erased(id), effects);
            if self.inbox.waiting.contains_key(&id) {
                self.inbox.decide_outcome(id, NotificationOutcome::Withdrawn);
                self.mark_delivered(id);
                let removed = self.inbox.remove_delivered(&[id]).into_iter();
                self.settled.extend(removed.map(|settled| SettledEntry { is_archived: false, ..settled }));
            } else if !self.delivery.is_unsettled(id) {
                effects.remove(id);
            }
        }
        self.write_settled(now, effects);
    }
}
