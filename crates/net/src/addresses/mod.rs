//! Limits for each IP address. This file counts its connections.

mod logins;
mod registrations;

pub(crate) use logins::LoginDecision;

use crate::expiring_counters::ExpiringCounters;
use crate::limits::{ADDRESSES_MAX, UNAUTHENTICATED_CLOSES_WINDOW, UNAUTHENTICATED_PEERS_MAX};
use crate::permits::AddressPermits;
use logins::LoginFailureCounts;
use parking_lot::{Mutex, MutexGuard};
use registrations::RegistrationCounts;
use std::collections::HashMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;
use stentor_inbound::{ConnectionLimiter, ConnectionPermit, Eviction, network};
use stentor_runtime::LogThrottle;
use stentor_xmpp::BareJid;
use tokio::sync::oneshot;

/// The limits for each address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddressLimits {
    /// Connections of one address without authentication that are served at the same time.
    pub unauthenticated_max: usize,
    /// Connections of one address that end without authentication, in a minute.
    pub fruitless_per_minute_max: u32,
    /// Streams of all addresses together. At the limit, one without authentication makes way for a new one.
    pub streams_max: usize,
    /// Streams without authentication of all addresses together. At the limit, one makes way for a new one.
    pub unauthenticated_total_max: usize,
    /// Accounts that one address may register in an hour.
    pub registrations_per_hour_max: u32,
}

impl Default for AddressLimits {
    fn default() -> Self {
        Self {
            // A class or an office behind one router, with several devices for each person.
            unauthenticated_max: 100,
            fruitless_per_minute_max: 300,
            streams_max: 100_000,
            unauthenticated_total_max: UNAUTHENTICATED_PEERS_MAX,
            registrations_per_hour_max: 3,
        }
    }
}

/// The counts for each address. An IPv6 address counts as its /64, because one customer has all of that.
#[derive(Debug)]
pub struct AddressLimiter(Mutex<AddressCounts>);

#[derive(Debug)]
struct AddressCounts {
    limits: AddressLimits,
    streams: usize,
    unauthenticated: HashMap<IpAddr, AddressPermits>,
    /// The connections without authentication, of all addresses. They all count as idle.
    evictable: ConnectionLimiter,
    eviction_log: LogThrottle,
    /// The number of connections, of all addresses, that wait for a permit.
    waiting: usize,
    /// Connections that have ended without authentication.
    unauthenticated_closes: ExpiringCounters<IpAddr>,
    logins: LoginFailureCounts,
    registrations: RegistrationCounts,
}

/// Counts a connection until it is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionGuard(Arc<AddressLimiter>);

/// Counts an unauthenticated connection until it is dropped.
#[derive(Debug)]
pub(crate) struct PreAuthGuard {
    addresses: Arc<AddressLimiter>,
    address: IpAddr,
    /// The account whose password is being tried.
    attempted_account: Option<Box<BareJid>>,
    /// True if the connection has authenticated, or if the server has kept it waiting.
    is_exempt: bool,
    permit: PermitState,
    /// The value of [`AddressPermits::served`] when the connection began to wait for a permit, if it had to wait.
    served_before: Option<u64>,
    /// Lets the connection make way at the limit of streams. Boxed, since each session has room for a guard.
    stream_permit: Box<ConnectionPermit>,
    /// Lets a BOSH session make way at the limit of those.
    bosh_permit: Option<Box<ConnectionPermit>>,
}

/// The state of a connection's permit from its address.
#[derive(Debug)]
enum PermitState {
    Waiting(oneshot::Receiver<()>),
    Refused,
    /// Released while the connection waited for a provider.
    Released,
    Held,
    /// Held by a connection that is slow to log in.
    Slow,
}

impl Default for AddressLimiter {
    fn default() -> Self {
        Self::new(AddressLimits::default())
    }
}

impl AddressLimiter {
    /// Creates a limiter with these limits and no connections.
    pub fn new(limits: AddressLimits) -> Self {
        Self(Mutex::new(AddressCounts {
            limits,
            streams: 0,
            unauthenticated: HashMap::new(),
            evictable: ConnectionLimiter::default(),
            eviction_log: LogThrottle::default(),
            waiting: 0,
            unauthenticated_closes: ExpiringCounters::new(UNAUTHENTICATED_CLOSES_WINDOW, ADDRESSES_MAX),
            logins: LoginFailureCounts::new(limits),
            registrations: RegistrationCounts::default(),
        }))
    }

