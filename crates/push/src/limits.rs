//! The limits of calls to push services.

use std::time::Duration;

/// Bytes of a key's file.
pub(crate) const KEY_BYTES_MAX: u64 = 64 * 1024;
/// The timeout of one call.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of a response.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Characters of a response that an operator sees.
pub(crate) const DISPLAYED_CHARS_MAX: usize = 200;
/// Calls in flight to one server. Further calls wait as long as a call may take.
pub(crate) const ORIGIN_CALLS_MAX: usize = 256;
/// Calls in flight that all servers of one app share. Each needs a socket, except with HTTP/2.
pub(crate) const APP_CALLS_MAX: usize = 1_024;
/// Further calls in flight that each server has for itself, so that it works while others hang.
pub(crate) const ORIGIN_CALLS_RESERVED: usize = 2;
/// Servers without a call in flight whose state one app remembers.
pub(crate) const ORIGINS_MAX: usize = 1_000;
/// Failed calls, or affected accounts, without a success between them that count as an outage.
pub(crate) const OUTAGE_FAILURES_MIN: usize = 3;
/// How long an outage is reported after its last failed call. Retries are never further apart.
pub(crate) const OUTAGE_TTL: Duration = Duration::from_secs(2 * 3_600);
/// The pause after a throttled call without `Retry-After`. Google asks for a minute.
pub(crate) const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(60);
/// Bytes of a device's token or URL.
pub(crate) const DEVICE_ID_BYTES_MAX: usize = 1_000;
/// The longest retry delay that a service can request.
pub(crate) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// Bytes of a notification. All three services take 4,096, of which the encryption of Web Push needs 103.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 3_993;
/// Seconds for which a service keeps a notification for an offline device.
pub(crate) const TIME_TO_LIVE: u64 = 24 * 3_600;
