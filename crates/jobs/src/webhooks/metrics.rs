//! What the couriers of this member have seen. The metrics come from memory, so they do not wait for the store.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Instant;

use stentor_entities::webhooks::backlog::QueueHead;
use stentor_runtime::LogThrottle;

/// The figures of each webhook, by name.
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

/// The figures of one webhook at this member.
#[derive(Clone, Copy, Debug, Default)]
pub struct WebhookStats {
    /// The events that wait in the queues that this member sends.
    pub events: u64,
    /// Their size.
    pub bytes: u64,
    /// When the oldest of them came, in milliseconds since 1970 UTC.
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

    /// Forgets all other webhooks.
    pub(super) fn retain(&self, names: &[String]) {
        self.0.lock().retain(|name, _| names.contains(name));
    }

    /// Notes the beginning of a queue. `None` if it is empty, or another member's.
    pub(super) fn record_backlog(&self, name: &str, number: u16, head: Option<&QueueHead>) {
        let none = WebhookStats::default();
        let backlog = |it: &QueueHead| WebhookStats {
            events: it.event_count(),
            bytes: it.bytes(),
            since: it.oldest_at(),
            ..none
        };
        self.with(name, |it| match head {
            Some(head) => it.queues.insert(number, backlog(head)),
            None => it.queues.remove(&number),
        });
    }

    /// Counts accepted events. Returns true if the log should say that the receiver is back.
    pub(super) fn record_delivered(&self, name: &str, events: u64) -> bool {
        self.with(name, |it| {
            it.totals.delivered += events;
            std::mem::take(&mut it.is_failing)
        })
    }

    /// Counts a failed request. Returns true if the log should have it.
    pub(super) fn record_failure(&self, name: &str) -> bool {
        self.with(name, |it| {
            it.totals.failures += 1;
            let is_logged = it.failure_log.check(Instant::now()).is_some();
            it.is_failing |= is_logged;
            is_logged
        })
    }

    /// Counts dropped events. Returns true if the log should have them.
    pub(super) fn record_dropped(&self, name: &str, events: u64) -> bool {
        self.with(name, |it| {
            it.totals.dropped += events;
            it.drop_log.check(Instant::now()).is_some()
        })
    }

    /// The figures of one webhook.
    pub(super) fn stats(&self, name: &str) -> WebhookStats {
        self.with(name, |it| WebhookStats {
            events: it.queues.values().map(|queue| queue.events).sum(),
            bytes: it.queues.values().map(|queue| queue.bytes).sum(),
            since: it.queues.values().filter_map(|queue| queue.since).min(),
            ..it.totals
        })
    }
}
