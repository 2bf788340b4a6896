//! The limits for the rate of requests.
//!
//! Each token has a rate, and so has each tenant. Wrong tokens count against their address, because each costs a question
//! to the store. A token that was right lately is not held up by them, so a stranger behind the same proxy locks nobody out.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use stentor_xmpp::BareJid;

use crate::limits::{
    API_BURST, API_RATES_MAX, LOGIN_CHECKS_PER_SECOND_MAX, OWNER_REQUESTS_PER_SECOND_MAX,
    WRONG_TOKENS_PER_SECOND_MAX,
};
use crate::tokens::digest;
use crate::{Answer, ControlError};

pub(crate) struct Rates {
    /// By the digests of right tokens.
    tokens: Mutex<Allowances<String>>,
    addresses: Mutex<Allowances<IpAddr>>,
    tenants: Mutex<Allowances<String>>,
    /// By [`Caller::holder`](crate::Caller::holder).
    login_checks: Mutex<Allowances<String>>,
    owners: Mutex<Allowances<BareJid>>,
}

/// For each sender, the time at which its earlier requests are paid for.
struct Allowances<K> {
    cost: Duration,
    paid_at: HashMap<K, Instant>,
}

impl<K: Hash + Eq + Clone> Allowances<K> {
    fn new(per_second: u64) -> Mutex<Self> {
        Mutex::new(Self { cost: cost(per_second), paid_at: HashMap::new() })
    }

    fn is_spent(&self, sender: &K, now: Instant) -> bool {
        self.paid_at.get(sender).is_some_and(|paid_at| *paid_at + self.cost > now + API_BURST)
    }

    /// Counts a request. `None` if the allowance is spent.
    fn spend(&mut self, sender: K, now: Instant) -> Option<()> {
        (!self.is_spent(&sender, now)).then(|| self.charge(sender, now))
    }

    /// If there are too many senders, the one that was silent for longest is forgotten.
    fn charge(&mut self, sender: K, now: Instant) {
        if self.paid_at.len() >= API_RATES_MAX && !self.paid_at.contains_key(&sender) {
            let oldest = self.paid_at.iter().min_by_key(|(_, paid_at)| **paid_at).map(|(it, _)| it.clone());
            oldest.and_then(|oldest| self.paid_at.remove(&oldest));
        }
        let paid_at = self.paid_at.entry(sender).or_insert(now);
        *paid_at = now.max(*paid_at) + self.cost;
    }
}

fn cost(per_second: u64) -> Duration {
    Duration::from_nanos(1_000_000_000 / per_second.max(1))
}

impl Rates {
    pub(crate) fn new(per_second: u64) -> Self {
        Self {
            tokens: Allowances::new(per_second),
            addresses: Allowances::new(WRONG_TOKENS_PER_SECOND_MAX),
            tenants: Allowances::new(per_second),
            login_checks: Allowances::new(LOGIN_CHECKS_PER_SECOND_MAX),
            owners: Allowances::new(OWNER_REQUESTS_PER_SECOND_MAX),
        }
    }

    pub(crate) fn set(&self, per_second: u64) {
        [&self.tokens, &self.tenants].into_iter().for_each(|it| it.lock().cost = cost(per_second));
    }

    /// Counts a request of a caller who is limited to this domain.
    pub(crate) fn admit_tenant(&self, domain: &str, now: Instant) -> Answer<()> {
        let message = "this domain has sent too many requests; the setting is admin.requests_per_second_max";
        self.tenants.lock().spend(domain.to_owned(), now).ok_or_else(|| ControlError::too_many(message))
    }

    /// Counts a request to the page of an account. It takes nothing from the share of the domain's administrators.
    pub(crate) fn admit_owner(&self, account: &BareJid, now: Instant) -> Answer<()> {
        let message = "this account has sent too many requests";
        self.owners.lock().spend(account.clone(), now).ok_or_else(|| ControlError::too_many(message))
    }

    /// Counts a password that a caller tries for another person.
    pub(crate) fn admit_login_check(&self, holder: String, now: Instant) -> Answer<()> {
        let message = "too many logins were tried; try again";
        self.login_checks.lock().spend(holder, now).ok_or_else(|| ControlError::too_many(message))
    }

    /// Decides about a request before its token is checked. The error is the reason, for the caller.
    pub(crate) fn admit(&self, text: &str, address: IpAddr, now: Instant) -> Result<(), &'static str> {
        let (name, mut tokens) = (digest(text), self.tokens.lock());
        if !tokens.paid_at.contains_key(&name) {
            let is_spent = self.addresses.lock().is_spent(&address, now);
            return if is_spent { Err("too many wrong tokens have come from your address") } else { Ok(()) };
        }
        let message = "this token has sent too many requests; the setting is admin.requests_per_second_max";
        tokens.spend(name, now).ok_or(message)
    }

    /// Notes whether the token of an admitted request was right.
    pub(crate) fn checked(&self, text: &str, address: IpAddr, is_right: bool, now: Instant) {
        let (name, mut tokens) = (digest(text), self.tokens.lock());
        if !is_right {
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

    /// The number of requests that pass at once.
    fn passing(rates: &Rates, text: &str, now: Instant) -> u64 {
        let address = [192, 0, 2, 1].into();
        let pass = || {
            rates.admit(text, address, now).ok().map(|()| rates.checked(text, address, text != "wrong", now))
        };
        std::iter::from_fn(pass).count() as u64
    }

    #[test]
    fn each_token_has_its_own_rate() {
        let (rates, now) = (Rates::new(10), Instant::now());
        assert_eq!(passing(&rates, "a", now), 10 * API_BURST.as_secs());
        assert_eq!(passing(&rates, "b", now), 10 * API_BURST.as_secs());
        assert_eq!(passing(&rates, "a", now + Duration::from_secs(1)), 10);
    }

    #[test]
    fn each_tenant_has_its_own_rate() {
        let (rates, now) = (Rates::new(10), Instant::now());
        let passing = |domain| std::iter::from_fn(|| rates.admit_tenant(domain, now).ok()).count() as u64;
        assert_eq!(
            [passing("a"), passing("a"), passing("b")],
            [10, 0, 10].map(|it| it * API_BURST.as_secs())
        );
    }

    #[test]
    fn wrong_tokens_do_not_stop_a_known_one() {
        let (rates, now) = (Rates::new(10), Instant::now());
        rates.checked("a", [192, 0, 2, 1].into(), true, now);
        assert_eq!(passing(&rates, "wrong", now), WRONG_TOKENS_PER_SECOND_MAX * API_BURST.as_secs());
        assert_eq!(passing(&rates, "a", now), 10 * API_BURST.as_secs() - 1);
    }
}
