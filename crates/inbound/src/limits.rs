//! The limits of this crate, with their reasons.

use std::time::Duration;

/// How long the only idle connection of an address is safe from eviction, for each open connection. In a login storm,
/// each address has one, and they must not evict each other faster than the server can serve them. A flood from as many
/// addresses has to open 4,000 connections a second to keep others out.
pub(crate) const GRACE_PER_CONNECTION: Duration = Duration::from_micros(250);

/// The longest time for which a connection is safe by [`GRACE_PER_CONNECTION`].
pub(crate) const GRACE_MAX: Duration = Duration::from_secs(1);
