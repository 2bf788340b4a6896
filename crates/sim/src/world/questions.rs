//! Operators ask members about users, on whichever member those are. Each question must get an answer, or fail when
//! its member is lost. None may wait forever.

use super::World;
use crate::client::account;
use crate::process::Process;
use crate::stage::{Happening, InMember};
use stentor_engine::Key;

/// The time between two questions, in ms.
const EVERY: u64 = 1_000;
/// The time between the last question and the final check, in ms.
const LAST: u64 = 60_000;

impl World {
    /// Asks a random member about a user.
    pub(super) fn ask(&mut self, until: u64) {
        let stage = &mut self.stage;
        if stage.queue.now() + LAST < until {
            stage.queue.after(EVERY, Happening::Question);
        }
        if let Some(place) = stage.random.pick(&stage.serving).copied() {
            let user = Key::User(account(stage.random.below(stage.plan.accounts)));
            stage.about(place, 0, InMember::Question(user));
            self.operate(place);
        }
    }

    /// Checks the questions when nothing is left to do.
    pub(super) fn check_questions(&mut self) {
        let members = self.processes.iter().flatten().filter_map(Process::member);
        let waiting: usize = members.map(|member| member.questions().waiting()).sum();
        if waiting > 0 {
            self.stage.history.violate(format!("{waiting} questions about users have no answer"));
        }
    }
}
