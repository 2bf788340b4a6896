//! The arbiter's router. It receives messages from other arbiters and from the store.

use crate::local;
use crate::start::RuntimeShared;
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message};
use std::future::poll_fn;
use std::sync::Arc;
use stentor_cluster::arbiter::{ArbiterDriver, ToArbiter};
use stentor_engine::{CommitOffer, EntityEvent, EntityKey, Epoch, QueryResult};
use stentor_store::{CommitListener, CommitResult, WriteCork};

/// A message for an entity or session of this arbiter, or for the arbiter itself.
#[derive(Debug)]
pub(crate) enum RouterMessage {
    /// From another arbiter, or from the code that manages the member's part in the cluster.
    Arbiter(ToArbiter),
    /// The result of an effect of an entity, which released it in this epoch.
    Own(EntityKey, Epoch, EntityEvent),
    /// The results of an entity's queries to the store. Without a token they load the entity.
    Rows(EntityKey, Epoch, Option<u64>, Vec<QueryResult>),
    /// An offer, with the version of its sender's table.
    Offer(u64, Arc<CommitOffer>, WriteCork),
    /// The cork of a write set of this arbiter. The actors that were ready have run by the time that it arrives, so
    /// their writes share one commit.
    Uncork(WriteCork),
    /// The store's results for write sets.
    Committed(Vec<CommitResult>),
    /// The store has room again.
    StoreCapacity,
}

/// Several messages that are sent as one.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct RouterBatch(pub Vec<RouterMessage>);

/// The runtime has started. This is its common state.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct InstallRuntime(pub Arc<RuntimeShared>);

/// Requests the number of entities, of sessions, and of clients.
#[derive(Message)]
#[rtype(result = "(usize, usize, usize)")]
pub(crate) struct CountEntities;

/// The process ends. The two steps are to end the sessions, and to write what is only in memory.
#[derive(Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) enum ShutdownStep {
    /// End the sessions.
    EndSessions,
    /// Write what is only in memory.
    Flush,
}

/// The actor that receives all messages for an arbiter.
pub(crate) struct ArbiterRouter {
    pub arbiter: u16,
}

impl Actor for ArbiterRouter {
    type Context = Context<Self>;
}

impl Handler<InstallRuntime> for ArbiterRouter {
    type Result = ();

    fn handle(&mut self, InstallRuntime(shared): InstallRuntime, context: &mut Self::Context) {
        local::install(self.arbiter, shared);
        let timers = async {
            loop {
                let polled = poll_fn(|context| match local::with(|local| local.timers.poll(context)) {
                    Some(poll) => poll.map(Some),
                    None => std::task::Poll::Ready(None),
                });
                let Some(timer) = polled.await else { return };
                local::with(|local| {
                    local.on_timer(timer);
                    local.flush();
                });
            }
        };
        context.spawn(actix::fut::wrap_future(timers));
    }
}

impl Handler<RouterBatch> for ArbiterRouter {
    type Result = ();

    fn handle(&mut self, RouterBatch(router_batch): RouterBatch, _: &mut Self::Context) {
        local::with(|local| {
            for router_message in router_batch {
                match router_message {
                    RouterMessage::Arbiter(message) => local.decide().handle(message),
                    RouterMessage::Own(key, epoch, event) => local.decide().deliver_own(&key, epoch, event),
                    RouterMessage::Rows(key, epoch, token, rows) => {
                        local.decide().on_query_result(&key, epoch, token, rows)
                    }
                    RouterMessage::Committed(results) => local.on_committed(results),
                    RouterMessage::Offer(table, offer, cork) => local.on_offer(table, offer, cork),
                    RouterMessage::Uncork(cork) => drop(cork),
                    RouterMessage::StoreCapacity => local.on_store_capacity(),
                }
            }
            local.flush();
        });
    }
}

impl Handler<ShutdownStep> for ArbiterRouter {
    type Result = ();

    fn handle(&mut self, step: ShutdownStep, _: &mut Self::Context) {
        local::with(|local| match step {
            ShutdownStep::EndSessions => local.end_sessions(),
            ShutdownStep::Flush => local.flush_entities(),
        });
    }
}

/// Asks whether the arbiter's backlog is empty.
#[derive(Message)]
#[rtype(result = "bool")]
pub(crate) struct CheckIdle;

impl Handler<CheckIdle> for ArbiterRouter {
    type Result = bool;

    fn handle(&mut self, _: CheckIdle, _: &mut Self::Context) -> bool {
        let is_pacing = local::with(|local| local.state.is_broadcasting() || !local.pacer.queue.is_empty());
        crate::backlog::is_empty() && is_pacing != Some(true)
    }
}

impl Handler<CountEntities> for ArbiterRouter {
    type Result = actix::MessageResult<CountEntities>;

    fn handle(&mut self, _: CountEntities, _: &mut Self::Context) -> Self::Result {
        actix::MessageResult(local::with(|local| local.count()).unwrap_or_default())
    }
}

/// The address of a router.
#[derive(Clone)]
pub(crate) struct RouterAddress(pub Addr<ArbiterRouter>);

impl RouterAddress {
    /// Sends messages to an arbiter. The gates of the receiving entities and the windows of the sending sessions
    /// limit their number.
    #[expect(clippy::disallowed_methods, reason = "the gates stand before what it hands out to")]
    pub(crate) fn send(&self, router_batch: RouterBatch) {
        self.0.do_send(router_batch);
    }
}

impl CommitListener for RouterAddress {
    fn on_committed(&self, results: Vec<CommitResult>) {
        self.send(RouterBatch(vec![RouterMessage::Committed(results)]));
    }

    fn on_capacity(&self) {
        self.send(RouterBatch(vec![RouterMessage::StoreCapacity]));
    }
}
