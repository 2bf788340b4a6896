//! The counters of a run.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hdrhistogram::Histogram;

use crate::check::ArrivalOrder;
use crate::link::ClientError;

/// The upper limit of recorded latencies. Longer ones count as this long.
const LATENCY_MICROSECONDS_MAX: u64 = 600_000_000;
/// The maximum number of distinct error texts that are counted separately. Further ones are counted together.
const ERROR_TEXTS_MAX: usize = 20;

/// The counters that all clients of a run share.
pub(crate) struct RunStats {
    pub(crate) logged_in: AtomicU64,
    pub(crate) failed_logins: AtomicU64,
    /// The number of sent stanzas that have a stanza tag.
    pub(crate) sent: AtomicU64,
    /// The number of stanzas that arrived, summed over all receivers. A duplicate counts once.
    pub(crate) received: AtomicU64,
    /// The number of all stanzas read. While it does not change, nothing arrives.
    pub(crate) stanzas_read: AtomicU64,
    pub(crate) lost: AtomicU64,
    pub(crate) duplicates: AtomicU64,
    pub(crate) out_of_order: AtomicU64,
    /// The number of stanzas that arrived changed, or were never sent.
    pub(crate) corrupted: AtomicU64,
    /// The number of stanzas that came back as errors.
    pub(crate) rejected: AtomicU64,
    /// The number of stanzas that were not acknowledged at the end. 0 without stream management.
    pub(crate) unacknowledged: AtomicU64,
    /// How often clients of a failover run lost a connection and reconnected.
    pub(crate) lost_connections: AtomicU64,
    pub(crate) reconnects: AtomicU64,
    /// How often clients waited for the server while they resumed their streams.
    pub(crate) round_trips: AtomicU64,
    latency: Mutex<Histogram<u64>>,
    /// The errors, grouped by `ClientError::group_key`: the text of the first error of the group, and their number.
    errors: Mutex<BTreeMap<String, (String, u64)>>,
    pub(crate) tls: Mutex<Option<String>>,
}

impl RunStats {
    pub(crate) fn new() -> Self {
        let zero = || AtomicU64::new(0);
        let latency = Histogram::new_with_bounds(1, LATENCY_MICROSECONDS_MAX, 3)
            .expect("1 to 6e8 at 3 digits are bounds that a histogram takes");
        Self {
            logged_in: zero(),
            failed_logins: zero(),
            sent: zero(),
            received: zero(),
            stanzas_read: zero(),
            lost: zero(),
            duplicates: zero(),
            out_of_order: zero(),
            corrupted: zero(),
            rejected: zero(),
            unacknowledged: zero(),
            lost_connections: zero(),
            reconnects: zero(),
            round_trips: zero(),
            latency: Mutex::new(latency),
            errors: Mutex::new(BTreeMap::new()),
            tls: Mutex::new(None),
        }
    }

    /// Adds `more` to a counter.
    pub(crate) fn add(counter: &AtomicU64, more: u64) {
        counter.fetch_add(more, Ordering::Relaxed);
    }

    /// Counts one arrived stanza.
    pub(crate) fn record_arrival(&self, arrival: ArrivalOrder) {
        if matches!(arrival, ArrivalOrder::InOrder | ArrivalOrder::OutOfOrder) {
            Self::add(&self.received, 1);
        }
        self.record_anomaly(arrival);
    }

    /// Counts an arrival that is out of order, a duplicate, or was never sent.
    pub(crate) fn record_anomaly(&self, arrival: ArrivalOrder) {
        let counter = match arrival {
            ArrivalOrder::InOrder => return,
            ArrivalOrder::OutOfOrder => &self.out_of_order,
            ArrivalOrder::Duplicate => &self.duplicates,
            ArrivalOrder::NeverSent => &self.corrupted,
        };
        Self::add(counter, 1);
    }

    pub(crate) fn latency(&self, latency: Duration) {
        let microseconds = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latency.lock().saturating_record(microseconds.max(1));
    }

    pub(crate) fn record_error(&self, error: &ClientError) {
        let mut errors = self.errors.lock();
        let mut key = error.group_key();
        let mut text = error.to_string();
        if errors.len() >= ERROR_TEXTS_MAX && !errors.contains_key(&key) {
            key = "other errors".to_owned();
            text = "other errors".to_owned();
        }
        errors.entry(key).or_insert((text, 0)).1 += 1;
    }

    pub(crate) fn errors(&self) -> BTreeMap<String, u64> {
        self.errors.lock().values().cloned().collect()
    }

    pub(crate) fn latencies(&self) -> Histogram<u64> {
        self.latency.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_accounts_are_reported_together() {
        let stats = RunStats::new();
        for number in 4..=30 {
            stats.record_error(&ClientError::NotAuthorized { jid: format!("load{number}@example.org") });
        }
        for seconds in 1..=30 {
            stats.record_error(&ClientError::Timeout(seconds));
        }
        let errors = stats.errors();
        let lacking = "login: not-authorized: no such account, or a wrong password; create the accounts with \
                       `stentor-load prepare`; the first failure was load4@example.org";
        assert_eq!((errors.get(lacking), errors.get("other errors")), (Some(&27), Some(&11)));
        assert_eq!(errors.len(), ERROR_TEXTS_MAX + 1);
    }
}
