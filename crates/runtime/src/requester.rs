//! The parts of this process that wait for the response to a request.

use bytes::Bytes;
use stentor_cluster::arbiter;
use stentor_engine::CommandReply;
use tokio::sync::oneshot;

/// The channel on which the response to a request is delivered.
pub(crate) enum ResponseSender {
    /// For an entity's reply.
    Entity(oneshot::Sender<CommandReply>),
    /// For the response of another member itself.
    Member(oneshot::Sender<Bytes>),
}

impl arbiter::Requester for ResponseSender {
    fn is_closed(&self) -> bool {
        match self {
            Self::Entity(requester) => requester.is_closed(),
            Self::Member(requester) => requester.is_closed(),
        }
    }
}

/// The pending requests of this process.
pub(crate) type RuntimeRequests = arbiter::PendingRequests<ResponseSender>;
