//! Withdraws messages that a room has sent, while no client has them.

use crate::user::User;
use std::collections::BTreeSet;
use stentor_engine::{Effects, LogId, LogRow};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_xmpp::Stanza;

impl User {
    /// Removes the undelivered message of this entry.
    pub(crate) fn withdraw_entry(&mut self, id: LogId, effects: &mut Effects) {
        self.inbox.forget(id);
        effects.remove(id);
        self.withdraw_unacknowledged(|_, _, entry| entry == Some(id), effects);
    }

    /// Removes the undelivered messages among these rows that `predicate` selects.
    pub(crate) fn withdraw_undelivered(
        &mut self,
        rows: &[LogRow],
        predicate: impl Fn(&Stanza) -> bool,
        effects: &mut Effects,
    ) {
        let undelivered: BTreeSet<LogId> = self.inbox.undelivered().collect();
        for row in rows {
            if undelivered.contains(&row.id)
                && LogEntry::from_row(row).is_ok_and(|entry| predicate(&entry.stanza))
            {
                self.inbox.forget(row.id);
                effects.remove(row.id);
            }
        }
        self.withdraw_unacknowledged(|_, stanza, _| predicate(stanza), effects);
    }
}
