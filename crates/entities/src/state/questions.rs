//! The questions of an entity that wait for the store, or for another call outside.

use crate::limit;
use std::fmt;
use stentor_engine::{Effects, Query};
use stentor_xmpp::StanzaError;

/// Open questions, the oldest first, each with what continues when its answer comes. A token only has to differ from
/// the other open ones: the shell keeps the answers for a lost entity from the one that replaces it.
pub(crate) struct Questions<T>(Vec<(u64, T)>);

impl<T> Default for Questions<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> fmt::Debug for Questions<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} questions", self.0.len())
    }
}

impl<T> Questions<T> {
    fn add(&mut self, then: T) -> u64 {
        let token = self.0.last().map_or(0, |(token, _)| token + 1);
        self.0.push((token, then));
        token
    }

    /// Asks the store.
    pub(crate) fn ask(&mut self, then: T, queries: Vec<Query>, effects: &mut Effects) {
        effects.query(self.add(then), queries);
    }

    /// Asks for the keys of a password.
    pub(crate) fn derive(&mut self, then: T, password: String, effects: &mut Effects) {
        effects.derive(self.add(then), password);
    }

    /// Ends the question with this token. An entity without questions keeps no memory for them.
    pub(crate) fn answered(&mut self, token: u64) -> Option<T> {
        let (_, then) = self.0.remove(self.0.binary_search_by_key(&token, |(token, _)| *token).ok()?);
        if self.0.is_empty() {
            self.0 = Vec::new();
        }
        Some(then)
    }

    /// The number of open questions of one kind.
    pub(crate) fn count(&self, is_meant: impl Fn(&T) -> bool) -> usize {
        self.iter().filter(|then| is_meant(then)).count()
    }

    /// Checks that fewer than `most` questions of one kind are open. The error calls them `what`.
    pub(crate) fn check(
        &self,
        is_meant: impl Fn(&T) -> bool,
        what: &str,
        most: usize,
    ) -> Result<(), StanzaError> {
        if self.count(is_meant) < most { Ok(()) } else { Err(limit::full(what, most)) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, then)| then)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().map(|(_, then)| then)
    }

    /// All of them, when the entity ends.
    pub(crate) fn into_all(self) -> impl Iterator<Item = T> {
        self.0.into_iter().map(|(_, then)| then)
    }
}
