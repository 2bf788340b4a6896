//! The limits of this crate, with their reasons.

use std::time::Duration;

use stentor_engine::Backoff;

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

/// Bytes of a group's id, of its name, and of the name of a member.
pub const GROUP_NAME_BYTES_MAX: usize = 256;
/// Bytes of one change of a group. It has to fit a frame between members.
pub const GROUP_CHANGE_BYTES_MAX: usize = 2 << 20;
/// Groups of one invitation.
pub const GROUPS_OF_INVITATION_MAX: usize = 50;
/// New members of a group whose accounts are read at a time.
pub const GROUP_ACCOUNTS_READ_AT_ONCE: usize = 32;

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

/// Logins that wait for one provider, or are being checked. Further ones are told to try again.
pub const PROVIDER_QUESTIONS_MAX: usize = 4_096;

/// While a provider is down, the token of a device works if that has logged in within this time.
pub const TRUSTED_IN_OUTAGE: Duration = Duration::from_secs(24 * 3_600);

/// Bytes of a provider's id for a person.
pub const PERSON_ID_BYTES_MAX: usize = 1_024;

/// Loaded accounts that are listed at once for a round of such checks.
pub const RECHECK_PAGE: usize = 2_000;

/// Accounts of one provider that are checked again at the same time.
pub const RECHECKED_AT_ONCE: usize = 16;

/// Calls in a row without an answer, after which such a round gives up.
pub const RECHECK_FAILURES_MAX: usize = 32;

/// If a service says no to at least so many people in a round, and yes to none, nobody is disabled.
pub const ALL_DISABLED_MIN: usize = 10;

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

/// Accounts or rooms that a walk through all has under way at a time.
pub const WALK_PAGE: usize = 100;

/// Attempts at one step of a walk. With their pauses, they last longer than a takeover.
pub const WALK_ATTEMPTS_MAX: u32 = 20;

/// The pause between them, and the longest rest between two pages.
pub const WALK_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Accounts and rooms that may fail before a walk gives up.
pub const WALK_FAILURES_MAX: u64 = 100;

/// The size of an announcement.
pub const ANNOUNCEMENT_BYTES_MAX: usize = 8_000;

/// The least time for an announcement to one account. Each stays loaded for a minute, so this bounds the memory.
pub const ANNOUNCEMENT_PAUSE: Duration = Duration::from_micros(500);

/// Messages of a spammer whose retraction one room announces.
pub const RETRACTIONS_MAX: u64 = 100;

/// The size of the banned addresses of one host, or of the whole server. Each change stores and sends all of them.
pub const RULES_BYTES_MAX: usize = 100_000;

/// Reports in a page. One can have some kilobytes.
pub const REPORTS_PAGE: u16 = 100;

/// Accounts or rooms whose size is counted at a time. Each has a portion of its messages in memory.
pub const MEASURED_AT_ONCE: usize = 20;

/// Accounts of a table that are created at a time. Logins wait behind the hashing of their passwords.
pub const CREATED_AT_ONCE: usize = 4;

/// Bad rows of such a table that are named.
pub const BAD_ROWS_MAX: usize = 1_000;

/// Stored domains of one server. Each takes some hundred bytes of every member's memory.
pub const STORED_DOMAINS_MAX: usize = 1_000_000;

/// Domains in one request, and in one change of the catalog. A domain has at most 1,023 bytes.
pub const DOMAINS_AT_ONCE_MAX: usize = 50;

const _: () = assert!(DOMAINS_AT_ONCE_MAX * 1_100 < INPUT_BYTES_MAX);

/// Records of the catalog of domains that are read at once.
pub const CATALOG_PAGE: u32 = 1_000;

/// The same for its changes.
pub const CATALOG_CHANGES_PAGE: u32 = 20;

/// The time limit for all members to learn of a new format level. It is longer than the others need to remove a dead
/// member.
pub const LEVEL_CHANGE_TIME: Duration = Duration::from_secs(12);

/// The least time between two questions for the format level, to the store or to a member.
pub const LEVEL_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The time limit for storing a change of domains, and again for all members to learn of it. It is longer than the
/// others need to remove a dead member.
pub const DOMAIN_CHANGE_TIME: Duration = Duration::from_secs(12);

/// The pause before such a change is tried again, or a member is asked again.
pub const DOMAIN_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The pause before a member continues a change of domains that had to wait.
pub const DOMAIN_WORK_PAUSE: Duration = Duration::from_secs(5);

/// How long a login to the console lasts: a working day.
pub const LOGIN_TIME: Duration = Duration::from_secs(12 * 3_600);

