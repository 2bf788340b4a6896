//! Requests to a service that need the store. A request waits for the reports that arrived before it, so that a client
//! sees its own changes.

use super::Reports;
use crate::state::Questions;
use std::collections::VecDeque;
use stentor_engine::{Effects, Query};

/// Requests that may wait.
pub(crate) const WAITING_MAX: usize = 1_000;
/// Requests that read at a time. Logins need the same readers.
const READING_MAX: usize = 16;

/// What a service continues with when the store has answered.
pub(crate) enum Read<R, S> {
    Request(R),
    /// A step of the service's own work.
    Own(S),
}

/// The requests that wait for their turn, and all questions of the service to the store.
#[derive(Debug)]
pub(crate) struct Requests<R, S> {
    /// Each with the number of reports before it.
    waiting: VecDeque<(u64, R)>,
    pub questions: Questions<Read<R, S>>,
}

impl<R, S> Default for Requests<R, S> {
    fn default() -> Self {
        Self { waiting: VecDeque::new(), questions: Questions::default() }
    }
}

impl<R, S> Requests<R, S> {
    fn reading(&self) -> impl Iterator<Item = &R> {
        self.questions.iter().filter_map(|read| if let Read::Request(it) = read { Some(it) } else { None })
    }

    /// The number of requests, waiting or reading.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.reading().count()
    }

    /// True if no further request may be added.
    pub(crate) fn is_full(&self) -> bool {
        self.len() >= WAITING_MAX
    }

    /// All requests.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &R> {
        self.reading().chain(self.waiting.iter().map(|(_, request)| request))
    }

    /// All requests, when the entity ends.
    pub(crate) fn into_all(self) -> impl Iterator<Item = R> {
        let all = self.questions.into_all();
        let reading = all.filter_map(|read| if let Read::Request(it) = read { Some(it) } else { None });
        reading.chain(self.waiting.into_iter().map(|(_, request)| request))
    }

    /// Adds a request.
    pub(crate) fn push(&mut self, request: R, reports: &Reports) {
        self.waiting.push_back((reports.arrived(), request));
    }

    /// Removes and returns the next request whose turn has come.
    pub(crate) fn next(&mut self, reports: &Reports) -> Option<R> {
        let has_room = self.reading().count() < READING_MAX;
        let next = self.waiting.pop_front_if(|(before, _)| has_room && *before <= reports.finished());
        next.map(|(_, request)| request)
    }

    /// Asks the store for a request whose turn has come.
    pub(crate) fn ask(&mut self, request: R, queries: Vec<Query>, effects: &mut Effects) {
        self.questions.ask(Read::Request(request), queries, effects);
    }

    /// Asks the store for a step of the service's own work.
    pub(crate) fn ask_own(&mut self, step: S, queries: Vec<Query>, effects: &mut Effects) {
        self.questions.ask(Read::Own(step), queries, effects);
    }
}
