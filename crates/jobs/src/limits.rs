//! The limits of this crate, with their reasons.

use std::time::Duration;

use stentor_engine::Backoff;

/// Entries of one page of a list.
pub const CONTROL_PAGE_ENTRIES_MAX: usize = 500;

/// Users whose sessions are read at once for a page.
pub const LOADED_USERS_PAGE_SIZE: usize = 500;

/// Accounts that one operation asks for their sessions or their presence at the same time. All operations in flight
/// share the requests that a member can track.
pub const CONCURRENT_SESSION_REQUESTS_MAX: usize = 32;

/// How long a request for sessions is retried at a member that refuses it, because it handles too many at once.
pub const BUSY_MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause before such a retry. The other requests only read memory.
pub const BUSY_MEMBER_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Bytes of a group's id, of its name, and of the name of a member.
pub const GROUP_NAME_BYTES_MAX: usize = 256;

/// Bytes of one change of a group. It has to fit a frame between members.
pub const GROUP_CHANGE_BYTES_MAX: usize = 2 << 20;

/// New members of a group whose accounts are read at a time.
pub const GROUP_ACCOUNT_READ_BATCH_SIZE: usize = 32;
/// Accounts that one change adds to a group of everybody. With the longest names, they fit [`GROUP_CHANGE_BYTES_MAX`].
pub(crate) const GROUP_ADDITION_BATCH_SIZE: usize = 1_000;
/// Domains whose groups the health check reads. Each costs a read of the store, and the check has a second.
pub(crate) const GROUP_HEALTH_DOMAINS_MAX: usize = 100;
/// Addresses that are tried for the room of a directory's new group. If all are taken, it has no room.
pub(crate) const GROUP_ROOMS_TRIED_MAX: usize = 100;

/// Log entries that an export, an erasure or a job reads at once.
pub(crate) const LOG_PAGE_SIZE: u32 = 200;

/// Items of a node that are read at once. Each may have 192 KiB.
pub(crate) const ITEM_PAGE_SIZE: u32 = 20;

/// Accounts that are told at once in which rooms and nodes they have written.
pub(crate) const CONCURRENT_AUTHORS_MAX: usize = 32;

/// The least time between two writes of the time for expiry to a database that may sleep.
pub(crate) const EXPIRY_TIME_SLEEP: Duration = Duration::from_secs(24 * 3_600);

/// How often each member advances its time for expiry, and reads the stored one.
pub(crate) const EXPIRY_TIME_INTERVAL: Duration = Duration::from_secs(15);

/// How far expiry follows the clock without a new round. It covers several intervals, so a right clock is never limited.
pub(crate) const EXPIRY_TIME_LEAD: Duration = Duration::from_secs(60);

/// How far the stored time for expiry may be off before it is written again. An idle server writes this often.
pub(crate) const EXPIRY_TIME_PRECISION: Duration = Duration::from_secs(600);

/// How many times faster than real time expiry catches up with the clock. A month of downtime takes about 30 hours, and
/// a clock that is a month ahead for a minute erases data that had 25 minutes left.
pub(crate) const EXPIRY_CATCH_UP_PACE: u64 = 24;

/// The longest gap at a start that counts as downtime. A longer one is more likely a wrong clock.
pub(crate) const DOWNTIME_MAX: Duration = Duration::from_secs(45 * 24 * 3_600);

/// The greatest leap of a running server's clock that needs no confirmation. It covers a wrong time zone, and a
/// machine that was suspended for a night.
pub(crate) const CLOCK_LEAP_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The time between two searches for deleted accounts whose time is over. A search without a result is one query.
pub(crate) const TRASH_INTERVAL: Duration = Duration::from_secs(600);

/// Deleted accounts that are erased at a time. Each may have a long archive.
pub(crate) const CONCURRENT_TRASH_ERASURES_MAX: usize = 8;

/// Logins that wait for one provider, or are being checked. Further ones are refused with a temporary error.
pub const PROVIDER_REQUESTS_MAX: usize = 4_096;

/// While a provider is down, the token of a device works if that has logged in within this time.
pub const OUTAGE_GRACE_PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// Bytes of a provider's id for a person.
pub const EXTERNAL_ID_BYTES_MAX: usize = 1_024;

/// Loaded accounts that are listed at once for a round that checks them with their provider.
pub const RECHECK_PAGE_SIZE: usize = 2_000;

/// How long the providers that are due together may share such a listing.
pub const RECHECK_LISTING_TTL: Duration = Duration::from_secs(1);

/// Accounts of one provider that are checked again at the same time.
pub const CONCURRENT_RECHECKS_MAX: usize = 16;

/// Consecutive calls without a response after which a recheck round gives up.
pub const RECHECK_FAILURES_MAX: usize = 32;

/// If a service rejects at least this many people in a round, and accepts none, nobody is disabled.
pub const ALL_DISABLED_MIN: usize = 10;

/// Accounts that one operation changes or reads at a time. Their writes share commits.
pub const CONCURRENT_ACCOUNT_CHANGES_MAX: usize = 32;

