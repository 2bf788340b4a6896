//! The limits of the runtime.

use std::time::Duration;

/// The time between two ticks of periodic work. The most frequent such work samples the metrics for the overview.
pub const TICK_INTERVAL: Duration = Duration::from_secs(2);
/// How long an idle entity stays loaded.
pub const ENTITY_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an entity without an account stays loaded. The time is enough for the next request of the same client.
pub const VACANT_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// How many entities without an account an arbiter keeps at the same time. Beyond that, each stops as soon as it has
/// responded, and the next event loads it again. So more exist only while they respond, and the windows of sessions and
/// links limit their number.
pub const VACANT_MAX: usize = 1_024;
/// Calls of entities, and removed accounts, that wait for their handler while the server starts.
pub(crate) const EARLY_ITEMS_MAX: usize = 16_384;
/// The work that an arbiter may have before its sessions wait. A stanza, an event and a write each count as one. It is
/// enough for several full batches of the store, and is done long before a sender retries a message.
pub const BACKLOG_MAX: usize = 4_096;
/// The bytes of stanzas or writes that count as one more unit of the backlog.
pub const BACKLOG_BYTES_PER_UNIT: usize = 4 * 1024;
/// The most that one event or write set counts, so that one account cannot stop all others.
pub const BACKLOG_ITEM_WEIGHT_MAX: usize = 128;
/// Deliveries to audiences that an arbiter makes in one round. Each step of a chat message waits behind at most so many.
pub(crate) const DELIVERY_BATCH_SIZE: usize = 32;
/// How long after a chat message an arbiter expects further ones.
pub(crate) const CHAT_MEMORY: Duration = Duration::from_secs(1);
/// The time after which such an arbiter pauses its deliveries. The kernel and the database know no priorities, so a busy
/// machine would otherwise have no CPU left for the chats.
pub(crate) const PACER_BUSY_MAX: Duration = Duration::from_millis(1);
/// The length of that pause. Broadcasts that wait for other arbiters ask again after the same time.
pub(crate) const PACER_PAUSE: Duration = Duration::from_millis(1);
/// The waiting deliveries of one audience at an arbiter, beyond which it is behind. They take some tens of milliseconds.
pub(crate) const AUDIENCE_BACKLOG_MAX: usize = 4_096;
/// The waiting deliveries that the audiences of an arbiter divide, if there are more than a few.
pub(crate) const AUDIENCES_BACKLOG_MAX: usize = 16_384;
/// The waiting deliveries that an audience may have, however many others there are.
pub(crate) const AUDIENCE_BACKLOG_MIN: usize = 256;
/// The waiting deliveries of one audience at an arbiter, beyond which they are not paced. Only a sender that cannot be
/// paused gets that far, such as a slot that moves.
pub(crate) const DELIVERIES_QUEUED_MAX: usize = 131_072;
/// How often an arbiter checks which of its audiences are behind.
pub(crate) const BACKLOG_REPORT_INTERVAL: Duration = Duration::from_millis(2);
/// How long an arbiter's report of those audiences holds.
pub(crate) const BACKLOG_REPORT_LIFETIME: Duration = Duration::from_secs(1);
/// The stanzas that a sender may send to audiences that are behind, before it is throttled.
pub(crate) const ALLOWANCE_BURST: u32 = 10;
/// The time in which a sender earns one more. One sender thus cannot keep the largest room behind.
pub(crate) const ALLOWANCE_INTERVAL: Duration = Duration::from_secs(5);
/// How long `status` names a throttled sender.
pub(crate) const THROTTLED_LIFETIME: Duration = Duration::from_secs(120);
/// The senders whose allowance a member remembers, and those that it remembers as throttled.
pub(crate) const THROTTLED_SENDERS_MAX: usize = 16_384;
/// Messages of an arbiter to other members, after which it checks whether they keep up.
pub const LINK_CHECK_INTERVAL: usize = 256;
/// How many more connections than the least loaded arbiter another one may have, and still get the next client. The
/// login of that client waits a few milliseconds at most for the others.
pub const GROUPED_CONNECTIONS_MAX: usize = 8;
/// The pause before a login queries the store again, if the store's queue was full.
pub const STORE_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long another member may take to respond to a request to the member itself. It only has to read its memory.
pub const MEMBER_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Requests to the member itself that it handles at the same time. Further ones get an empty response.
pub const MEMBER_REQUESTS_MAX: usize = 16;
/// How long a client's request may take at another member, which is longer than a BOSH client waits.
pub const RELAY_TIMEOUT: Duration = Duration::from_secs(70);
/// Owners whose names are read from the store in one page, when all of a list are loaded.
pub const OWNERS_PAGE_SIZE: usize = 1_024;
/// Users of gained slots that are loaded at the same time, for each arbiter. One statement reads them all.
pub const CONCURRENT_PRELOADS_MAX: usize = 64;
/// The pause before users that could not be preloaded are tried again.
pub const PRELOAD_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The number of attempts to preload a user, with [`PRELOAD_RETRY_DELAY`] between them.
pub const PRELOAD_ATTEMPTS_MAX: u32 = 5;
/// How long a command to an entity waits for its reply.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// The shortest time between two log messages about an event that can happen many times a second, such as a
/// connection that cannot be accepted.
pub const LOG_THROTTLE_INTERVAL: Duration = Duration::from_secs(60);

/// Passwords that are hashed at the same time, for logins or for new credentials. Each takes a core for some 10 ms. So
/// half of the cores do it, and the others stay free for the clients that are connected.
pub fn hashing_max() -> usize {
    std::thread::available_parallelism().map_or(0, |cores| cores.get() / 2).max(2)
}

/// A timer may fire late by its duration divided by this. Short timers, which pace work, thus stay exact.
pub const TIMER_SLACK_DIVISOR: u64 = 32;
/// The most milliseconds by which a timer may fire late. The timeouts that depend on each other differ by far more.
pub const TIMER_SLACK_MS_MAX: u64 = 250;
/// The number of due timers that no longer wait for others. Larger batches would delay messages.
pub const TIMER_BATCH_MAX: usize = 64;
