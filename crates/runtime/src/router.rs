//! The arbiter's router. It receives messages from other arbiters and from the store.

use crate::local;
use crate::start::Shared;
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message};
use std::future::poll_fn;
use std::sync::Arc;
use stentor_cluster::arbiter::{Driver, ToArbiter};
use stentor_engine::{Epoch, Event, Key, Offer, Rows};
use stentor_store::{Committed, Completion, Cork};

/// A message for an entity or session of this arbiter, or for the arbiter itself.
#[derive(Debug)]
pub(crate) enum Parcel {
    /// From another arbiter, or from the code that manages the member's part in the cluster.
    Arbiter(ToArbiter),
    /// The answer to an effect of an entity, which released it in this epoch.
    Own(Key, Epoch, Event),
    /// The store's answer to an entity. Without a token it loads the entity.
    Rows(Key, Epoch, Option<u64>, Vec<Rows>),
    /// An offer, with the version of its sender's table.
    Offer(u64, Arc<Offer>, Cork),
    /// The store's results for write sets.
    Committed(Vec<Committed>),
    /// The store has room again.
    Room,
}

/// Several messages that are sent as one.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Parcels(pub Vec<Parcel>);

/// The runtime has started. This is its common state.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Install(pub Arc<Shared>);

/// Asks for the number of entities, of sessions, and of clients.
#[derive(Message)]
#[rtype(result = "(usize, usize, usize)")]
pub(crate) struct Count;

/// The process ends. The two steps are to end the sessions, and to write what is only in memory.
#[derive(Clone, Copy, Message)]
#[rtype(result = "()")]
pub(crate) enum Wind {
    /// End the sessions.
    Down,
    /// Write what is only in memory.
    Up,
}

/// The actor that receives all messages for an arbiter.
pub(crate) struct Router {
    pub arbiter: u16,
}

impl Actor for Router {
    type Context = Context<Self>;
}

impl Handler<Install> for Router {
    type Result = ();

    fn handle(&mut self, Install(shared): Install, context: &mut Self::Context) {
        local::install(self.arbiter, shared);
        let timers = async {
            loop {
                let polled = poll_fn(|context| match local::with(|local| local.timers.poll(context)) {
                    Some(poll) => poll.map(Some),
                    None => std::task::Poll::Ready(None),
                });
                let Some(timer) = polled.await else { return };
                local::with(|local| {
                    local.expired(timer);
                    local.flush();
                });
            }
        };
        context.spawn(actix::fut::wrap_future(timers));
    }
}

impl Handler<Parcels> for Router {
    type Result = ();

    fn handle(&mut self, Parcels(parcels): Parcels, _: &mut Self::Context) {
        local::with(|local| {
            for parcel in parcels {
                match parcel {
                    Parcel::Arbiter(what) => local.decide().take(what),
                    Parcel::Own(key, epoch, event) => local.decide().deliver_own(&key, epoch, event),
                    Parcel::Rows(key, epoch, token, rows) => local.decide().loaded(&key, epoch, token, rows),
                    Parcel::Committed(results) => local.committed(results),
                    Parcel::Offer(table, offer, cork) => local.offered(table, offer, cork),
                    Parcel::Room => local.room(),
                }
            }
            local.flush();
        });
    }
}

impl Handler<Wind> for Router {
    type Result = ();

    fn handle(&mut self, wind: Wind, _: &mut Self::Context) {
        local::with(|local| match wind {
            Wind::Down => local.end_sessions(),
            Wind::Up => local.settle(),
        });
    }
}

/// Asks whether the arbiter's backlog is empty.
#[derive(Message)]
#[rtype(result = "bool")]
pub(crate) struct IsDone;

impl Handler<IsDone> for Router {
    type Result = bool;

    fn handle(&mut self, _: IsDone, _: &mut Self::Context) -> bool {
        crate::backlog::is_empty() && local::with(|local| local.state.is_broadcasting()) != Some(true)
    }
}

impl Handler<Count> for Router {
    type Result = actix::MessageResult<Count>;

    fn handle(&mut self, _: Count, _: &mut Self::Context) -> Self::Result {
        actix::MessageResult(local::with(|local| local.count()).unwrap_or_default())
    }
}

/// The address of a router.
#[derive(Clone)]
pub(crate) struct RouterAddress(pub Addr<Router>);

impl RouterAddress {
    /// Sends messages to an arbiter. The gates of the receiving entities and the windows of the sending sessions
    /// limit their number.
    #[expect(clippy::disallowed_methods, reason = "the gates stand before what it hands out to")]
    pub(crate) fn send(&self, parcels: Parcels) {
        self.0.do_send(parcels);
    }
}

impl Completion for RouterAddress {
    fn committed(&self, results: Vec<Committed>) {
        self.send(Parcels(vec![Parcel::Committed(results)]));
    }

    fn room(&self) {
        self.send(Parcels(vec![Parcel::Room]));
    }
}
