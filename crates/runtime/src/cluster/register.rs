//! The threads that send requests to the register. Only these threads wait for the store.

use super::ClusterInput;
use crate::LogThrottle;
use parking_lot::Mutex;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};
use std::time::Instant;
use stentor_cluster::RegisterRequestKind;
use stentor_engine::{RegistryRequest, RegistryResponse};
use stentor_store::ClusterRegister;
use tokio::sync::mpsc::UnboundedSender;

/// The senders of requests to the register's threads.
pub(super) struct RegisterClient {
    renew: mpsc::Sender<RegistryRequest>,
    others: mpsc::Sender<RegistryRequest>,
}

impl RegisterClient {
    /// Creates a client that sends all requests to one thread.
    pub(super) fn new(all: mpsc::Sender<RegistryRequest>) -> Self {
        Self { renew: all.clone(), others: all }
    }

    /// The sender for this request.
    pub(super) fn sender_for(&self, request: &RegistryRequest) -> &mpsc::Sender<RegistryRequest> {
        if matches!(request, RegistryRequest::Renew(_)) { &self.renew } else { &self.others }
    }
}

/// Starts the threads that send requests to the register. Each request gets one response. The threads end when the
/// senders are dropped. A slot coordinator has at most one pending request of each kind, so few wait.
///
/// The lease is renewed on a thread of its own. A change of the table may have to wait for a long batch. With a slow
/// store, each request takes a part of the time for which the lease is valid.
pub(super) fn start(
    register: Box<dyn ClusterRegister>,
    inputs: UnboundedSender<ClusterInput>,
) -> io::Result<(RegisterClient, Vec<JoinHandle<()>>)> {
    let renewing = register.try_clone();
    let warnings = Arc::default();
    let (all, thread) = spawn_worker("stentor-register", register, inputs.clone(), Arc::clone(&warnings))?;
    let mut client = RegisterClient::new(all);
    let mut threads = vec![thread];
    if let Some(renewing) = renewing {
        let (renew, thread) = spawn_worker("stentor-lease", renewing, inputs, warnings)?;
        client.renew = renew;
        threads.push(thread);
    }
    Ok((client, threads))
}

/// Starts a thread that sends the requests to the register one after another. The threads share `warnings`, because
/// they fail together.
fn spawn_worker(
    name: &str,
    mut register: Box<dyn ClusterRegister>,
    inputs: UnboundedSender<ClusterInput>,
    warnings: Arc<Mutex<LogThrottle>>,
) -> io::Result<(mpsc::Sender<RegistryRequest>, JoinHandle<()>)> {
    let (sender, requests) = mpsc::channel::<RegistryRequest>();
    let run = move || {
        for request in requests {
            let result = catch_unwind(AssertUnwindSafe(|| register.request(&request)));
            let reply =
                result.unwrap_or_else(|_| RegistryResponse::Failed("the register panicked".to_owned()));
            if let RegistryResponse::Failed(why) = &reply
                && let Some(suppressed) = warnings.lock().check(Instant::now())
            {
                tracing::warn!(
                    why,
                    unsaid = suppressed,
                    "the store did not respond to a request from the cluster thread; retrying. If this \
                     continues, check the database"
                );
            }
            if inputs.send(ClusterInput::Reply(RegisterRequestKind::from(&request), reply)).is_err() {
                return;
            }
        }
    };
    let thread = Builder::new().name(name.to_owned()).spawn(run)?;
    Ok((sender, thread))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::Receiver;
    use std::time::Duration;
    use stentor_engine::ClusterMemberId;

    /// A register whose table is locked by somebody else.
    struct LockedRegister(Option<Receiver<()>>);

    impl ClusterRegister for LockedRegister {
        fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
            if let (RegistryRequest::Table, Some(unlocked)) = (request, &self.0) {
                let _ = unlocked.recv_timeout(Duration::from_secs(10));
            }
            RegistryResponse::Fenced
        }

        fn try_clone(&self) -> Option<Box<dyn ClusterRegister>> {
            Some(Box::new(Self(None)))
        }
    }

    #[test]
    fn lease_is_renewed_while_another_request_is_blocked() {
        let (unlock, unlocked) = mpsc::channel();
        let (inputs, mut input) = tokio::sync::mpsc::unbounded_channel();
        let (client, threads) = start(Box::new(LockedRegister(Some(unlocked))), inputs).expect("threads");
        for request in [RegistryRequest::Table, RegistryRequest::Renew(ClusterMemberId(1))] {
            client.sender_for(&request).send(request).expect("it runs");
        }
        assert!(matches!(input.blocking_recv(), Some(ClusterInput::Reply(RegisterRequestKind::Renew, _))));
        unlock.send(()).expect("it waits");
        assert!(matches!(input.blocking_recv(), Some(ClusterInput::Reply(RegisterRequestKind::Table, _))));
        drop(client);
        for thread in threads {
            thread.join().expect("it ends");
        }
    }
}
