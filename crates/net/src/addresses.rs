//! Counts for each IP address: connections, failed authentications and registrations.

use crate::limits::{
    ACCOUNT_DELAY, ACCOUNT_FAILURES_MAX, ADDRESSES_MAX, FAILURES_FORGOTTEN, FAILURES_MAX, FRUITLESS_WINDOW,
    KNOWN_FOR, PAIR_FAILURES_COUNTED, PAIR_FAILURES_MAX, REGISTRATIONS_WINDOW, TAKEN_NAMES_MAX,
};
use crate::places::Places;
use crate::tally::Tallies;
use std::collections::HashMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use stentor_xmpp::BareJid;
use tokio::sync::oneshot;

/// The limits for each address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressLimits {
    /// Connections of one address without authentication that are served at the same time.
    pub unauthenticated_max: usize,
    /// Connections of one address that end without authentication, in a minute.
    pub fruitless_per_minute_max: u32,
    /// Streams of all addresses together.
    pub streams_max: usize,
    /// Accounts that one address may register in an hour.
    pub registrations_per_hour_max: u32,
}

impl AddressLimits {
    /// The number of pairs of an account and an address that are remembered. Half of them survive a full table.
    fn known_max(self) -> usize {
        ADDRESSES_MAX.max(self.streams_max.saturating_mul(2))
    }
}

impl Default for AddressLimits {
    fn default() -> Self {
        Self {
            // A class or an office behind one router, with several devices for each person.
            unauthenticated_max: 100,
            fruitless_per_minute_max: 300,
            streams_max: 100_000,
            registrations_per_hour_max: 3,
        }
    }
}

/// The counts for each address. An IPv6 address counts as its /64, because one customer has all of that.
#[derive(Debug)]
pub struct Addresses(Mutex<Counts>);

#[derive(Debug)]
struct Counts {
    limits: AddressLimits,
    streams: usize,
    unauthenticated: HashMap<IpAddr, Places>,
    /// The connections of all addresses that wait for a place.
    waiting: usize,
    /// Connections that have ended without authentication.
    fruitless: Tallies<IpAddr>,
    failures: Tallies<IpAddr>,
    /// Failures for an account from one address. `accounts` has those from all addresses.
    pairs: Tallies<(BareJid, IpAddr)>,
    accounts: Tallies<BareJid>,
    /// The addresses from which an account has authenticated.
    known: Tallies<(BareJid, IpAddr)>,
    registrations: Tallies<IpAddr>,
    /// Attempts to register a name that exists.
    taken: Tallies<IpAddr>,
}

/// A connection. It counts until this is dropped.
#[derive(Debug)]
pub(crate) struct Entered(Arc<Addresses>);

/// A connection without authentication. It counts until this is dropped.
#[derive(Debug)]
pub(crate) struct Unauthenticated {
    addresses: Arc<Addresses>,
    address: IpAddr,
    /// The account whose password is being tried.
    trying: Option<Box<BareJid>>,
    /// True if it has succeeded, or if the server has kept it waiting.
    is_excused: bool,
    place: Place,
    /// If it had to wait for its place: [`Places::served`] when it began to.
    served_before: Option<u64>,
}

/// A connection's place among those of its address.
#[derive(Debug)]
enum Place {
    Awaited(oneshot::Receiver<()>),
    Refused,
    /// Given back while the connection waited for a provider.
    Returned,
    Held,
    /// Held by a connection that is slow to log in.
    Slow,
}

/// The decision about a connection that wants to authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// Yes, after this time.
    After(Duration),
    /// No, for a while.
    Barred,
}

impl Default for Addresses {
    fn default() -> Self {
        Self::new(AddressLimits::default())
    }
}

impl Addresses {
    /// No connections yet, and these limits.
    pub fn new(limits: AddressLimits) -> Self {
        Self(Mutex::new(Counts {
            limits,
            streams: 0,
            unauthenticated: HashMap::new(),
            waiting: 0,
            fruitless: Tallies::new(FRUITLESS_WINDOW, ADDRESSES_MAX),
            failures: Tallies::new(FAILURES_FORGOTTEN, ADDRESSES_MAX),
            pairs: Tallies::new(FAILURES_FORGOTTEN, ADDRESSES_MAX),
            accounts: Tallies::new(FAILURES_FORGOTTEN, ADDRESSES_MAX),
            known: Tallies::new(KNOWN_FOR, limits.known_max()),
            registrations: Tallies::new(REGISTRATIONS_WINDOW, ADDRESSES_MAX),
            taken: Tallies::new(REGISTRATIONS_WINDOW, ADDRESSES_MAX),
        }))
    }

    /// Replaces the limits. Open connections stay.
    pub fn set_limits(&self, limits: AddressLimits) {
        let mut counts = self.counts();
        counts.limits = limits;
        counts.known.set_keys_max(limits.known_max());
    }

