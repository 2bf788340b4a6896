//! Sends requests to the register. The cluster's thread never blocks on the store: other threads make the blocking calls.

use super::ClusterInput;
use crate::LogThrottle;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::task::Poll;
use std::thread::{Builder, JoinHandle};
use std::time::Instant;
use stentor_cluster::RegisterRequestKind;
use stentor_engine::{ClusterMemberId, RegistryRequest, RegistryResponse};
use stentor_store::{ClusterRegister, LeaseRenewer};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The senders of requests to the register.
pub(super) struct RegisterClient {
    renewals: RenewalSender,
    others: mpsc::Sender<RegistryRequest>,
}

enum RenewalSender {
    Thread(mpsc::Sender<RegistryRequest>),
    Task(UnboundedSender<ClusterMemberId>),
}

impl RegisterClient {
    /// Creates a client that sends all requests to one thread.
    pub(super) fn new(all: mpsc::Sender<RegistryRequest>) -> Self {
        Self { renewals: RenewalSender::Thread(all.clone()), others: all }
    }

    /// Sends a request. Its receiver does not end before the cluster's thread.
    pub(super) fn send(&self, request: RegistryRequest) {
        match (&request, &self.renewals) {
            (RegistryRequest::Renew(member), RenewalSender::Task(task)) => _ = task.send(*member),
            (RegistryRequest::Renew(_), RenewalSender::Thread(thread)) => _ = thread.send(request),
            _ => _ = self.others.send(request),
        }
    }
}

/// The threads and the task that serve a [`RegisterClient`].
pub(super) struct RegisterWorkers {
    /// They end when the client is dropped.
    pub(super) threads: Vec<JoinHandle<()>>,
    /// The cluster's thread must run it.
    pub(super) renewal_task: Option<RenewalTask>,
}

/// Starts the workers that send requests to the register. Each request gets one response. A slot coordinator has at
/// most one pending request of each kind, so few wait.
///
/// The lease is renewed on a connection of its own. A change of the table may have to wait for a long batch. With a slow
/// store, each request takes a part of the time for which the lease is valid.
pub(super) fn start(
    register: Box<dyn ClusterRegister>,
    inputs: UnboundedSender<ClusterInput>,
) -> io::Result<(RegisterClient, RegisterWorkers)> {
    let replies = ReplySender { inputs, warnings: Arc::default() };
    let mut workers = RegisterWorkers { threads: Vec::new(), renewal_task: None };
    let mut renewals = None;
    if let Some(renewer) = register.lease_renewer() {
        let (sender, members) = unbounded_channel();
        workers.renewal_task = Some(RenewalTask { renewer, members, replies: replies.clone() });
        renewals = Some(RenewalSender::Task(sender));
    } else if let Some(renewing) = register.try_clone() {
        let (sender, thread) = spawn_worker("stentor-lease", renewing, replies.clone())?;
        workers.threads.push(thread);
        renewals = Some(RenewalSender::Thread(sender));
    }
    let (all, thread) = spawn_worker("stentor-register", register, replies)?;
    workers.threads.push(thread);
    let client = match renewals {
        Some(renewals) => RegisterClient { renewals, others: all },
        None => RegisterClient::new(all),
    };
    Ok((client, workers))
}

/// Passes the register's responses to the cluster's thread. All workers share `warnings`, because they fail together.
#[derive(Clone)]
struct ReplySender {
    inputs: UnboundedSender<ClusterInput>,
    warnings: Arc<Mutex<LogThrottle>>,
}

impl ReplySender {
    /// Returns false if the cluster's thread has ended.
    fn send(&self, kind: RegisterRequestKind, reply: RegistryResponse) -> bool {
        if let RegistryResponse::Failed(why) = &reply
            && let Some(suppressed) = self.warnings.lock().check(Instant::now())
        {
            tracing::warn!(
                why,
                unsaid = suppressed,
                "the store did not respond to a request from the cluster thread; retrying. If this \
                 continues, check the database"
            );
        }
        self.inputs.send(ClusterInput::Reply(kind, reply)).is_ok()
    }
}

fn panic_response() -> RegistryResponse {
    RegistryResponse::Failed("the register panicked".to_owned())
}

