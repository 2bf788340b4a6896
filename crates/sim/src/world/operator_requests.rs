//! Operators ask members about users, on whichever member those are. Each question must get an answer, or fail when
//! its member is lost. None may wait forever.

use super::Simulation;
use crate::client::account;
use crate::context::{MemberEvent, SimEvent};
use crate::process::SimProcess;
use stentor_engine::EntityKey;

/// The time between two questions, in ms.
const REQUEST_INTERVAL: u64 = 1_000;
/// The time between the last question and the final check, in ms.
const FINAL_CHECK_DELAY: u64 = 60_000;

impl Simulation {
    /// Asks a random member about a user.
    pub(super) fn send_operator_request(&mut self, until: u64) {
        let sim = &mut self.sim;
        if sim.queue.now() + FINAL_CHECK_DELAY < until {
            sim.queue.after(REQUEST_INTERVAL, SimEvent::OperatorRequest);
        }
        if let Some(process_id) = sim.random.pick(&sim.serving).copied() {
            let user = EntityKey::User(account(sim.random.below(sim.plan.accounts)));
            sim.send_connection_event(process_id, 0, MemberEvent::OperatorRequest(user));
            self.operate(process_id);
        }
    }

    /// Checks the questions when nothing is left to do.
    pub(super) fn check_operator_requests(&mut self) {
        let members = self.processes.iter().flatten().filter_map(SimProcess::member);
        let waiting: usize = members.map(|member| member.requests().waiting()).sum();
        if waiting > 0 {
            self.sim.history.violate(format!("{waiting} questions about users have no answer"));
        }
    }
}
