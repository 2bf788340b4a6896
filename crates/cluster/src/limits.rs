//! The limits of a member, for its part in the cluster.

use core::time::Duration;

/// Events of an arbiter that wait for slots which are about to move or have just arrived. The limit is some seconds
/// of a busy arbiter. Beyond the limit, each event is rejected: forwards stay in their outbox, sessions are
/// closed and resume.
pub const HELD_EVENTS_MAX: usize = 65_536;

/// Effects of an arbiter that wait while this member's lease has run out. The limit is some seconds of a busy
/// arbiter. Beyond the limit, the arbiter accepts no more events.
pub const STALLED_EFFECTS_MAX: usize = 65_536;

/// Stanzas of broadcasts that are routed in one batch, for each thread of the cluster. That takes about as long as one
/// batch of deliveries, which is much smaller.
pub const BROADCAST_BATCH_SIZE: usize = 256;
/// Stanzas of broadcasts that are routed in one batch, for all threads together. That takes about two milliseconds.
pub const BROADCAST_BATCH_SIZE_MAX: usize = 16_384;
/// The most senders that divide a batch. Each further one adds a share, so that many small rooms are served in each round.
pub const BROADCAST_SHARE_DIVISOR_MAX: usize = 8;
/// The memory of the effects that wait in the broadcast queues of an arbiter, in addresses: ten lists of the largest room.
pub const BROADCAST_BACKLOG_MAX: usize = 1_000_000;

/// Sessions of an arbiter that ended in the last [`GATHER_TIMEOUT_MS`]. If their user moves, the arbiter hands over
/// their streams. Each takes about 1 kB, and the stanzas that its client has not acknowledged.
pub const ENDED_STREAMS_MAX: usize = 10_000;
/// Events of an arbiter that another member returned, and that wait for the newer table.
pub const RETURNED_EVENTS_MAX: usize = 65_536;

/// The limit of pending requests, from administration and from other members. Each message of another server counts as
/// one until it is durable: up to 64 for each stream. So there are many when the store does not respond.
pub const PENDING_REQUESTS_MAX: usize = 65_536;

/// The time between two renewals of the lease, in ms. Each also reads the others' leases.
pub const RENEW_INTERVAL_MS: u64 = 500;
/// The duration of a lease, in ms on the holder's clock. It counts from the moment before the renewal was sent. Five
/// renewals may fail.
pub const LEASE_MS: u64 = 3_000;
/// How long a member's counter must stay unchanged before the member may be fenced, in ms on the observer's clock. It
/// is longer than a lease by the possible difference in speed of two clocks.
pub const FENCE_TIMEOUT_MS: u64 = 3_300;
/// The longest time between two readings of leases that belong to one observation. After a longer one, this member
/// was stopped or waited for the store. Then it cannot know whether others had to wait as well.
pub const OBSERVATION_GAP_MS: u64 = 1_500;
/// A member is given slots only if it was seen to renew its lease within this time. So members that died together are
/// not given each other's slots.
pub const FRESH_MS: u64 = 2_000;
/// How long each live member with a lower id has to fence a silent member, before this one does it, in ms.
pub const FENCE_STAGGER_MS: u64 = RENEW_INTERVAL_MS;
/// The most members with a lower id for which this one waits before it fences a silent member.
pub const FENCE_STAGGER_MAX: u64 = 3;
/// The pause after a failed request to the register, before the next of its kind, in ms.
pub const RETRY_DELAY_MS: u64 = 500;
/// After a change was refused because another member's came first, the pause before the next is a random number of
/// these units, in ms.
pub const CHANGE_BACKOFF_MS: u64 = 20;
/// The upper limit of the random number of backoff units after a refused change.
pub const CHANGE_BACKOFF_UNITS_MAX: u64 = 32;
/// Slots of a member that move away at the same time. Their users wait meanwhile.
pub const MOVES_MAX: usize = 256;
/// How long slots that are ready to move wait for others, to move together with them, in ms.
pub const MOVE_DELAY_MS: u64 = 100;
/// How long a link must be down until sessions of users at the other member are ended, in ms. A session waits as long
/// for its user.
pub const UNREACHABLE_TIMEOUT_MS: u64 = stentor_engine::limits::TAKEOVER_ATTACH_TIMEOUT;
/// How long a slot's next owner waits for the other members to hand over their sessions, in ms. The time is enough to
/// fence one of them.
pub const GATHER_TIMEOUT_MS: u64 = 12_000;
/// How long a link must be down until a slot's next owner no longer waits for that member, in ms. By then a dead
/// member is usually removed, and a lost connection was tried several times.
pub const UNLINKED_TIMEOUT_MS: u64 = 5_000;
/// How long a slot's next owner waits for a member whose link was lost after [`PEER_TIMEOUT_MS`] of silence, in ms. The
/// time is enough for a new connection.
pub const UNLINKED_AFTER_SILENCE_MS: u64 = 1_000;
/// The most slots of a member, in percent of its share by weight. A lower limit moves more slots between other members
/// when one joins or leaves. Clusters of up to some ten members hardly ever reach it.
pub const SHARE_PERCENT_MAX: u64 = 110;

const _: () = assert!(
    FENCE_TIMEOUT_MS * 100 >= LEASE_MS * 104
        && OBSERVATION_GAP_MS > 2 * RENEW_INTERVAL_MS
        && FRESH_MS > 2 * RENEW_INTERVAL_MS,
    "a lease has ended on its holder's clock before it may be fenced; a lost answer or two do not matter"
);
const _: () = assert!(
    GATHER_TIMEOUT_MS > FENCE_TIMEOUT_MS + FENCE_STAGGER_MS * FENCE_STAGGER_MAX + OBSERVATION_GAP_MS,
    "a member that died is removed rather than waited for to the end"
);

