//! The limits of webhooks, with their reasons.

use std::time::Duration;

use stentor_engine::Backoff;

/// The stored size of the events in one request. With its envelope, a body stays below the 100 kB that many web
/// frameworks accept.
pub(super) const BATCH_BYTES_MAX: u64 = 80 * 1024;

/// The body of an answer. It is only read so that the connection can be used again.
pub(super) const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The pauses after failures. A receiver that returns waits no longer for its events than the longest.
pub(super) const RETRY_BACKOFF: Backoff = Backoff::from_millis(500, 30_000);

/// The longest pause that a receiver can ask for with `Retry-After`.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// The time between two looks at whether this member owns a queue, and the pause after a failure of the store.
pub(super) const OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two looks at a queue that waits after a failure, for its metrics.
pub(super) const METRICS_REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The time for a queue's answer. An empty one answers after five seconds. No answer comes if the queue has moved to
/// a member that then died.
pub(super) const QUEUE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);

/// Questions of one script that are under way at one member.
pub(super) const SERVICE_REQUESTS_MAX: usize = 1_000;
/// The size of the answer to one.
pub(super) const SERVICE_RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// Attempts for an action of a script that fails for a passing reason. They take about an hour.
pub(super) const ACTION_ATTEMPTS_MAX: u32 = 140;
