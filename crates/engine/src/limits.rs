//! The limits of the engine.

/// Inbound stanzas that a session keeps until its user confirms them; then it stops reading.
pub const INBOUND_STANZAS_MAX: usize = 64;
/// The total size in bytes of the unconfirmed inbound stanzas that a session keeps.
pub const INBOUND_BYTES_MAX: usize = 256 * 1024;
/// Milliseconds that a session waits for the user to which it attaches again, and that a user waits for the sessions
/// of the lost one. Then the connection is closed, so that the client notices the problem.
pub const TAKEOVER_ATTACH_TIMEOUT: u64 = 10_000;
/// Log entries that a session remembers because its client has them. As many may stay in the log for the account's
/// other clients. If there are more, the client may get the oldest again after its user was lost.
pub const DELIVERED_IDS_MAX: usize = 1_024;
/// Stanzas from sessions and from other entities that may be in flight to one entity.
pub const ENTITY_EVENTS_MAX: u32 = 4_096;
/// The number of panics after which an entity that has sessions is not loaded again. The sessions would resend the
/// stanza that causes the panic.
pub const PANICS_MAX: u32 = 5;
/// Bytes of the contact by which a log entry can be found. A longer address is cut.
pub const CONTACT_BYTES_MAX: usize = 1_000;
/// Write sets in one batch, for each shard of the store.
pub const BATCH_SETS_MAX: usize = 256;
/// Background sets in a batch that has other sets. So many cost it little time, and they progress under any load.
pub const BATCH_BACKGROUND_SHARE: usize = 16;
/// Bytes of values at which a batch accepts no further set.
pub const BATCH_BYTES_MAX: usize = 4 * 1024 * 1024;

const _: () = assert!(
    INBOUND_STANZAS_MAX * 2 <= ENTITY_EVENTS_MAX as usize,
    "an entity must hold what a session may send, beside what others do"
);
