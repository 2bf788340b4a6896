//! Client requests that arrive at one member, but can only be handled by another. These are BOSH requests,
//! because a BOSH session stays at the member where it began. They are sent as requests between members, and may
//! take as long as the client waits.

use crate::limits::RELAY_TIMEOUT;
use crate::local::{self, LocalArbiter};
use crate::member_requests::spawn_response;
use crate::requester::ResponseSender;
use crate::router::ArbiterRouter;
use crate::start::{RuntimeHandle, RuntimeShared};
use actix::{Handler, Message, MessageResult};
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use stentor_cluster::arbiter::{ArbiterDriver, ToClusterMember};
use stentor_engine::{ClusterMemberId, RequestId};
use tokio::sync::{Semaphore, oneshot};

/// The first byte of a relayed request. No other request between members begins with NUL.
const RELAY_PREFIX: u8 = 0;

/// Handles a request that another member has relayed.
pub type RelayHandler = Box<dyn Fn(Bytes) -> Pin<Box<dyn Future<Output = Bytes> + Send>> + Send + Sync>;

/// The handler for relayed requests, and the permits that limit the requests in flight, in both directions.
pub(crate) struct RequestRelay {
    handler: OnceLock<RelayHandler>,
    in_flight: Arc<Semaphore>,
}

impl RequestRelay {
    pub(crate) fn new() -> Self {
        Self { handler: OnceLock::new(), in_flight: Arc::new(Semaphore::new(0)) }
    }
}

/// Why there is no response to a relayed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayError {
    /// The member was removed.
    MemberRemoved,
    /// Too many requests are in flight. The request may be retried.
    Busy,
}

/// Sends a request to a member. The result is `None` if that is not possible.
#[derive(Message)]
#[rtype(result = "Option<oneshot::Receiver<Bytes>>")]
pub(crate) struct RelayRequest(ClusterMemberId, Bytes);

impl Handler<RelayRequest> for ArbiterRouter {
    type Result = MessageResult<RelayRequest>;

    fn handle(&mut self, RelayRequest(member, payload): RelayRequest, _: &mut Self::Context) -> Self::Result {
        MessageResult(local::with(|local| local.relay(member, payload)).flatten())
    }
}

impl LocalArbiter {
    fn relay(&mut self, member: ClusterMemberId, payload: Bytes) -> Option<oneshot::Receiver<Bytes>> {
        if !self.state.table().members().contains_key(&member) {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        self.decide().send_member_request(member, ResponseSender::Member(sender), payload);
        self.flush();
        Some(receiver)
    }

    /// Handles a relayed request. Returns false for other requests between members. If too many are in flight, the
    /// response is empty.
    pub(crate) fn handle_relayed(
        &mut self,
        member: ClusterMemberId,
        request_id: RequestId,
        payload: &Bytes,
    ) -> bool {
        if payload.first() != Some(&RELAY_PREFIX) {
            return false;
        }
        let shared = Arc::clone(&self.shared);
        let permit = Arc::clone(&shared.relay.in_flight).try_acquire_owned();
        let (Some(handler), Ok(permit)) = (shared.relay.handler.get(), permit) else {
            self.send_to_member(member, ToClusterMember::Response(request_id, Bytes::new()));
            return true;
        };
        spawn_response(member, request_id, permit, handler(payload.slice(1..)));
        true
    }
}

impl RuntimeShared {
    /// Sets the handler for requests that other members relay. Until then there are no responses. At most
    /// `in_flight_max` requests are in flight, in both directions together.
    pub fn set_relay_handler(&self, handler: RelayHandler, in_flight_max: usize) {
        // Only the first call counts.
        if self.relay.handler.set(handler).is_ok() {
            // Each counts as a pending request, and must not crowd out the others.
            self.requests.raise_limit(in_flight_max);
            self.relay.in_flight.add_permits(in_flight_max);
        }
    }
}

impl RuntimeHandle {
    /// This member.
    pub fn member(&self) -> ClusterMemberId {
        self.shared.member
    }

    /// Relays a request to the member that can handle it.
    ///
    /// # Errors
    /// There is no response.
    pub async fn relay(&self, member: ClusterMemberId, request: &[u8]) -> Result<Bytes, RelayError> {
        let _permit = self.shared.relay.in_flight.try_acquire().map_err(|_| RelayError::Busy)?;
        let router = self.shared.routers.first().ok_or(RelayError::MemberRemoved)?;
        let payload = [&[RELAY_PREFIX], request].concat().into();
        let sent = router.0.send(RelayRequest(member, payload)).await;
        let receiver = sent.ok().flatten().ok_or(RelayError::MemberRemoved)?;
        match tokio::time::timeout(RELAY_TIMEOUT, receiver).await {
            Ok(Ok(response)) if response.is_empty() => Err(RelayError::Busy),
            Ok(Ok(response)) => Ok(response),
            Ok(Err(_)) => Err(RelayError::MemberRemoved),
            Err(_) => Err(RelayError::Busy),
        }
    }
}
