//! The limits for connections.

use std::time::Duration;

/// Bytes that are read from a socket in one go. All sessions of an arbiter share the buffer.
pub const READ_BYTES: usize = 16 * 1024;
/// Reads of one session in a row. So a flood on one socket does not block the arbiter.
pub const READS_MAX: usize = 8;
/// Output bytes that a client has not read. Beyond that, the connection is closed, and the stream can be resumed.
pub const OUTPUT_BYTES_MAX: usize = 1024 * 1024;
/// Sent stanzas after which the user entity gets a report.
pub const UNREPORTED_MAX: u64 = 64;
/// Sent bytes after which the user entity gets a report.
pub const UNREPORTED_BYTES_MAX: usize = 64 * 1024;
/// Stanzas that wait for an inactive client (XEP-0352). Together with [`UNREPORTED_MAX`], this must be less than the
/// user entity allows to be in flight.
pub const IDLE_OUTPUT_MAX: usize = 64;
/// The maximum size in bytes of the stanzas that wait for an inactive client.
pub const IDLE_OUTPUT_BYTES_MAX: usize = 32 * 1024;
/// Unacknowledged stanzas after which an acknowledgement is requested at once (XEP-0198 4).
pub const UNREQUESTED_MAX: usize = 8;
/// The delay of an acknowledgement request for fewer stanzas, so that the client acknowledges a burst once.
pub const ACK_REQUEST_DELAY: Duration = Duration::from_millis(1_500);
/// Messages in quick succession that are each sent together with an acknowledgement request. One more is allowed for each
/// [`ACK_REQUEST_DELAY`]. Some libraries acknowledge nothing when they log out, and would get a short chat's end again.
pub const ACK_REQUEST_BURST: u32 = 8;
/// Unread output bytes at which a client's input is no longer read. So the client cannot make the server buffer the
/// responses to many requests.
pub const OUTPUT_HIGH_WATER_BYTES: usize = 64 * 1024;
/// The largest output buffer that an arbiter keeps for its next session.
pub const SPARE_OUTPUT_BYTES_MAX: usize = 32 * 1024;
/// Input bytes that are read and ignored after a stream has ended. If some stayed unread, closing the connection
/// would reset it, and the client would lose the stream error (RFC 9293 3.6.1).
pub const LINGER_BYTES_MAX: usize = 1024 * 1024;
/// Failed authentications of one address within [`FAILURES_WINDOW`]. Beyond that, no more attempts are allowed.
pub const FAILURES_MAX: u32 = 30;
/// Failures for one account from one address.
pub const PAIR_FAILURES_MAX: u32 = 10;
/// How many failures for one account also count for the whole address. A device with an old password tries again and
/// again, and others at its address must still be able to log in.
pub const PAIR_FAILURES_COUNTED: u32 = 3;
/// Failures for one account from all addresses. Beyond that, attempts from unknown addresses are delayed by
/// [`ACCOUNT_DELAY`].
pub const ACCOUNT_FAILURES_MAX: u32 = 50;
/// The delay of a login attempt from an unknown address once an account has reached [`ACCOUNT_FAILURES_MAX`].
pub const ACCOUNT_DELAY: Duration = Duration::from_secs(2);
/// Refused registrations of one address, as for a taken name, within [`REGISTRATIONS_WINDOW`]. The limit is enough to look
/// for a free name, and too little to find out which accounts exist.
pub const REFUSED_REGISTRATIONS_MAX: u32 = 10;
/// The period for counting connections that end without authentication.
pub const UNAUTHENTICATED_CLOSES_WINDOW: Duration = Duration::from_secs(60);
/// The period for counting registrations.
pub const REGISTRATIONS_WINDOW: Duration = Duration::from_secs(3_600);
/// The period for counting failed authentications.
pub const FAILURES_WINDOW: Duration = Duration::from_secs(60);
/// How long an address from which an account authenticated stays known for it.
pub const KNOWN_ADDRESS_TTL: Duration = Duration::from_secs(30 * 24 * 3_600);
/// The time, without waits for the server, after which a client counts as slow to log in. If all permits of an address
/// are held by slow clients, its further connections are refused.
pub const SLOW_LOGIN_THRESHOLD: Duration = Duration::from_secs(3);
/// How long the server may keep a login waiting. Further time counts towards the client's time limits.
pub const SERVER_WAIT_MAX: Duration = Duration::from_secs(300);
/// If the server kept a client waiting for this long, the end of its connection does not count against its address.
pub const SERVER_WAIT_EXEMPTION_MIN: Duration = Duration::from_secs(1);
/// The shortest time until a time limit of a client is checked again.
pub const RECHECK_DELAY_MIN: Duration = Duration::from_millis(100);
/// Steps of logins in one round of an arbiter's tasks. A login has about 15, and takes about a millisecond in all.
pub const LOGIN_PERMITS: usize = 32;
/// A long round allows one login step for each interval of this length.
pub const LOGIN_PERMIT_INTERVAL: Duration = Duration::from_millis(2);
/// The maximum number of login steps in a long round.
pub const LOGIN_PERMITS_MAX: usize = 128;
/// Waiting sessions that hand over their stanzas in one round. Each may have a full window.
pub const STANZA_PERMITS: usize = 32;
/// The bytes of input that cost as much as one stanza in the fair queue.
pub const PERMIT_COST_BYTES: usize = 256;
/// The maximum cost of one permit, in stanzas. It is a session's window.
pub const PERMIT_COST_MAX: usize = stentor_engine::limits::INBOUND_STANZAS_MAX;
/// The pause until an arbiter that is behind checks again.
pub const BACKLOG_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How long a session of a busy member waits for its user's next entity. Reconnecting would only add to the load.
pub const BUSY_ATTACH_TIMEOUT: Duration = Duration::from_secs(120);
/// Addresses that are remembered for each kind of count. Beyond that, the older half is forgotten. The addresses from
/// which accounts have authenticated get room for two for each possible stream, if that is more.
pub const ADDRESSES_MAX: usize = 100_000;
/// Connections of other servers, or of components, that have proved no domain yet. Further ones evict the oldest, so
/// that they cannot use up the file descriptors that clients need.
pub const UNAUTHENTICATED_PEERS_MAX: usize = 4_096;
/// Connections that wait to be accepted. All clients of a dead member return at once. Linux allows no more than
/// `net.core.somaxconn`, so that is the setting for it.
pub const BACKLOG: i32 = 65_535;
/// The longest time for a load balancer's PROXY header. The protocol asks for at least 3 seconds, so that TCP can send
/// it again.
pub const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// Bytes of a PROXY header. Most have less than 100. Cloud services add fields of some hundred.
pub const PROXY_HEADER_BYTES_MAX: usize = 4 * 1024;
/// Connections of one port that wait for their PROXY header. Further ones evict the oldest.
pub const PENDING_PROXY_HEADERS_MAX: usize = 4_096;
/// How long to wait for the first bytes of a connection, to see whether they are an unexpected PROXY header. All peers
/// send first, so none is delayed.
pub const FIRST_BYTES_TIMEOUT: Duration = Duration::from_millis(100);
/// Bytes of the head of an HTTP request. Browsers stay below that with all their headers.
pub const HTTP_HEAD_BYTES_MAX: usize = 8 * 1024;
/// Buffered bytes between a BOSH client and its session.
pub const PIPE_BYTES: usize = 16 * 1024;
/// Headers of a WebSocket request.
pub const HTTP_HEADERS_MAX: usize = 64;
/// HTTP connections of one address for files and pages. A browser opens six, and an office can share one address.
pub const HTTP_ADDRESS_MAX: usize = 256;
/// The time without a byte after which an HTTP connection can be evicted for a new one. A transfer has shorter gaps.
pub const HTTP_SILENCE_MIN: Duration = Duration::from_millis(500);
/// Connections for BOSH that each open stream adds to the limit for HTTP connections. A client has one request that
/// waits, and one with its stanzas (XEP-0124 11).
pub const BOSH_CONNECTIONS_PER_STREAM: usize = 2;
/// The maximum number of BOSH connections of one address.
pub const BOSH_ADDRESS_MAX: usize = 512;
/// The silence after which a WebSocket client gets a ping. Proxies close connections that are silent for a minute.
pub const WEBSOCKET_PING_INTERVAL: Duration = Duration::from_secs(30);
/// How long accepting pauses when the process has no file descriptor left.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The age from which a login is also checked for a revocation before it asks for a resource, and not only afterwards. A
/// client that continues at once saves that store query.
pub const LOGIN_RECHECK_AGE: Duration = Duration::from_secs(1);
/// How long the store may take for that check. The session handles no timers meanwhile, so it needs its own limit.
pub const LOGIN_RECHECK_TIMEOUT: Duration = Duration::from_secs(30);

const _: () = assert!(OUTPUT_HIGH_WATER_BYTES < OUTPUT_BYTES_MAX);
const _: () = assert!(PAIR_FAILURES_MAX < FAILURES_MAX);
const _: () = assert!(PAIR_FAILURES_COUNTED <= PAIR_FAILURES_MAX);
