//! Requests to a service that need the store. A request waits for the reports that arrived before it, so that a client
//! sees its own changes.

use super::Reports;
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Effects, Query};

/// Requests that may wait.
pub(crate) const WAITING_MAX: usize = 1_000;
/// Requests that read at a time. Logins need the same readers.
const READING_MAX: usize = 16;
/// The tokens of their questions are greater than this. Smaller ones are free for the service.
const FIRST_TOKEN: u64 = 16;

/// See the module.
#[derive(Debug)]
pub(crate) struct Requests<R> {
    /// Each with the number of reports before it.
    waiting: VecDeque<(u64, R)>,
    /// By the tokens of their questions.
    reading: BTreeMap<u64, R>,
    token: u64,
}

impl<R> Default for Requests<R> {
    fn default() -> Self {
        Self { waiting: VecDeque::new(), reading: BTreeMap::new(), token: FIRST_TOKEN }
    }
}

impl<R> Requests<R> {
    /// The number of requests, waiting or reading.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.reading.len()
    }

    /// True if no further request may be added.
    pub(crate) fn is_full(&self) -> bool {
        self.len() >= WAITING_MAX
    }

    /// All requests.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &R> {
        self.reading.values().chain(self.waiting.iter().map(|(_, request)| request))
    }

    /// All requests, when the entity ends.
    pub(crate) fn into_all(self) -> impl Iterator<Item = R> {
        self.reading.into_values().chain(self.waiting.into_iter().map(|(_, request)| request))
    }

    /// Adds a request.
    pub(crate) fn push(&mut self, request: R, reports: &Reports) {
        self.waiting.push_back((reports.arrived(), request));
    }

    /// Removes and returns the next request whose turn has come.
    pub(crate) fn next(&mut self, reports: &Reports) -> Option<R> {
        let has_room = self.reading.len() < READING_MAX;
        let next = self.waiting.pop_front_if(|(before, _)| has_room && *before <= reports.finished());
        next.map(|(_, request)| request)
    }

    /// Asks the store for a request that [`Requests::next`] or [`Requests::answered`] has returned.
    pub(crate) fn ask(&mut self, request: R, queries: Vec<Query>, effects: &mut Effects) {
        self.token += 1;
        self.reading.insert(self.token, request);
        effects.query(self.token, queries);
    }

    /// Removes and returns the request whose question had this token.
    pub(crate) fn answered(&mut self, token: u64) -> Option<R> {
        self.reading.remove(&token)
    }
}
