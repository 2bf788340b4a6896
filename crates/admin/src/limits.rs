//! The limits of this crate, with their reasons.

use std::time::Duration;

/// Connections at the same time. People or scripts start commands, so there are only a few. More wait in the
/// listener's backlog.
pub const CONTROL_CONNECTIONS_MAX: usize = 16;

/// The largest input of an operation. It has an address (3,071 bytes), and a password or a path (4,096). An escape takes six bytes
/// for one at worst.
pub const INPUT_BYTES_MAX: usize = 64 << 10;

/// The same if it holds a file, such as a list of a hundred thousand accounts.
pub const LARGE_INPUT_BYTES_MAX: usize = 16 << 20;

/// The longest line of a request on the control socket: an input, and what is around it.
pub const CONTROL_REQUEST_BYTES_MAX: usize = LARGE_INPUT_BYTES_MAX + 1_024;

/// The time before the first report of an operation's progress, and between two reports.
pub const PROGRESS_PAUSE: Duration = Duration::from_secs(2);

/// The longest reply is a page of sessions.
pub const CONTROL_REPLY_BYTES_MAX: usize = 4 << 20;

/// Entries of one page of a list.
pub const CONTROL_PAGE_ENTRIES_MAX: usize = 500;

/// Bytes of messages at which a page of an archive ends. One stanza has at most 256 KiB, unless `stanza_bytes_max` is
/// greater.
pub const ARCHIVE_PAGE_BYTES: usize = 1 << 20;

/// Users whose sessions are read at once for a page.
pub const LOADED_PAGE: usize = 500;

/// The time limit for the next request, and for writing a reply.
pub const CONTROL_IDLE: Duration = Duration::from_secs(30);

/// The time limit for a request that reads or writes a few records.
pub const CONTROL_SHORT: Duration = Duration::from_secs(30);

/// The time limit for a request whose work grows with the store, or that waits for sessions to end.
pub const CONTROL_LONG: Duration = Duration::from_secs(4 * 3_600);

/// How long the reader of a backup may read nothing. With sled, all writes wait meanwhile.
pub const BACKUP_STALL: Duration = Duration::from_secs(60);

/// How long open replies may take after the server has stopped.
pub const CONTROL_LINGER: Duration = Duration::from_secs(2);

/// The longest full address has 3,071 bytes (RFC 7622 3.1), or twice as many if each is escaped. 256 bytes are enough
/// for the rest of an entry.
const _: () = assert!(CONTROL_PAGE_ENTRIES_MAX * (2 * 3_071 + 256) < CONTROL_REPLY_BYTES_MAX);

const _: () = assert!(6 * (3_071 + 4_096) + 256 < INPUT_BYTES_MAX);

/// How long a command waits until the server has stopped. In this time, sessions end, and a member moves its
/// accounts.
pub const END_PATIENCE: Duration = Duration::from_secs(600);

/// The time between two checks whether a connection is open that an operator has ordered.
pub const PEER_CONNECT_CHECK: Duration = Duration::from_millis(200);

/// The time limit for such a connection. An attempt ends after a minute in any case.
pub const PEER_CONNECT_TIME: Duration = Duration::from_secs(65);

/// Stored domains of one server. Each takes some hundred bytes of every member's memory.
pub const STORED_DOMAINS_MAX: usize = 1_000_000;

/// Domains in one request, and in one change of the catalog. A domain has at most 1,023 bytes.
pub const DOMAINS_AT_ONCE_MAX: usize = 50;

const _: () = assert!(DOMAINS_AT_ONCE_MAX * 1_100 < INPUT_BYTES_MAX);

/// Records of the catalog of domains that are read at once.
pub const CATALOG_PAGE: u32 = 1_000;

/// The same for its changes.
pub const CATALOG_CHANGES_PAGE: u32 = 20;

/// The time limit for storing a change of domains, and again for all members to learn of it. It is longer than the
/// others need to remove a dead member.
pub const DOMAIN_CHANGE_TIME: Duration = Duration::from_secs(12);

/// The pause before such a change is tried again, or a member is asked again.
pub const DOMAIN_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The pause before a member continues a change of domains that had to wait.
pub const DOMAIN_WORK_PAUSE: Duration = Duration::from_secs(5);

/// Accounts, rooms, nodes or records of a removed domain that are listed at once.
pub const ERASED_PAGE: u32 = 128;

/// Entities of a removed domain that erase themselves at the same time.
pub const ERASING_MAX: usize = 32;

/// The first pause in which such an entity sends its mail. It doubles with each attempt.
pub const ERASING_PAUSE: Duration = Duration::from_millis(10);

/// Attempts for an entity in one pass. They take up to 2.5 seconds.
pub const ERASING_ATTEMPTS_MAX: u32 = 8;
