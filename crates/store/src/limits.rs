//! The limits of the store.

/// Bytes of a row's key: the owner (a bare JID has at most 2,047), the collection and the name. Both engines accept
/// 64 KiB. Valid names are far below this limit.
pub const KEY_BYTES_MAX: usize = 16 * 1024;
/// The size of a value in bytes. A stanza can have 16 MiB (`limits.stanza_bytes_max`), and its log entry is a little
/// larger.
pub const VALUE_BYTES_MAX: usize = 17 * 1024 * 1024;
/// The longest log entry that is compressed, in bytes. Longer ones are rare, and would hold up an arbiter. It also bounds
/// what a damaged value can expand to. Stored entries rely on it, so it must never be lowered.
pub const COMPRESSED_ENTRY_BYTES_MAX: usize = 64 * 1024;
/// The highest id of a log entry. Engines with signed numbers must be able to store it, and the next one.
pub const LOG_ID_MAX: u64 = (1 << 63) - 2;
/// The time between two renewals of a single server's lease. Only a member that starts reads it, so it can be long.
pub const STANDALONE_LEASE_INTERVAL: std::time::Duration = std::time::Duration::from_secs(2);
/// The readings without a renewal after which a single server counts as stopped. They outlast its restart. The first
/// member of a new cluster waits that long, once.
pub const STANDALONE_LEASE_READINGS: u32 = 4;
/// The renewals that prove a single server alive. One may have been in flight when it was killed.
pub const STANDALONE_LEASE_RENEWALS_MIN: u32 = 2;
/// Write sets that wait for the writer. The limit is some seconds of full load, so refusals are rare.
pub const SETS_WAITING_MAX: usize = 16_384;
/// The bytes of the values in the write sets that wait for the writer.
pub const SETS_WAITING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The longest time between two refusals of an owner that count as attempts at one write. A reloaded entity repeats its
/// write at once, or when its client does.
pub const REFUSAL_GAP_MAX: std::time::Duration = std::time::Duration::from_secs(10);
/// Queries that wait for the readers. As many searches may wait.
pub const QUERIES_WAITING_MAX: usize = 16_384;
/// The fewest and the most readers that follow from the number of cores. Even a small machine needs several, because
/// they mostly wait for a disk or a database.
pub const READERS_BY_CORES: (usize, usize) = (4, 16);
/// The idle time after which an extra reader or lane closes its connection. Each costs PostgreSQL about 3 MB.
pub const IDLE_CONNECTION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);
/// Lookups in one statement. Each waits for all the others.
pub const LOOKUP_BATCH_MAX: usize = 128;
/// Searches in one statement.
pub const SEARCH_BATCH_MAX: usize = 8;
/// The time from one paced page to the next, on one core. Reading and searching a page takes about a tenth of it.
pub const PACED_INTERVAL_PER_CORE: std::time::Duration = std::time::Duration::from_millis(12);
/// Log entries between two ids that a lookup reads. With more, it is a search. A login reads this many at each end of
/// an archive.
pub const LOOKUP_ENTRIES_MAX: u32 = 20;
/// The time from one statement for lookups to the next, while the readers are busy. A statement costs the database
/// several times as much as one more query in it.
pub const LOOKUP_BATCH_INTERVAL: std::time::Duration = std::time::Duration::from_millis(3);
/// The readers count as busy after a statement with this many queries, and while a statement is in flight.
pub const LOOKUP_BATCH_THRESHOLD: usize = 3;
/// The most lanes of a server. The store has a row for each.
pub const LANES_MAX: u16 = 8;
/// Owners that get their index entries in one commit of a migration. A slow database does this well within the timeout
/// of a statement.
pub const MIGRATED_OWNERS_MAX: u32 = 1_000;
/// The time between two log messages about the progress of a migration.
pub const PROGRESS_LOG_INTERVAL: std::time::Duration = std::time::Duration::from_secs(5);
/// The newest entries of a log that the commit of an erasure deletes itself. Most guests and rooms need no sweeper.
pub const INLINE_ERASE_MAX: usize = 64;
/// Entries of an erased log that the sweeper deletes in one chunk. This takes about as long as a small batch.
pub const SWEPT_ENTRIES_MAX: usize = 256;
/// The changes of accounts that a process keeps between two counts of accounts. They take a few MB. After more changes,
/// the next count reads all accounts.
pub const ACCOUNT_CHANGES_MAX: usize = 100_000;
/// Rows in one commit of a restore.
pub const RESTORE_ROWS_MAX: usize = 4_096;
/// The bytes of values in one commit of a restore. Above this, a commit gets no further row. A database can store this
/// many within the timeout of a statement, even if it is far away.
pub const RESTORE_BYTES_MAX: usize = 1024 * 1024;
/// Bytes of one line of an export: a value in base64, names, and room for escapes.
pub const EXPORT_LINE_BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;

const _: () = assert!(KEY_BYTES_MAX < 64 * 1024, "engines take keys of so many bytes");

/// The number of corked write sets that wake an idle writer anyway. So it works in parallel with a long burst.
pub const CORKED_SETS_MAX: usize = 32;
