//! The report of a run, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::day::{DayReport, DayStats};
use crate::failover::FailoverReport;
use crate::run::{LoadRun, RunMeasurements};
use crate::server_usage::ServerUsage;

/// The result of one run.
#[derive(Debug, Serialize)]
pub(crate) struct LoadReport {
    scenario: &'static str,
    domain: String,
    /// The TLS version and cipher suite of the first login.
    tls: Option<String>,
    stream_management: bool,
    logged_in: u64,
    failed_logins: u64,
    /// The duration of the measurement, in seconds.
    seconds: f64,
    /// The name of one operation, such as "message".
    operation: &'static str,
    operations: u64,
    operations_per_second: f64,
    check: DeliveryCounts,
    /// `None` if no latency was measured.
    latency_milliseconds: Option<LatencyPercentiles>,
    /// `None` without --server-pid.
    server: Option<ServerUsage>,
    generator_cpu_microseconds_per_operation: f64,
    /// The number of waits for the server from the TLS handshake to the resumed stream. 0 if the scenario resumes no
    /// streams.
    round_trips_per_operation: f64,
    /// Only for a failover run.
    #[serde(skip_serializing_if = "Option::is_none")]
    failover: Option<FailoverReport>,
    /// Only for the scenario `day`.
    #[serde(skip_serializing_if = "Option::is_none")]
    day: Option<DayReport>,
    /// The connection errors, each with its count.
    errors: BTreeMap<String, u64>,
}

/// The counts of stanzas that were sent, arrived, or did not arrive as they should.
#[derive(Debug, Serialize)]
struct DeliveryCounts {
    sent: u64,
    received: u64,
    lost: u64,
    doubled: u64,
    out_of_order: u64,
    /// The number of stanzas that arrived with changed content, at the wrong client, or without having been sent.
    corrupted: u64,
    /// The number of stanzas that came back as errors.
    refused: u64,
    /// The number of stanzas that the server never acknowledged. 0 without stream management.
    unacknowledged: u64,
}

/// Percentiles of latencies, in milliseconds.
#[derive(Debug, Serialize)]
pub(crate) struct LatencyPercentiles {
    pub(crate) p50: f64,
    pub(crate) p90: f64,
    pub(crate) p99: f64,
    pub(crate) p999: f64,
    pub(crate) max: f64,
}

impl LoadReport {
    /// `operation` is the name of one operation. For "session" the logins are counted, for all others the received
    /// stanzas or successful logins.
    pub(crate) fn new(run: &LoadRun, measurements: &RunMeasurements, operation: &'static str) -> Self {
        let stats = &run.stats;
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let operations = if operation == "session" { load(&stats.logged_in) } else { load(&stats.received) };
        let seconds = measurements.duration.as_secs_f64();
        Self {
            scenario: run.name,
            domain: run.target.domain.clone(),
            tls: stats.tls.lock().clone(),
            stream_management: run.target.stream_management.is_some(),
            logged_in: load(&stats.logged_in),
            failed_logins: load(&stats.failed_logins),
            seconds,
            operation,
            operations,
            operations_per_second: per(operations as f64, seconds),
            check: DeliveryCounts {
                sent: load(&stats.sent),
                received: load(&stats.received),
                lost: load(&stats.lost),
                doubled: load(&stats.duplicates),
                out_of_order: load(&stats.out_of_order),
                corrupted: load(&stats.corrupted),
                refused: load(&stats.rejected),
                unacknowledged: load(&stats.unacknowledged),
            },
            latency_milliseconds: LatencyPercentiles::new(&stats.latencies()),
            server: ServerUsage::new(measurements, operations, load(&stats.logged_in)),
            generator_cpu_microseconds_per_operation: per(
                measurements.generator_cpu.as_secs_f64() * 1e6,
                operations as f64,
            ),
            round_trips_per_operation: per(load(&stats.round_trips) as f64, operations as f64),
            failover: None,
            day: None,
            errors: stats.errors(),
        }
    }

