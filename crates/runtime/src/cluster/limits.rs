//! The limits of the cluster's thread, beside those in [`stentor_cluster::limits`].

/// Limit on concurrent handshakes from addresses that belong to no member. A further one evicts one of them.
pub const HANDSHAKES_MAX: usize = 64;
/// Limit on concurrent handshakes from members' addresses. All members of a large cluster may reconnect at once.
pub const MEMBER_HANDSHAKES_MAX: usize = 1_024;
/// How long a member that leaves waits for others to acknowledge its frames, in ms.
pub const LEAVE_TIMEOUT_MS: u64 = 2_000;
/// How often a member that leaves checks whether its frames were acknowledged, in ms.
pub const LEAVE_POLL_INTERVAL_MS: u64 = 10;
/// The shortest time between two warnings of the same kind about connections and members, in ms.
pub const WARNING_INTERVAL_MS: u64 = 1_000;
/// Inputs from other threads that are handled in one batch. The number of waiting ones is limited by arbiters, slots,
/// and the credit of links.
pub(super) const INPUT_BATCH_MAX: usize = 1_024;
/// Datagrams that are handled in one batch.
pub(super) const DATAGRAM_BATCH_MAX: usize = 64;
/// The number of frames, and of bytes, waiting on a link at which clients are slowed down. It is several times what
/// may be in flight, and far below the link's capacity.
pub(super) const CONGESTION_THRESHOLD: (usize, usize) = (8_192, 4 * 1024 * 1024);