    /// The number of open streams of all addresses.
    pub fn streams(&self) -> usize {
        self.counts().streams
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a connection. `None` if a limit is reached, of the address or of all together.
    pub(crate) fn enter(
        self: &Arc<Self>,
        address: IpAddr,
        now: Instant,
    ) -> Option<(Entered, Unauthenticated)> {
        self.add(address, false, now)
    }

    /// The same for a connection that can [wait for a place](Unauthenticated::poll_place) of its address.
    pub(crate) fn enter_or_wait(
        self: &Arc<Self>,
        address: IpAddr,
        now: Instant,
    ) -> Option<(Entered, Unauthenticated)> {
        self.add(address, true, now)
    }

    fn add(
        self: &Arc<Self>,
        address: IpAddr,
        can_wait: bool,
        now: Instant,
    ) -> Option<(Entered, Unauthenticated)> {
        let address = network(address);
        let mut counts = self.counts();
        let limits = counts.limits;
        if counts.streams >= limits.streams_max || counts.is_restless(address, now) {
            return None;
        }
        // Half of all streams stay free for those who need not wait.
        let may_wait = can_wait && counts.waiting < limits.streams_max / 2;
        let places = counts.unauthenticated.entry(address).or_default();
        let (place, served_before) = match places.take(limits.unauthenticated_max) {
            true => (Place::Held, None),
            false if may_wait => (Place::Awaited(places.wait()?), Some(places.served)),
            false => return None,
        };
        counts.streams += 1;
        counts.waiting += usize::from(served_before.is_some());
        drop(counts);
        let addresses = Arc::clone(self);
        Some((
            Entered(Arc::clone(self)),
            Unauthenticated { addresses, address, trying: None, is_excused: false, place, served_before },
        ))
    }
}

impl Counts {
    fn give_back(&mut self, address: IpAddr, was_slow: bool) {
        let Some(places) = self.unauthenticated.get_mut(&address) else { return };
        places.give_back(was_slow, self.limits.unauthenticated_max);
        if places.is_unused() {
            self.unauthenticated.remove(&address);
        }
    }

    /// True if too many connections of this address have ended without authentication.
    fn is_restless(&self, address: IpAddr, now: Instant) -> bool {
        self.fruitless.count(&address, now) >= self.limits.fruitless_per_minute_max
    }
}

impl Unauthenticated {
    /// Resolves to true when the connection has a place, and to false if it is refused.
    pub(crate) fn poll_place(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        if let Place::Awaited(given) = &mut self.place {
            self.place = ready!(Pin::new(given).poll(context)).map_or(Place::Refused, |()| Place::Held);
            self.addresses.counts().waiting -= 1;
        }
        Poll::Ready(!matches!(self.place, Place::Refused))
    }

    /// The connection holds its place for long, by its own fault.
    pub(crate) fn note_slow(&mut self) {
        if let Place::Held = self.place {
            self.place = Place::Slow;
            self.addresses
                .counts()
                .unauthenticated
                .get_mut(&self.address)
                .into_iter()
                .for_each(Places::note_slow);
        }
    }

    /// Passes the connection's place to the next one of its address. The connection continues without one.
    pub(crate) fn give_place_back(&mut self) {
        if matches!(self.place, Place::Held | Place::Slow) {
            let was_slow = matches!(std::mem::replace(&mut self.place, Place::Returned), Place::Slow);
            self.addresses.counts().give_back(self.address, was_slow);
        }
    }

    /// The server has kept the connection waiting, so its end does not count against its address.
    pub(crate) fn excuse(&mut self) {
        self.is_excused = true;
    }

    /// Decides if this connection may try to authenticate as `account`.
    ///
    /// A stranger can never lock an account. Only a pair of account and address can be barred, or an address for
    /// accounts that have not authenticated from it before. If many addresses try one account, attempts from unknown
    /// addresses are delayed, and those from known ones are not.
    fn attempt(&self, account: &BareJid, now: Instant) -> Attempt {
        let counts = self.addresses.counts();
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
        let mut counts = self.addresses.counts();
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
        self.addresses.counts().known.add((account.clone(), self.address), now);
    }

    /// Counts a registration. Returns false if the address has reached its limit.
    pub(crate) fn register(&self, now: Instant) -> bool {
        let mut counts = self.addresses.counts();
        if counts.registrations.count(&self.address, now) >= counts.limits.registrations_per_hour_max
            || counts.taken.count(&self.address, now) >= TAKEN_NAMES_MAX
        {
            return false;
        }
        counts.registrations.add(self.address, now);
        true
    }

