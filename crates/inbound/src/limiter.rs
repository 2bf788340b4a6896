//! Counts connections, and chooses the one to evict.

use crate::Eviction;
use crate::limits::{GRACE_MAX, GRACE_PER_CONNECTION};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

/// How many connections may be open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Connections of all addresses together.
    pub total_max: usize,
    /// Connections of the new connection's address.
    pub address_max: usize,
}

impl ConnectionLimits {
    /// A limit for all addresses together, which one address may use up.
    pub const fn total(total_max: usize) -> Self {
        Self { total_max, address_max: usize::MAX }
    }
}

/// The address under which a peer is counted. For IPv6 that is its /64, because one customer has all of that.
pub fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => IpAddr::V4(address),
        IpAddr::V6(address) => IpAddr::V6((u128::from(address) & !u128::from(u64::MAX)).into()),
    }
}

/// The open connections of a port. Clones share them. An evicted connection stops counting at once.
#[derive(Clone, Debug, Default)]
pub struct ConnectionLimiter(Arc<Mutex<OpenConnections>>);

/// Counts a connection until it is dropped or evicted. It begins as idle.
#[derive(Debug)]
pub struct ConnectionPermit {
    limiter: ConnectionLimiter,
    address: IpAddr,
    /// `None` while the connection is busy.
    idle_since: Option<IdleSince>,
    eviction: Eviction,
}

/// The time at which a connection became idle, and a serial number that makes it unique.
type IdleSince = (Instant, u64);

/// An address's place in the order of eviction: the most idle connections first, then the longest idle one.
type EvictionRank = (Reverse<usize>, IdleSince, IpAddr);

#[derive(Debug, Default)]
struct OpenConnections {
    count: usize,
    last_serial: u64,
    by_address: BTreeMap<IpAddr, AddressConnections>,
    /// The addresses that have idle connections.
    ranking: BTreeSet<EvictionRank>,
}

#[derive(Debug, Default)]
struct AddressConnections {
    count: usize,
    idle: BTreeMap<IdleSince, Eviction>,
}

impl AddressConnections {
    fn rank(&self, address: IpAddr) -> Option<EvictionRank> {
        Some((Reverse(self.idle.len()), *self.idle.first_key_value()?.0, address))
    }
}

impl OpenConnections {
    /// Changes the connections of an address, and keeps the total and the ranking in line.
    fn change<T>(&mut self, address: IpAddr, change: impl FnOnce(&mut AddressConnections) -> T) -> T {
        let own = self.by_address.entry(address).or_default();
        if let Some(rank) = own.rank(address) {
            self.ranking.remove(&rank);
        }
        self.count -= own.count;
        let result = change(own);
        self.count += own.count;
        self.ranking.extend(own.rank(address));
        if own.count == 0 {
            self.by_address.remove(&address);
        }
        result
    }

    fn count_of(&self, address: IpAddr) -> usize {
        self.by_address.get(&address).map_or(0, |own| own.count)
    }

    fn idle_from_now(&mut self) -> IdleSince {
        self.last_serial += 1;
        (Instant::now(), self.last_serial)
    }

    /// Evicts the longest idle connection of an address. False if it has none.
    fn evict_from(&mut self, address: IpAddr) -> bool {
        self.change(address, |own| {
            let Some((_, eviction)) = own.idle.pop_first() else { return false };
            own.count -= 1;
            eviction.signal();
            true
        })
    }

    fn evict(&mut self, now: Instant) -> bool {
        let Some(&(Reverse(idle), (since, _), address)) = self.ranking.first() else { return false };
        let grace = GRACE_PER_CONNECTION.saturating_mul(self.count.try_into().unwrap_or(u32::MAX));
        let is_safe = idle == 1 && now < since + grace.min(GRACE_MAX);
        !is_safe && self.evict_from(address)
    }
}

impl ConnectionLimiter {
    /// Adds a connection. At a limit, it evicts an idle one for it. `None` if none can be evicted.
    pub fn admit(&self, address: IpAddr, limits: ConnectionLimits) -> Option<ConnectionPermit> {
        let address = network(address);
        let mut open = self.0.lock();
        let has_room = if open.count_of(address) >= limits.address_max {
            open.evict_from(address)
        } else {
            open.count < limits.total_max || open.evict(Instant::now())
        };
        has_room.then(|| self.insert(&mut open, address))
    }

    /// Adds a connection without a limit, for a caller whose limit also counts other connections. See [`Self::evict`].
    pub fn add(&self, address: IpAddr) -> ConnectionPermit {
        self.insert(&mut self.0.lock(), network(address))
    }

    /// Evicts an idle connection. False if none can be evicted.
    pub fn evict(&self) -> bool {
        self.0.lock().evict(Instant::now())
    }

