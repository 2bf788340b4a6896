//! Counts failed logins, and decides who may try a password.

use super::{AddressLimits, PreAuthGuard};
use crate::expiring_counters::ExpiringCounters;
use crate::limits::{
    ACCOUNT_DELAY, ACCOUNT_FAILURES_MAX, ADDRESSES_MAX, FAILURES_MAX, FAILURES_WINDOW, KNOWN_ADDRESS_TTL,
    PAIR_FAILURES_COUNTED, PAIR_FAILURES_MAX,
};
use std::net::IpAddr;
use std::time::{Duration, Instant};
use stentor_xmpp::BareJid;

/// The decision about a connection that wants to authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginDecision {
    /// The attempt may proceed after this delay.
    AllowedAfter(Duration),
    /// Attempts are temporarily refused.
    Blocked,
}

#[derive(Debug)]
pub(super) struct LoginFailureCounts {
    failures: ExpiringCounters<IpAddr>,
    /// Failures for an account from one address. `accounts` has those from all addresses.
    pairs: ExpiringCounters<(BareJid, IpAddr)>,
    accounts: ExpiringCounters<BareJid>,
    /// The addresses from which an account has authenticated.
    known: ExpiringCounters<(BareJid, IpAddr)>,
}

impl AddressLimits {
    /// The maximum number of remembered (account, address) pairs. Half of them are kept when the table is full.
    fn known_max(self) -> usize {
        ADDRESSES_MAX.max(self.streams_max.saturating_mul(2))
    }
}

impl LoginFailureCounts {
    pub(super) fn new(limits: AddressLimits) -> Self {
        Self {
            failures: ExpiringCounters::new(FAILURES_WINDOW, ADDRESSES_MAX),
            pairs: ExpiringCounters::new(FAILURES_WINDOW, ADDRESSES_MAX),
            accounts: ExpiringCounters::new(FAILURES_WINDOW, ADDRESSES_MAX),
            known: ExpiringCounters::new(KNOWN_ADDRESS_TTL, limits.known_max()),
        }
    }

    pub(super) fn set_limits(&mut self, limits: AddressLimits) {
        self.known.set_keys_max(limits.known_max());
    }

    pub(super) fn remove_expired(&mut self, now: Instant) {
        self.failures.remove_expired(now);
        self.pairs.remove_expired(now);
        self.accounts.remove_expired(now);
        self.known.remove_expired(now);
    }
}

impl PreAuthGuard {
    /// Decides if this connection may try to authenticate as `account`.
    ///
    /// An unauthenticated peer can never lock an account. Only a pair of account and address can be blocked, or an
    /// address for accounts that have not authenticated from it before. If many addresses try one account, attempts
    /// from unknown addresses are delayed, and those from known ones are not.
    fn check_attempt(&self, account: &BareJid, now: Instant) -> LoginDecision {
        let counts = &self.addresses.counts().logins;
        let pair = (account.clone(), self.address);
        let is_known = counts.known.count(&pair, now) > 0;
        let is_blocked = !is_known && counts.failures.count(&self.address, now) >= FAILURES_MAX;
        if is_blocked || counts.pairs.count(&pair, now) >= PAIR_FAILURES_MAX {
            return LoginDecision::Blocked;
        }
        let is_attacked = counts.accounts.count(account, now) >= ACCOUNT_FAILURES_MAX;
        LoginDecision::AllowedAfter(if is_attacked && !is_known { ACCOUNT_DELAY } else { Duration::ZERO })
    }

    /// Begins an attempt with the password of `account`, if [`Self::check_attempt`] allows it.
    pub(crate) fn begin_attempt(&mut self, account: &BareJid, now: Instant) -> LoginDecision {
        let login_decision = self.check_attempt(account, now);
        self.attempted_account =
            (login_decision != LoginDecision::Blocked).then(|| Box::new(account.clone()));
        login_decision
    }

    /// True if the attempt in progress would be blocked if it began now.
    pub(crate) fn is_blocked(&self, now: Instant) -> bool {
        self.attempted_account
            .as_ref()
            .is_some_and(|account| self.check_attempt(account, now) == LoginDecision::Blocked)
    }

    /// Ends the current password attempt.
    pub(crate) fn end_attempt(&mut self) {
        self.attempted_account = None;
    }