    /// Replaces the limits. Open connections stay.
    pub fn set_limits(&self, limits: AddressLimits) {
        let mut counts = self.counts();
        counts.limits = limits;
        counts.logins.set_limits(limits);
    }

    /// The number of open streams of all addresses.
    pub fn streams(&self) -> usize {
        self.counts().streams
    }

    /// Removes the counts that have expired, and frees the memory that many addresses have left.
    pub fn release_memory(&self, now: Instant) {
        let mut counts = self.counts();
        let capacity = 2 * counts.unauthenticated.len();
        counts.unauthenticated.shrink_to(capacity);
        counts.unauthenticated_closes.remove_expired(now);
        counts.logins.remove_expired(now);
        counts.registrations.remove_expired(now);
    }

    fn counts(&self) -> MutexGuard<'_, AddressCounts> {
        self.0.lock()
    }

    /// Adds a connection. Returns `None` if the limit of the address or the global limit is reached.
    pub(crate) fn admit(
        self: &Arc<Self>,
        address: IpAddr,
        now: Instant,
    ) -> Option<(ConnectionGuard, PreAuthGuard)> {
        self.add(address, false, now)
    }

    /// Adds a connection that can [wait for a permit](PreAuthGuard::poll_permit) of its address. `None` if refused.
    pub(crate) fn admit_or_wait(
        self: &Arc<Self>,
        address: IpAddr,
        now: Instant,
    ) -> Option<(ConnectionGuard, PreAuthGuard)> {
        self.add(address, true, now)
    }

    fn add(
        self: &Arc<Self>,
        address: IpAddr,
        can_wait: bool,
        now: Instant,
    ) -> Option<(ConnectionGuard, PreAuthGuard)> {
        let address = network(address);
        let mut counts = self.counts();
        let limits = counts.limits;
        if counts.is_rate_limited(address, now) {
            return None;
        }
        // Half of all streams stay free for connections that need not wait.
        let may_wait = can_wait && counts.waiting < limits.streams_max / 2;
        let permits = counts.unauthenticated.entry(address).or_default();
        let (permit, served_before) = match permits.try_acquire(limits.unauthenticated_max) {
            true => (PermitState::Held, None),
            false if may_wait => (PermitState::Waiting(permits.wait()?), Some(permits.served)),
            false => return None,
        };
        if !counts.make_room(now) {
            if let PermitState::Held = permit {
                counts.release_permit(address, false);
            }
            return None;
        }
        let stream_permit = Box::new(counts.evictable.add(address));
        counts.streams += 1;
        counts.waiting += usize::from(served_before.is_some());
        drop(counts);
        let addresses = Arc::clone(self);
        Some((
            ConnectionGuard(Arc::clone(self)),
            PreAuthGuard {
                addresses,
                address,
                attempted_account: None,
                is_exempt: false,
                permit,
                served_before,
                stream_permit,
                bosh_permit: None,
            },
        ))
    }
}

impl AddressCounts {
    /// Evicts a connection without authentication if a limit is reached. Returns true if there is room for a new one.
    fn make_room(&mut self, now: Instant) -> bool {
        let AddressLimits { streams_max, unauthenticated_total_max, .. } = self.limits;
        let evictable = self.evictable.count();
        if self.streams < streams_max && evictable < unauthenticated_total_max {
            return true;
        }
        let has_evicted = self.streams.saturating_sub(evictable) < streams_max && self.evictable.evict();
        if has_evicted && let Some(suppressed) = self.eviction_log.check(now) {
            tracing::warn!(
                unsaid = suppressed,
                "too many connections; closed one that had not logged in. If the connections are legitimate, \
                 see \"Connections\" in docs/limits.md, and raise the limit"
            );
        }
        has_evicted
    }

    fn release_permit(&mut self, address: IpAddr, was_slow: bool) {
        let Some(permits) = self.unauthenticated.get_mut(&address) else { return };
        permits.release(was_slow, self.limits.unauthenticated_max);
        if permits.is_unused() {
            self.unauthenticated.remove(&address);
        }
    }

