//! Callers that wait for the version of the store's table. Only a request that is sent after a call can serve it.

use stentor_cluster::RegisterRequestKind;
use stentor_engine::{RegistryRequest, RegistryResponse};
use tokio::sync::oneshot;

/// The callers that wait for the version. It arrives with the leases, which the slot coordinator reads one request at
/// a time.
#[derive(Default)]
pub(super) struct VersionWaiters {
    /// The callers that wait for the next request.
    waiting: Vec<oneshot::Sender<u64>>,
    /// The callers that wait for the request in flight. If that fails, the next one serves them.
    in_flight: Vec<oneshot::Sender<u64>>,
}

impl VersionWaiters {
    pub(super) fn wait(&mut self, caller: oneshot::Sender<u64>) {
        self.waiting.retain(|caller| !caller.is_closed());
        self.in_flight.retain(|caller| !caller.is_closed());
        self.waiting.push(caller);
    }

    /// Notes a request that the slot coordinator sends.
    pub(super) fn on_request(&mut self, request: &RegistryRequest) {
        if *request == RegistryRequest::Leases {
            self.in_flight.append(&mut self.waiting);
        }
    }

    /// Handles the store's response to a request of this kind.
    pub(super) fn on_reply(&mut self, kind: RegisterRequestKind, reply: &RegistryResponse) {
        if let (RegisterRequestKind::Leases, RegistryResponse::Leases { version, .. }) = (kind, reply) {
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
    fn earlier_request_serves_no_caller() {
        let leases = |version| RegistryResponse::Leases { version, counters: Vec::new() };
        let mut waiters = VersionWaiters::default();
        let (caller, mut receiver) = oneshot::channel();
        waiters.on_request(&RegistryRequest::Leases);
        waiters.wait(caller);
        waiters.on_reply(RegisterRequestKind::Leases, &leases(1));
        waiters.on_request(&RegistryRequest::Leases);
        waiters.on_reply(RegisterRequestKind::Leases, &RegistryResponse::Failed(String::new()));
        waiters.on_reply(RegisterRequestKind::Renew, &leases(1));
        assert!(receiver.try_recv().is_err());
        waiters.on_request(&RegistryRequest::Leases);
        waiters.on_reply(RegisterRequestKind::Leases, &leases(2));
        assert_eq!(receiver.try_recv(), Ok(2));
    }
}
