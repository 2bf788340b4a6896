//! Request rate limits.
//!
//! Each token and each tenant has a rate. Invalid tokens count against the sender's IP address, because each costs a
//! store query. A token that was recently valid is exempt from that limit, so an unauthenticated peer behind the same
//! proxy cannot lock anybody out.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use stentor_xmpp::BareJid;

use crate::limits::{
    API_BURST_WINDOW, API_RATES_MAX, FORMS_PER_SECOND_MAX, LOGIN_CHECKS_PER_SECOND_MAX,
    OWNER_REQUESTS_PER_SECOND_MAX, WRONG_TOKENS_PER_SECOND_MAX,
};
use crate::tokens::digest;
use crate::{ControlError, OperationResult};

pub(crate) struct ApiRateLimits {
    /// Keyed by the digests of valid tokens.
    tokens: Mutex<KeyedRateLimiter<String>>,
    addresses: Mutex<KeyedRateLimiter<IpAddr>>,
    tenants: Mutex<KeyedRateLimiter<String>>,
    /// Keyed by [`Caller::quota_key`](crate::Caller::quota_key).
    login_checks: Mutex<KeyedRateLimiter<String>>,
    owners: Mutex<KeyedRateLimiter<BareJid>>,
    forms: Mutex<KeyedRateLimiter<IpAddr>>,
}

/// A rate limiter per sender. Each request costs a fixed time, and `paid_at` is when a sender's debt is paid off.
struct KeyedRateLimiter<K> {
    cost: Duration,
    paid_at: HashMap<K, Instant>,
}

impl<K: Hash + Eq + Clone> KeyedRateLimiter<K> {
    fn new(per_second: u64) -> Mutex<Self> {
        Mutex::new(Self { cost: cost(per_second), paid_at: HashMap::new() })
    }

    fn is_exhausted(&self, sender: &K, now: Instant) -> bool {
        self.paid_at.get(sender).is_some_and(|paid_at| *paid_at + self.cost > now + API_BURST_WINDOW)
    }

    /// Counts a request. `None` if the allowance is spent.
    fn try_charge(&mut self, sender: K, now: Instant) -> Option<()> {
        if self.is_exhausted(&sender, now) {
            return None;
        }
        self.charge(sender, now);
        Some(())
    }

    /// Counts a request unconditionally. If there are too many senders, evicts the one that has been idle longest.
    fn charge(&mut self, sender: K, now: Instant) {
        if self.paid_at.len() >= API_RATES_MAX && !self.paid_at.contains_key(&sender) {
            let oldest = self.paid_at.iter().min_by_key(|(_, paid_at)| **paid_at).map(|(key, _)| key.clone());
            if let Some(oldest) = oldest {
                self.paid_at.remove(&oldest);
            }
        }
        let paid_at = self.paid_at.entry(sender).or_insert(now);
        *paid_at = now.max(*paid_at) + self.cost;
    }
}

fn cost(per_second: u64) -> Duration {
    Duration::from_nanos(1_000_000_000 / per_second.max(1))
}

impl ApiRateLimits {
    pub(crate) fn new(per_second: u64) -> Self {
        Self {
            tokens: KeyedRateLimiter::new(per_second),
            addresses: KeyedRateLimiter::new(WRONG_TOKENS_PER_SECOND_MAX),
            tenants: KeyedRateLimiter::new(per_second),
            login_checks: KeyedRateLimiter::new(LOGIN_CHECKS_PER_SECOND_MAX),
            owners: KeyedRateLimiter::new(OWNER_REQUESTS_PER_SECOND_MAX),
            forms: KeyedRateLimiter::new(FORMS_PER_SECOND_MAX),
        }
    }

    pub(crate) fn set_rate(&self, per_second: u64) {
        for limiter in [&self.tokens, &self.tenants] {
            limiter.lock().cost = cost(per_second);
        }
    }

    /// Counts a request of a caller who is limited to this domain.
    pub(crate) fn admit_tenant(&self, domain: &str, now: Instant) -> OperationResult<()> {
        let message =
            "this domain has sent too many requests; slow down, or raise admin.requests_per_second_max";
        self.tenants
            .lock()
            .try_charge(domain.to_owned(), now)
            .ok_or_else(|| ControlError::too_many_requests(message))
    }

