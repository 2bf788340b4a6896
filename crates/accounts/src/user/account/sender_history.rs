//! The records by which an account detects duplicates outlive it for some minutes. A sender that crashes retransmits
//! messages that the removed account has already received, and these must not reach the next account of that name.
//! Nor may they be refused, since their sender would get a false error or a second one. So a guest keeps the records
//! too, although its name is never used again.
//!
//! The records name the senders, so they expire. Only the time for which the entity runs counts: while a server is
//! down, its senders cannot retransmit either. A new account keeps the records as its own.

use crate::user::User;
use crate::user::received::{FilterStep, ReceivedStanza};
use crate::user::timer::UserTimer;
use stentor_engine::{Effects, StoreWrite};
use stentor_entity_core::account_model::SUSPENDED;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::ForwardsSettled;

/// Milliseconds for which the records are kept. A sender retransmits as soon as it is loaded after a takeover or a
/// start, which takes seconds.
const RETENTION: u64 = 5 * 60_000;
/// The name of the record that makes the next process or member load the entity, so that the records still expire.
const EXPIRY_RECORD: &str = "senders";

impl User {
    /// Erases everything in the store but the outbox and the records of senders.
    pub(crate) fn erase_stored(&mut self, effects: &mut Effects) {
        effects.write(StoreWrite::Erase);
        self.receipts = None;
        self.delivery.rewrite_with_history(effects);
        if self.delivery.has_history() {
            effects.put(SUSPENDED, EXPIRY_RECORD, "{}");
        }
        self.schedule_history_expiry(effects);
    }

    /// Starts the retention time anew, if there are records of senders and no account.
    pub(crate) fn schedule_history_expiry(&self, effects: &mut Effects) {
        if self.is_removed() && self.delivery.has_history() {
            UserTimer::SenderHistory.set(RETENTION, effects);
            effects.stay_loaded_for(UserTimer::SenderHistory.token());
        }
    }

    /// Deletes the records when the timer fires, unless the name has an account again.
    pub(crate) fn on_history_timer(&mut self, effects: &mut Effects) {
        if self.is_removed() {
            self.cancel_history_expiry(effects);
            self.delivery.delete_history(effects);
        }
    }

    /// Deletes the record of a room that will retransmit nothing. All records are loaded with the account, so thousands
    /// of rooms would slow down each login. A few records stay, since deleting one costs a write.
    pub(crate) fn handle_forwards_settled(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let stanza = received.stanza;
        let Some(room) = stanza.from().filter(|from| from.is_bare()) else { return FilterStep::Continue };
        let Some(ForwardsSettled { id }) = ForwardsSettled::from_stanza(stanza) else {
            return FilterStep::Continue;
        };
        if self.delivery.sender_count() > self.hosts.limits.preloaded_rooms_max {
            self.delivery.forget_sender(&room.to_bare(), id, effects);
        }
        FilterStep::CONSUMED
    }

    /// Stops loading the entity for the sake of the records.
    pub(super) fn cancel_history_expiry(&self, effects: &mut Effects) {
        if self.delivery.has_history() {
            effects.delete(SUSPENDED, EXPIRY_RECORD);
        }
    }
}