    /// The number of connections.
    pub fn count(&self) -> usize {
        self.0.lock().count
    }

    /// The number of connections of an address.
    pub fn count_of(&self, address: IpAddr) -> usize {
        self.0.lock().count_of(network(address))
    }

    fn insert(&self, open: &mut OpenConnections, address: IpAddr) -> ConnectionPermit {
        let since = open.idle_from_now();
        let eviction = Eviction::default();
        open.change(address, |own| {
            own.count += 1;
            own.idle.insert(since, eviction.clone());
        });
        ConnectionPermit { limiter: self.clone(), address, idle_since: Some(since), eviction }
    }
}

impl ConnectionPermit {
    /// The signal to close the connection.
    pub fn eviction(&self) -> &Eviction {
        &self.eviction
    }

    /// True unless the connection was set busy.
    pub fn is_idle(&self) -> bool {
        self.idle_since.is_some()
    }

    /// Keeps the connection from being evicted, unless that has happened already.
    pub fn set_busy(&mut self) {
        if let Some(since) = self.idle_since.take() {
            self.limiter.0.lock().change(self.address, |own| own.idle.remove(&since));
        }
    }

    /// Records that the connection is idle from now on.
    pub fn set_idle(&mut self) {
        let mut open = self.limiter.0.lock();
        if self.eviction.is_evicted() {
            return;
        }
        let since = open.idle_from_now();
        let earlier = self.idle_since.replace(since);
        open.change(self.address, |own| {
            if let Some(earlier) = earlier {
                own.idle.remove(&earlier);
            }
            own.idle.insert(since, self.eviction.clone());
        });
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut open = self.limiter.0.lock();
        // A connection that has just logged in needs no permit any more, and must stay open.
        if self.eviction.withdraw() {
            return;
        }
        open.change(self.address, |own| {
            own.count -= 1;
            if let Some(since) = self.idle_since {
                own.idle.remove(&since);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: ConnectionLimits = ConnectionLimits { total_max: 4, address_max: 3 };

    fn admit(limiter: &ConnectionLimiter, host: u8) -> Option<ConnectionPermit> {
        limiter.admit([192, 0, 2, host].into(), LIMITS)
    }

    fn evicted<const N: usize>(permits: &[ConnectionPermit; N]) -> [bool; N] {
        permits.each_ref().map(|permit| permit.eviction.is_evicted())
    }

    #[test]
    fn longest_idle_connection_of_the_address_with_the_most_makes_way() {
        let limiter = ConnectionLimiter::default();
        let mut permits = [1, 2, 2, 2].map(|host| admit(&limiter, host).unwrap());
        permits[1].set_idle();
        let new = admit(&limiter, 3).unwrap();
        assert_eq!((evicted(&permits), limiter.count()), ([false, false, true, false], 4));
        permits[2].set_busy();
        permits[2].set_idle();
        drop((permits, new));
        let open = limiter.0.lock();
        assert!(open.count == 0 && open.by_address.is_empty() && open.ranking.is_empty(), "{open:?}");
    }

    #[test]
    fn address_at_its_limit_evicts_only_its_own_connections() {
        let limiter = ConnectionLimiter::default();
        let mut permits = [1, 2, 2, 2].map(|host| admit(&limiter, host).unwrap());
        permits[1].set_busy();
        permits[2].set_busy();
        let mut new = admit(&limiter, 2).unwrap();
        new.set_busy();
        assert!(admit(&limiter, 2).is_none());
        assert_eq!(evicted(&permits), [false, false, false, true]);
    }

    #[test]
    fn busy_connections_stay() {
        let limiter = ConnectionLimiter::default();
        let mut permits = [1, 1, 2, 2].map(|host| admit(&limiter, host).unwrap());
        for permit in &mut permits {
            permit.set_busy();
        }
        assert!(admit(&limiter, 3).is_none());
    }

    #[test]
    fn only_connection_of_an_address_is_safe_for_a_moment() {
        let limiter = ConnectionLimiter::default();
        let before = Instant::now();
        let permits = [1, 2].map(|host| admit(&limiter, host).unwrap());
        assert!(!limiter.0.lock().evict(before));
        assert!(limiter.0.lock().evict(Instant::now() + GRACE_MAX));
        assert_eq!(evicted(&permits), [true, false]);
    }

    #[test]
    fn dropped_permit_withdraws_its_eviction() {
        let limiter = ConnectionLimiter::default();
        let [first, _second] = [1, 1].map(|host| admit(&limiter, host).unwrap());
        let eviction = first.eviction().clone();
        assert!(limiter.evict() && eviction.is_evicted());
        drop(first);
        assert!(!eviction.is_evicted());
    }
}