    /// Counts a request to the page of an account. It does not use the quota of the domain's administrators.
    pub(crate) fn admit_owner(&self, account: &BareJid, now: Instant) -> OperationResult<()> {
        let message = "this account has sent too many requests; try again later";
        self.owners
            .lock()
            .try_charge(account.clone(), now)
            .ok_or_else(|| ControlError::too_many_requests(message))
    }

    /// Counts a form from a browser. False if its address has sent too many.
    pub(crate) fn admit_form(&self, address: IpAddr, now: Instant) -> bool {
        self.forms.lock().try_charge(address, now).is_some()
    }

    /// Counts a password that a caller tries for another person.
    pub(crate) fn admit_login_check(&self, holder: String, now: Instant) -> OperationResult<()> {
        let message = "too many login attempts; try again later";
        self.login_checks
            .lock()
            .try_charge(holder, now)
            .ok_or_else(|| ControlError::too_many_requests(message))
    }

    /// Admits or rejects a request before its token is checked. The error is the reason to report to the caller.
    pub(crate) fn admit(&self, text: &str, address: IpAddr, now: Instant) -> Result<(), &'static str> {
        let name = digest(text);
        let mut tokens = self.tokens.lock();
        if !tokens.paid_at.contains_key(&name) {
            let is_spent = self.addresses.lock().is_exhausted(&address, now);
            return if is_spent {
                Err("too many wrong tokens have come from your address; check the token, and try again later")
            } else {
                Ok(())
            };
        }
        let message =
            "this token has sent too many requests; slow down, or raise admin.requests_per_second_max";
        tokens.try_charge(name, now).ok_or(message)
    }

    /// Records whether the token of an admitted request was valid.
    pub(crate) fn record_token_check(&self, text: &str, address: IpAddr, is_valid: bool, now: Instant) {
        let name = digest(text);
        let mut tokens = self.tokens.lock();
        if !is_valid {
            tokens.paid_at.remove(&name);
            self.addresses.lock().charge(address, now);
        } else if !tokens.paid_at.contains_key(&name) {
            tokens.charge(name, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the requests that are admitted in one burst.
    fn count_admitted(limits: &ApiRateLimits, text: &str, now: Instant) -> u64 {
        let address = [192, 0, 2, 1].into();
        let mut admitted = 0;
        while limits.admit(text, address, now).is_ok() {
            limits.record_token_check(text, address, text != "wrong", now);
            admitted += 1;
        }
        admitted
    }

    #[test]
    fn each_token_has_its_own_rate() {
        let limits = ApiRateLimits::new(10);
        let now = Instant::now();
        assert_eq!(count_admitted(&limits, "a", now), 10 * API_BURST_WINDOW.as_secs());
        assert_eq!(count_admitted(&limits, "b", now), 10 * API_BURST_WINDOW.as_secs());
        assert_eq!(count_admitted(&limits, "a", now + Duration::from_secs(1)), 10);
    }

    #[test]
    fn each_tenant_has_its_own_rate() {
        let limits = ApiRateLimits::new(10);
        let now = Instant::now();
        let admitted = |domain| std::iter::from_fn(|| limits.admit_tenant(domain, now).ok()).count() as u64;
        assert_eq!(
            [admitted("a"), admitted("a"), admitted("b")],
            [10, 0, 10].map(|rate| rate * API_BURST_WINDOW.as_secs())
        );
    }

    #[test]
    fn wrong_tokens_do_not_stop_a_known_one() {
        let limits = ApiRateLimits::new(10);
        let now = Instant::now();
        limits.record_token_check("a", [192, 0, 2, 1].into(), true, now);
        assert_eq!(
            count_admitted(&limits, "wrong", now),
            WRONG_TOKENS_PER_SECOND_MAX * API_BURST_WINDOW.as_secs()
        );
        assert_eq!(count_admitted(&limits, "a", now), 10 * API_BURST_WINDOW.as_secs() - 1);
    }
}
