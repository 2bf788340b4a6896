//! The limits of the store.

/// Bytes of a row's key: the owner (a bare JID has at most 2,047), the collection and the name. Both engines accept
/// 64 KiB. Valid names are far below this limit.
pub const KEY_BYTES_MAX: usize = 16 * 1024;
/// The size of a value in bytes. A stanza can have 16 MiB (`limits.stanza_bytes_max`), and its log entry is a little
/// larger.
pub const VALUE_BYTES_MAX: usize = 17 * 1024 * 1024;
/// The highest id of a log entry. Engines with signed numbers must be able to store it, and the next one.
pub const LOG_ID_MAX: u64 = (1 << 63) - 2;
/// Write sets that wait for the writer. The limit is some seconds of full load, so refusals are rare.
pub const SETS_WAITING_MAX: usize = 16_384;
/// The bytes of their values.
pub const SETS_WAITING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Questions that wait for the readers.
pub const QUESTIONS_WAITING_MAX: usize = 16_384;
/// Threads that answer questions. There are two, so that one long read does not delay all others.
pub const READERS: usize = 2;
/// Owners that are read in one go, when those of some slots are selected from all.
pub const OWNERS_PAGE: usize = 1_024;
/// The most lanes of a server. The store has a row for each.
pub const LANES_MAX: u16 = 8;
/// The newest entries of a log that the commit of an erasure deletes itself. Most guests and rooms need no sweeper.
pub const ERASED_AT_ONCE: usize = 64;
/// Entries of an erased log that the sweeper deletes in one go. This takes about as long as a small batch.
pub const SWEPT_ENTRIES_MAX: usize = 256;
/// Rows in one commit of a restore.
pub const RESTORE_ROWS_MAX: usize = 4_096;
/// The bytes of their values. Above this, a commit gets no further row. A database can store this many within the
/// time limit of a statement, even if it is far away.
pub const RESTORE_BYTES_MAX: usize = 1024 * 1024;
/// Bytes of one line of an export: a value in base64, names, and room for escapes.
pub const EXPORT_LINE_BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;

const _: () = assert!(KEY_BYTES_MAX < 64 * 1024, "engines take keys of so many bytes");
