//! Counts the accounts that an address registers.

use super::PreAuthGuard;
use crate::expiring_counters::ExpiringCounters;
use crate::limits::{ADDRESSES_MAX, REFUSED_REGISTRATIONS_MAX, REGISTRATIONS_WINDOW};
use std::net::IpAddr;
use std::time::Instant;

#[derive(Debug)]
pub(super) struct RegistrationCounts {
    created: ExpiringCounters<IpAddr>,
    /// Attempts that were refused, because the name exists or by a script.
    refused: ExpiringCounters<IpAddr>,
}

impl Default for RegistrationCounts {
    fn default() -> Self {
        Self {
            created: ExpiringCounters::new(REGISTRATIONS_WINDOW, ADDRESSES_MAX),
            refused: ExpiringCounters::new(REGISTRATIONS_WINDOW, ADDRESSES_MAX),
        }
    }
}

impl RegistrationCounts {
    pub(super) fn remove_expired(&mut self, now: Instant) {
        self.created.remove_expired(now);
        self.refused.remove_expired(now);
    }
}

impl PreAuthGuard {
    /// Counts a registration. Returns false if the address has reached its limit.
    pub(crate) fn try_register(&self, now: Instant) -> bool {
        let mut counts = self.addresses.counts();
        if counts.registrations.created.count(&self.address, now) >= counts.limits.registrations_per_hour_max
            || counts.registrations.refused.count(&self.address, now) >= REFUSED_REGISTRATIONS_MAX
        {
            return false;
        }
        counts.registrations.created.increment(self.address, now);
        true
    }

    /// Records that a counted registration was refused. It then counts against the limit for refusals instead of the
    /// limit for registrations.
    pub(crate) fn record_refused_registration(&self, now: Instant) {
        let mut counts = self.addresses.counts();
        counts.registrations.created.decrement(&self.address);
        counts.registrations.refused.increment(self.address, now);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{addresses, admit};
    use super::*;

    #[test]
    fn registrations_of_an_address_are_limited() {
        let addresses = addresses(10, 10);
        let (_, guard) = admit(&addresses, "192.0.2.1").unwrap();
        let now = Instant::now();
        assert_eq!([0; 4].map(|_| guard.try_register(now)), [true, true, true, false]);
        let later = now + REGISTRATIONS_WINDOW;
        assert!(guard.try_register(later));
        // Names that exist do not use up the limit for registrations, until there are many.
        for _ in 0..REFUSED_REGISTRATIONS_MAX {
            assert!(guard.try_register(later));
            guard.record_refused_registration(later);
        }
        assert!(!guard.try_register(later));
    }
}
