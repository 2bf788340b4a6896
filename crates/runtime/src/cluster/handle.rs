//! The interface of the cluster thread to the rest of the process: commands to it, and the state that it publishes.

use super::links::{ClusterCertificates, ClusterTls, ClusterTlsError, LinkEvents};
use super::status::ClusterStatus;
use crate::members::ClusterMemberTransport;
use crate::start::{ClusterMembership, RuntimeShared};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::io;
use std::sync::Arc;
use stentor_cluster::arbiter::ArbiterReport;
use stentor_cluster::link::CreditCost;
use stentor_cluster::{ClusterMembershipEnd, GossipKeys, PeerMessage, RegisterRequestKind};
use stentor_engine::{ClusterMemberId, RegistryResponse, RoutingTable};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{oneshot, watch};

/// An input to the cluster's thread.
pub(super) enum ClusterInput {
    Reply(RegisterRequestKind, RegistryResponse),
    Report(ArbiterReport),
    /// Events of the link with this member, in order.
    LinkEvents(ClusterMemberId, LinkEvents),
    /// A connection to that member could not be opened.
    ConnectFailed(ClusterMemberId, io::Error),
    /// A member's message about the cluster. Its weight must be returned to the link.
    Message(ClusterMemberId, PeerMessage, CreditCost),
    /// Another member uses this version of the table, which is not installed here.
    NewerTable(u64),
    Run(Arc<RuntimeShared>),
    Drain,
    Leave,
    Abandon,
    Keys(GossipKeys),
    Tls(Box<ClusterTls>),
    Status(oneshot::Sender<ClusterStatus>),
    /// Queries the store for the version of its table.
    Version(oneshot::Sender<u64>),
}

/// The state that the cluster thread publishes to subscribers.
#[derive(Debug)]
pub(super) struct ClusterWatches {
    pub(super) table: watch::Sender<Arc<RoutingTable>>,
    pub(super) drained: watch::Sender<bool>,
    ended: watch::Sender<Option<ClusterMembershipEnd>>,
    /// True once the cluster's threads have ended.
    pub(super) stopped: watch::Sender<bool>,
}

impl ClusterWatches {
    pub(super) fn new() -> Self {
        Self {
            table: watch::Sender::new(Arc::new(RoutingTable::empty())),
            drained: watch::Sender::new(false),
            ended: watch::Sender::new(None),
            stopped: watch::Sender::new(false),
        }
    }

    /// Publishes the end of the membership. Only the first reason counts.
    pub(super) fn end(&self, membership_end: ClusterMembershipEnd) {
        self.ended.send_if_modified(|ended| {
            let is_first = ended.is_none();
            if is_first {
                *ended = Some(membership_end);
            }
            is_first
        });
    }

    pub(super) async fn ended(&self) -> ClusterMembershipEnd {
        match self.ended.subscribe().wait_for(Option::is_some).await.map(|ended| ended.clone()) {
            Ok(Some(membership_end)) => membership_end,
            // The channel cannot close, because its sender is in `self`.
            _ => std::future::pending().await,
        }
    }
}

/// A handle to the cluster thread. All clones refer to the same thread.
#[derive(Clone, Debug)]
pub struct ClusterHandle {
    pub(super) name: Box<str>,
    pub(super) inputs: UnboundedSender<ClusterInput>,
    pub(super) published: Arc<ClusterWatches>,
    pub(super) certificates: Arc<Mutex<ClusterMemberCertificates>>,
}

/// The certificates that a member uses for its links.
#[derive(Clone, Debug)]
pub struct ClusterMemberCertificates {
    /// Its own, and the intermediates.
    pub chain: Vec<CertificateDer<'static>>,
    /// Those that it trusts.
    pub ca: Vec<CertificateDer<'static>>,
}

impl From<&ClusterCertificates> for ClusterMemberCertificates {
    fn from(material: &ClusterCertificates) -> Self {
        Self { chain: material.chain.clone(), ca: material.ca.clone() }
    }
}

impl ClusterHandle {
    /// The routing table that this member uses.
    pub fn table(&self) -> Arc<RoutingTable> {
        Arc::clone(&self.published.table.borrow())
    }

    /// The name of this member.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A table that has every member that joined before this call. It waits for the store. `None` after the end of the
    /// membership.
    pub async fn fresh_table(&self) -> Option<Arc<RoutingTable>> {
        let (sender, receiver) = oneshot::channel();
        self.inputs.send(ClusterInput::Version(sender)).ok()?;
        let table = async {
            let version = receiver.await.ok()?;
            let mut tables = self.watch_table();
            tables.wait_for(|table| table.version() >= version).await.ok().map(|table| Arc::clone(&table))
        };
        tokio::select! {
            table = table => table,
            _ = self.published.ended() => None,
        }
    }

