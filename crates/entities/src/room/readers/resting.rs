//! Tells the store which parts of a room's log are settled, so that the room can be unloaded. A message that was
//! published is settled, and is not loaded again as an open entry. A room without occupants, and with nothing to send
//! to subscribers or by mail, need not be loaded at start.

use crate::room::Room;
use crate::room::lifecycle::Stage;
use stentor_engine::{Effects, LogId};

/// Settled messages that are reported to the store together, since each report is a write.
const TOLD_TOGETHER: usize = 64;

/// Settled messages that were not reported to the store yet. After a crash they are loaded without need.
#[derive(Debug, Default)]
pub(crate) struct Untold(Vec<LogId>);

impl Untold {
    /// Adds a published message.
    pub(crate) fn push(&mut self, id: LogId) {
        self.0.push(id);
    }
}

impl Room {
    /// Runs after each event, and reports to the store what is due.
    pub(crate) fn rest(&mut self, effects: &mut Effects) {
        let is_telling = !self.subscribers().all().is_empty() && !self.are_listeners_idle();
        if is_telling {
            self.mail.note_quiet(false, effects);
        }
        let is_over = self.occupants.is_empty() && !is_telling && !matches!(self.stage, Stage::Vacant);
        if self.untold.0.len() >= TOLD_TOGETHER || is_over {
            for id in std::mem::take(&mut self.untold.0) {
                self.mail.close(id, |_| false);
            }
            self.mail.record_open(effects);
        }
        if is_over && self.mail.is_quiet() {
            self.mail.note_quiet(true, effects);
        }
    }
}
