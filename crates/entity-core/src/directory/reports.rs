//! Reports that wait for the store. A service must know what a report replaces, and whether it is a duplicate. It reads
//! both for a batch of reports, and applies them in one write. Only one batch is in flight, so its rows are current.
//!
//! The record of a sender's last report stays when the room or node ends, like the last id of its log. Otherwise, a
//! late duplicate could list it again.

use super::{query_by_names, records};
use crate::delivery::{ReliableDelivery, SEEN};
use std::collections::VecDeque;
use stentor_engine::{ForwardedStanza, QueryResult, StoreQuery, StoredRecord};

/// Reports in one batch.
const BATCH_MAX: usize = 256;
/// Reports that wait for a batch. Further ones are not confirmed, so their senders retry them.
const QUEUED_MAX: usize = 16_384;

/// The queued reports, and the batch in flight.
#[derive(Debug, Default)]
pub struct ReportQueue {
    queued: VecDeque<ForwardedStanza>,
    batch: Option<ReportBatch>,
    /// The number of reports in finished batches.
    finished: u64,
}

#[derive(Debug)]
struct ReportBatch {
    reports: Vec<ForwardedStanza>,
    /// For each of the service's optional queries: whether it was sent.
    is_queried: Vec<bool>,
    seen: Vec<StoredRecord>,
}

impl ReportQueue {
    /// Adds a report.
    pub fn push(&mut self, stanza: ForwardedStanza) {
        if self.queued.len() < QUEUED_MAX {
            self.queued.push_back(stanza);
        }
    }

    /// True if nothing is queued, and no batch is in flight.
    pub fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.batch.is_none()
    }

    /// True if a batch is in flight.
    pub fn is_busy(&self) -> bool {
        self.batch.is_some()
    }

    /// The number of reports that have arrived.
    pub fn received_count(&self) -> u64 {
        self.finished
            + (self.queued.len() + self.batch.as_ref().map_or(0, |batch| batch.reports.len())) as u64
    }

    /// The number of reports in finished batches.
    pub fn finished(&self) -> u64 {
        self.finished
    }

    /// The reports of the next batch.
    pub fn next_batch(&self) -> impl ExactSizeIterator<Item = &ForwardedStanza> {
        self.queued.iter().take(BATCH_MAX)
    }

    /// Begins the next batch, with the service's own queries. No batch may be in flight. Returns all queries.
    pub fn begin_batch<const N: usize>(&mut self, queries: [Option<StoreQuery>; N]) -> Vec<StoreQuery> {
        let seen = query_by_names(SEEN, self.next_batch().map(|forward| forward.name.sender.jid().as_str()));
        let is_queried = queries.iter().map(Option::is_some).collect();
        let reports = self.queued.drain(..self.queued.len().min(BATCH_MAX)).collect();
        self.batch = Some(ReportBatch { reports, is_queried, seen: Vec::new() });
        queries.into_iter().flatten().chain(seen).collect()
    }

    /// Takes the query results. Returns the records for each of the service's queries that was sent. `None` if the
    /// store has failed.
    pub fn on_query_result<const N: usize>(
        &mut self,
        query_result: Vec<QueryResult>,
    ) -> Option<[Option<Vec<StoredRecord>>; N]> {
        let batch = self.batch.as_mut()?;
        let mut results = records(query_result)?.into_iter();
        let own: Vec<_> = batch
            .is_queried
            .iter()
            .map(|is_queried| if *is_queried { results.next() } else { None })
            .collect();
        batch.seen = results.next().unwrap_or_default();
        own.try_into().ok()
    }

    /// Ends the batch, and returns its reports. `delivery` then knows their senders, and no others.
    pub fn finish_batch(&mut self, delivery: &mut ReliableDelivery) -> Vec<ForwardedStanza> {
        let Some(ReportBatch { reports, seen, .. }) = self.batch.take() else { return Vec::new() };
        self.finished += reports.len() as u64;
        delivery.unload_history();
        for sender in reports.iter().map(|stanza| &stanza.name.sender) {
            // The query had the names in sorted order.
            let index = seen.binary_search_by(|record| (*record.key).cmp(sender.jid().as_str()));
            if let Some(record) = index.ok().and_then(|index| seen.get(index)) {
                delivery.recover_sender(sender.jid().clone(), &record.value);
            }
        }
        reports
    }

    /// Ends the batch after the store has failed. The senders retry its reports.
    pub fn discard_batch(&mut self) {
        self.finished += self.batch.take().map_or(0, |batch| batch.reports.len() as u64);
    }
}
