//! Keeps logins away from a server that has failed, so that they do not each wait for its timeout.

use std::time::{Duration, Instant};

use super::limits::BREAKER_BACKOFF;

/// The circuit breaker of one server. It is closed while the server works.
#[derive(Debug, Default)]
pub(super) struct CircuitBreaker(Option<OpenCircuit>);

#[derive(Debug)]
struct OpenCircuit {
    reason: String,
    /// The number of failed probes. A probe is the first request after a pause.
    probes: u32,
    until: Instant,
    /// True once a request was let through after the pause.
    is_probed: bool,
}

impl CircuitBreaker {
    pub(super) fn is_open(&self) -> bool {
        self.0.is_some()
    }

    /// Lets a request through, or returns the server's last failure. After the pause, one request passes, and the
    /// others skip the server for as long as that one may take.
    pub(super) fn try_request(&mut self, now: Instant, time_max: Duration) -> Result<(), String> {
        match &mut self.0 {
            Some(open) if now < open.until => return Err(open.reason.clone()),
            Some(open) => {
                open.until = now + time_max;
                open.is_probed = true;
            }
            None => {}
        }
        Ok(())
    }

    /// Returns true if the server worked until now. Requests that fail together do not extend the pause.
    pub(super) fn record_failure(&mut self, now: Instant, reason: String) -> bool {
        let probes = self.0.as_ref().map_or(0, |open| open.probes + u32::from(open.is_probed));
        let was_closed = self.0.is_none();
        let until = now + BREAKER_BACKOFF.delay(probes);
        self.0 = Some(OpenCircuit { reason, probes, until, is_probed: false });
        was_closed
    }

    /// Returns true if the server had failed before.
    pub(super) fn record_success(&mut self) -> bool {
        self.0.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_server_is_probed_with_backoff() {
        let start = Instant::now();
        let mut breaker = CircuitBreaker::default();
        let mut probes = Vec::new();
        assert!(
            breaker.record_failure(start, "down".to_owned())
                && !breaker.record_failure(start, "down".to_owned())
        );
        for second in 0..100 {
            let now = start + Duration::from_secs(second);
            if breaker.try_request(now, Duration::from_secs(30)).is_ok() {
                assert_eq!(breaker.try_request(now, Duration::from_secs(30)), Err("down".to_owned()));
                breaker.record_failure(now, "down".to_owned());
                probes.push(second);
            }
        }
        assert_eq!(probes, [1, 3, 7, 15, 31, 61, 91]);
        assert!(breaker.record_success() && breaker.try_request(start, Duration::from_secs(30)).is_ok());
    }
}
