//! The limits for files, and for what providers and clients send.

use std::time::Duration;

/// Bytes of a file with a secret or with keys, and of a key set from a provider. An RSA key with its certificate has
/// about 2,000.
pub(crate) const KEYS_BYTES_MAX: usize = 1024 * 1024;

/// Keys in a set. A token that names none is tried with each.
pub(crate) const KEYS_MAX: usize = 100;

/// The shortest secret that signs tokens (RFC 7518 3.2). One token is enough to brute-force a short secret offline.
pub(crate) const SECRET_BYTES_MIN: usize = 32;

/// The time between two requests for a key set. Anybody can cause one, by a token with an unknown key.
pub(crate) const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Seconds by which the clock of a token's issuer may differ.
pub(crate) const LEEWAY_SECONDS: u64 = 60;

/// Bytes of a web service's response.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Characters of an external text that a reason quotes.
pub(crate) const QUOTED_MAX: usize = 200;
