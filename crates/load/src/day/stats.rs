//! The counters of a day, and its part of the report.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hdrhistogram::Histogram;
use parking_lot::Mutex;
use serde::Serialize;

use super::profile::WAKE_UPS_PER_DAY;
use crate::report::{LatencyPercentiles, per};

/// The event from whose count the number of user-days is computed.
pub(super) const WAKE_UPS: &str = "wake_ups";

/// The statistics of all meshes since the measurement began.
pub(crate) struct DayStats {
    users: u32,
    /// False during the warm-up and the last check, whose events are not counted.
    is_measuring: AtomicBool,
    events: Mutex<BTreeMap<&'static str, u64>>,
    /// The durations of logins and resumptions, in microseconds.
    durations: Mutex<BTreeMap<&'static str, Histogram<u64>>>,
    empty_histogram: Histogram<u64>,
    latency_log: Option<File>,
    latency_log_error: Mutex<Option<io::Error>>,
}

/// The part of the report that only a day has.
#[derive(Debug, Serialize)]
pub(crate) struct DayReport {
    users: u32,
    /// The days that were played, summed over all users.
    user_days: f64,
    /// `None` without --server-pid.
    cpu_milliseconds_per_user_day: Option<f64>,
    events: BTreeMap<&'static str, u64>,
    /// The time from connecting until the device has all messages that it missed.
    catch_up_milliseconds: BTreeMap<&'static str, LatencyPercentiles>,
}

impl DayStats {
    pub(super) fn new(users: u32, latency_log: Option<&Path>) -> Result<Self, String> {
        let create = |path: &Path| File::create(path).map_err(|error| format!("{}: {error}", path.display()));
        let empty_histogram =
            Histogram::new_with_bounds(1, 600_000_000, 3).map_err(|error| format!("histogram: {error:?}"))?;
        Ok(Self {
            users,
            is_measuring: AtomicBool::new(false),
            events: Mutex::new(BTreeMap::new()),
            durations: Mutex::new(BTreeMap::new()),
            empty_histogram,
            latency_log: latency_log.map(create).transpose()?,
            latency_log_error: Mutex::new(None),
        })
    }

    pub(super) fn set_measuring(&self, is_measuring: bool) {
        self.is_measuring.store(is_measuring, Ordering::Relaxed);
    }

    pub(super) fn is_measuring(&self) -> bool {
        self.is_measuring.load(Ordering::Relaxed)
    }

    pub(super) fn count(&self, event: &'static str) {
        if self.is_measuring() {
            *self.events.lock().entry(event).or_insert(0) += 1;
        }
    }

    /// Counts an event, and records how long it took.
    pub(super) fn record_duration(&self, event: &'static str, duration: Duration) {
        if !self.is_measuring() {
            return;
        }
        self.count(event);
        let microseconds = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let mut durations = self.durations.lock();
        let histogram = durations.entry(event).or_insert_with(|| self.empty_histogram.clone());
        histogram.saturating_record(microseconds.max(1));
    }

    /// Writes the latency of a message to the log, if there is one.
    pub(super) fn log_latency(&self, latency: Duration) {
        let Some(mut file) = self.latency_log.as_ref() else { return };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let line = format!("{:.3} {:.3}\n", now.as_secs_f64(), latency.as_secs_f64() * 1e3);
        if let Err(error) = file.write_all(line.as_bytes()) {
            *self.latency_log_error.lock() = Some(error);
        }
    }

    /// Fails if a line of the latency log could not be written.
    pub(super) fn check_latency_log(&self) -> Result<(), String> {
        let error = self.latency_log_error.lock().take();
        error.map_or(Ok(()), |error| Err(format!("--latency-log: {error}")))
    }

    /// `cpu_seconds` is the CPU time of the server's processes.
    pub(crate) fn report(&self, cpu_seconds: Option<f64>) -> DayReport {
        let events = self.events.lock().clone();
        let user_days = events.get(WAKE_UPS).copied().unwrap_or(0) as f64 / f64::from(WAKE_UPS_PER_DAY);
        let durations = self.durations.lock();
        let catch_up_milliseconds = durations
            .iter()
            .filter_map(|(event, histogram)| Some((*event, LatencyPercentiles::new(histogram)?)))
            .collect();
        DayReport {
            users: self.users,
            user_days,
            cpu_milliseconds_per_user_day: cpu_seconds.map(|seconds| per(seconds * 1e3, user_days)),
            events,
            catch_up_milliseconds,
        }
    }
}

impl fmt::Display for DayReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "  played           {:.1} user-days of {} users", self.user_days, self.users)?;
        if let Some(milliseconds) = self.cpu_milliseconds_per_user_day {
            writeln!(out, "  server cpu       {milliseconds:.1} ms per user and day")?;
        }
        for (event, count) in &self.events {
            write!(out, "    {:<20} {count}", event.replace('_', " "))?;
            if let Some(LatencyPercentiles { p50, p99, .. }) = self.catch_up_milliseconds.get(event) {
                write!(out, ", caught up after p50 {p50:.1} ms, p99 {p99:.1} ms")?;
            }
            writeln!(out)?;
        }
        Ok(())
    }
}
