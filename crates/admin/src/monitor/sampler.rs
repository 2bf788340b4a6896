//! Samples the metrics of this process at regular intervals.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use stentor_engine::{Histogram, RoutingTable};
use stentor_jobs::health::HealthScope;
use stentor_runtime::{LatencyMetric, RuntimeCounter, RuntimeHandle, TickTimer};

use super::{HealthMonitor, alerts};
use crate::AdminContext;
use crate::limits::{LOAD_ALERT_SAMPLES, SAMPLE_INTERVAL, SAMPLES_MAX, SAMPLES_PER_ALERT_CHECK};

/// The metrics of one sampling interval.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MetricsSample {
    pub sessions: u64,
    /// Messages from clients, per second.
    pub messages: f32,
    /// Successful logins, per second.
    pub logins: f32,
    /// The acknowledgements in each bucket of their histogram. Empty buckets at the end are left out.
    pub acknowledgements: Vec<u64>,
}

/// The counters at one moment.
#[derive(Clone)]
pub(super) struct CounterSnapshot {
    at: Instant,
    messages: u64,
    logins: u64,
    acknowledgements: Vec<u64>,
    pub commits: Vec<u64>,
    pub failed_writes: u64,
    pub rejected: u64,
}

impl CounterSnapshot {
    fn capture(runtime_handle: &RuntimeHandle) -> Self {
        Self {
            at: Instant::now(),
            messages: runtime_handle.counter(RuntimeCounter::MessagesReceived),
            logins: runtime_handle.counter(RuntimeCounter::Authenticated),
            acknowledgements: counts(&runtime_handle.histogram(LatencyMetric::Acknowledgement)),
            commits: counts(runtime_handle.store().commit_times()),
            failed_writes: runtime_handle.counter(RuntimeCounter::Failed),
            rejected: runtime_handle.counter(RuntimeCounter::Refused),
        }
    }

    fn sample(&self, before: &Self, sessions: u64) -> MetricsSample {
        let seconds = self.at.duration_since(before.at).max(SAMPLE_INTERVAL).as_secs_f32();
        MetricsSample {
            sessions,
            messages: self.messages.saturating_sub(before.messages) as f32 / seconds,
            logins: self.logins.saturating_sub(before.logins) as f32 / seconds,
            acknowledgements: bucket_deltas(&before.acknowledgements, &self.acknowledgements),
        }
    }
}

impl HealthMonitor {
    /// Records from [`Self::start`] on, until the future is dropped.
    pub async fn run(context: AdminContext) {
        let monitor = &context.monitor;
        let administration = &context.administration;
        let mut timer = TickTimer::new();
        monitor.start_signal.notified().await;
        let mut past = VecDeque::from([CounterSnapshot::capture(administration)]);
        // Counting takes time for each member and slot, so it is repeated only for a new version of the table.
        let mut counted = (0, BTreeMap::new());
        for step in 0..usize::MAX {
            if step.is_multiple_of(SAMPLES_PER_ALERT_CHECK) {
                let found = context.run_health_checks(HealthScope::Process).await;
                let unreachable = alerts::unreachable(&context);
                let mut state = monitor.state.lock();
                state.alerts = found;
                state.unreachable = unreachable;
            }
            timer.sleep(SAMPLE_INTERVAL).await;
            let sessions = administration.client_sessions();
            let now = CounterSnapshot::capture(administration);
            let sample = past.back().map(|before| now.sample(before, sessions as u64)).unwrap_or_default();
            if let Some(table) = context.cluster.as_ref().map(|cluster| cluster.table())
                && table.version() != counted.0
            {
                counted = (table.version(), slots_by_name(&table));
            }
            let mut state = monitor.state.lock();
            if let Some(first) = past.front() {
                state.load_alerts = alerts::load_alerts(first, &now);
            }
            push(&mut past, now, LOAD_ALERT_SAMPLES);
            push(&mut state.samples, sample, SAMPLES_MAX);
            push(&mut state.slots, counted.1.clone(), SAMPLES_MAX);
        }
    }
}

fn push<T>(history: &mut VecDeque<T>, value: T, len_max: usize) {
    if history.len() >= len_max {
        history.pop_front();
    }
    history.push_back(value);
}

/// The number of slots of each member.
pub(crate) fn slots_by_name(table: &RoutingTable) -> BTreeMap<String, u64> {
    let mut slots = BTreeMap::new();
    for (id, member) in table.members() {
        *slots.entry(member.info.name.to_string()).or_default() += table.slots_of(*id).count() as u64;
    }
    slots
}

/// The number of durations in each bucket, not cumulative.
fn counts(histogram: &Histogram) -> Vec<u64> {
    histogram.buckets().scan(0, |below, (_, count)| Some(count - std::mem::replace(below, count))).collect()
}

/// The increase of each bucket.
pub(super) fn bucket_deltas(before: &[u64], after: &[u64]) -> Vec<u64> {
    let mut counts: Vec<_> =
        after.iter().zip(before).map(|(after, before)| after.saturating_sub(*before)).collect();
    counts.truncate(counts.iter().rposition(|count| *count > 0).map_or(0, |last| last + 1));
    counts
}

/// The duration in seconds that the fraction `part` of the durations do not exceed, if they are spread evenly within
/// each bucket. `None` if there are no durations.
pub(crate) fn percentile(counts: &[u64], part: f64) -> Option<f64> {
    let mut rank = part * counts.iter().sum::<u64>() as f64;
    let mut lower = 0.0;
    for ((upper, _), count) in Histogram::default().buckets().zip(counts) {
        let count = *count as f64;
        if count > 0.0 && rank <= count {
            return Some(if upper.is_finite() { lower + (upper - lower) * rank / count } else { lower });
        }
        rank -= count;
        lower = upper;
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn percentile_counts_only_the_new_durations() {
        let check = |milliseconds: &[u64], part, expected: Option<f64>| {
            let histogram = Histogram::default();
            histogram.observe(Duration::from_secs(9));
            let before = counts(&histogram);
            for duration in milliseconds {
                histogram.observe(Duration::from_millis(*duration));
            }
            let found = percentile(&bucket_deltas(&before, &counts(&histogram)), part);
            assert_eq!(found.map(|seconds| (seconds * 1e3).round()), expected, "{milliseconds:?}");
        };
        check(&[], 0.99, None);
        check(&[60, 70], 0.5, Some(75.0));
        check(&[1, 1, 1, 400], 1.0, Some(500.0));
        check(&[99_000], 0.99, Some(30_000.0));
    }
}
