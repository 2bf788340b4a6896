//! Callers that wait for the version of the store's table. Only a question that is put after a call can answer it.

use stentor_engine::{RegistryRequest, RegistryResponse};
use tokio::sync::oneshot;

/// See the module. The answers come with the leases, which the steward reads one question at a time.
#[derive(Default)]
pub(super) struct VersionWaiters {
    /// Those that wait for the next question.
    waiting: Vec<oneshot::Sender<u64>>,
    /// Those that wait for the question under way. If that fails, the next one answers them.
    in_flight: Vec<oneshot::Sender<u64>>,
}

impl VersionWaiters {
    pub(super) fn wait(&mut self, caller: oneshot::Sender<u64>) {
        self.waiting.retain(|caller| !caller.is_closed());
        self.in_flight.retain(|caller| !caller.is_closed());
        self.waiting.push(caller);
    }

    /// The steward puts a question.
    pub(super) fn on_request(&mut self, request: &RegistryRequest) {
        if *request == RegistryRequest::Leases {
            self.in_flight.append(&mut self.waiting);
        }
    }

    /// The store has answered a question.
    pub(super) fn on_reply(&mut self, reply: &RegistryResponse) {
        if let RegistryResponse::Leases { version, .. } = reply {
            for caller in self.in_flight.drain(..) {
                // The caller may have stopped waiting.
                let _ = caller.send(*version);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_question_answers_no_caller() {
        let leases = |version| RegistryResponse::Leases { version, counters: Vec::new() };
        let mut waiters = VersionWaiters::default();
        let (caller, mut answer) = oneshot::channel();
        waiters.on_request(&RegistryRequest::Leases);
        waiters.wait(caller);
        waiters.on_reply(&leases(1));
        waiters.on_request(&RegistryRequest::Leases);
        waiters.on_reply(&RegistryResponse::Failed(String::new()));
        assert!(answer.try_recv().is_err());
        waiters.on_request(&RegistryRequest::Leases);
        waiters.on_reply(&leases(2));
        assert_eq!(answer.try_recv(), Ok(2));
    }
}