    /// True if too many connections of this address have ended without authentication.
    fn is_rate_limited(&self, address: IpAddr, now: Instant) -> bool {
        self.unauthenticated_closes.count(&address, now) >= self.limits.fruitless_per_minute_max
    }
}

impl PreAuthGuard {
    /// The signal that the connection has to make way for a new one. It ends with this guard.
    pub(crate) fn eviction(&self) -> &Eviction {
        self.stream_permit.eviction()
    }

    /// Keeps the permit of a BOSH session until the client has authenticated.
    pub(crate) fn keep_bosh_permit(&mut self, permit: ConnectionPermit) {
        self.bosh_permit = Some(Box::new(permit));
    }

    /// Resolves to true when the connection has a permit, and to false if it is refused.
    pub(crate) fn poll_permit(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        if let PermitState::Waiting(receiver) = &mut self.permit {
            self.permit =
                ready!(Pin::new(receiver).poll(context)).map_or(PermitState::Refused, |()| PermitState::Held);
            self.addresses.counts().waiting -= 1;
        }
        Poll::Ready(!matches!(self.permit, PermitState::Refused))
    }

    /// Records that the connection has held its permit for a long time because the client is slow.
    pub(crate) fn record_slow(&mut self) {
        if let PermitState::Held = self.permit {
            self.permit = PermitState::Slow;
            let mut counts = self.addresses.counts();
            if let Some(permits) = counts.unauthenticated.get_mut(&self.address) {
                permits.record_slow();
            }
        }
    }

    /// Passes the connection's permit to the next connection of its address. This one continues without a permit.
    pub(crate) fn release_permit(&mut self) {
        if matches!(self.permit, PermitState::Held | PermitState::Slow) {
            let was_slow =
                matches!(std::mem::replace(&mut self.permit, PermitState::Released), PermitState::Slow);
            self.addresses.counts().release_permit(self.address, was_slow);
        }
    }

    /// The server has kept the connection waiting, so its end does not count against its address.
    pub(crate) fn exempt(&mut self) {
        self.is_exempt = true;
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let mut counts = self.0.counts();
        counts.streams = counts.streams.saturating_sub(1);
    }
}

