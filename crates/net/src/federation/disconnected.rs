//! The domains whose entities may be waiting to reconnect, because a connection or an attempt has ended lately. A change
//! of the settings can end that pause. The settings do not name all of these domains, because a block includes subdomains.

use super::limits::{DISCONNECTS_MAX, DISCONNECTS_TTL};
use parking_lot::Mutex;
use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

/// The domains of the recent disconnects, oldest first.
#[derive(Default)]
pub(super) struct DisconnectedDomains(Mutex<VecDeque<(Box<str>, Instant)>>);

impl DisconnectedDomains {
    pub(super) fn record(&self, domain: &str, now: Instant) {
        let mut disconnects = self.0.lock();
        let is_expired =
            |(_, at): &(Box<str>, Instant)| now.saturating_duration_since(*at) >= DISCONNECTS_TTL;
        while disconnects.len() >= DISCONNECTS_MAX || disconnects.front().is_some_and(is_expired) {
            disconnects.pop_front();
        }
        disconnects.push_back((domain.into(), now));
    }

    /// The domains. Some may have ended their pause already.
    pub(super) fn list(&self) -> BTreeSet<Box<str>> {
        self.0.lock().iter().map(|(domain, _)| domain.clone()).collect()
    }
}