/// Starts a thread that sends the requests to the register one after another.
fn spawn_worker(
    name: &str,
    mut register: Box<dyn ClusterRegister>,
    replies: ReplySender,
) -> io::Result<(mpsc::Sender<RegistryRequest>, JoinHandle<()>)> {
    let (sender, requests) = mpsc::channel::<RegistryRequest>();
    let run = move || {
        for request in requests {
            let result = catch_unwind(AssertUnwindSafe(|| register.request(&request)));
            if !replies.send(RegisterRequestKind::from(&request), result.unwrap_or_else(|_| panic_response()))
            {
                return;
            }
        }
    };
    let thread = Builder::new().name(name.to_owned()).spawn(run)?;
    Ok((sender, thread))
}

/// Renews the lease on the cluster's thread. That thread begins each renewal and handles its response anyway, so a second
/// one would only add two wake-ups, and two waits for a busy core.
pub(super) struct RenewalTask {
    renewer: Box<dyn LeaseRenewer>,
    members: UnboundedReceiver<ClusterMemberId>,
    replies: ReplySender,
}

impl RenewalTask {
    /// Runs `work` to its end on the current thread, and the renewals beside it. They go first whenever both are ready.
    pub(super) fn run_beside(&mut self, work: impl Future<Output = ()>) {
        let Self { renewer, members, replies } = self;
        let renewer = &**renewer;
        let renewals = async {
            while let Some(member) = members.recv().await {
                let mut renewal = renewer.renew(member);
                let reply = poll_fn(|context| {
                    let polled = catch_unwind(AssertUnwindSafe(|| renewal.as_mut().poll(context)));
                    polled.unwrap_or_else(|_| Poll::Ready(panic_response()))
                });
                replies.send(RegisterRequestKind::Renew, reply.await);
            }
            std::future::pending().await
        };
        renewer.block_on(Box::pin(async {
            tokio::select! {
                biased;
                () = renewals => {}
                () = work => {}
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::Pin;
    use std::sync::mpsc::Receiver;
    use std::time::Duration;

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
        let (inputs, mut input) = unbounded_channel();
        let (client, workers) = start(Box::new(LockedRegister(Some(unlocked))), inputs).expect("threads");
        for request in [RegistryRequest::Table, RegistryRequest::Renew(ClusterMemberId(1))] {
            client.send(request);
        }
        assert!(matches!(input.blocking_recv(), Some(ClusterInput::Reply(RegisterRequestKind::Renew, _))));
        unlock.send(()).expect("it waits");
        assert!(matches!(input.blocking_recv(), Some(ClusterInput::Reply(RegisterRequestKind::Table, _))));
        drop(client);
        for thread in workers.threads {
            thread.join().expect("it ends");
        }
    }

    /// A store whose renewal succeeds for member 1, panics for member 2, and hangs for the others.
    struct AsyncRegister;

    impl ClusterRegister for AsyncRegister {
        fn request(&mut self, _: &RegistryRequest) -> RegistryResponse {
            RegistryResponse::Fenced
        }

        fn lease_renewer(&self) -> Option<Box<dyn LeaseRenewer>> {
            Some(Box::new(Self))
        }
    }

    impl LeaseRenewer for AsyncRegister {
        fn block_on(&self, work: Pin<Box<dyn Future<Output = ()> + '_>>) {
            tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(work);
        }

        fn renew(&self, member: ClusterMemberId) -> Pin<Box<dyn Future<Output = RegistryResponse> + '_>> {
            Box::pin(async move {
                match member.0 {
                    1 => RegistryResponse::Leases { version: 1, counters: Vec::new() },
                    2 => panic!("a bug of the store"),
                    _ => std::future::pending().await,
                }
            })
        }
    }

    #[test]
    fn renewal_that_panics_or_hangs_does_not_stop_the_clusters_thread() {
        use {ClusterInput::Reply, RegisterRequestKind as Kind};
        let (inputs, mut input) = unbounded_channel();
        let (client, workers) = start(Box::new(AsyncRegister), inputs).expect("threads");
        assert_eq!(workers.threads.len(), 1);
        workers.renewal_task.unwrap().run_beside(async {
            client.send(RegistryRequest::Renew(ClusterMemberId(2)));
            assert!(matches!(input.recv().await, Some(Reply(Kind::Renew, RegistryResponse::Failed(_)))));
            client.send(RegistryRequest::Renew(ClusterMemberId(1)));
            assert!(matches!(input.recv().await, Some(Reply(Kind::Renew, RegistryResponse::Leases { .. }))));
            client.send(RegistryRequest::Renew(ClusterMemberId(3)));
            client.send(RegistryRequest::Table);
            assert!(matches!(input.recv().await, Some(Reply(Kind::Table, _))));
        });
    }
}
