//! The limits of this crate, with their reasons.

use std::time::Duration;

use stentor_admin::limits::{CONTROL_CONNECTIONS_MAX, CONTROL_LINGER_TIMEOUT};

/// File descriptors that clients cannot use. They are reserved for the control socket, the store, HTTP, and the links
/// between members.
pub const DESCRIPTORS_RESERVED: u64 = 256;

const _: () = assert!(DESCRIPTORS_RESERVED as usize > 4 * CONTROL_CONNECTIONS_MAX);

/// The bytes of memory per stream from which the default stream limit is computed. An idle stream needs about this
/// much, with its account.
pub const STREAM_BYTES: u64 = 32 * 1024;

/// The lower bound of the default stream limit.
pub const STREAMS_MIN: u64 = 100_000;

/// The default limit for HTTP connections is the stream limit divided by this. A transfer needs more memory than a
/// stream.
pub const STREAMS_PER_HTTP_CONNECTION: u64 = 32;

/// The lower bound of the default limit for HTTP connections.
pub const HTTP_CONNECTIONS_MIN: u64 = 2_048;

const _: () = assert!(HTTP_CONNECTIONS_MIN as usize > stentor_net::limits::HTTP_ADDRESS_MAX);

/// The default limit for BOSH sessions is half of the streams, because each needs two file descriptors. It is never
/// lower than this.
pub const BOSH_SESSIONS_MIN: u64 = 10_000;

/// The time between two checks whether all sessions have ended, while the server drains.
pub const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The time limit for moving a draining member's accounts to the others. Some hundred slots take about a second. The
/// rest moves when the member leaves.
pub const MOVE_TIMEOUT: Duration = Duration::from_secs(60);

/// The time limit for the store to remove a member that leaves, or to report that others have removed it. It is
/// enough for a response, and longer than a lease.
pub const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The time limit for recording that a member stops on purpose. It is longer than the takeover of a dead member, which
/// may have served that record.
pub const STOP_RECORD_TIMEOUT: Duration = Duration::from_secs(8);

/// The time limit from the end of the sessions to the end of the process. In this time, the control socket finishes
/// its replies, a member leaves, and the store closes. It is longer than the first two together. So if it is not
/// enough, the store is the cause.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// When the server ends: the time to store the stanzas that other servers have sent.
pub const PEER_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

const _: () = assert!(
    PEER_DRAIN_TIMEOUT.as_secs() + CONTROL_LINGER_TIMEOUT.as_secs() + LEAVE_TIMEOUT.as_secs()
        < SHUTDOWN_TIMEOUT.as_secs()
);

/// The time between two checks whether a member still has its lease, while it moves its accounts.
pub const LEASE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The time between two checks whether certificates expire soon, or were renewed.
pub const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

/// How long the certificate of a stored domain is used before its files are read again.
pub const CERTIFICATE_CACHE_TTL: Duration = Duration::from_secs(3_600);

/// How long to wait before the certificate files of a stored domain are read again, if they could not be used.
pub const CERTIFICATE_ERROR_TTL: Duration = Duration::from_secs(10);

/// The time limit for the store query of a readiness check. A server with slower logins is not ready, and the
/// response must not be delayed any longer.
pub const READINESS_TIMEOUT: Duration = Duration::from_secs(2);

/// The interval at which tables are shrunk, and free memory is returned to the system. The store drops a cached row
/// after ten intervals without use, and flushes its memtable after one almost without writes.
pub(crate) const MEMORY_RELEASE_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum size of one script's pending actions. Beyond it, the oldest are dropped, and count as a failure.
pub(crate) const SCRIPT_BACKLOG_BYTES_MAX: u64 = 1 << 30;

/// The number of log warnings and errors that are kept in memory.
pub(crate) const WARNINGS_MAX: usize = 200;

/// The maximum characters of a kept warning's message, and of its fields.
pub(crate) const WARNING_CHARS_MAX: usize = 1_000;

/// How long `stentor setup` waits for the certificate. An order takes some seconds.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(180);

/// The interval at which `stentor setup` polls for the certificate.
pub(crate) const SETUP_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long `stentor check calls` waits for a response before it retransmits. It is twice the default of RFC 8489 6.2.1.
pub(crate) const STUN_RETRY_TIMEOUT: Duration = Duration::from_secs(1);

/// How often `stentor check calls` sends a request. A person is waiting, so it gives up sooner than a client would.
pub(crate) const STUN_ATTEMPTS: u32 = 4;

/// How long the password of `stentor check calls` is valid. It is short, so that a wrong clock shows.
pub(crate) const CHECK_CREDENTIAL_TTL: Duration = Duration::from_secs(600);
