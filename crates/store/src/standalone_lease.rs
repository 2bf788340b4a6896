//! The lease of a single server on a shared database.
//!
//! A member that joins fences a single server. That is right if the server has become this member, and wrong if it
//! still runs and the member is a leftover of a former cluster. The two cases look the same in the database, except for
//! this lease. It only prevents that mistake: no write depends on it, and servers of 0.3.0 ignore it.
//!
//! A server that lets its database sleep has a permanent lease instead. A lock would not do, since such a database ends
//! all connections.

use crate::backend::StoreError;
use crate::limits::{STANDALONE_LEASE_READINGS, STANDALONE_LEASE_RENEWALS_MIN};

/// The result of reading the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandaloneLeaseState {
    /// No single server has run since the last member joined.
    Absent,
    /// A number that changes with each renewal.
    Counter(i64),
    /// The lease needs no renewal.
    Permanent,
}

impl StandaloneLeaseState {
    /// The stored counter of a permanent lease. The next renewal makes it an ordinary one.
    pub const PERMANENT_COUNTER: i64 = -1;

    /// The state of a lease with this stored counter.
    pub fn from_counter(counter: i64) -> Self {
        if counter == Self::PERMANENT_COUNTER { Self::Permanent } else { Self::Counter(counter) }
    }
}

/// A database that keeps the lease of a single server. All calls block, and fail if the database does.
pub trait StandaloneLease: Send {
    /// Creates a lease that has to be renewed, unless one exists.
    fn create_lease(&mut self) -> Result<(), StoreError>;

    /// Creates a permanent lease, in place of any other.
    fn create_permanent_lease(&mut self) -> Result<(), StoreError>;

    /// Renews the lease, unless it was removed or a member has joined. Returns the name of a member that was refused
    /// since the last renewal.
    fn renew_lease(&mut self) -> Result<Option<String>, StoreError>;

    /// Reads the lease.
    fn read_lease(&mut self) -> Result<StandaloneLeaseState, StoreError>;

    /// Leaves the name of a refused member for the next renewal.
    fn record_refusal(&mut self, member: &str) -> Result<(), StoreError>;

    /// Removes the lease, if it exists.
    fn remove_lease(&mut self) -> Result<(), StoreError>;
}

/// Removes the lease of a single server that no longer runs, so that `member` can join. `wait` must take as long as
/// [`STANDALONE_LEASE_INTERVAL`](crate::limits::STANDALONE_LEASE_INTERVAL). Readings are counted instead of seconds, so
/// an outage of the database does not make a server look stopped.
///
/// Returns false if the server runs, or if its lease is permanent. Its next renewal then tells it the member's name.
///
/// # Errors
/// The database failed.
pub fn remove_stopped_standalone(
    lease: &mut dyn StandaloneLease,
    member: &str,
    mut wait: impl FnMut(),
) -> Result<bool, StoreError> {
    let mut last = lease.read_lease()?;
    let mut unchanged = 0;
    let mut renewals = 0;
    while last != StandaloneLeaseState::Absent {
        if last == StandaloneLeaseState::Permanent {
            return Ok(false);
        }
        if renewals >= STANDALONE_LEASE_RENEWALS_MIN {
            return lease.record_refusal(member).map(|()| false);
        }
        if unchanged >= STANDALONE_LEASE_READINGS {
            return lease.remove_lease().map(|()| true);
        }
        wait();
        let current = lease.read_lease()?;
        if current == last {
            unchanged += 1;
        } else {
            renewals += 1;
            unchanged = 0;
        }
        last = current;
    }
    Ok(true)
}
