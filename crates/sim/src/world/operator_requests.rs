//! Operators send members requests about users, whichever member owns those. Each request must get a response, or fail
//! when its member is lost. None may wait forever.

use super::Simulation;
use crate::client::account;
use crate::context::{ClusterMemberEvent, SimEvent};
use crate::process::SimProcess;
use stentor_engine::EntityKey;

/// The time between two requests, in ms.
const REQUEST_INTERVAL: u64 = 1_000;
/// The time between the last request and the final check, in ms.
const FINAL_CHECK_DELAY: u64 = 60_000;

impl Simulation {
    /// Sends a request about a user to a random member.
    pub(super) fn send_operator_request(&mut self, until: u64) {
        let sim = &mut self.sim;
        if sim.queue.now() + FINAL_CHECK_DELAY < until {
            sim.queue.after(REQUEST_INTERVAL, SimEvent::OperatorRequest);
        }
        if let Some(process_id) = sim.random.pick(&sim.serving).copied() {
            let user = EntityKey::User(account(sim.random.below(sim.plan.accounts)));
            sim.send_connection_event(process_id, 0, ClusterMemberEvent::OperatorRequest(user));
            self.operate(process_id);
        }
    }

    /// Checks at the end of a run that no request is still pending.
    pub(super) fn check_operator_requests(&mut self) {
        let members = self.processes.iter().flatten().filter_map(SimProcess::member);
        let waiting: usize = members.map(|member| member.requests().waiting()).sum();
        if waiting > 0 {
            self.sim.history.violate(format!("{waiting} requests about users have no response"));
        }
    }
}