    /// The current table, and each later one.
    pub fn watch_table(&self) -> watch::Receiver<Arc<RoutingTable>> {
        self.published.table.subscribe()
    }

    /// The cluster as this member sees it. `None` after the end of the membership.
    pub async fn status(&self) -> Option<ClusterStatus> {
        let (sender, receiver) = oneshot::channel();
        self.inputs.send(ClusterInput::Status(sender)).ok()?;
        tokio::select! {
            status = receiver => status.ok(),
            _ = self.published.ended() => None,
        }
    }

    /// Starts to hand over all slots. [`ClusterHandle::drained`] resolves when none is left.
    pub fn drain(&self) {
        let _ = self.inputs.send(ClusterInput::Drain);
    }

    /// Resolves when this member has no slots left, and others send no more events to their entities. It also
    /// resolves if no other member can take the slots. Then end the sessions
    /// ([`crate::RuntimeHandle::end_sessions`]), and call [`ClusterHandle::leave`].
    pub async fn drained(&self) {
        let waited = self.published.drained.subscribe().wait_for(|is_drained| *is_drained).await.map(|_| ());
        if waited.is_err() {
            std::future::pending().await
        }
    }

    /// Removes this member from the cluster, and gives its remaining slots to others at once. First it waits a short
    /// time for the others to acknowledge all frames. After that no effect is released. [`ClusterHandle::ended`]
    /// resolves once the store has recorded it.
    pub fn leave(&self) {
        let _ = self.inputs.send(ClusterInput::Leave);
    }

    /// Ends at once without notifying anybody, as if the process were killed. The others fence this member some
    /// seconds later. Use it if there is no time for [`ClusterHandle::leave`], which needs the store.
    pub fn abandon(&self) {
        let _ = self.inputs.send(ClusterInput::Abandon);
    }

    /// Resolves when this process is no longer a member of the cluster. After [`ClusterMembershipEnd::Fenced`] it must
    /// restart, and none of its effects may be released.
    pub async fn ended(&self) -> ClusterMembershipEnd {
        self.published.ended().await
    }

    /// Resolves when the cluster's threads have ended and its ports are free, after [`ClusterHandle::ended`]. This
    /// can last until the store has responded to the last request.
    pub async fn stopped(&self) {
        let waited = self.published.stopped.subscribe().wait_for(|is_stopped| *is_stopped).await.map(|_| ());
        if waited.is_err() {
            std::future::pending().await
        }
    }

    /// Replaces the gossip keys.
    pub fn set_gossip_keys(&self, keys: GossipKeys) {
        let _ = self.inputs.send(ClusterInput::Keys(keys));
    }

    /// Replaces the certificates, for all later connections. If a CA is no longer trusted, the open connections are made
    /// again, so that each peer has to present a certificate.
    ///
    /// # Errors
    /// See [`ClusterTlsError`]. The old certificates stay in use.
    pub fn set_tls(&self, material: ClusterCertificates) -> Result<(), ClusterTlsError> {
        let certificates = ClusterMemberCertificates::from(&material);
        let tls = ClusterTls::new(&self.name, material)?;
        let _ = self.inputs.send(ClusterInput::Tls(Box::new(tls)));
        *self.certificates.lock() = certificates;
        Ok(())
    }

    /// The certificates in use.
    pub fn certificates(&self) -> ClusterMemberCertificates {
        self.certificates.lock().clone()
    }
}

/// A member that has joined. Continue in this order: open the store's lane for [`JoinedClusterMember::member`], start the
/// runtime with [`JoinedClusterMember::membership`], then call [`JoinedClusterMember::run`]. Until then, events wait.
pub struct JoinedClusterMember {
    pub(super) member: ClusterMemberId,
    pub(super) table: Arc<RoutingTable>,
    pub(super) peers: Arc<dyn ClusterMemberTransport>,
    pub(super) handle: ClusterHandle,
}

impl JoinedClusterMember {
    /// The member's id.
    pub fn member(&self) -> ClusterMemberId {
        self.member
    }

    /// The first table that contains the member.
    pub fn table(&self) -> &Arc<RoutingTable> {
        &self.table
    }

    /// The arguments for the start of the runtime. The table has no slots yet. So slots that this member already owns
    /// are gathered like all others, once [`JoinedClusterMember::run`] has installed the first table.
    pub fn membership(&self) -> ClusterMembership {
        ClusterMembership::member(self.member, Arc::new(RoutingTable::empty()), Arc::clone(&self.peers))
    }

    /// A handle for the rest of the process.
    pub fn handle(&self) -> ClusterHandle {
        self.handle.clone()
    }

    /// Connects the started runtime to the cluster. It gets the table, and all events that have waited.
    pub fn run(self, shared: Arc<RuntimeShared>) -> ClusterHandle {
        let _ = self.handle.inputs.send(ClusterInput::Run(shared));
        self.handle
    }
}
