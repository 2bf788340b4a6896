//! Size limits and timeouts of a remote domain. All times are in milliseconds.

/// The maximum number of queued stanzas for one pair of domains. When the queue is full, a message stays with its
/// sender, who retries it. The same number of other stanzas may be queued, and further ones are rejected.
pub(super) const WAITING_MAX: usize = 1_000;
/// The size in bytes of the stanzas in [`WAITING_MAX`].
pub(super) const WAITING_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Presence that waits for one pair of domains. Further presence is refused.
pub(super) const PRESENCE_MAX: usize = 10_000;
/// Stanzas that the peer has not acknowledged. Further ones wait.
pub(super) const IN_FLIGHT_MAX: usize = 1_000;
/// Senders whose last message is remembered, so that each message is accepted only once.
pub(super) const SENDERS_MAX: usize = 10_000;
/// Rejected messages that are remembered, since their senders may retry them.
pub(super) const REJECTED_MAX: usize = 1_000;
/// Senders whose messages found the queue full, and who are asked to retry when the domain is reached. Other senders
/// retry by themselves.
pub(super) const DEFERRED_SENDERS_MAX: usize = 100_000;
/// Senders that are asked to retry in one batch.
pub(super) const RETRY_BATCH_SIZE: usize = 100;
/// Pauses between attempts to connect: after the first failure, after the second, and so on. The last one is
/// repeated.
pub(super) const RECONNECT_DELAYS: [u64; 6] = [2_000, 5_000, 15_000, 60_000, 150_000, 300_000];
/// How long a domain that was not found is treated as nonexistent.
pub(super) const PERMANENT_FAILURE_TTL: u64 = 60_000;
/// A peer that acknowledges nothing for this time is treated as lost.
pub(super) const ACK_TIMEOUT: u64 = 60_000;
/// A ping without a response is retried after this time. The ping or its response can be lost inside a cluster.
pub(super) const PING_RETRY_INTERVAL: u64 = 3_000;
/// A planned move waits this long for the peer's acknowledgement. All other entities of the slot wait too.
pub(super) const DRAIN_TIMEOUT: u64 = 2_000;
/// Rooms keep their occupants of another server through an outage of this length.
pub(super) const SHORT_OUTAGE: u64 = 120_000;
/// A component that has connected twice must respond on its older connection in this time, or loses that connection.
pub(super) const CONFLICT_PROBE_TIMEOUT: u64 = 5_000;
/// A message that has waited longer is stamped with the time at which it was sent.
pub(super) const DELAY_STAMP_THRESHOLD: u64 = 10_000;
/// An unused connection is closed after this time.
pub(super) const IDLE_TIMEOUT: u64 = 600_000;
/// How often a connection may break while the same stanza is the only one in flight. Then the stanza is rejected. If
/// the peer itself ends the stream, the second time is enough.
pub(super) const STREAM_FAILURES_MAX: u8 = 5;
/// The shortest and the longest time between two polls.
pub(super) const POLL_INTERVAL_RANGE: (u64, u64) = (100, 15_000);
/// How long a message waits for a component if the server does not communicate with other servers. The setting for
/// other servers does not apply then: a short time left in a disabled section would return messages too early.
pub(super) const COMPONENT_MESSAGE_TTL: u64 = 24 * 3_600_000;
