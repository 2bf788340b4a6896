//! The queries of an entity that wait for the store, or for another external call.

use crate::limit;
use std::fmt;
use stentor_engine::{Effects, StoreQuery};
use stentor_xmpp::StanzaError;

/// Pending queries, the oldest first, each with its continuation. A token only has to differ from the other pending
/// ones: the shell never passes the results for a lost entity to the one that replaces it.
pub struct PendingQueries<T>(Vec<(u64, T)>);

impl<T> Default for PendingQueries<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> fmt::Debug for PendingQueries<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} questions", self.0.len())
    }
}

impl<T> PendingQueries<T> {
    fn add(&mut self, continuation: T) -> u64 {
        let token = self.0.last().map_or(0, |(token, _)| token + 1);
        self.0.push((token, continuation));
        token
    }

    /// Queries the store.
    pub fn query(&mut self, continuation: T, queries: Vec<StoreQuery>, effects: &mut Effects) {
        effects.query(self.add(continuation), queries);
    }

    /// Requests the keys of a password.
    pub fn derive_keys(&mut self, continuation: T, password: String, effects: &mut Effects) {
        effects.derive_keys(self.add(continuation), password);
    }

    /// Completes the query with this token, and returns its continuation. Frees the memory if no query is left.
    pub fn complete(&mut self, token: u64) -> Option<T> {
        let (_, continuation) = self.0.remove(self.0.binary_search_by_key(&token, |(token, _)| *token).ok()?);
        if self.0.is_empty() {
            self.0 = Vec::new();
        }
        Some(continuation)
    }

    /// The number of pending queries of one kind.
    pub fn count(&self, predicate: impl Fn(&T) -> bool) -> usize {
        self.iter().filter(|continuation| predicate(continuation)).count()
    }

    /// Checks that fewer than `max` queries of one kind are pending. The error calls them `what`.
    pub fn check_limit(
        &self,
        predicate: impl Fn(&T) -> bool,
        what: &str,
        max: usize,
    ) -> Result<(), StanzaError> {
        if self.count(predicate) < max { Ok(()) } else { Err(limit::full(what, max)) }
    }

    /// True if no query is pending.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The continuations of the pending queries.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, continuation)| continuation)
    }

    /// The continuations of the pending queries, for a change.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().map(|(_, continuation)| continuation)
    }

    /// All continuations, for when the entity ends.
    pub fn into_all(self) -> impl Iterator<Item = T> {
        self.0.into_iter().map(|(_, continuation)| continuation)
    }
}