/// How long an operation waits until an account has learnt of a restricted group. After that, it fails. The change
/// may be queued behind those of thousands of other accounts.
pub const RESTRICTION_UPDATE_TIMEOUT: Duration = Duration::from_secs(60);

/// The polling interval while an account has not learnt of a change of its groups.
pub(crate) const GROUP_UPDATE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The people that a list of people can disable unquestioned, whatever their share. In a small domain, a few people are a
/// large share.
pub(crate) const ORDINARY_LEAVERS_MIN: usize = 10;

/// Accounts or rooms that a walk through all of them has in flight at a time.
pub const WALK_PAGE_SIZE: usize = 100;

/// Attempts at one step of a walk. With their pauses, they last longer than a takeover.
pub const WALK_ATTEMPTS_MAX: u32 = 20;

/// The pause between the attempts at one step of a walk, and the longest pause between two pages.
pub const WALK_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Accounts and rooms that may fail before a walk gives up.
pub const WALK_FAILURES_MAX: u64 = 100;

/// The size of the banned addresses of one host, or of the whole server. Each change stores and sends all of them.
pub const RULES_BYTES_MAX: usize = 100_000;

/// Stored domains of one server. Each takes some hundred bytes of every member's memory.
pub const STORED_DOMAINS_MAX: usize = 1_000_000;

/// Domains in one request, and in one change of the catalog. A domain has at most 1,023 bytes.
pub const DOMAINS_PER_CHANGE_MAX: usize = 50;

/// Records of the catalog of domains that are read at once.
pub const CATALOG_PAGE_SIZE: u32 = 1_000;

/// Changes in the log of the catalog of domains that are read at once.
pub const CATALOG_CHANGES_PAGE_SIZE: u32 = 20;

/// The time limit for storing a change of domains, and again for all members to learn of it. It is longer than the
/// others need to remove a dead member.
pub const DOMAIN_CHANGE_TIMEOUT: Duration = Duration::from_secs(12);

/// The pause before a change of domains, or a request to a member about it, is retried.
pub const DOMAIN_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The pause before a member continues a change of domains that had to wait.
pub const DOMAIN_WORK_DELAY: Duration = Duration::from_secs(5);

/// Accounts, rooms, nodes or records of a removed domain that are listed at once.
pub const ERASE_PAGE_SIZE: u32 = 128;

/// Entities of a removed domain that erase themselves at the same time.
pub const CONCURRENT_ERASURES_MAX: usize = 32;

/// The pauses in which an entity of a removed domain sends its reliable messages.
pub const ERASE_BACKOFF: Backoff = Backoff::from_millis(10, 1_280);

/// Attempts for an entity in one pass. They take up to 2.5 seconds.
pub const ERASE_ATTEMPTS_MAX: u32 = 8;

/// The time between two searches for owners of old messages. With nothing due, a search reads no row.
pub const RETENTION_INTERVAL: Duration = Duration::from_secs(3_600);

/// Accounts and rooms that remove old messages at the same time. With a pause of `EXPIRY_DELAY` after each, a member
/// visits up to 17 million a day, and keeps at most 12,000 loaded for it.
pub const CONCURRENT_EXPIRIES_MAX: usize = 8;

/// The pause after each account or room has removed its old messages. See [`CONCURRENT_EXPIRIES_MAX`].
pub const EXPIRY_DELAY: Duration = Duration::from_millis(40);

/// How often expired files are removed.
pub const UPLOAD_CLEANUP_INTERVAL: Duration = Duration::from_secs(3_600);

/// How soon the removal of expired files is retried after a failure. Members also report to each other this often how
/// much they have stored.
pub const UPLOAD_CLEANUP_SHORT_INTERVAL: Duration = Duration::from_secs(300);

/// Entries of all block lists together. Each change stores and sends all of them, with 21 bytes each.
pub const BLOCK_LIST_ENTRIES_MAX: usize = 100_000;
/// Items of a block list that one request asks for.
pub(crate) const BLOCK_LIST_PAGE_SIZE: usize = 500;
/// The timeout for the response to a block list request.
pub(crate) const BLOCK_LIST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause after a fetch that has failed.
pub(crate) const BLOCK_LIST_RETRY_DELAY: Duration = Duration::from_secs(60);
/// The interval for checking whether a list is due, and whether this member is in charge.
pub(crate) const BLOCK_LIST_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The time between two comparisons with the other members. A reload starts one at once.
pub(crate) const MEMBER_COMPARISON_INTERVAL: Duration = Duration::from_secs(6);

/// The offset between two members' clocks that gets no alert. Synchronised clocks are far closer, and the codes of a
/// second factor change every 30 seconds.
pub(crate) const CLOCK_OFFSET_MAX: Duration = Duration::from_secs(10);

/// The offset between two members' clocks from which the alert is urgent: the condition in `docs/promise.md`.
pub(crate) const CLOCK_OFFSET_URGENT: Duration = Duration::from_secs(300);

/// Domains, servers or settings that one alert names.
pub const ALERT_NAMES_MAX: usize = 5;

/// How long a health check may take. The console's first page must stay live while the store hangs.
pub const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
