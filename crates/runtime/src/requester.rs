//! The parts of this process that wait for the answer to a question.

use bytes::Bytes;
use stentor_cluster::arbiter;
use stentor_engine::CommandReply;
use tokio::sync::oneshot;

/// Receives the answer to a question.
pub(crate) enum ResponseSender {
    /// For an entity's answer.
    Entity(oneshot::Sender<CommandReply>),
    /// For another member's own answer.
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

/// The open questions of this process.
pub(crate) type RuntimeRequests = arbiter::PendingRequests<ResponseSender>;
