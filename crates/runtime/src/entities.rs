//! The entities of an arbiter, by key. The keys are also sorted, so that they can be listed page by page.

use crate::entity_actor::EntityEnvelope;
use crate::local::{EntityHandle, post_entity};
use std::collections::{BTreeSet, HashMap};
use std::ops::{Bound, Deref};
use stentor_engine::{EntityKey, SupervisorMessage};

/// The entities of an arbiter. Reads like a map.
#[derive(Default)]
pub(crate) struct EntityRegistry {
    handles: HashMap<EntityKey, EntityHandle>,
    order: BTreeSet<EntityKey>,
}

impl EntityRegistry {
    pub(crate) fn insert(&mut self, key: EntityKey, handle: EntityHandle) {
        self.order.insert(key.clone());
        self.handles.insert(key, handle);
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
            post_entity(&handle.address, EntityEnvelope::new(message()));
        }
    }

    /// The first `limit` keys after `after`, or from the beginning.
    pub(crate) fn page(&self, after: Option<&EntityKey>, limit: usize) -> impl Iterator<Item = &EntityKey> {
        let after = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.order.range::<EntityKey, _>((after, Bound::Unbounded)).take(limit)
    }
}

impl Deref for EntityRegistry {
    type Target = HashMap<EntityKey, EntityHandle>;

    fn deref(&self) -> &Self::Target {
        &self.handles
    }
}