    /// The name existed already. So the registration does not count against that limit, but against the one for such
    /// names.
    pub(crate) fn name_was_taken(&self, now: Instant) {
        let mut counts = self.addresses.counts();
        counts.registrations.take_back(&self.address);
        counts.taken.add(self.address, now);
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        let mut counts = self.0.counts();
        counts.streams = counts.streams.saturating_sub(1);
    }
}

impl Drop for Unauthenticated {
    fn drop(&mut self) {
        let mut counts = self.addresses.counts();
        let now = Instant::now();
        // Under the lock, so that no place is passed to this connection after it has looked.
        let place = match std::mem::replace(&mut self.place, Place::Refused) {
            Place::Awaited(mut given) => {
                counts.waiting -= 1;
                given.try_recv().map_or(Place::Refused, |()| Place::Held)
            }
            place => place,
        };
        // A client that logs in may connect as often as it likes. Many clients can share an address. One that has
        // waited behind such clients may give up.
        let served = counts.unauthenticated.get(&self.address).map(|places| places.served);
        let has_waited = self.served_before.zip(served).is_some_and(|(before, served)| served > before);
        if !self.is_excused && !has_waited {
            counts.fruitless.add(self.address, now);
        }
        let is_restless = counts.is_restless(self.address, now);
        let places = counts.unauthenticated.get_mut(&self.address);
        let Some(places) = places.filter(|_| !matches!(place, Place::Refused | Place::Returned)) else {
            return;
        };
        places.served += u64::from(self.is_excused);
        if is_restless {
            places.refuse_waiting();
        }
        counts.give_back(self.address, matches!(place, Place::Slow));
    }
}

pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => IpAddr::V4(address),
        IpAddr::V6(address) => IpAddr::V6((u128::from(address) & !u128::from(u64::MAX)).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(unauthenticated_max: usize, streams_max: usize) -> Arc<Addresses> {
        Arc::new(Addresses::new(AddressLimits {
            unauthenticated_max,
            streams_max,
            ..AddressLimits::default()
        }))
    }

    fn enter(addresses: &Arc<Addresses>, address: &str) -> Option<(Entered, Unauthenticated)> {
        addresses.enter(address.parse().unwrap(), Instant::now())
    }

    #[test]
    fn connections_of_an_address_are_limited() {
        let addresses = addresses(2, 100);
        let held = ["2001:db8::1", "2001:db8::2"].map(|text| enter(&addresses, text).unwrap());
        assert!(enter(&addresses, "2001:db8::3").is_none());
        assert!(enter(&addresses, "2001:db8:0:1::3").is_some());
        assert!(enter(&addresses, "192.0.2.1").is_some());
        drop(held);
        assert!(enter(&addresses, "2001:db8::3").is_some());
        assert_eq!((addresses.streams(), addresses.counts().unauthenticated.len()), (0, 0));
    }

    #[test]
    fn clients_that_give_up_waiting_bar_no_address() {
        let limits =
            AddressLimits { unauthenticated_max: 1, fruitless_per_minute_max: 3, ..AddressLimits::default() };
        let juliet = BareJid::parse("juliet@example.org").unwrap();
        for has_logged_in in [true, false] {
            let addresses = Arc::new(Addresses::new(limits));
            let come = || addresses.enter_or_wait("192.0.2.1".parse().unwrap(), Instant::now());
            let (first, crowd) = (come().unwrap(), [(); 10].map(|()| come().unwrap()));
            match has_logged_in {
                true => first.1.succeeded(&juliet, Instant::now()),
                false => drop(first.1),
            }
            drop(crowd);
            assert_eq!(come().is_some(), has_logged_in);
            let counts = addresses.counts();
            assert_eq!((counts.waiting, counts.unauthenticated.len()), (0, 0));
        }
    }

    #[test]
    fn waiting_connections_leave_room_for_others() {
        let addresses = addresses(1, 10);
        let come = || addresses.enter_or_wait("192.0.2.1".parse().unwrap(), Instant::now());
        let crowd: Vec<_> = std::iter::from_fn(come).collect();
        assert_eq!(crowd.len(), 1 + 5);
        assert!(enter(&addresses, "192.0.2.2").is_some());
    }

    #[test]
    fn repeated_connections_without_login_are_refused() {
        let limits = AddressLimits { fruitless_per_minute_max: 3, ..AddressLimits::default() };
        let addresses = Arc::new(Addresses::new(limits));
        let juliet = BareJid::parse("juliet@example.org").unwrap();
        for _ in 0..20 {
            let (_, unauthenticated) = enter(&addresses, "192.0.2.1").unwrap();
            unauthenticated.succeeded(&juliet, Instant::now());
        }
        let held = enter(&addresses, "192.0.2.1").unwrap();
        for _ in 0..3 {
            assert!(enter(&addresses, "192.0.2.1").is_some());
        }
        assert!(enter(&addresses, "192.0.2.1").is_none());
        assert!(enter(&addresses, "192.0.2.2").is_some());
        let later = Instant::now() + FRUITLESS_WINDOW;
        assert!(addresses.enter("192.0.2.1".parse().unwrap(), later).is_some());
        drop(held);
    }

    #[test]
    fn total_number_of_streams_is_limited() {
        let addresses = addresses(10, 2);
        let (one, unauthenticated) = enter(&addresses, "192.0.2.1").unwrap();
        drop(unauthenticated); // It has authenticated, and is still a stream.
        let _two = enter(&addresses, "192.0.2.2").unwrap();
        assert!(enter(&addresses, "192.0.2.3").is_none());
        drop(one);
        assert!(enter(&addresses, "192.0.2.3").is_some());
    }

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
