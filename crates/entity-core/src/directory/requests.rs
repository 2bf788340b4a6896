//! Requests to a service that need the store. A request waits for the reports that arrived before it, so that a client
//! sees its own changes.

use super::ReportQueue;
use crate::state::PendingQueries;
use std::collections::VecDeque;
use stentor_engine::{Effects, StoreQuery};

/// Requests that may wait.
pub const QUEUED_MAX: usize = 1_000;
/// Requests that read at a time. Logins need the same readers.
const CONCURRENT_READS_MAX: usize = 16;

/// The continuation that a service runs when the store has responded.
pub enum DirectoryQuery<R, S> {
    /// A request that waits for its results.
    Request(R),
    /// A step of the service's own work.
    Internal(S),
}

/// The queued requests, and all pending store queries of the service.
#[derive(Debug)]
pub struct RequestQueue<R, S> {
    /// Each with the number of reports before it.
    queued: VecDeque<(u64, R)>,
    /// The pending store queries.
    pub queries: PendingQueries<DirectoryQuery<R, S>>,
}

impl<R, S> Default for RequestQueue<R, S> {
    fn default() -> Self {
        Self { queued: VecDeque::new(), queries: PendingQueries::default() }
    }
}

impl<R, S> RequestQueue<R, S> {
    fn in_flight(&self) -> impl Iterator<Item = &R> {
        self.queries.iter().filter_map(|query| {
            if let DirectoryQuery::Request(request) = query { Some(request) } else { None }
        })
    }

    /// The number of requests, waiting or reading.
    pub fn len(&self) -> usize {
        self.queued.len() + self.in_flight().count()
    }

    /// True if no request is waiting or reading.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// True if a further request may be added. Otherwise the limit is reported.
    pub fn check_capacity(&self, effects: &mut Effects) -> bool {
        let has_capacity = self.len() < QUEUED_MAX;
        if !has_capacity {
            effects.limit_reached(format!("The limit of pending requests to a service is {QUEUED_MAX}."));
        }
        has_capacity
    }

    /// All requests.
    pub fn iter(&self) -> impl Iterator<Item = &R> {
        self.in_flight().chain(self.queued.iter().map(|(_, request)| request))
    }

    /// All requests, when the entity ends.
    pub fn into_requests(self) -> impl Iterator<Item = R> {
        let all = self.queries.into_all();
        let reading =
            all.filter_map(
                |query| if let DirectoryQuery::Request(request) = query { Some(request) } else { None },
            );
        reading.chain(self.queued.into_iter().map(|(_, request)| request))
    }

    /// Adds a request.
    pub fn push(&mut self, request: R, report_queue: &ReportQueue) {
        self.queued.push_back((report_queue.received_count(), request));
    }

    /// Removes and returns the next request that is ready to run.
    pub fn pop_ready(&mut self, report_queue: &ReportQueue) -> Option<R> {
        let has_room = self.in_flight().count() < CONCURRENT_READS_MAX;
        let next = self.queued.pop_front_if(|(before, _)| has_room && *before <= report_queue.finished());
        next.map(|(_, request)| request)
    }

    /// Queries the store for a request that is ready to run.
    pub fn query_for_request(&mut self, request: R, queries: Vec<StoreQuery>, effects: &mut Effects) {
        self.queries.query(DirectoryQuery::Request(request), queries, effects);
    }

    /// Queries the store for a step of the service's own work.
    pub fn query_internal(&mut self, step: S, queries: Vec<StoreQuery>, effects: &mut Effects) {
        self.queries.query(DirectoryQuery::Internal(step), queries, effects);
    }
}
