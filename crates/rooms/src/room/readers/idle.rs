//! Reports to the store which parts of a room's log are settled, so that the room can be unloaded. A message that was
//! published is settled, and is not loaded again as an open entry. A room without occupants, and with nothing to send
//! to subscribers or by reliable delivery, need not be loaded at start.

use crate::room::Room;
use crate::room::lifecycle::RoomLifecycle;
use stentor_engine::{Effects, LogId, Now};

/// Settled messages that are reported to the store together, since each report is a write.
const REPORT_BATCH_SIZE: usize = 64;

/// Settled messages that were not reported to the store yet. After a crash they are loaded without need.
#[derive(Debug, Default)]
pub(crate) struct UnreportedEntries(Vec<LogId>);

impl UnreportedEntries {
    /// Adds a published message.
    pub(crate) fn push(&mut self, id: LogId) {
        self.0.push(id);
    }
}

impl Room {
    /// Runs after each event, and reports to the store what is due.
    pub(crate) fn report_settled(&mut self, now: Now, effects: &mut Effects) {
        let is_notifying_subscribers = self.must_resume_listener(now, effects);
        if is_notifying_subscribers {
            self.delivery.record_idle(false, effects);
        }
        let is_inactive = self.occupants.is_empty()
            && !is_notifying_subscribers
            && !matches!(self.lifecycle, RoomLifecycle::Vacant);
        if self.unreported.0.len() >= REPORT_BATCH_SIZE || is_inactive {
            for id in std::mem::take(&mut self.unreported.0) {
                self.delivery.mark_settled(id, |_| false);
            }
            self.delivery.record_unsettled(effects);
        }
        if is_inactive && self.delivery.is_idle() {
            self.delivery.record_idle(true, effects);
        }
    }
}