/// Expired logins that are deleted with each new one.
pub const EXPIRED_LOGINS_AT_ONCE: usize = 16;

/// The time between two samples for the overview's charts.
pub const HISTORY_STEP: Duration = Duration::from_secs(2);

/// Samples that a member keeps: five minutes. Longer histories are a job for Prometheus.
pub const HISTORY_STEPS: usize = 150;

/// Steps between two looks at certificates and disks.
pub const CONCERN_STEPS: usize = 3;

/// How long the overview waits for a member. It must stay live while one hangs.
pub const REPORT_TIME: Duration = Duration::from_secs(1);

/// A certificate with fewer days left needs attention, since its renewal has failed.
pub const CERTIFICATE_DAYS_MIN: i64 = 14;

/// A disk with a smaller free part needs attention, unless it has [`FREE_BYTES_ENOUGH`].
pub const FREE_PERCENT_MIN: u64 = 10;

/// See [`FREE_PERCENT_MIN`].
pub const FREE_BYTES_ENOUGH: u64 = 20_000_000_000;

/// The store needs attention if one commit in 100 takes longer. The alert for Prometheus has the same bound.
pub const COMMIT_SECONDS_MAX: f64 = 0.5;

/// Accounts, rooms, nodes or records of a removed domain that are listed at once.
pub const ERASED_PAGE: u32 = 128;

/// Entities of a removed domain that erase themselves at the same time.
pub const ERASING_MAX: usize = 32;

/// The pauses in which such an entity sends its mail.
pub const ERASING_PAUSES: Backoff = Backoff::from_millis(10, 1_280);

/// Attempts for an entity in one pass. They take up to 2.5 seconds.
pub const ERASING_ATTEMPTS_MAX: u32 = 8;

/// The format level from which the audit log is stored.
pub const AUDIT_LEVEL: u16 = 2;

/// How long an answer waits for an entry of the audit log that it can do without.
pub const AUDIT_PATIENCE: Duration = Duration::from_secs(1);

/// The longest detail or error in the audit log. A longer one ends with an ellipsis.
pub const AUDIT_TEXT_CHARS_MAX: usize = 1_000;

/// Tokens for the whole server, and those of one domain.
pub const TOKENS_MAX: usize = 1_000;

/// The longest name of a token. Each of its entries in the audit log has it.
pub const TOKEN_NAME_CHARS_MAX: usize = 100;

/// The longest time after which a token can expire.
pub const TOKEN_DAYS_MAX: u16 = 3_650;

/// Connections of the port for administration. Further ones are closed at once.
pub const HTTP_CONNECTIONS_MAX: usize = 256;

/// The same for one address, unless it is of loopback.
pub const HTTP_ADDRESS_CONNECTIONS_MAX: usize = 64;

/// The time limit for the TLS handshake, and for the head of the first request.
pub const HTTP_HEAD_TIME: Duration = Duration::from_secs(10);

/// The time limit for the body of a request. The largest takes so long at about two megabits a second.
pub const HTTP_BODY_TIME: Duration = Duration::from_secs(60);

/// How long a connection may stay without a request.
pub const HTTP_IDLE: Duration = Duration::from_secs(30);

/// The longest time from an answer to the next request, whatever the peer sends or reads meanwhile.
pub const HTTP_STALL: Duration = Duration::from_secs(60);

/// How long a connection may take to close.
pub const HTTP_LINGER: Duration = Duration::from_secs(1);

/// The pause after a connection could not be accepted. Most likely there are no descriptors left.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Operations of the API that run at the same time on one member, with those whose body is still arriving.
pub const API_RUNNING_MAX: usize = 128;

/// A sender may use the requests of so much time at once.
pub const API_BURST: Duration = Duration::from_secs(5);

/// Wrong tokens of one address. A token cannot be guessed, so this only protects the store.
pub const WRONG_TOKENS_PER_SECOND_MAX: u64 = 20;

/// Tokens, and addresses, whose rates are remembered.
pub const API_RATES_MAX: usize = 4_096;

/// The longest idempotency key.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// How long an idempotency key is remembered at least.
pub const RECEIPT_TIME: Duration = Duration::from_secs(24 * 3_600);

/// Receipts whose age is checked with each new one. So at most about one in so many is too old.
pub const RECEIPTS_SWEPT: u32 = 8;

/// Ad-hoc commands that run at the same time on one member.
pub const AD_HOC_RUNNING_MAX: usize = 32;

/// The text in the result of an ad-hoc command. Clients accept stanzas of this size.
pub const AD_HOC_RESULT_BYTES_MAX: usize = 60 << 10;
