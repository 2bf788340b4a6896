//! The trait that every entity implements.

use crate::{
    Effects, EntityEvent, EntityKey, Epoch, InjectedBugs, QueryResult, SessionHandover, SessionKey,
    StoreQuery,
};

/// The time at which an event is handled. The caller of the entity provides it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Now {
    /// Milliseconds on a clock that only goes forward, since an arbitrary start.
    pub monotonic: u64,
    /// Milliseconds since 1970-01-01 UTC, for times that people and clients see. This clock may jump.
    pub unix: u64,
}

/// The reason why an entity finishes its in-flight work and stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetireReason {
    /// Its slot moves. What the entity sends to its own key waits for the slot's next owner.
    Move,
    /// The process stops. The entity has no successor until the next process starts.
    Stop,
}

/// A state machine that handles one event at a time, returns effects, and never waits.
pub trait Entity {
    /// The data that all entities of this kind share, such as settings and hosts.
    type Context;

    /// Creates an entity that is not loaded yet. `epoch` is that of its slot. Also returns store queries, whose
    /// results [`Entity::on_loaded`] needs in the same order.
    fn new(key: EntityKey, epoch: Epoch, context: &Self::Context) -> (Self, Vec<StoreQuery>)
    where
        Self: Sized;

    /// Restores the state from the query results. Called once, before any event.
    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects);

    /// Handles one event.
    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects);

    /// Replaces the context. In-flight work continues.
    fn reconfigure(&mut self, _context: &Self::Context) {}

    /// Ends the entity without an immediate successor. It notifies its dependents through `effects`. Only messages
    /// are sent, no writes are made.
    fn abandon(self, _effects: &mut Effects)
    where
        Self: Sized,
    {
    }

    /// Ends the entity after a rejected commit or a bug. It will be loaded again, so it asks its sessions through
    /// `effects` to reattach. Only messages are sent, no writes are made. Returns the first events for its successor.
    fn hand_over(self, effects: &mut Effects) -> Vec<EntityEvent>
    where
        Self: Sized,
    {
        self.abandon(effects);
        Vec::new()
    }

    /// The slot is about to move to another member, or the process stops. The entity writes everything that its
    /// successor needs and that is not stored yet.
    fn retire(&mut self, _now: Now, _why: RetireReason, _effects: &mut Effects) {}

    /// True if moving the entity has to wait for an external event. The entity must bound that wait with a timer.
    fn is_draining(&self) -> bool {
        false
    }

    /// True if the entity can be dropped, and loaded again at its next event, without any loss.
    fn is_idle(&self) -> bool;

    /// True if nothing exists at the entity's address. Anybody can cause such entities to be loaded, one for each
    /// possible name, so they are dropped soon.
    fn is_vacant(&self) -> bool {
        false
    }

    /// The managed streams of its clients, for the next owner of its slot, each with its session. A stream that waits
    /// to be resumed has no session.
    fn streams(&self) -> Vec<(Option<SessionKey>, SessionHandover)> {
        Vec::new()
    }

    /// The injected bugs that are enabled.
    fn injected_bugs(&self) -> InjectedBugs {
        InjectedBugs::default()
    }
}
