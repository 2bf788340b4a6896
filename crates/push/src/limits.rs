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
/// Calls in flight for one app. Further calls wait as long as a call may take.
pub(crate) const CALLS_MAX: usize = 256;
/// The longest retry delay that a service can request.
pub(crate) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);
/// Bytes of a notification. All three services take 4,096, of which the encryption of Web Push needs 103.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 3_993;
/// Seconds for which a service keeps a notification for an offline device.
pub(crate) const TIME_TO_LIVE: u64 = 24 * 3_600;