/// Bytes of a frame on a link. It holds the largest stanza that the store accepts, with its addresses. A snapshot of
/// a session's copies is far smaller.
pub const FRAME_BYTES_MAX: usize = 17 * 1024 * 1024;

/// Bytes of the first frame on a connection, which may come from anyone.
pub const HELLO_BYTES_MAX: usize = 4 * 1024;

/// Items of a list in a frame, far more than a session has to hand over. An item can take one byte on the wire and
/// sixty in memory, so the size of the frame is no sufficient limit.
pub const LIST_ITEMS_MAX: usize = 65_536;

/// Targets of one frame that carries a stanza for many. The receiver accepts such a frame as a whole.
pub const FANOUT_TARGETS_MAX: usize = 512;

/// Events of a link that the other member has not acknowledged, including frames that must stay behind them. A busy
/// pair exchanges this many while one of them is paused for nearly a lease. Beyond the limit, each event is rejected.
pub const LINK_EVENTS_MAX: usize = 65_536;
/// The bytes of a link's unacknowledged events. The event that exceeds the limit is still accepted.
pub const LINK_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The bytes of events that each link may hold, whatever the others hold. A link that works needs no more.
pub const LINK_OWN_BYTES: usize = CREDIT_BYTES as usize;
/// The bytes that all links of a member together may hold beyond their own allowance. That is enough for eight paused
/// members.
pub const LINKS_BYTES_MAX: usize = 8 * LINK_BYTES_MAX;
/// Events that may be in flight to a member, or wait there to be handed to their entities.
pub const CREDIT_EVENTS: u64 = 2_048;
/// The bytes of the events that may be in flight to a member or wait there. The event that exceeds the limit is still
/// sent. A pair within one site is a millisecond apart, and a fast network carries far less than this in that time.
pub const CREDIT_BYTES: u64 = 1024 * 1024;
/// Frames that may be received before an acknowledgement must be sent. Until then it waits for other data to travel
/// with.
pub const UNACKNOWLEDGED_FRAMES_MAX: u64 = 64;
/// The longest time that an acknowledgement waits, in ms. A lone one wakes both members, and costs as much as an event.
/// But if the peer is removed, the events that it has not acknowledged are routed again, and may be handled twice.
pub const ACK_DELAY_MS: u64 = 500;
/// The time between the heartbeats of a quiet link, in ms. The first one may come up to [`ACK_DELAY_MS`] later.
pub const HEARTBEAT_INTERVAL_MS: u64 = 2_000;
/// A peer that was silent for this long counts as lost, in ms.
pub const PEER_TIMEOUT_MS: u64 = 6_000;
/// The time to open a connection, and then the time for the peer's greeting, in ms.
pub const CONNECT_TIMEOUT_MS: u64 = 5_000;
/// The pause between a lost connection and the next attempt, in ms. It doubles with each failure.
pub const BACKOFF_MS: u64 = 100;
/// The longest pause between two connection attempts, in ms.
pub const BACKOFF_MAX_MS: u64 = 3_000;

const _: () =
    assert!(PEER_TIMEOUT_MS > 2 * (HEARTBEAT_INTERVAL_MS + ACK_DELAY_MS), "one heartbeat may be late");
const _: () = assert!(LINK_BYTES_MAX as u64 > CREDIT_BYTES && LINK_EVENTS_MAX as u64 > CREDIT_EVENTS);
const _: () = assert!(
    BACKOFF_MAX_MS * 5 / 4 < UNLINKED_TIMEOUT_MS && UNLINKED_TIMEOUT_MS < GATHER_TIMEOUT_MS,
    "a lost connection is tried again while its hand-over is waited for"
);

/// The largest datagram of gossip. It passes every network that carries IPv6 (1,280 bytes), also through tunnels.
pub const GOSSIP_DATAGRAM_BYTES_MAX: usize = 1_178;

/// Keys of gossip at the same time. Replacing a key needs two.
pub const GOSSIP_KEYS_MAX: usize = 8;

/// Senders whose datagrams gossip remembers, and members in one list. The limit is several times a large cluster.
pub const GOSSIP_SENDERS_MAX: usize = 4_096;

/// The unit of gossip's timers. They fire when the member wakes up to renew its lease, and so cost no wake-up of their
/// own. It is also the time between two rounds in which updates are passed on.
pub const GOSSIP_TICK: Duration = Duration::from_millis(RENEW_INTERVAL_MS);
/// How often another member is probed. With this interval and the timeouts for probes and suspicion, all of 100 members
/// know of a crash within 10 seconds.
pub const GOSSIP_PROBE_INTERVAL: Duration = GOSSIP_TICK.saturating_mul(2);
/// How long a probed member has to respond before others are asked to probe it. They get the rest of the interval.
pub const GOSSIP_PROBE_TIMEOUT: Duration = GOSSIP_TICK;
/// How long a member is suspected before it counts as dead.
pub const GOSSIP_SUSPICION_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a member exchanges its whole list with another. A few rounds are enough after many members joined at
/// once.
pub const GOSSIP_SYNC_INTERVAL: Duration = Duration::from_secs(5);

/// How often this member announces itself to members of the table while gossip knows no member at all.
pub const GOSSIP_ANNOUNCE_ALONE_INTERVAL: Duration = Duration::from_secs(1);
/// How often this member announces itself to members of the table that gossip does not know, if it knows others.
pub const GOSSIP_ANNOUNCE_MISSING_INTERVAL: Duration = Duration::from_secs(5);

/// The number of members to announce to at a time. Each that responds names the others.
pub const GOSSIP_ANNOUNCE_MISSING_MAX: usize = 3;
