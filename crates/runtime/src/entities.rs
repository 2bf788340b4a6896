//! The entities of an arbiter, by key. The keys are also sorted, so that they can be listed page by page.

use crate::entity_actor::{DropEntity, EntityActor, EntityEnvelope};
use crate::local::post_entity;
use actix::Addr;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::ops::{Bound, Deref};
use std::rc::Rc;
use std::sync::Arc;
use stentor_engine::{EntityKey, Epoch, MailboxGate, SupervisorMessage};

/// The actor of an entity, and the epoch of its slot.
pub(crate) struct EntityHandle {
    address: Addr<EntityActor>,
    pub gate: Arc<MailboxGate>,
    pub epoch: Epoch,
    /// The deliveries that the gate has admitted, and that wait for the [pacer](crate::pacing). Each has the ticket of its
    /// audience.
    queued: RefCell<Vec<(SupervisorMessage, Rc<()>)>>,
}

impl EntityHandle {
    pub(crate) fn new(address: Addr<EntityActor>, gate: Arc<MailboxGate>, epoch: Epoch) -> Self {
        Self { address, gate, epoch, queued: RefCell::default() }
    }

    /// True until the actor has stopped.
    pub(crate) fn is_running(&self) -> bool {
        self.address.connected()
    }

    /// Puts a message into the mailbox, behind the queued deliveries.
    pub(crate) fn post(&self, message: SupervisorMessage) {
        self.post_envelope(EntityEnvelope::new(message));
    }

    /// Like [`Self::post`].
    pub(crate) fn post_envelope(&self, envelope: EntityEnvelope) {
        self.post_queued();
        post_entity(&self.address, envelope);
    }

    /// Puts a message into the mailbox, ahead of the queued deliveries.
    pub(crate) fn post_ahead(&self, message: SupervisorMessage) {
        post_entity(&self.address, EntityEnvelope::new(message));
    }

    /// Puts the queued deliveries into the mailbox. Returns their number.
    pub(crate) fn post_queued(&self) -> usize {
        let queued = self.queued.take();
        let count = queued.len();
        for (message, _) in queued {
            self.post_ahead(message);
        }
        count
    }

    /// Keeps a delivery until the next message, or until the pacer posts it.
    pub(crate) fn queue(&self, message: SupervisorMessage, ticket: Rc<()>) {
        self.queued.borrow_mut().push((message, ticket));
    }

    /// True if the last queued delivery has this ticket.
    pub(crate) fn is_queued_with(&self, ticket: &Rc<()>) -> bool {
        self.queued.borrow().last().is_some_and(|(_, last)| Rc::ptr_eq(last, ticket))
    }

    /// Ends the entity after the messages that it has got so far.
    pub(crate) fn drop_entity(&self) {
        self.post_queued();
        post_entity(&self.address, DropEntity);
    }
}

/// The entities of an arbiter. Reads like a map.
#[derive(Default)]
pub(crate) struct EntityRegistry {
    handles: HashMap<EntityKey, Rc<EntityHandle>>,
    order: BTreeSet<EntityKey>,
}

impl EntityRegistry {
    pub(crate) fn insert(&mut self, key: EntityKey, handle: EntityHandle) {
        self.order.insert(key.clone());
        self.handles.insert(key, Rc::new(handle));
    }

    pub(crate) fn remove(&mut self, key: &EntityKey) {
        self.order.remove(key);
        self.handles.remove(key);
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&EntityKey, &EntityHandle) -> bool) {
        let order = &mut self.order;
        self.handles.retain(|key, handle| {
            let keep = keep(key, handle);
            if !keep {
                order.remove(key);
            }
            keep
        });
    }

    /// Frees capacity if the registry is mostly empty.
    pub(crate) fn shrink(&mut self) {
        self.handles.shrink_to(2 * self.handles.len());
    }

    /// Sends a message to each entity.
    pub(crate) fn broadcast(&self, message: impl Fn() -> SupervisorMessage) {
        for handle in self.handles.values() {
            handle.post(message());
        }
    }

    /// The first `limit` keys after `after`, or from the beginning.
    pub(crate) fn page(&self, after: Option<&EntityKey>, limit: usize) -> impl Iterator<Item = &EntityKey> {
        let after = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.order.range::<EntityKey, _>((after, Bound::Unbounded)).take(limit)
    }
}

impl Deref for EntityRegistry {
    type Target = HashMap<EntityKey, Rc<EntityHandle>>;

    fn deref(&self) -> &Self::Target {
        &self.handles
    }
}
