//! Limits the connections of a listening port. Every port of the server uses it.
//!
//! Anybody can open connections and stay silent. If a full port refused new connections, that would lock everybody else
//! out. So a [`ConnectionLimiter`] evicts an idle connection for each new one: the longest idle one of the address that
//! has the most. It refuses a connection only if none can be evicted.
//!
//! The port decides what *idle* means, such as "has not logged in" or "has no request in progress". The task that
//! serves a connection closes it when its [`Eviction`] resolves.

mod eviction;
mod limiter;
mod limits;

pub use eviction::Eviction;
pub use limiter::{ConnectionLimiter, ConnectionLimits, ConnectionPermit, network};
