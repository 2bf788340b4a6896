//! The limits of this crate, with their reasons.

use std::time::Duration;

/// The size of a CA file. A system's whole bundle has about 200 KiB.
pub(crate) const CA_FILE_BYTES_MAX: u64 = 4 << 20;

/// How long an unused connection stays open. Many servers close theirs after five seconds, and a request on a
/// connection that is just being closed fails.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

/// Unused connections to one host.
pub(crate) const IDLE_CONNECTIONS_MAX: usize = 32;
