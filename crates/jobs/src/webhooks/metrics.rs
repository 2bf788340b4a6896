//! Metrics of this member's webhook workers. They are kept in memory, so reading them does not wait for the store.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Instant;

use stentor_entity_core::webhooks::backlog::QueueHead;
use stentor_runtime::LogThrottle;

/// The metrics of each webhook, by name.
#[derive(Default)]
pub(super) struct WebhookMetrics(Mutex<BTreeMap<String, WebhookMetricsEntry>>);

#[derive(Default)]
struct WebhookMetricsEntry {
    /// The queues that this member sends, and that are not empty.
    queues: BTreeMap<u16, WebhookStats>,
    /// The counters since the start.
    totals: WebhookStats,
    failure_log: LogThrottle,
    drop_log: LogThrottle,
    /// True if the log has a failure, and no success after it.
    is_failing: bool,
}

/// The statistics of one webhook at this member.
#[derive(Clone, Copy, Debug, Default)]
pub struct WebhookStats {
    /// The events that wait in the queues that this member sends.
    pub events: u64,
    /// Their size.
    pub bytes: u64,
    /// When the oldest event was queued, in milliseconds since 1970 UTC.
    pub since: Option<u64>,
    /// The events that the receiver has accepted.
    pub delivered: u64,
    /// The requests that it has not accepted.
    pub failures: u64,
    /// The events that were dropped.
    pub dropped: u64,
}

impl WebhookMetrics {
    fn with<T>(&self, name: &str, change: impl FnOnce(&mut WebhookMetricsEntry) -> T) -> T {
        change(self.0.lock().entry(name.to_owned()).or_default())
    }

    /// Drops the metrics of all webhooks that are not in `names`.
    pub(super) fn retain(&self, names: &[String]) {
        self.0.lock().retain(|name, _| names.contains(name));
    }

    /// Records the backlog of a queue. `head` is `None` if the queue is empty, or belongs to another member.
    pub(super) fn record_backlog(&self, name: &str, number: u16, head: Option<&QueueHead>) {
        let none = WebhookStats::default();
        let backlog = |head: &QueueHead| WebhookStats {
            events: head.event_count(),
            bytes: head.bytes(),
            since: head.oldest_at(),
            ..none
        };
        self.with(name, |entry| match head {
            Some(head) => entry.queues.insert(number, backlog(head)),
            None => entry.queues.remove(&number),
        });
    }

    /// Counts accepted events. Returns true if the log should say that the receiver is back.
    pub(super) fn record_delivered(&self, name: &str, events: u64) -> bool {
        self.with(name, |entry| {
            entry.totals.delivered += events;
            std::mem::take(&mut entry.is_failing)
        })
    }

    /// Counts a failed request. Returns true if it should be logged.
    pub(super) fn record_failure(&self, name: &str) -> bool {
        self.with(name, |entry| {
            entry.totals.failures += 1;
            let is_logged = entry.failure_log.check(Instant::now()).is_some();
            entry.is_failing |= is_logged;
            is_logged
        })
    }

    /// Counts dropped events. Returns true if they should be logged.
    pub(super) fn record_dropped(&self, name: &str, events: u64) -> bool {
        self.with(name, |entry| {
            entry.totals.dropped += events;
            entry.drop_log.check(Instant::now()).is_some()
        })
    }

    /// The statistics of one webhook.
    pub(super) fn stats(&self, name: &str) -> WebhookStats {
        self.with(name, |entry| WebhookStats {
            events: entry.queues.values().map(|queue| queue.events).sum(),
            bytes: entry.queues.values().map(|queue| queue.bytes).sum(),
            since: entry.queues.values().filter_map(|queue| queue.since).min(),
            ..entry.totals
        })
    }
}
