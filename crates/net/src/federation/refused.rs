//! The domains whose entities refuse all stanzas for a while, after a permanent failure such as a block. A change of the
//! settings can end that pause. The settings do not name all of these domains, because a block includes subdomains.

use super::limits::{REFUSED_MAX, REFUSED_TTL};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::time::Instant;

/// The recent permanent failures, oldest first.
#[derive(Default)]
pub(super) struct RefusedDomains(Mutex<VecDeque<(Box<str>, Instant)>>);

impl RefusedDomains {
    pub(super) fn record(&self, domain: &str, now: Instant) {
        let mut failures = self.0.lock();
        let is_expired = |(_, at): &(Box<str>, Instant)| now.saturating_duration_since(*at) >= REFUSED_TTL;
        while failures.len() >= REFUSED_MAX || failures.front().is_some_and(is_expired) {
            failures.pop_front();
        }
        failures.push_back((domain.into(), now));
    }

    /// The domains. Some may have ended their pause already.
    pub(super) fn list(&self) -> Vec<Box<str>> {
        self.0.lock().iter().map(|(domain, _)| domain.clone()).collect()
    }
}
