//! The threads that ask the register. Only these threads wait for the store.

use super::Input;
use crate::Rarely;
use parking_lot::Mutex;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};
use std::time::Instant;
use stentor_cluster::Question;
use stentor_engine::{RegisterReply, RegisterRequest};
use stentor_store::Register;
use tokio::sync::mpsc::UnboundedSender;

/// The senders of questions to the register's threads.
pub(super) struct Asking {
    renew: mpsc::Sender<RegisterRequest>,
    others: mpsc::Sender<RegisterRequest>,
}

impl Asking {
    /// One thread gets all questions.
    pub(super) fn new(all: mpsc::Sender<RegisterRequest>) -> Self {
        Self { renew: all.clone(), others: all }
    }

    /// The sender for this question.
    pub(super) fn to(&self, request: &RegisterRequest) -> &mpsc::Sender<RegisterRequest> {
        if matches!(request, RegisterRequest::Renew(_)) { &self.renew } else { &self.others }
    }
}

/// Starts the threads that send questions to the register. Each question gets one answer. The threads end when the
/// senders are dropped. A steward has at most one open question of each kind, so few wait.
///
/// The lease is renewed on a thread of its own. A change of the table may have to wait for a long batch. With a slow
/// store, each question takes a part of the time for which the lease is valid.
pub(super) fn start(
    register: Box<dyn Register>,
    inputs: UnboundedSender<Input>,
) -> io::Result<(Asking, Vec<JoinHandle<()>>)> {
    let (renewing, warnings) = (register.beside(), Arc::default());
    let (all, thread) = answer("stentor-register", register, inputs.clone(), Arc::clone(&warnings))?;
    let (mut asking, mut threads) = (Asking::new(all), vec![thread]);
    if let Some(renewing) = renewing {
        let (renew, thread) = answer("stentor-lease", renewing, inputs, warnings)?;
        asking.renew = renew;
        threads.push(thread);
    }
    Ok((asking, threads))
}

/// Starts a thread that sends the questions to the register one after another. The threads share `warnings`, because
/// they fail together.
fn answer(
    name: &str,
    mut register: Box<dyn Register>,
    inputs: UnboundedSender<Input>,
    warnings: Arc<Mutex<Rarely>>,
) -> io::Result<(mpsc::Sender<RegisterRequest>, JoinHandle<()>)> {
    let (ask, asked) = mpsc::channel::<RegisterRequest>();
    let run = move || {
        for request in asked {
            let answer = catch_unwind(AssertUnwindSafe(|| register.ask(&request)));
            let reply = answer.unwrap_or_else(|_| RegisterReply::Failed("the register panicked".to_owned()));
            if let RegisterReply::Failed(why) = &reply
                && let Some(unsaid) = warnings.lock().happened(Instant::now())
            {
                tracing::warn!(why, unsaid, "the store did not answer a request of the cluster thread");
            }
            if inputs.send(Input::Answered(Question::from(&request), reply)).is_err() {
                return;
            }
        }
    };
    let thread = Builder::new().name(name.to_owned()).spawn(run)?;
    Ok((ask, thread))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::Receiver;
    use std::time::Duration;
    use stentor_engine::MemberId;

    /// A register whose table is locked by somebody else.
    struct Locked(Option<Receiver<()>>);

    impl Register for Locked {
        fn ask(&mut self, request: &RegisterRequest) -> RegisterReply {
            if let (RegisterRequest::Table, Some(unlocked)) = (request, &self.0) {
                let _ = unlocked.recv_timeout(Duration::from_secs(10));
            }
            RegisterReply::Fenced
        }

        fn beside(&self) -> Option<Box<dyn Register>> {
            Some(Box::new(Self(None)))
        }
    }

    #[test]
    fn a_lease_is_renewed_while_another_question_waits() {
        let (unlock, unlocked) = mpsc::channel();
        let (inputs, mut input) = tokio::sync::mpsc::unbounded_channel();
        let (asking, threads) = start(Box::new(Locked(Some(unlocked))), inputs).expect("threads");
        for request in [RegisterRequest::Table, RegisterRequest::Renew(MemberId(1))] {
            asking.to(&request).send(request).expect("it runs");
        }
        assert!(matches!(input.blocking_recv(), Some(Input::Answered(Question::Renew, _))));
        unlock.send(()).expect("it waits");
        assert!(matches!(input.blocking_recv(), Some(Input::Answered(Question::Table, _))));
        drop(asking);
        threads.into_iter().for_each(|thread| thread.join().expect("it ends"));
    }
}
