//! Mail that waits for the store. A service must know what a report replaces, and whether it is a repeat. It reads
//! both for a batch of reports, and applies them in one write. Only one batch is under way, so its rows are current.
//!
//! The record of a sender's last report stays when the room or node ends, like the last id of its log. Otherwise, a
//! late repeat could list it again.

use super::{named, records};
use crate::mail::{Mail, SEEN};
use std::collections::VecDeque;
use stentor_engine::{Forward, Query, Record, Rows};

/// Reports in one batch.
const BATCH_MAX: usize = 256;
/// Reports that wait for a batch. Further ones are not confirmed, so their senders repeat them.
const WAITING_MAX: usize = 16_384;

/// The reports that wait, and the batch that is under way.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    waiting: VecDeque<Forward>,
    batch: Option<Batch>,
    /// The number of reports in finished batches.
    finished: u64,
}

#[derive(Debug)]
struct Batch {
    reports: Vec<Forward>,
    /// For each question of the service: whether it was asked.
    is_asked: Vec<bool>,
    seen: Vec<Record>,
}

impl Reports {
    /// Adds a report.
    pub(crate) fn push(&mut self, forward: Forward) {
        if self.waiting.len() < WAITING_MAX {
            self.waiting.push_back(forward);
        }
    }

    /// True if nothing waits, and no batch is under way.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.batch.is_none()
    }

    /// True if a batch is under way.
    pub(crate) fn is_busy(&self) -> bool {
        self.batch.is_some()
    }

    /// The number of reports that have arrived.
    pub(crate) fn arrived(&self) -> u64 {
        self.finished
            + (self.waiting.len() + self.batch.as_ref().map_or(0, |batch| batch.reports.len())) as u64
    }

    /// The number of reports in finished batches.
    pub(crate) fn finished(&self) -> u64 {
        self.finished
    }

    /// The reports of the next batch.
    pub(crate) fn upcoming(&self) -> impl ExactSizeIterator<Item = &Forward> {
        self.waiting.iter().take(BATCH_MAX)
    }

    /// Begins the next batch, with the service's own questions. No batch may be under way. Returns all questions.
    pub(crate) fn begin<const N: usize>(&mut self, queries: [Option<Query>; N]) -> Vec<Query> {
        let seen = named(SEEN, self.upcoming().map(|forward| forward.name.sender.jid().as_str()));
        let is_asked = queries.iter().map(Option::is_some).collect();
        let reports = self.waiting.drain(..self.waiting.len().min(BATCH_MAX)).collect();
        self.batch = Some(Batch { reports, is_asked, seen: Vec::new() });
        queries.into_iter().flatten().chain(seen).collect()
    }

    /// Takes the store's answer. Returns the records for each of the service's questions that was asked. `None` if the
    /// store has failed.
    pub(crate) fn take_rows<const N: usize>(&mut self, rows: Vec<Rows>) -> Option<[Option<Vec<Record>>; N]> {
        let (batch, mut answers) = (self.batch.as_mut()?, records(rows)?.into_iter());
        let own: Vec<_> =
            batch.is_asked.iter().map(|is_asked| is_asked.then(|| answers.next()).flatten()).collect();
        batch.seen = answers.next().unwrap_or_default();
        own.try_into().ok()
    }

    /// Ends the batch, and returns its reports. `mail` then knows their senders, and no others.
    pub(crate) fn finish(&mut self, mail: &mut Mail) -> Vec<Forward> {
        let Some(Batch { reports, seen, .. }) = self.batch.take() else { return Vec::new() };
        self.finished += reports.len() as u64;
        mail.unload_seen();
        for sender in reports.iter().map(|forward| &forward.name.sender) {
            // The question had the names in order.
            let place = seen.binary_search_by(|record| (*record.key).cmp(sender.jid().as_str()));
            if let Some(record) = place.ok().and_then(|place| seen.get(place)) {
                mail.recover_seen(sender.clone(), &record.value);
            }
        }
        reports
    }

    /// Ends the batch after the store has failed. The senders repeat its reports.
    pub(crate) fn discard(&mut self) {
        self.finished += self.batch.take().map_or(0, |batch| batch.reports.len() as u64);
    }
}