    /// Counts a failed authentication with wrong credentials. Other failures, such as an attempt while blocked, reveal
    /// nothing and are not counted.
    pub(crate) fn record_failure(&self, account: Option<&BareJid>, now: Instant) {
        let counts = &mut self.addresses.counts().logins;
        let mut is_counted = true;
        if let Some(account) = account {
            let pair = (account.clone(), self.address);
            is_counted = counts.pairs.count(&pair, now) < PAIR_FAILURES_COUNTED;
            counts.pairs.increment(pair, now);
            counts.accounts.increment(account.clone(), now);
        }
        if is_counted {
            counts.failures.increment(self.address, now);
        }
    }

    /// Records a login with genuine credentials that have expired, or whose account is disabled. Devices retry those
    /// for ever, so the connection neither counts against its address nor keeps a neighbour waiting.
    pub(crate) fn record_verified_refusal(&mut self) {
        self.is_exempt = true;
        if let Some(permits) = self.addresses.counts().unauthenticated.get_mut(&self.address) {
            permits.served += 1;
        }
        self.release_permit();
    }

    /// Records a successful authentication. The address becomes a known address of the account.
    pub(crate) fn record_success(mut self, account: &BareJid, now: Instant) {
        self.is_exempt = true;
        self.addresses.counts().logins.known.increment((account.clone(), self.address), now);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{addresses, admit};
    use super::*;

    #[test]
    fn failed_logins_block_the_address_not_the_account() {
        let addresses = addresses(100, 100);
        let now = Instant::now();
        let account = |name: &str| BareJid::parse(&format!("{name}@example.org")).unwrap();
        let juliet = account("juliet");
        let now_allowed = LoginDecision::AllowedAfter(Duration::ZERO);
        let (_, home) = admit(&addresses, "192.0.2.1").unwrap();
        home.record_success(&juliet, now);
        let (_, home) = admit(&addresses, "192.0.2.1").unwrap();
        // One attacker: after some failures, this account is blocked for this address. Nothing else is.
        let (_, attacker) = admit(&addresses, "198.51.100.1").unwrap();
        for _ in 0..PAIR_FAILURES_MAX {
            assert_eq!(attacker.check_attempt(&juliet, now), now_allowed);
            attacker.record_failure(Some(&juliet), now);
        }
        assert_eq!(attacker.check_attempt(&juliet, now), LoginDecision::Blocked);
        assert_eq!(attacker.check_attempt(&account("romeo"), now), now_allowed);
        assert_eq!(home.check_attempt(&juliet, now), now_allowed);
        // Many attackers: an unknown address is delayed, a known one is not.
        for n in 0..ACCOUNT_FAILURES_MAX {
            let (_, attacker) = admit(&addresses, &format!("203.0.113.{n}")).unwrap();
            attacker.record_failure(Some(&juliet), now);
        }
        let (_, new) = admit(&addresses, "192.0.2.99").unwrap();
        assert_eq!(new.check_attempt(&juliet, now), LoginDecision::AllowedAfter(ACCOUNT_DELAY));
        assert_eq!(home.check_attempt(&juliet, now), now_allowed);
        // One address that tries many accounts.
        for n in 0..FAILURES_MAX {
            new.record_failure(Some(&account(&n.to_string())), now);
        }
        assert_eq!(new.check_attempt(&account("romeo"), now), LoginDecision::Blocked);
        assert_eq!(new.check_attempt(&account("romeo"), now + FAILURES_WINDOW), now_allowed);
        assert_eq!(attacker.check_attempt(&juliet, now + FAILURES_WINDOW), now_allowed);
    }

    #[test]
    fn old_password_does_not_block_other_accounts() {
        let addresses = addresses(100, 100);
        let now = Instant::now();
        let account = |name: &str| BareJid::parse(&format!("{name}@example.org")).unwrap();
        let now_allowed = LoginDecision::AllowedAfter(Duration::ZERO);
        let (_, colleague) = admit(&addresses, "192.0.2.1").unwrap();
        colleague.record_success(&account("colleague"), now);
        let (_, office) = admit(&addresses, "192.0.2.1").unwrap();
        for _ in 0..100 {
            office.record_failure(Some(&account("old")), now);
        }
        assert_eq!(office.check_attempt(&account("new"), now), now_allowed);
        // Many old passwords: accounts that are known at this address can still log in.
        for n in 0..FAILURES_MAX {
            office.record_failure(Some(&account(&n.to_string())), now);
        }
        assert_eq!(office.check_attempt(&account("new"), now), LoginDecision::Blocked);
        assert_eq!(office.check_attempt(&account("colleague"), now), now_allowed);
    }
}