    pub(crate) fn with_failover(self, report: FailoverReport) -> Self {
        Self { failover: Some(report), ..self }
    }

    pub(crate) fn with_day(self, stats: &DayStats) -> Self {
        let report = stats.report(self.server.as_ref().map(|server| server.cpu_seconds));
        Self { day: Some(report), ..self }
    }

    /// Returns whether all stanzas arrived as they should and no connection failed.
    pub(crate) fn is_clean(&self) -> bool {
        let DeliveryCounts { lost, doubled, out_of_order, corrupted, refused, unacknowledged, .. } =
            self.check;
        let faults = [lost, doubled, out_of_order, corrupted, refused, unacknowledged, self.failed_logins];
        faults.iter().all(|count| *count == 0)
            && self.errors.is_empty()
            && self.failover.as_ref().is_none_or(FailoverReport::is_clean)
    }
}

impl LatencyPercentiles {
    /// The percentiles of a histogram in microseconds. `None` if it is empty.
    pub(crate) fn new(histogram: &Histogram<u64>) -> Option<Self> {
        let at = |quantile| histogram.value_at_quantile(quantile) as f64 / 1e3;
        (!histogram.is_empty()).then(|| Self {
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: histogram.max() as f64 / 1e3,
        })
    }
}

/// Divides `amount` by `count`. 0 if `count` is 0.
pub(crate) fn per(amount: f64, count: f64) -> f64 {
    if count > 0.0 { amount / count } else { 0.0 }
}

impl fmt::Display for LoadReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tls = self.tls.as_deref().unwrap_or("no TLS");
        let management = if self.stream_management { ", stream management" } else { "" };
        writeln!(out, "{} on {} ({tls}{management})", self.scenario, self.domain)?;
        writeln!(out, "  clients          {} logged in, {} failed", self.logged_in, self.failed_logins)?;
        let Self { operations, operation, seconds, operations_per_second, .. } = self;
        writeln!(
            out,
            "  done             {operations} x {operation} in {seconds:.1} s: {operations_per_second:.0}/s"
        )?;
        if let Some(LatencyPercentiles { p50, p90, p99, p999, max }) = self.latency_milliseconds {
            writeln!(
                out,
                "  latency, ms      p50 {p50:.2}  p90 {p90:.2}  p99 {p99:.2}  p99.9 {p999:.2}  max {max:.2}"
            )?;
        }
        let DeliveryCounts {
            sent,
            received,
            lost,
            doubled,
            out_of_order,
            corrupted,
            refused,
            unacknowledged,
        } = self.check;
        writeln!(out, "  sent, received   {sent}, {received}")?;
        writeln!(
            out,
            "  wrong            lost {lost}  doubled {doubled}  out of order {out_of_order}  corrupted {corrupted}  \
             refused {refused}  unacknowledged {unacknowledged}"
        )?;
        if let Some(server) = &self.server {
            server.write(out, operation)?;
        }
        writeln!(
            out,
            "  generator cpu    {:.1} us per {operation}",
            self.generator_cpu_microseconds_per_operation
        )?;
        if self.round_trips_per_operation > 0.0 {
            let round_trips = self.round_trips_per_operation;
            writeln!(out, "  round trips      {round_trips:.1} from TLS to the resumed stream")?;
        }
        if let Some(failover) = &self.failover {
            write!(out, "{failover}")?;
        }
        if let Some(day) = &self.day {
            write!(out, "{day}")?;
        }
        for (error, count) in &self.errors {
            writeln!(out, "  error            {count} x {error}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_milliseconds() {
        let mut histogram = Histogram::new(3).unwrap();
        assert!(LatencyPercentiles::new(&histogram).is_none());
        for n in 1..=1000 {
            histogram.record(n * 1_000).unwrap();
        }
        let latency = LatencyPercentiles::new(&histogram).unwrap();
        for (value, expected) in [(latency.p50, 500.0), (latency.p99, 990.0), (latency.max, 1_000.0)] {
            assert!((value - expected).abs() / expected < 0.002, "{value} is not {expected}");
        }
    }
}
