//! The servers that an app calls. Each has its own share of the calls in flight, and its own state of health. With Web
//! Push, users name these servers, so one that hangs must not hold up the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use stentor_entity_core::protocol::push::PushVerdict;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::PushCallResult;
use crate::limits::{
    APP_CALLS_MAX, ORIGIN_CALLS_MAX, ORIGIN_CALLS_RESERVED, ORIGINS_MAX, OUTAGE_FAILURES_MIN, OUTAGE_TTL,
};

/// The servers of one app, by their origins.
pub(crate) struct OriginTable {
    origins: Mutex<BTreeMap<String, Arc<PushServerLimiter>>>,
    shared_permits: Semaphore,
}

/// One server of a push service.
pub(crate) struct PushServerLimiter {
    permits: Semaphore,
    /// Permits that take the place of shared ones.
    reserved_permits: Semaphore,
    failures: Mutex<Option<FailureStreak>>,
}

/// The failed calls since the last one that has succeeded.
struct FailureStreak {
    /// The first few accounts that are affected.
    accounts: BTreeSet<String>,
    /// The calls that have failed because of the service or the app, and not because of a device or a notification.
    general_failures: usize,
    last: PushCallResult,
    last_at: Instant,
}

impl OriginTable {
    pub(crate) fn new() -> Self {
        Self { origins: Mutex::default(), shared_permits: Semaphore::new(APP_CALLS_MAX) }
    }

    /// The server with this origin. If there are too many, those without a call are forgotten.
    pub(crate) fn get(&self, origin: &str) -> Arc<PushServerLimiter> {
        let mut origins = self.origins.lock();
        if origins.len() >= ORIGINS_MAX && !origins.contains_key(origin) {
            origins.retain(|_, origin| Arc::strong_count(origin) > 1);
        }
        let new = || {
            let permits = Semaphore::new(ORIGIN_CALLS_MAX);
            let reserved_permits = Semaphore::new(ORIGIN_CALLS_RESERVED);
            Arc::new(PushServerLimiter { permits, reserved_permits, failures: Mutex::default() })
        };
        Arc::clone(origins.entry(origin.to_owned()).or_insert_with(new))
    }

    /// Waits until this server may get another call.
    pub(crate) async fn acquire<'a>(
        &'a self,
        origin: &'a PushServerLimiter,
    ) -> Option<[SemaphorePermit<'a>; 2]> {
        let own = origin.permits.acquire().await.ok()?;
        let shared = tokio::select! {
            permit = origin.reserved_permits.acquire() => permit,
            permit = self.shared_permits.acquire() => permit,
        };
        Some([own, shared.ok()?])
    }

    /// The servers that accept no notifications, each with its last response. A server that users have named counts
    /// only if several accounts are affected, since one of them may have named anything.
    pub(crate) fn outages(&self, are_named_by_users: bool) -> Vec<(String, String)> {
        let mut outages = Vec::new();
        for (name, origin) in &*self.origins.lock() {
            let failures = origin.failures.lock();
            let Some(streak) = failures.as_ref().filter(|streak| streak.last_at.elapsed() < OUTAGE_TTL)
            else {
                continue;
            };
            let is_general = streak.last.verdict == PushVerdict::Misconfigured
                || streak.general_failures >= OUTAGE_FAILURES_MIN;
            if streak.accounts.len() >= OUTAGE_FAILURES_MIN || (is_general && !are_named_by_users) {
                outages.push((name.clone(), streak.last.response.clone()));
            }
        }
        outages
    }
}

impl PushServerLimiter {
    /// Records the result of a call for this account.
    pub(crate) fn record(&self, account: &str, result: &PushCallResult) {
        let mut failures = self.failures.lock();
        let before = failures.take();
        let is_general = match result.verdict {
            PushVerdict::Accepted | PushVerdict::Gone => return,
            PushVerdict::MessageRejected | PushVerdict::DeviceRejected => false,
            PushVerdict::Later(_) | PushVerdict::MessageLater(_) | PushVerdict::Misconfigured => true,
        };
        let (mut accounts, general_failures) =
            before.map(|streak| (streak.accounts, streak.general_failures)).unwrap_or_default();
        if accounts.len() < OUTAGE_FAILURES_MIN {
            accounts.insert(account.to_owned());
        }
        *failures = Some(FailureStreak {
            accounts,
            general_failures: general_failures.saturating_add(is_general.into()),
            last: result.clone(),
            last_at: Instant::now(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PushVerdict::{Accepted, DeviceRejected, Later, Misconfigured};

    #[tokio::test]
    async fn hanging_servers_leave_permits_for_another() {
        let table = OriginTable::new();
        let hanging: Vec<_> =
            (0..=APP_CALLS_MAX / ORIGIN_CALLS_MAX).map(|name| table.get(&name.to_string())).collect();
        let mut held = Vec::new();
        for origin in hanging.iter().cycle() {
            if table.shared_permits.available_permits() == 0 {
                break;
            }
            held.push(table.acquire(origin).await);
        }
        let healthy = table.get("healthy");
        let permits = tokio::time::timeout(std::time::Duration::from_secs(60), table.acquire(&healthy)).await;
        assert!(permits.unwrap().is_some());
    }

    #[test]
    fn outage_needs_more_than_one_bad_device() {
        for (results, of_configured, of_user_named) in [
            (&[("a", Misconfigured)][..], true, false),
            (&[("a", Misconfigured), ("a", Accepted)], false, false),
            (&[("a", Later(0))], false, false),
            (&[("a", Later(0)); 3], true, false),
            (&[("a", DeviceRejected); 3], false, false),
            (&[("a", DeviceRejected), ("b", DeviceRejected), ("c", Later(0))], true, true),
        ] {
            let table = OriginTable::new();
            for (account, verdict) in results {
                table.get("origin").record(account, &PushCallResult::new(*verdict, "response"));
            }
            let found = [false, true].map(|are_named_by_users| !table.outages(are_named_by_users).is_empty());
            assert_eq!(found, [of_configured, of_user_named], "{results:?}");
        }
    }
}
