//! The cluster's thread as the rest of the process sees it: orders to it, and news from it.

use super::links::{Happened, Tls, TlsError, TlsMaterial};
use super::status::ClusterStatus;
use crate::members::Peers;
use crate::start::{Membership, Shared};
use std::io;
use std::sync::Arc;
use stentor_cluster::arbiter::Report;
use stentor_cluster::link::Weight;
use stentor_cluster::{Ending, GossipKeys, PeerMessage, Question};
use stentor_engine::{MemberId, RegisterReply, Table};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{oneshot, watch};

/// An input to the cluster's thread.
pub(super) enum Input {
    Answered(Question, RegisterReply),
    Report(Report),
    /// Events of the link with this member, in order.
    Happened(MemberId, Happened),
    /// A connection to that member could not be opened.
    Unreached(MemberId, io::Error),
    /// A member's message about the cluster. Its weight must be returned to the link.
    Told(MemberId, PeerMessage, Weight),
    /// Another member uses this version of the table, which is not installed here.
    Newer(u64),
    Run(Arc<Shared>),
    Drain,
    Leave,
    Abandon,
    Keys(GossipKeys),
    Tls(Box<Tls>),
    Status(oneshot::Sender<ClusterStatus>),
    /// Asks the store for the version of its table.
    Version(oneshot::Sender<u64>),
}

/// The news from the cluster's thread, for all that subscribe.
#[derive(Debug)]
pub(super) struct Published {
    pub(super) table: watch::Sender<Arc<Table>>,
    pub(super) drained: watch::Sender<bool>,
    ended: watch::Sender<Option<Ending>>,
    /// True once the cluster's threads have ended.
    pub(super) stopped: watch::Sender<bool>,
}

impl Published {
    pub(super) fn new() -> Self {
        Self {
            table: watch::Sender::new(Arc::new(Table::empty())),
            drained: watch::Sender::new(false),
            ended: watch::Sender::new(None),
            stopped: watch::Sender::new(false),
        }
    }

    /// Publishes the end of the membership. Only the first reason counts.
    pub(super) fn end(&self, ending: Ending) {
        self.ended.send_if_modified(|ended| {
            let is_first = ended.is_none();
            if is_first {
                *ended = Some(ending);
            }
            is_first
        });
    }

    pub(super) async fn ended(&self) -> Ending {
        match self.ended.subscribe().wait_for(Option::is_some).await.map(|ended| ended.clone()) {
            Ok(Some(ending)) => ending,
            // The channel cannot close, because its sender is in `self`.
            _ => std::future::pending().await,
        }
    }
}

/// A handle to the cluster's thread. All clones are equal.
#[derive(Clone, Debug)]
pub struct ClusterHandle {
    pub(super) name: Box<str>,
    pub(super) inputs: UnboundedSender<Input>,
    pub(super) published: Arc<Published>,
}

impl ClusterHandle {
    /// The routing table that this member uses.
    pub fn table(&self) -> Arc<Table> {
        Arc::clone(&self.published.table.borrow())
    }

    /// The name of this member.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A table that has every member that joined before this call. It waits for the store. `None` after the end of the
    /// membership.
    pub async fn fresh_table(&self) -> Option<Arc<Table>> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Version(answer)).ok()?;
        let table = async {
            let version = answered.await.ok()?;
            let mut tables = self.tables();
            tables.wait_for(|table| table.version() >= version).await.ok().map(|table| Arc::clone(&table))
        };
        tokio::select! {
            table = table => table,
            _ = self.published.ended() => None,
        }
    }

    /// The current table, and each later one.
    pub fn tables(&self) -> watch::Receiver<Arc<Table>> {
        self.published.table.subscribe()
    }

    /// The cluster as this member sees it. `None` after the end of the membership.
    pub async fn status(&self) -> Option<ClusterStatus> {
        let (answer, answered) = oneshot::channel();
        self.inputs.send(Input::Status(answer)).ok()?;
        tokio::select! {
            status = answered => status.ok(),
            _ = self.published.ended() => None,
        }
    }

    /// Starts to give all slots away. [`ClusterHandle::drained`] resolves when none is left.
    pub fn drain(&self) {
        let _ = self.inputs.send(Input::Drain);
    }

    /// Resolves when this member has no slots left, and others send no more events to their entities. It also
    /// resolves if no other member can take the slots. Then end the sessions
    /// ([`crate::Administration::end_sessions`]), and call [`ClusterHandle::leave`].
    pub async fn drained(&self) {
        let waited = self.published.drained.subscribe().wait_for(|is_drained| *is_drained).await.map(|_| ());
        if waited.is_err() {
            std::future::pending().await
        }
    }

    /// Removes this member from the cluster, and gives its remaining slots to others at once. First it waits a short
    /// time for the others to acknowledge all frames. After that no effect leaves any more. [`ClusterHandle::ended`]
    /// resolves once the store has recorded it.
    pub fn leave(&self) {
        let _ = self.inputs.send(Input::Leave);
    }

    /// Ends at once without notifying anybody, as if the process were killed. The others fence this member some
    /// seconds later. Use it if there is no time for [`ClusterHandle::leave`], which needs the store.
    pub fn abandon(&self) {
        let _ = self.inputs.send(Input::Abandon);
    }

    /// Resolves when this process is no longer a member of the cluster. After [`Ending::Fenced`] it must restart, and
    /// none of its effects may leave.
    pub async fn ended(&self) -> Ending {
        self.published.ended().await
    }

    /// Resolves when the cluster's threads have ended and its ports are free, after [`ClusterHandle::ended`]. This
    /// can last until the store has answered the last question.
    pub async fn stopped(&self) {
        let waited = self.published.stopped.subscribe().wait_for(|is_stopped| *is_stopped).await.map(|_| ());
        if waited.is_err() {
            std::future::pending().await
        }
    }

    /// Replaces the keys of gossip.
    pub fn set_gossip_keys(&self, keys: GossipKeys) {
        let _ = self.inputs.send(Input::Keys(keys));
    }

    /// Replaces the certificates, for all later connections.
    ///
    /// # Errors
    /// See [`TlsError`]. The old certificates stay in use.
    pub fn set_tls(&self, material: TlsMaterial) -> Result<(), TlsError> {
        let tls = Tls::new(&self.name, material)?;
        let _ = self.inputs.send(Input::Tls(Box::new(tls)));
        Ok(())
    }
}

/// A member that has joined. Continue in this order: open the store's lane for [`Joined::member`], start the runtime
/// with [`Joined::membership`], then call [`Joined::run`]. Until then, events wait.
pub struct Joined {
    pub(super) member: MemberId,
    pub(super) table: Arc<Table>,
    pub(super) peers: Arc<dyn Peers>,
    pub(super) handle: ClusterHandle,
}

impl Joined {
    /// The member's id.
    pub fn member(&self) -> MemberId {
        self.member
    }

    /// The first table that contains the member.
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The arguments for the start of the runtime. The table has no slots yet. So slots that this member already owns
    /// are gathered like all others, once [`Joined::run`] has installed the first table.
    pub fn membership(&self) -> Membership {
        Membership::member(self.member, Arc::new(Table::empty()), Arc::clone(&self.peers))
    }

    /// A handle for the rest of the process.
    pub fn handle(&self) -> ClusterHandle {
        self.handle.clone()
    }

    /// The runtime has started. It gets the table, and all events that have waited.
    pub fn run(self, shared: Arc<Shared>) -> ClusterHandle {
        let _ = self.handle.inputs.send(Input::Run(shared));
        self.handle
    }
}
