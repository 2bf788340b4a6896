//! Throughput and latency, second by second.

use serde::Serialize;

use crate::chaos::history::{Millis, RunHistory};

#[derive(Serialize)]
pub(super) struct TimelineSample {
    pub(super) deliveries: u64,
    /// From sending to arrival. It includes the time for which a recipient was away.
    pub(super) latency_median_ms: Option<Millis>,
    pub(super) latency_p99_ms: Option<Millis>,
}

/// Returns a sample for each second from the start of the traffic to its end, or to the last arrival if that is later.
pub(super) fn from_history(history: &RunHistory) -> Vec<TimelineSample> {
    let sample = |at: Millis| (at.saturating_sub(history.traffic.start) / 1000) as usize;
    let mut latencies = vec![Vec::new(); sample(history.traffic.end)];
    for message in &history.messages {
        for arrival in &message.arrivals {
            latencies.resize(latencies.len().max(sample(arrival.at) + 1), Vec::new());
            if let Some(latencies) = latencies.get_mut(sample(arrival.at)) {
                latencies.push(arrival.at.saturating_sub(message.sent));
            }
        }
    }
    let summary = |mut latencies: Vec<Millis>| {
        latencies.sort_unstable();
        let percentile = |percent: usize| latencies.get(latencies.len() * percent / 100).copied();
        TimelineSample {
            deliveries: latencies.len() as u64,
            latency_median_ms: percentile(50),
            latency_p99_ms: percentile(99),
        }
    };
    latencies.into_iter().map(summary).collect()
}
