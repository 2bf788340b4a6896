//! The domains that this process could not reach lately, for administrators.

use super::failure::Failure;
use super::limits::{UNREACHABLE_MAX, UNREACHABLE_TIME};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Instant;

/// The last failure of each domain, with its time.
#[derive(Default)]
pub(super) struct Unreachable(Mutex<BTreeMap<String, (Failure, Instant)>>);

impl Unreachable {
    fn recent(&self, now: Instant) -> MutexGuard<'_, BTreeMap<String, (Failure, Instant)>> {
        let mut failures = self.0.lock();
        failures.retain(|_, (_, at)| now.saturating_duration_since(*at) < UNREACHABLE_TIME);
        failures
    }

    /// Notes the result of an attempt to connect.
    pub(super) fn note(&self, domain: &str, failure: Option<&Failure>, now: Instant) {
        let mut failures = self.recent(now);
        match failure {
            // A mistyped or blocked address needs no administrator.
            None | Some(Failure::Blocked | Failure::NoDomain | Failure::NoService) => {
                drop(failures.remove(domain))
            }
            Some(failure) if failures.len() < UNREACHABLE_MAX || failures.contains_key(domain) => {
                failures.insert(domain.to_owned(), (failure.clone(), now));
            }
            Some(_) => {}
        }
    }

    /// Each domain with the reason.
    pub(super) fn list(&self, now: Instant) -> Vec<(String, String)> {
        self.recent(now).iter().map(|(domain, (failure, _))| (domain.clone(), failure.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_is_listed_until_reached_or_forgotten() {
        let (unreachable, now) = (Unreachable::default(), Instant::now());
        for (domain, failure) in [("a", Failure::Dns), ("b", Failure::Silent), ("typo", Failure::NoDomain)] {
            unreachable.note(domain, Some(&failure), now);
        }
        unreachable.note("b", None, now);
        assert_eq!(unreachable.list(now), [("a".to_owned(), "DNS does not answer".to_owned())]);
        (0..2 * UNREACHABLE_MAX)
            .for_each(|number| unreachable.note(&number.to_string(), Some(&Failure::Dns), now));
        assert_eq!(unreachable.list(now).len(), UNREACHABLE_MAX);
        assert_eq!(unreachable.list(now + UNREACHABLE_TIME), []);
    }
}
