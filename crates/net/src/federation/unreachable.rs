//! The domains that this process could not reach lately, for administrators.

use super::failure::S2sError;
use super::limits::{UNREACHABLE_MAX, UNREACHABLE_TTL};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Instant;

/// The last failure of each domain, with its time.
#[derive(Default)]
pub(super) struct UnreachableDomains(Mutex<BTreeMap<String, (S2sError, Instant)>>);

impl UnreachableDomains {
    fn recent(&self, now: Instant) -> MutexGuard<'_, BTreeMap<String, (S2sError, Instant)>> {
        let mut failures = self.0.lock();
        failures.retain(|_, (_, at)| now.saturating_duration_since(*at) < UNREACHABLE_TTL);
        failures
    }

    /// Records the result of a connection attempt.
    pub(super) fn record(&self, domain: &str, error: Option<&S2sError>, now: Instant) {
        let mut failures = self.recent(now);
        match error {
            // A mistyped or blocked address needs no administrator.
            None | Some(S2sError::Blocked | S2sError::NoDomain | S2sError::NoService) => {
                failures.remove(domain);
            }
            Some(error) if failures.len() < UNREACHABLE_MAX || failures.contains_key(domain) => {
                failures.insert(domain.to_owned(), (error.clone(), now));
            }
            Some(_) => {}
        }
    }

    /// Lists the unreachable domains, each with the reason.
    pub(super) fn list(&self, now: Instant) -> Vec<(String, String)> {
        self.recent(now).iter().map(|(domain, (failure, _))| (domain.clone(), failure.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_is_listed_until_reached_or_expired() {
        let unreachable = UnreachableDomains::default();
        let now = Instant::now();
        for (domain, error) in [("a", S2sError::Dns), ("b", S2sError::Silent), ("typo", S2sError::NoDomain)] {
            unreachable.record(domain, Some(&error), now);
        }
        unreachable.record("b", None, now);
        assert_eq!(unreachable.list(now), [("a".to_owned(), "the DNS lookup failed".to_owned())]);
        for number in 0..2 * UNREACHABLE_MAX {
            unreachable.record(&number.to_string(), Some(&S2sError::Dns), now);
        }
        assert_eq!(unreachable.list(now).len(), UNREACHABLE_MAX);
        assert_eq!(unreachable.list(now + UNREACHABLE_TTL), []);
    }
}
