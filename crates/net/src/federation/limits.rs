//! The limits for connections with other servers.

use std::time::Duration;

/// Servers of a domain that are tried, one after the other.
pub(super) const TARGETS_MAX: usize = 8;
/// Untried addresses of a server that are kept.
pub(super) const ADDRESSES_MAX: usize = 8;
/// The longest time to open a connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server's IPv4 addresses wait for the response with its IPv6 addresses (RFC 8305 3).
pub(super) const RESOLUTION_DELAY: Duration = Duration::from_millis(50);
/// The time from one connection attempt to the next address (RFC 8305 8).
pub(super) const CONNECTION_ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// The longest time from a connection to a stream that carries stanzas. For an accepted connection, until a domain is
/// proved.
pub(super) const NEGOTIATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time to reach a domain, for all its servers together.
pub(super) const DOMAIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest time to write bytes that the peer does not read.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest time from this server's `</stream:stream>` to the peer's.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between two requests for an acknowledgement (XEP-0198), if nothing was sent in between.
pub(super) const ACK_REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// Bytes written together.
pub(super) const WRITE_BYTES: usize = 64 * 1024;
/// If this many bytes wait to be written, the server stops reading from the peer. This is more than one write and the
/// largest stanza after it together, so only responses to the peer's own stanzas can reach it. With a smaller value,
/// two servers that send much to each other would both wait forever.
pub(super) const PENDING_OUTPUT_BYTES_MAX: usize = 1024 * 1024;
/// The number of stanzas that may be queued on a stream that the other server opened (XEP-0288). With more, the stream
/// ends. The queue can hold the domain's whole backlog, because that is sent at once.
pub(super) const BIDI_QUEUE_MAX: usize = 20_000;
/// The longest time for which a newer connection of a domain waits until an older one has been read to its end.
pub(super) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// If nothing is received on the older connection for this time, it counts as read to its end.
pub(super) const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_millis(200);
/// The number of commands that may wait for a connection.
pub(super) const COMMAND_QUEUE_MAX: usize = 16;
/// Bytes per second that a server may send before it has proved a domain, and the burst after a pause.
pub(super) const UNAUTHENTICATED_RATE: (u32, u32) = (10_000, 100_000);
/// The length of the burst of a domain that was silent: it may send as much at once as its rate allows in this number
/// of seconds.
pub(super) const BURST_SECONDS: u32 = 5;
/// The silence after which TCP checks whether a server that connected still exists, and the time between two checks.
pub(super) const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(300), Duration::from_secs(30));
/// Stanzas that wait for a component's connection, for each of its domains. Beyond that, the connection ends. A
/// component that reconnects gets all presence that it had and that has changed since, at once.
pub(super) const COMPONENT_MESSAGES_MAX: usize = 25_000;
/// How long a lost component has to return before its contacts are notified that it is offline.
pub(super) const COMPONENT_RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Pairs of a component's available address and a contact that are remembered. Contacts beyond that are not notified.
pub(super) const TRACKED_PRESENCES_MAX: usize = 100_000;
/// Stanzas that wait for a connection to another server. Beyond that, the connection ends, and messages use the next
/// one.
pub(super) const OUTGOING_QUEUE_MAX: usize = 20_000;
/// The maximum number of unreachable domains that are remembered for administrators. More would not help them.
pub(super) const UNREACHABLE_MAX: usize = 100;
/// The maximum number of disconnects that are remembered. The domains of older ones notice a change of the settings only
/// when their pause ends.
pub(super) const DISCONNECTS_MAX: usize = 10_000;
/// How long a disconnect is remembered. It is longer than the longest pause of the domain's entity.
pub(super) const DISCONNECTS_TTL: Duration = Duration::from_secs(420);
/// How long an unreachable domain is remembered after the last connection attempt.
pub(super) const UNREACHABLE_TTL: Duration = Duration::from_secs(3_600);
