//! Counts the accounts that an address registers.

use super::Unauthenticated;
use crate::limits::{ADDRESSES_MAX, REGISTRATIONS_WINDOW, TAKEN_NAMES_MAX};
use crate::tally::Tallies;
use std::net::IpAddr;
use std::time::Instant;

#[derive(Debug)]
pub(super) struct Registrations {
    made: Tallies<IpAddr>,
    /// Attempts to register a name that exists.
    taken: Tallies<IpAddr>,
}

impl Default for Registrations {
    fn default() -> Self {
        Self {
            made: Tallies::new(REGISTRATIONS_WINDOW, ADDRESSES_MAX),
            taken: Tallies::new(REGISTRATIONS_WINDOW, ADDRESSES_MAX),
        }
    }
}

impl Unauthenticated {
    /// Counts a registration. Returns false if the address has reached its limit.
    pub(crate) fn register(&self, now: Instant) -> bool {
        let mut counts = self.addresses.counts();
        if counts.registrations.made.count(&self.address, now) >= counts.limits.registrations_per_hour_max
            || counts.registrations.taken.count(&self.address, now) >= TAKEN_NAMES_MAX
        {
            return false;
        }
        counts.registrations.made.add(self.address, now);
        true
    }

    /// The name existed already. So the registration does not count against that limit, but against the one for such
    /// names.
    pub(crate) fn name_was_taken(&self, now: Instant) {
        let mut counts = self.addresses.counts();
        counts.registrations.made.take_back(&self.address);
        counts.registrations.taken.add(self.address, now);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{addresses, enter};
    use super::*;

    #[test]
    fn registrations_of_an_address_are_limited() {
        let addresses = addresses(10, 10);
        let (_, entered) = enter(&addresses, "192.0.2.1").unwrap();
        let now = Instant::now();
        assert_eq!([0; 4].map(|_| entered.register(now)), [true, true, true, false]);
        let later = now + REGISTRATIONS_WINDOW;
        assert!(entered.register(later));
        // Names that exist do not use up the limit for registrations, until there are many.
        for _ in 0..TAKEN_NAMES_MAX {
            assert!(entered.register(later));
            entered.name_was_taken(later);
        }
        assert!(!entered.register(later));
    }
}
