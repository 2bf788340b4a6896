//! The limits of webhooks, with their reasons.

use std::time::Duration;

use stentor_engine::Backoff;

/// The stored size of the events in one request. With its envelope, a body stays below the 100 kB that many web
/// frameworks accept.
pub(super) const BATCH_BYTES_MAX: u64 = 80 * 1024;

/// The size of a response body. The body is only read so that the connection can be reused.
pub(super) const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The delays between retries. A receiver that recovers waits at most the longest delay for its events.
pub(super) const RETRY_BACKOFF: Backoff = Backoff::from_millis(500, 30_000);

/// The longest delay that a receiver can request with `Retry-After`.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// The interval for checking whether this member owns a queue, and the retry delay after a failure of the store.
pub(super) const OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval for refreshing the metrics of a queue that waits for a retry.
pub(super) const METRICS_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout for a queue's response. An empty queue responds after five seconds. There is no response if the queue
/// has moved to a member that then died.
pub(super) const QUEUE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);

/// The number of service requests that one script may have in flight at one member.
pub(super) const SERVICE_REQUESTS_MAX: usize = 1_000;
/// The size of the response to a script's service request.
pub(super) const SERVICE_RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// The attempts for a script action that fails with a transient error. They take about an hour.
pub(super) const ACTION_ATTEMPTS_MAX: u32 = 140;
