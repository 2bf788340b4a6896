//! The limits of this crate, with their reasons.

use std::time::Duration;

/// Bytes of one Lua value, Erlang term or XML element. The largest are rosters and rooms, which are one value each.
pub(crate) const VALUE_BYTES_MAX: usize = 16 << 20;
/// Values within one value. Each takes some dozen bytes of memory, however short its text is.
pub(crate) const VALUES_MAX: usize = 2_000_000;
/// Values that are nested in each other. A stanza may have 80 levels, each of which is two levels in Erlang.
pub(crate) const DEPTH_MAX: usize = 200;
/// Files that include each other (XEP-0227 5.1 needs three).
pub(crate) const INCLUDES_MAX: usize = 8;

/// Bytes of one record as JSON. Prosody and ejabberd accept stanzas of 512 KiB, unless their operator allows more.
pub(crate) const PIECE_BYTES_MAX: usize = 2 << 20;
/// Records of one batch. A batch is one commit, during which its entity does nothing else.
pub(crate) const BATCH_PIECES_MAX: usize = 250;
/// Bytes at which a batch takes no further record.
pub(crate) const BATCH_BYTES: usize = 256 << 10;
/// Bytes at which a row of the spool takes no further message.
pub(crate) const SPOOL_ROW_BYTES: usize = 64 << 10;

/// Members of a group that are each other's contacts. The cost grows with the square. The server has the same limit.
pub(crate) const GROUP_CONTACTS_MAX: usize = 500;
/// Members of a group, as in the server.
pub(crate) const GROUP_MEMBERS_MAX: usize = 10_000;
/// Bytes of a group's id and name, and of the name of a member, as in the server.
pub(crate) const GROUP_NAME_BYTES_MAX: usize = 256;
/// Names that the report keeps for one reason. It counts all.
pub(crate) const NAMES_MAX: usize = 1_000;
/// Reasons in the report. Some have a name from the source in their text.
pub(crate) const REASONS_MAX: usize = 500;

/// Milliseconds before an owner's last message from which a second run reads again. Servers store messages a little out
/// of the order of their times.
pub(crate) const OVERLAP_MILLIS: u64 = 5 * 60_000;
/// Rounds of PBKDF2 for the digest of a clear password. The server stores it, so it must be as hard to reverse as keys.
pub(crate) const PASSWORD_ROUNDS: u32 = 4_096;
/// Owners whose newer messages one statement selects. SQLite allows 500.
pub(crate) const SELECTS_MAX: usize = 200;
/// Files of Prosody's folder whose names wait in memory to be read.
pub(crate) const FILES_LISTED_MAX: usize = 4_000;
/// Bytes of files whose values pass from the thread that parses them at once. Up to four such batches exist.
pub(crate) const PARSER_BATCH_BYTES: usize = 128 << 10;
/// The age from which the time of a file shows each further change. Some file systems count in steps of two seconds.
pub(crate) const STABLE_FILE_AGE: Duration = Duration::from_secs(3);

/// The number of sources whose combinations a run recognises as the sources of earlier runs. Each doubles the work.
pub(crate) const COMBINED_SOURCES_MAX: usize = 6;

/// Different beginnings of the links of imported files that the report names. A server has had one or two.
pub(crate) const LINK_ORIGINS_MAX: usize = 16;
/// The scheme, host and port of such a link. A name in DNS has at most 253 bytes.
pub(crate) const LINK_ORIGIN_BYTES_MAX: usize = 270;
