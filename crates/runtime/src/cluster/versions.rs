//! Callers that wait for the version of the store's table. Only a question that is put after a call can answer it.

use stentor_engine::{RegisterReply, RegisterRequest};
use tokio::sync::oneshot;

/// See the module. The answers come with the leases, which the steward reads one question at a time.
#[derive(Default)]
pub(super) struct Versions {
    /// Those that wait for the next question.
    waiting: Vec<oneshot::Sender<u64>>,
    /// Those that wait for the question under way. If that fails, the next one answers them.
    asked: Vec<oneshot::Sender<u64>>,
}

impl Versions {
    pub(super) fn wait(&mut self, caller: oneshot::Sender<u64>) {
        self.waiting.retain(|caller| !caller.is_closed());
        self.asked.retain(|caller| !caller.is_closed());
        self.waiting.push(caller);
    }

    /// The steward puts a question.
    pub(super) fn ask(&mut self, request: &RegisterRequest) {
        if *request == RegisterRequest::Leases {
            self.asked.append(&mut self.waiting);
        }
    }

    /// The store has answered a question.
    pub(super) fn answered(&mut self, reply: &RegisterReply) {
        if let RegisterReply::Leases { version, .. } = reply {
            for caller in self.asked.drain(..) {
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
        let leases = |version| RegisterReply::Leases { version, counters: Vec::new() };
        let (mut versions, (caller, mut answer)) = (Versions::default(), oneshot::channel());
        versions.ask(&RegisterRequest::Leases);
        versions.wait(caller);
        versions.answered(&leases(1));
        versions.ask(&RegisterRequest::Leases);
        versions.answered(&RegisterReply::Failed(String::new()));
        assert!(answer.try_recv().is_err());
        versions.ask(&RegisterRequest::Leases);
        versions.answered(&leases(2));
        assert_eq!(answer.try_recv(), Ok(2));
    }
}
