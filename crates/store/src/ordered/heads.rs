//! The writer's copies of the two rows that each message reads: its owner's tail and facts. Searching the table for them
//! costs a third as much as writing the message.

use super::layout::{Keys, Place};
use super::{Changes, Order, Span, View, Visit};
use crate::backend::Fault;
use std::collections::HashMap;
use stentor_engine::Key;

/// The most owners with copies, at about 300 bytes each. When there are more, all copies are dropped.
const OWNERS_MAX: usize = 32_768;

/// The heads of owners that have appended to their logs. Only the writer changes these rows, and it stops for good after a
/// failed commit. So a head may follow changes before they are applied.
#[derive(Default)]
pub(super) struct Heads(HashMap<Key, Head>);

impl Heads {
    /// The owner's head, if it has one.
    pub(super) fn get(&mut self, owner: &Key) -> Option<&mut Head> {
        self.0.get_mut(owner)
    }

    /// Drops a head that has followed changes which are not applied.
    pub(super) fn forget(&mut self, owner: &Key) {
        self.0.remove(owner);
    }

    /// Reads the owner's head, unless it has one.
    pub(super) fn load(&mut self, view: &impl View, owner: &Key) -> Result<(), Fault> {
        if self.0.contains_key(owner) {
            return Ok(());
        }
        if self.0.len() >= OWNERS_MAX {
            self.0.clear();
        }
        let keys = Keys::from(owner);
        let [tail, facts] = [Place::Tail, Place::Facts].map(|place| {
            let key = keys.row(place);
            view.get(&key).map(|value| (key, value))
        });
        self.0.insert(owner.clone(), Head([tail?, facts?]));
        Ok(())
    }
}

/// The keys of one owner's two rows, each with its value if the row exists.
pub(super) struct Head([(Vec<u8>, Option<Vec<u8>>); 2]);

impl Head {
    /// Updates the copies from their owner's changes.
    pub(super) fn follow(&mut self, changes: &Changes) {
        for (key, value) in &mut self.0 {
            if let Some(changed) = changes.get(key) {
                value.clone_from(changed);
            }
        }
    }
}

/// A view that looks into a head first.
pub(super) struct WithHead<'a, V>(pub(super) &'a V, pub(super) Option<&'a Head>);

impl<V: View> View for WithHead<'_, V> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let copy = self.1.and_then(|Head(rows)| rows.iter().find(|(known, _)| known == key));
        copy.map_or_else(|| self.0.get(key), |(_, value)| Ok(value.clone()))
    }

    fn scan(&self, span: Span<'_>, order: Order, visit: &mut Visit<'_>) -> Result<(), Fault> {
        self.0.scan(span, order, visit)
    }
}
