//! Logs an outage of a database once for all connections: its start, a reminder each minute, and its end. `status`
//! reads it here too.

use parking_lot::Mutex;
use std::fmt::Display;
use std::time::{Duration, Instant};

/// The time between two warnings about one outage.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);
/// The shortest time between any two warnings. The database may serve one connection while it fails another.
const WARNING_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// How long a wait for a free connection is reported. A connection that still waits records that sooner.
const SHORTAGE_TTL: Duration = Duration::from_secs(15);

/// The outage that the connections of one store share.
#[derive(Default)]
pub struct OutageLogger(Mutex<OutageState>);

impl OutageLogger {
    /// Records that a connection has failed several times in a row. The first of these calls began at `since`.
    pub fn record_failure(&self, error: &dyn Display, since: Instant) {
        let now = Instant::now();
        let mut state = self.0.lock();
        state.silent_since.get_or_insert(now);
        let lasted = state.fail(since, now);
        drop(state);
        if let Some(seconds) = lasted.map(|time| time.as_secs()) {
            tracing::warn!(
                reason = %error, seconds,
                "the database did not respond; retrying. If this continues, check the database and the \
                 network"
            );
        }
    }

    /// Like [`Self::record_failure`], for a database that responds, but has no free connection.
    pub(crate) fn record_shortage(&self, error: &dyn Display, since: Instant) {
        self.0.lock().shortage = Some((Instant::now(), error.to_string()));
        let lasted = self.0.lock().fail(since, Instant::now());
        if let Some(seconds) = lasted.map(|time| time.as_secs()) {
            tracing::warn!(
                reason = %error, seconds,
                "waiting for a free connection to the database; change a setting in the reason field"
            );
        }
    }

    /// Why a connection waits, if one has just found none free.
    pub(crate) fn shortage(&self) -> Option<String> {
        self.0.lock().shortage.clone().filter(|(at, _)| at.elapsed() < SHORTAGE_TTL).map(|(_, reason)| reason)
    }

    /// For how long calls have failed without any that has succeeded. Zero if the last one has.
    pub(crate) fn silence(&self) -> Duration {
        self.0.lock().silent_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Records that a call has succeeded.
    pub fn record_response(&self) {
        self.0.lock().silent_since = None;
    }

    /// Records that a failing connection has received a response again.
    pub fn record_success(&self) {
        let lasted = self.0.lock().end(Instant::now());
        if let Some(seconds) = lasted.map(|time| time.as_secs()) {
            tracing::info!(seconds, "the database is responding again");
        }
    }
}

#[derive(Default)]
struct OutageState {
    /// The start of the current outage.
    began: Option<Instant>,
    /// The last warning, which may be of an earlier outage.
    warned: Option<Instant>,
    /// True if the current outage was logged.
    is_logged: bool,
    /// The first failure since the last response on any connection.
    silent_since: Option<Instant>,
    /// When a connection last found none free, and the error.
    shortage: Option<(Instant, String)>,
}

impl OutageState {
    /// Returns the duration of the outage so far, if a warning is due.
    fn fail(&mut self, since: Instant, now: Instant) -> Option<Duration> {
        let began = *self.began.get_or_insert(since);
        let interval = if self.is_logged { REMINDER_INTERVAL } else { WARNING_INTERVAL_MIN };
        if self.warned.is_some_and(|warned| now.duration_since(warned) < interval) {
            return None;
        }
        self.warned = Some(now);
        self.is_logged = true;
        Some(now.duration_since(began))
    }

    /// Returns the duration of the outage, if it was logged.
    fn end(&mut self, now: Instant) -> Option<Duration> {
        let began = self.began.take()?;
        std::mem::take(&mut self.is_logged).then(|| now.duration_since(began))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `fails` says for each of 150 seconds whether the database fails. The lines have their second, and the duration.
    fn check(fails: fn(u64) -> bool, expected: &[(u64, &str, u64)]) {
        let start = Instant::now();
        let mut state = OutageState::default();
        let lines = (0..150).filter_map(|second| {
            let now = start + Duration::from_secs(second);
            let (line, lasted) =
                if fails(second) { ("fails", state.fail(now, now)?) } else { ("answers", state.end(now)?) };
            Some((second, line, lasted.as_secs()))
        });
        assert_eq!(lines.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn long_outage_is_logged_once_a_minute() {
        check(
            |at| at < 130,
            &[(0, "fails", 0), (60, "fails", 60), (120, "fails", 120), (130, "answers", 130)],
        );
    }

    #[test]
    fn outage_begins_with_the_first_failed_call() {
        let start = Instant::now();
        let mut state = OutageState::default();
        let [five, nine] = [5, 9].map(Duration::from_secs);
        assert_eq!((state.fail(start, start + five), state.end(start + nine)), (Some(five), Some(nine)));
    }

    #[test]
    fn flapping_database_does_not_flood_the_log() {
        check(
            |at| at < 20 && at % 2 == 0,
            &[(0, "fails", 0), (1, "answers", 1), (10, "fails", 0), (11, "answers", 1)],
        );
    }
}
