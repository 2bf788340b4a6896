//! The entities of an arbiter, by key. The keys are also sorted, so that they can be listed page by page.

use crate::entity_actor::Post;
use crate::local::{Handle, post_entity};
use std::collections::{BTreeSet, HashMap};
use std::ops::{Bound, Deref};
use stentor_engine::{Key, Mail};

/// The entities of an arbiter. Reads like a map.
#[derive(Default)]
pub(crate) struct Entities {
    handles: HashMap<Key, Handle>,
    order: BTreeSet<Key>,
}

impl Entities {
    pub(crate) fn insert(&mut self, key: Key, handle: Handle) {
        self.order.insert(key.clone());
        self.handles.insert(key, handle);
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        self.order.remove(key);
        self.handles.remove(key);
    }

    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&Key, &Handle) -> bool) {
        let order = &mut self.order;
        self.handles.retain(|key, handle| {
            let stays = stays(key, handle);
            if !stays {
                order.remove(key);
            }
            stays
        });
    }

    /// Sends a message to each entity.
    pub(crate) fn tell(&self, mail: impl Fn() -> Mail) {
        for handle in self.handles.values() {
            post_entity(&handle.address, Post::new(mail()));
        }
    }

    /// The first `limit` keys after `after`, or from the beginning.
    pub(crate) fn page(&self, after: Option<&Key>, limit: usize) -> impl Iterator<Item = &Key> {
        let after = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.order.range::<Key, _>((after, Bound::Unbounded)).take(limit)
    }
}

impl Deref for Entities {
    type Target = HashMap<Key, Handle>;

    fn deref(&self) -> &Self::Target {
        &self.handles
    }
}
