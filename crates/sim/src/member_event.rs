//! Messages within a member.

use crate::context::FromClient;
use stentor_cluster::arbiter::{ArbiterTimer, ToArbiter};
use stentor_engine::{
    CommitError, EntityEvent, EntityKey, Epoch, PeerEvent, QueryResult, StoreQuery, SupervisorMessage,
    ToSession,
};
use stentor_xmpp::Stanza;

/// A message for a member, its store or its sessions.
#[derive(Debug)]
pub(crate) enum ClusterMemberEvent {
    /// To this arbiter, from another arbiter or from the code that manages the member's part in the cluster.
    Arbiter(u16, ToArbiter),
    /// An event for an entity, from an operator.
    Event(EntityKey, EntityEvent),
    /// An operator's request about a user.
    OperatorRequest(EntityKey),
    /// The submission of a script's message, with the number of the queue that has it.
    ScriptAction(u16, stentor_engine::EntityCommand),
    /// An event of a connection with the remote cluster, for the entity that opened it.
    Peer(EntityKey, Epoch, PeerEvent),
    /// A stanza from the other cluster, with its connection.
    RemoteStanza(u64, Stanza),
    /// The recipient's reply to the stanza with this number on this connection.
    Delivered(u64, u64, stentor_engine::CommandReply),
    /// A stanza of this connection may have to be retried.
    Retry(u64),
    /// A message for the mailbox of the actor with this number.
    Mailbox(EntityKey, u64, SupervisorMessage),
    /// A write set for the lane.
    Set(stentor_engine::WriteSet),
    /// An offer, with the version of its sender's table.
    Offer(u64, std::sync::Arc<stentor_engine::CommitOffer>),
    /// The results of an entity's queries to the store. Without a token they load the entity.
    Rows(EntityKey, Epoch, Option<u64>, Vec<QueryResult>),
    /// The batch in flight has finished. If it fails, the disk has failed permanently.
    Committed { fails: bool },
    /// The shared store's response to the batch in flight: the rejected owners.
    Rejected(Vec<(EntityKey, CommitError)>),
    /// A timer of an arbiter has expired.
    Timer(u16, ArbiterTimer),
    /// An arbiter may send its next batch of broadcasts.
    Broadcasts(u16),
    /// A message to a session, from its user.
    Session(u64, ToSession),
    /// Input of a session from its client.
    Wire(u64, FromClient),
    /// A session's output was sent up to this number.
    Flushed(u64, u64),
    /// A session notices that its connection is lost.
    Cut(u64),
    /// A timer of a session.
    SessionTimer(u64, SimSessionTimer),
    /// The process ends, and with it all sessions of an arbiter.
    End(u16),
}

/// An entity's queries to the store.
#[derive(Debug)]
pub(crate) struct SimStoreQuery {
    pub key: EntityKey,
    pub epoch: Epoch,
    pub token: Option<u64>,
    pub queries: Vec<StoreQuery>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SimSessionTimer {
    /// Time to request an acknowledgement.
    Request,
    /// Time to check whether the client has responded to a request.
    AckTimeout,
    /// Time to check whether the client is silent.
    Idle,
    /// Time to check whether the user entity has responded to the attach request with this number.
    Attach(u64),
}
