//! The limits of the runtime.

use std::time::Duration;

/// How long an idle entity stays loaded.
pub const ENTITY_IDLE: Duration = Duration::from_secs(60);
/// How long an entity without an account stays loaded. The time is enough for the next request of the same client.
pub const VACANT_IDLE: Duration = Duration::from_secs(1);
/// How many of these an arbiter keeps at the same time. Beyond that, each ends as soon as it has answered, and the
/// next event loads it again. So more exist only while they answer, and the windows of sessions and links limit their
/// number.
pub const VACANT_MAX: usize = 1_024;
/// Threads for password hashing. Each uses a core for some 10 ms, so more threads would only slow the arbiters down.
pub const DERIVING_MAX: usize = 2;
/// How long another member may take to answer a question to the member itself. It only has to read its memory.
pub const MEMBER_ANSWER_TIME: Duration = Duration::from_secs(5);
/// Questions to the member itself that it answers at the same time. Further ones get an empty answer.
pub const MEMBER_QUESTIONS_MAX: usize = 16;
/// How long a client's request may take at another member, which is longer than a BOSH client waits.
pub const RELAYED_TIME: Duration = Duration::from_secs(70);
/// Owners whose names are read from the store in one go, when all of a list are loaded.
pub const OWNERS_PAGE: usize = 1_024;
/// Users of gained slots that are loaded at the same time. Each needs a read of the store.
pub const WAKING_MAX: usize = 16;
/// The pause before users that could not be loaded are tried again. The next limit is the number of attempts.
pub const WAKE_AGAIN: Duration = Duration::from_secs(5);
/// See [`WAKE_AGAIN`].
pub const WAKE_ATTEMPTS_MAX: u32 = 5;
/// The time between two searches for owners of old messages. With nothing due, a search reads no row.
pub const RETENTION_PAUSE: Duration = Duration::from_secs(3_600);
/// Accounts and rooms that remove old messages at the same time. The next limit is the pause after each. So a member
/// visits up to 17 million a day, and keeps at most 12,000 loaded for it.
pub const EXPIRING_MAX: usize = 8;
/// See [`EXPIRING_MAX`].
pub const EXPIRING_PAUSE: Duration = Duration::from_millis(40);
/// How long a command to an entity waits for its answer.
pub const ASK_TIME: Duration = Duration::from_secs(30);
/// The shortest time between two log messages about an event that can happen many times a second, such as a
/// connection that cannot be accepted.
pub const SAID_AGAIN: Duration = Duration::from_secs(60);