impl Drop for PreAuthGuard {
    fn drop(&mut self) {
        let mut counts = self.addresses.counts();
        let now = Instant::now();
        // Done under the lock, so that no permit is granted to this connection after the check.
        let permit = match std::mem::replace(&mut self.permit, PermitState::Refused) {
            PermitState::Waiting(mut receiver) => {
                counts.waiting -= 1;
                receiver.try_recv().map_or(PermitState::Refused, |()| PermitState::Held)
            }
            permit => permit,
        };
        // A client that logs in may connect as often as it likes. Many clients can share an address. One that has
        // waited behind such clients may give up.
        let served = counts.unauthenticated.get(&self.address).map(|permits| permits.served);
        let has_waited = self.served_before.zip(served).is_some_and(|(before, served)| served > before);
        if !self.is_exempt && !has_waited {
            counts.unauthenticated_closes.increment(self.address, now);
        }
        let is_rate_limited = counts.is_rate_limited(self.address, now);
        if matches!(permit, PermitState::Refused | PermitState::Released) {
            return;
        }
        let Some(permits) = counts.unauthenticated.get_mut(&self.address) else { return };
        permits.served += u64::from(self.is_exempt);
        if is_rate_limited {
            permits.refuse_waiting();
        }
        counts.release_permit(self.address, matches!(permit, PermitState::Slow));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn addresses(unauthenticated_max: usize, streams_max: usize) -> Arc<AddressLimiter> {
        Arc::new(AddressLimiter::new(AddressLimits {
            unauthenticated_max,
            streams_max,
            ..AddressLimits::default()
        }))
    }

    pub(super) fn admit(
        limiter: &Arc<AddressLimiter>,
        address: &str,
    ) -> Option<(ConnectionGuard, PreAuthGuard)> {
        limiter.admit(address.parse().unwrap(), Instant::now())
    }

    #[test]
    fn connections_of_an_address_are_limited() {
        let addresses = addresses(2, 100);
        let held = ["2001:db8::1", "2001:db8::2"].map(|text| admit(&addresses, text).unwrap());
        assert!(admit(&addresses, "2001:db8::3").is_none());
        assert!(admit(&addresses, "2001:db8:0:1::3").is_some());
        assert!(admit(&addresses, "192.0.2.1").is_some());
        drop(held);
        assert!(admit(&addresses, "2001:db8::3").is_some());
        assert_eq!((addresses.streams(), addresses.counts().unauthenticated.len()), (0, 0));
    }

    #[test]
    fn clients_that_give_up_waiting_do_not_block_the_address() {
        let limits =
            AddressLimits { unauthenticated_max: 1, fruitless_per_minute_max: 3, ..AddressLimits::default() };
        let juliet = BareJid::parse("juliet@example.org").unwrap();
        for has_logged_in in [true, false] {
            let limiter = Arc::new(AddressLimiter::new(limits));
            let connect = || limiter.admit_or_wait("192.0.2.1".parse().unwrap(), Instant::now());
            let first = connect().unwrap();
            let crowd = [(); 10].map(|()| connect().unwrap());
            match has_logged_in {
                true => first.1.record_success(&juliet, Instant::now()),
                false => drop(first.1),
            }
            drop(crowd);
            assert_eq!(connect().is_some(), has_logged_in);
            let counts = limiter.counts();
            assert_eq!((counts.waiting, counts.unauthenticated.len()), (0, 0));
        }
    }

    #[test]
    fn waiting_connections_leave_room_for_others() {
        let addresses = addresses(1, 10);
        let connect = || addresses.admit_or_wait("192.0.2.1".parse().unwrap(), Instant::now());
        let crowd: Vec<_> = std::iter::from_fn(connect).collect();
        assert_eq!(crowd.len(), 1 + 5);
        assert!(admit(&addresses, "192.0.2.2").is_some());
    }

    #[test]
    fn repeated_connections_without_login_are_refused() {
        let limits = AddressLimits { fruitless_per_minute_max: 3, ..AddressLimits::default() };
        let limiter = Arc::new(AddressLimiter::new(limits));
        let juliet = BareJid::parse("juliet@example.org").unwrap();
        for _ in 0..20 {
            let (_, unauthenticated) = admit(&limiter, "192.0.2.1").unwrap();
            unauthenticated.record_success(&juliet, Instant::now());
        }
        let held = admit(&limiter, "192.0.2.1").unwrap();
        for _ in 0..3 {
            assert!(admit(&limiter, "192.0.2.1").is_some());
        }
        assert!(admit(&limiter, "192.0.2.1").is_none());
        assert!(admit(&limiter, "192.0.2.2").is_some());
        let later = Instant::now() + UNAUTHENTICATED_CLOSES_WINDOW;
        assert!(limiter.admit("192.0.2.1".parse().unwrap(), later).is_some());
        drop(held);
    }

    #[test]
    fn connection_without_login_makes_way_at_the_limit() {
        let limits = AddressLimits { unauthenticated_total_max: 2, ..AddressLimits::default() };
        for limiter in [addresses(10, 3), Arc::new(AddressLimiter::new(limits))] {
            let (_online, _) = admit(&limiter, "192.0.2.1").unwrap();
            let open = ["192.0.2.2", "192.0.2.2", "192.0.2.3"].map(|text| admit(&limiter, text).unwrap());
            let mut context = Context::from_waker(std::task::Waker::noop());
            let evicted = open.each_ref().map(|(_, guard)| guard.eviction().poll(&mut context).is_ready());
            assert_eq!(evicted, [true, false, false]);
        }
    }

    #[test]
    fn total_number_of_streams_is_limited() {
        let addresses = addresses(10, 2);
        let (one, unauthenticated) = admit(&addresses, "192.0.2.1").unwrap();
        drop(unauthenticated); // It has authenticated, and is still a stream.
        let (_two, _) = admit(&addresses, "192.0.2.2").unwrap();
        assert!(admit(&addresses, "192.0.2.3").is_none());
        drop(one);
        assert!(admit(&addresses, "192.0.2.3").is_some());
    }
}
