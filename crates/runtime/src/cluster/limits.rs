//! The limits of the cluster's thread, beside those in [`stentor_cluster::limits`].

/// Connections from other addresses than those of members, before they have greeted.
pub const HANDSHAKES_MAX: usize = 64;
/// The same for addresses of members. All members of a large cluster may reconnect at once.
pub const MEMBER_HANDSHAKES_MAX: usize = 1_024;
/// How long a member that leaves waits for others to acknowledge its frames, in ms.
pub const LEAVE_TIMEOUT_MS: u64 = 2_000;
/// How often it checks that, in ms.
pub const LEAVE_POLL_INTERVAL_MS: u64 = 10;
/// The shortest time between two warnings of the same kind about connections and members, in ms.
pub const WARNING_INTERVAL_MS: u64 = 1_000;
/// Inputs from other threads that are handled in one go. The number of waiting ones is limited by arbiters, slots,
/// and the credit of links.
pub(super) const INPUT_BATCH_MAX: usize = 1_024;
/// Datagrams that are handled in one go.
pub(super) const DATAGRAM_BATCH_MAX: usize = 64;
/// The frames, and the bytes, that wait on a link when clients are slowed down. It is several times what may be on the
/// way, and far below what the link holds.
pub(super) const CONGESTION_THRESHOLD: (usize, usize) = (8_192, 4 * 1024 * 1024);
