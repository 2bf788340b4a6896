//! Counts failed logins, and decides who may try a password.

use super::{AddressLimits, Unauthenticated};
use crate::limits::{
    ACCOUNT_DELAY, ACCOUNT_FAILURES_MAX, ADDRESSES_MAX, FAILURES_FORGOTTEN, FAILURES_MAX, KNOWN_FOR,
    PAIR_FAILURES_COUNTED, PAIR_FAILURES_MAX,
};
use crate::tally::Tallies;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use stentor_xmpp::BareJid;

/// The decision about a connection that wants to authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// Yes, after this time.
    After(Duration),
    /// No, for a while.
    Barred,
}

#[derive(Debug)]
pub(super) struct Logins {
    failures: Tallies<IpAddr>,
    /// Failures for an account from one address. `accounts` has those from all addresses.
    pairs: Tallies<(BareJid, IpAddr)>,
    accounts: Tallies<BareJid>,
    /// The addresses from which an account has authenticated.
    known: Tallies<(BareJid, IpAddr)>,
}

impl AddressLimits {
    /// The number of pairs of an account and an address that are remembered. Half of them survive a full table.
    fn known_max(self) -> usize {
        ADDRESSES_MAX.max(self.streams_max.saturating_mul(2))
    }
}

impl Logins {
    pub(super) fn new(limits: AddressLimits) -> Self {
        Self {
            failures: Tallies::new(FAILURES_FORGOTTEN, ADDRESSES_MAX),
            pairs: Tallies::new(FAILURES_FORGOTTEN, ADDRESSES_MAX),
            accounts: Tallies::new(FAILURES_FORGOTTEN, ADDRESSES_MAX),
            known: Tallies::new(KNOWN_FOR, limits.known_max()),
        }
    }

    pub(super) fn set_limits(&mut self, limits: AddressLimits) {
        self.known.set_keys_max(limits.known_max());
    }
}

impl Unauthenticated {
    /// Decides if this connection may try to authenticate as `account`.
    ///
    /// A stranger can never lock an account. Only a pair of account and address can be barred, or an address for
    /// accounts that have not authenticated from it before. If many addresses try one account, attempts from unknown
    /// addresses are delayed, and those from known ones are not.
    fn attempt(&self, account: &BareJid, now: Instant) -> Attempt {
        let counts = &self.addresses.counts().logins;
        let pair = (account.clone(), self.address);
        let is_known = counts.known.count(&pair, now) > 0;
        let is_barred = !is_known && counts.failures.count(&self.address, now) >= FAILURES_MAX;
        if is_barred || counts.pairs.count(&pair, now) >= PAIR_FAILURES_MAX {
            return Attempt::Barred;
        }
        let is_attacked = counts.accounts.count(account, now) >= ACCOUNT_FAILURES_MAX;
        Attempt::After(if is_attacked && !is_known { ACCOUNT_DELAY } else { Duration::ZERO })
    }

    /// Begins an attempt with the password of `account`, if [`Self::attempt`] allows it.
    pub(crate) fn begin_attempt(&mut self, account: &BareJid, now: Instant) -> Attempt {
        let attempt = self.attempt(account, now);
        self.trying = (attempt != Attempt::Barred).then(|| Box::new(account.clone()));
        attempt
    }

    /// True if the attempt under way could not begin any more.
    pub(crate) fn is_barred(&self, now: Instant) -> bool {
        self.trying.as_ref().is_some_and(|account| self.attempt(account, now) == Attempt::Barred)
    }

    /// No password is being tried any more.
    pub(crate) fn end_attempt(&mut self) {
        self.trying = None;
    }

    /// Counts a failed authentication with wrong credentials. Other failures, such as an attempt while barred, reveal
    /// nothing and are not counted.
    pub(crate) fn failed(&self, account: Option<&BareJid>, now: Instant) {
        let counts = &mut self.addresses.counts().logins;
        let mut is_counted = true;
        if let Some(account) = account {
            let pair = (account.clone(), self.address);
            is_counted = counts.pairs.count(&pair, now) < PAIR_FAILURES_COUNTED;
            counts.pairs.add(pair, now);
            counts.accounts.add(account.clone(), now);
        }
        if is_counted {
            counts.failures.add(self.address, now);
        }
    }

    /// The authentication succeeded.
    pub(crate) fn succeeded(mut self, account: &BareJid, now: Instant) {
        self.is_excused = true;
        self.addresses.counts().logins.known.add((account.clone(), self.address), now);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{addresses, enter};
    use super::*;

    #[test]
    fn failed_logins_block_the_address_not_the_account() {
        let addresses = addresses(100, 100);
        let now = Instant::now();
        let account = |name: &str| BareJid::parse(&format!("{name}@example.org")).unwrap();
        let juliet = account("juliet");
        let now_allowed = Attempt::After(Duration::ZERO);
        let (_, home) = enter(&addresses, "192.0.2.1").unwrap();
        home.succeeded(&juliet, now);
        let (_, home) = enter(&addresses, "192.0.2.1").unwrap();
        // One stranger: after some failures, this account is barred from this address. Nothing else is.
        let (_, stranger) = enter(&addresses, "198.51.100.1").unwrap();
        for _ in 0..PAIR_FAILURES_MAX {
            assert_eq!(stranger.attempt(&juliet, now), now_allowed);
            stranger.failed(Some(&juliet), now);
        }
        assert_eq!(stranger.attempt(&juliet, now), Attempt::Barred);
        assert_eq!(stranger.attempt(&account("romeo"), now), now_allowed);
        assert_eq!(home.attempt(&juliet, now), now_allowed);
        // Many strangers: an unknown address is delayed, a known one is not.
        for n in 0..ACCOUNT_FAILURES_MAX {
            let (_, stranger) = enter(&addresses, &format!("203.0.113.{n}")).unwrap();
            stranger.failed(Some(&juliet), now);
        }
        let (_, new) = enter(&addresses, "192.0.2.99").unwrap();
        assert_eq!(new.attempt(&juliet, now), Attempt::After(ACCOUNT_DELAY));
        assert_eq!(home.attempt(&juliet, now), now_allowed);
        // One address that tries many accounts.
        for n in 0..FAILURES_MAX {
            new.failed(Some(&account(&n.to_string())), now);
        }
        assert_eq!(new.attempt(&account("romeo"), now), Attempt::Barred);
        assert_eq!(new.attempt(&account("romeo"), now + FAILURES_FORGOTTEN), now_allowed);
        assert_eq!(stranger.attempt(&juliet, now + FAILURES_FORGOTTEN), now_allowed);
    }

    #[test]
    fn old_password_does_not_block_other_accounts() {
        let addresses = addresses(100, 100);
        let now = Instant::now();
        let account = |name: &str| BareJid::parse(&format!("{name}@example.org")).unwrap();
        let now_allowed = Attempt::After(Duration::ZERO);
        let (_, colleague) = enter(&addresses, "192.0.2.1").unwrap();
        colleague.succeeded(&account("colleague"), now);
        let (_, office) = enter(&addresses, "192.0.2.1").unwrap();
        for _ in 0..100 {
            office.failed(Some(&account("old")), now);
        }
        assert_eq!(office.attempt(&account("new"), now), now_allowed);
        // Many old passwords: accounts that are known at this address can still log in.
        for n in 0..FAILURES_MAX {
            office.failed(Some(&account(&n.to_string())), now);
        }
        assert_eq!(office.attempt(&account("new"), now), Attempt::Barred);
        assert_eq!(office.attempt(&account("colleague"), now), now_allowed);
    }
}
