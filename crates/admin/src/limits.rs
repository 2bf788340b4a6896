//! The limits of this crate, with their reasons.

use std::time::Duration;

pub use stentor_jobs::limits::{
    CONCURRENT_ACCOUNT_CHANGES_MAX, CONCURRENT_SESSION_REQUESTS_MAX, CONTROL_PAGE_ENTRIES_MAX,
    DOMAIN_RETRY_DELAY, DOMAINS_PER_CHANGE_MAX, LOADED_USERS_PAGE_SIZE, RESTRICTION_UPDATE_TIMEOUT,
    WALK_ATTEMPTS_MAX, WALK_PAGE_SIZE, WALK_RETRY_DELAY,
};

/// Connections at the same time. An import uses most of them, so that each commit has many owners. More wait in the
/// listener's backlog.
pub const CONTROL_CONNECTIONS_MAX: usize = 60;

/// The largest input of an operation. It has an address (3,071 bytes), and a password or a path (4,096). An escape takes six bytes
/// for one at worst.
pub const INPUT_BYTES_MAX: usize = 64 << 10;

/// The largest input of an operation that holds a file, such as a list of a hundred thousand accounts.
pub const LARGE_INPUT_BYTES_MAX: usize = 16 << 20;

/// Values of one input. The longest list is that of a group's members.
pub const INPUT_VALUES_MAX: usize = 2 * stentor_entity_core::groups::MEMBERS_MAX;

/// Levels of an input: an object, and lists in it.
pub const INPUT_DEPTH_MAX: usize = 2;

/// Rows of a table of accounts.
pub const TABLE_ROWS_MAX: usize = 250_000;

/// The longest line of a request on the control socket: an input, and what is around it.
pub const CONTROL_REQUEST_BYTES_MAX: usize = LARGE_INPUT_BYTES_MAX + 1_024;

/// The time before the first report of an operation's progress, and between two reports.
pub const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The longest reply is a page of sessions.
pub const CONTROL_REPLY_BYTES_MAX: usize = 4 << 20;

/// Accounts whose presence one call returns: a long list of friends, or a guild.
pub const PRESENCE_ACCOUNTS_MAX: usize = 1_000;

/// The JSON after which a page of sessions with their presence ends, so that it fits a reply.
pub const PRESENCE_PAGE_BYTES_MAX: usize = CONTROL_REPLY_BYTES_MAX / 4 * 3;

/// Ids that are tried for a new group that has only a name. Each costs two reads of the store.
pub const GROUP_IDS_TRIED_MAX: usize = 100;

/// Groups of one invitation.
pub const INVITATION_GROUPS_MAX: usize = 50;

/// Characters of an invitation's note.
pub const INVITATION_NOTE_CHARS_MAX: usize = 200;

/// Bytes of messages at which a page of an archive ends. One stanza has at most 256 KiB, unless `stanza_bytes_max` is
/// greater.
pub const ARCHIVE_PAGE_BYTES: usize = 1 << 20;

/// Bytes of an account's data in one response of `user.export`. The server holds it in memory about three times.
pub const EXPORT_BYTES_MAX: usize = 64 << 20;

/// Exports of account data that one member prepares at a time.
pub const CONCURRENT_EXPORTS_MAX: usize = 2;

/// Archives of exports that one member sends at a time. Each holds a thread and a temporary file.
pub const CONCURRENT_DOWNLOADS_MAX: usize = 32;

/// Bytes of an archive that are passed to its response at a time.
pub const DOWNLOAD_CHUNK_BYTES: usize = 64 << 10;

/// Bytes of an uploaded file's name in an export. With its id, it stays below the limits of file systems.
pub const EXPORTED_NAME_BYTES_MAX: usize = 100;

/// The time limit for the next request, and for writing a reply.
pub const CONTROL_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit for a request that reads or writes a few records.
pub const CONTROL_SHORT_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit for a request whose work grows with the store, or that waits for sessions to end.
pub const CONTROL_LONG_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);

/// How long the reader of a backup may read nothing. With sled, all writes wait meanwhile.
pub const BACKUP_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The time between two readings of the folder of backups. A backup starts at most this long after it is due.
pub const BACKUP_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The pause after a scheduled backup has failed. Each attempt may read the whole store.
pub const BACKUP_RETRY_DELAY: Duration = Duration::from_secs(3_600);

/// The time that a scheduled backup may take before it counts as overdue.
pub const BACKUP_GRACE: Duration = Duration::from_secs(2 * 3_600);

/// The files that a backup leaves possible on its disk. A disk without inodes is full too.
pub const BACKUP_RESERVE_INODES: u64 = 1_000;

/// The description of a backup has some hundred bytes. A larger file in its place is not read to its end.
pub const BACKUP_MANIFEST_BYTES_MAX: u64 = 64 << 10;

/// How long open replies may take after the server has stopped.
pub const CONTROL_LINGER_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest full address has 3,071 bytes (RFC 7622 3.1), or twice as many if each is escaped. 256 bytes are enough
/// for the rest of an entry.
const _: () = assert!(CONTROL_PAGE_ENTRIES_MAX * (2 * 3_071 + 256) < CONTROL_REPLY_BYTES_MAX);

const _: () = assert!(6 * (3_071 + 4_096) + 256 < INPUT_BYTES_MAX);

/// How long a command waits until the server has stopped. In this time, sessions end, and a member moves its
/// accounts.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(600);

/// The polling interval while waiting for a connection to another server that an operator has requested.
pub const PEER_CONNECT_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The timeout for a connection that an operator has requested. An attempt ends after a minute in any case.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(65);

/// How long an operation waits for the accounts and the scripts to accept new subscriptions.
pub const SUBSCRIPTION_WAIT: Duration = Duration::from_secs(5);
/// The first pause before it asks the room again. The pause doubles up to [`SUBSCRIPTION_POLL_INTERVAL_MAX`].
pub const SUBSCRIPTION_POLL_INTERVAL_MIN: Duration = Duration::from_millis(2);
/// The longest such pause.
pub const SUBSCRIPTION_POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// Profiles that are read at a time for the nicknames of a room's members.
pub const CONCURRENT_PROFILE_READS_MAX: usize = 32;

/// The days that a mute can last. The journal of revocations keeps it for no longer.
pub const MUTE_DAYS_MAX: u64 = 365;
const _: () = assert!(MUTE_DAYS_MAX * 86_400 < REVOCATION_EXPIRY.as_secs());

/// The size of a mute's reason, which each error repeats.
pub const MUTE_REASON_BYTES_MAX: usize = 500;

/// The entries of ended mutes that a change of a mute removes from their index. It adds at most one.
pub const ENDED_MUTES_REMOVED_MAX: usize = 16;

/// The size of an announcement.
pub const ANNOUNCEMENT_BYTES_MAX: usize = 8_000;

/// The least time for an announcement to one account. Each stays loaded for a minute, so this bounds the memory.
pub const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_micros(500);

/// Entries of an archive that are read at once.
pub const ARCHIVE_BATCH_SIZE: u32 = 100;

/// The difference between the clocks of members that the search for a message's id expects.
pub const CLOCK_DIFFERENCE_USUAL_MILLISECONDS: u64 = 1_000;

/// The largest difference between the clocks of members that the delivery guarantee allows.
pub const CLOCK_DIFFERENCE_MAX_MILLISECONDS: u64 = 5 * 60_000;

/// The time after `message.send` in which an operation waits for the message, instead of reporting it as unknown.
pub const MESSAGE_ARRIVAL_MILLISECONDS: u64 = 2_000;

/// The pause between two searches for a message that may still be on its way.
pub const MESSAGE_ARRIVAL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a full queue is reported after it has last refused a message.
pub const FULL_QUEUE_ALERT_TTL: Duration = Duration::from_secs(3_600);

/// Full queues that one member remembers. The alert names only a few.
pub const FULL_QUEUES_MAX: usize = 1_000;

/// Messages whose retraction one room announces for one ban.
pub const RETRACTIONS_MAX: u64 = 100;

/// Banned addresses that are looked up one by one in each account and room. With more, reading whom it knows is cheaper.
pub const SENDER_PROBES_MAX: usize = 4;

/// Clean-ups that wait. Beyond that, a ban or an erasure searches by itself, which slows its caller down.
pub const CLEANUPS_MAX: usize = 250;

/// Bytes of the addresses in one ban. One record has them all, and a selection of usual addresses fits.
pub const CLEANUP_BYTES_MAX: usize = 1 << 20;

/// The time after which the job finds a clean-up whose announcement it has missed. A search without a result is one query.
pub const CLEANUP_INTERVAL: Duration = Duration::from_secs(600);

/// The time after which a member notices that it has taken the job of the clean-ups over.
pub const CLEANUP_STANDBY_INTERVAL: Duration = Duration::from_secs(15);

/// The pause before a clean-up that has failed searches again.
pub const CLEANUP_RETRY_DELAY: Duration = Duration::from_secs(300);

/// Entries at the end of a room's log that are searched for messages outside the archive. A room without an archive
/// keeps 1,000 messages and its history.
pub const UNARCHIVED_ENTRIES_MAX: usize = 2_000;

/// Rooms of a banned or erased person that are looked up one by one in each account's log. With more, reading the log is cheaper.
pub const ROOM_LOOKUPS_MAX: usize = 32;

/// Items of a node in a page, unless the caller asks for another number.
pub const NODE_ITEMS_DEFAULT: usize = 50;

/// Reports in a page. One can have some kilobytes.
pub const REPORTS_PAGE_SIZE: u16 = 100;

/// Accounts or rooms whose size is counted at a time. Each has a batch of its messages in memory.
pub const CONCURRENT_MEASUREMENTS_MAX: usize = 20;

/// Accounts of a table that are created at a time. Logins wait behind the hashing of their passwords.
pub const CONCURRENT_CREATIONS_MAX: usize = 4;

/// Bytes of the reason for which several accounts are disabled. Each of them stores it.
pub const BATCH_REASON_BYTES_MAX: usize = 2_000;

/// Accounts that one selection returns. They fit the input of the operation that changes them.
pub const SELECTED_ACCOUNTS_MAX: usize = 15_000;

const _: () = assert!(SELECTED_ACCOUNTS_MAX < INPUT_VALUES_MAX);

/// How long an operation waits until an account has learnt of its new groups. After that, it responds anyway.
pub const GROUP_UPDATE_TIMEOUT: Duration = Duration::from_secs(3);

/// The share of the enabled people that a spreadsheet can disable without a warning.
pub const SHEET_MISSING_QUIET_PERCENT_MAX: usize = 20;

/// For how long the same chain of moves between groups counts as a retry.
pub const GROUP_MOVES_RETRY_WINDOW: Duration = Duration::from_secs(24 * 3_600);

/// Groups of a domain among which a table's group is looked up by its name.
pub const TABLE_GROUPS_MAX: usize = 10_000;

/// Parts of an existing group's name, between commas or semicolons, up to which a table's cell can have that name.
pub const GROUP_NAME_PARTS_MAX: usize = 8;

/// Accounts of a domain, and rows of a file, up to which a spreadsheet can be the list of people. The list is held in
/// memory, and a preview of ordinary names fits into one reply.
pub const SHEET_PEOPLE_MAX: usize = 20_000;

/// Invitations, names or accounts that the import of a table changes at a time. Their writes share commits.
pub const CONCURRENT_SHEET_CHANGES_MAX: usize = 32;

/// Bad rows of a table of accounts that are reported individually.
pub const BAD_ROWS_MAX: usize = 1_000;

const _: () = assert!(DOMAINS_PER_CHANGE_MAX * 1_100 < INPUT_BYTES_MAX);

/// The time limit for all members to learn of a new format level. It is longer than the others need to remove a dead
/// member.
pub const LEVEL_CHANGE_TIMEOUT: Duration = Duration::from_secs(12);

/// The least time between two requests for the format level, to the store or to a member.
pub const LEVEL_RETRY_DELAY: Duration = Duration::from_secs(1);

/// For how long only the new release has to run before an upgrade finishes by itself. An operator has seen each day of
/// the week by then.
pub const UPGRADE_FINISH_DELAY: Duration = Duration::from_secs(7 * 24 * 3_600);

/// How often a member checks whether an unfinished upgrade is due, and looks for older members. It reads only memory.
pub const UPGRADE_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// How often a member checks whether old data has to be converted. Once it is, that reads only memory.
pub const CONVERSION_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a failed conversion, which then begins anew.
pub const CONVERSION_RETRY_DELAY: Duration = Duration::from_secs(600);

/// How long a login to the console lasts: a working day.
pub const LOGIN_TTL: Duration = Duration::from_secs(12 * 3_600);

/// How long a login to the page of an account lasts. People also use it on computers that they share.
pub const OWNER_LOGIN_TTL: Duration = Duration::from_secs(3_600);

/// How long the server knows that a form was carried out. After that, no login of its page is valid any more.
pub const FORM_RECEIPT_TTL: Duration = LOGIN_TTL;

/// How long the response to a form is repeated. It outlasts a lost connection, but may show a secret.
pub const FORM_RESPONSE_TTL: Duration = Duration::from_secs(600);

/// Compressed bytes of a response that is kept to repeat it. A page with the largest logo and picture fits.
pub const FORM_RESPONSE_BYTES_MAX: usize = 256 << 10;

/// How long a repeated form waits for the first one. Proxies give up after a minute.
pub const FORM_WAIT_TIMEOUT: Duration = Duration::from_secs(45);

/// How often a repeated form reads whether the first one has ended.
pub const FORM_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Forms per second from one network address. Each costs two commits, also without a login. A class behind one
/// address stays within the burst.
pub const FORMS_PER_SECOND_MAX: u64 = 50;

/// Expired records of forms that are deleted with each new form, which adds at most two.
pub const EXPIRED_FORMS_BATCH_SIZE: usize = 64;

/// Requests per second of one account to its account page.
pub const OWNER_REQUESTS_PER_SECOND_MAX: u64 = 10;

/// Wrong codes of a second factor in a row, after which the next one must wait.
pub const WRONG_CODES_MAX: u32 = 5;

/// The delay after too many wrong codes. It doubles with each further wrong code, up to about 17 hours.
pub const WRONG_CODE_DELAY: Duration = Duration::from_secs(60);

/// The recovery codes that an account gets with its second factor.
pub const RECOVERY_CODE_COUNT: usize = 10;

/// How often a transfer through the file proxy checks that its account still has access. Each check reads the store.
pub const TRANSFER_ACCESS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Expired logins that are deleted with each new one.
pub const EXPIRED_LOGINS_BATCH_SIZE: usize = 16;

/// The time between two samples for the overview's charts.
pub const SAMPLE_INTERVAL: Duration = stentor_runtime::limits::TICK_INTERVAL;

/// Samples that a member keeps: five minutes. Longer histories are a job for Prometheus.
pub const SAMPLES_MAX: usize = 150;

/// Samples between two checks of certificates and disks.
pub const SAMPLES_PER_ALERT_CHECK: usize = 3;

/// How long the metrics reuse the alerts about the store. Prometheus asks each member all the time, and these checks
/// read the store.
pub const METRICS_STORE_ALERTS_TTL: Duration = Duration::from_secs(60);

/// How long the overview waits for a member. It must stay live while one hangs.
pub const MEMBER_REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the overview and the health check wait for the records of members. Both go on with the last ones then.
pub const MEMBER_RECORDS_TIMEOUT: Duration = Duration::from_millis(500);

/// The pause before the records of members are written again after a failure.
pub const MEMBER_RECORDS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The records of members that one query reads.
pub const MEMBER_RECORDS_PAGE_SIZE: usize = 256;

/// How long the record of a dismissed member stays at least. It must outlast the history of the overview's charts.
pub const DISMISSED_MEMBER_TTL: Duration = Duration::from_secs(3_600);

/// A disk with a smaller free part needs attention, unless it has [`FREE_BYTES_ENOUGH`].
pub const FREE_PERCENT_MIN: u64 = 10;

/// A disk with this much free space needs no attention, even if that is less than [`FREE_PERCENT_MIN`].
pub const FREE_BYTES_ENOUGH: u64 = 20_000_000_000;

/// The age of the oldest unfinished write from which the server has stalled. It is longer than a takeover in a cluster,
/// and leaves time to report an outage within 15 seconds. The alert for Prometheus has the same bound.
pub const WRITE_AGE_MAX: Duration = Duration::from_secs(10);

/// The samples in which the alerts about the load look for a cause: 16 seconds. So the usual scrape every 15 seconds sees
/// each cause, and an alert ends soon after it. The counters and the log have the history.
pub const LOAD_ALERT_SAMPLES: usize = 8;

/// The store needs attention if one commit in 100 takes longer. The alert for Prometheus has the same bound.
pub const COMMIT_SECONDS_MAX: f64 = 0.5;

/// The revocations that may wait for the store. That is more than the accounts of one spreadsheet or one sync.
pub const REVOCATIONS_WAITING_MAX: usize = 200_000;

/// The journal of revocations is compacted when it has doubled, but not before it has got this many entries.
pub const REVOCATIONS_APPENDED_MIN: usize = 1_000;

/// How long the journal keeps a removed device, a ban from a room, a mute and a deleted file. Few restore an older backup.
pub const REVOCATION_EXPIRY: Duration = Duration::from_hours(366 * 24);

/// How often a member copies the other members' revocations. It also does that when it stops.
pub const REVOCATIONS_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// The pause after a revocation could not be recorded, or an erasure could not be repeated.
pub const REVOCATION_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The pause after a failure of the replay that the ports wait for.
pub const REPLAY_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The accounts, rooms or nodes whose pages an export reads at once. Each page is in memory meanwhile.
pub const EXPORT_BATCH_SIZE: usize = 16;

/// The JSON of the pages in one reply of an export, unless it has only one. Escaping can double it.
pub const EXPORT_BATCH_BYTES_MAX: usize = CONTROL_REPLY_BYTES_MAX / 3;

/// The longest period in which `user count` counts the active accounts. The census forgets earlier logins.
pub const ACTIVITY_DAYS_MAX: u64 = 30;

/// How long a response waits for an optional write to the audit log, or to the journal of revocations.
pub const AUDIT_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// The audit entries that are indexed in one write. A search for a person scans up to twice as many of the newest.
pub const AUDIT_INDEX_BATCH_SIZE: u64 = 100;

/// The different routine calls of one day whose repetitions a member recognises, in about 10 MB. Each further call gets
/// an entry in the audit log.
pub const AUDITED_CALLS_MAX: usize = 900_000;

/// The addresses that one list in an audit entry names, so that the entry stays short. The others are counted.
pub const AUDIT_ADDRESSES_MAX: usize = 20;

/// The longest detail or error in the audit log. A longer one ends with an ellipsis.
pub const AUDIT_TEXT_CHARS_MAX: usize = 1_000;

/// Tokens for the whole server, and those of one domain.
pub const TOKENS_MAX: usize = 1_000;

/// The longest name of a token. Each of its entries in the audit log has it.
pub const TOKEN_NAME_CHARS_MAX: usize = 100;

/// The longest time after which a token can expire.
pub const TOKEN_DAYS_MAX: u16 = 3_650;

/// Connections of the port for administration. A further one evicts one that has no request in progress.
pub const HTTP_CONNECTIONS_MAX: usize = 256;

/// Connections to the port for administration from one address, unless it is a loopback address.
pub const HTTP_ADDRESS_CONNECTIONS_MAX: usize = 64;

/// The time limit for the TLS handshake, and for the head of the first request.
pub const HTTP_HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// The time limit for the body of a request. The largest takes so long at about two megabits a second.
pub const HTTP_BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a connection may stay without a request.
pub const HTTP_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest time from a response to the next request, whatever the peer sends or reads meanwhile.
pub const HTTP_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a connection may take to close.
pub const HTTP_LINGER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause after a connection could not be accepted. Most likely there are no descriptors left.
pub const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Calls from the network that run at the same time on one member, with those whose body is still arriving. One caller
/// gets at most half of them.
pub const CONCURRENT_CALLS_MAX: usize = 256;

/// Concurrent calls with a large body on one member. Each can take several times its size in memory.
pub const CONCURRENT_LARGE_CALLS_MAX: usize = 3;

/// A body with more bytes is large.
pub const SMALL_BODY_BYTES_MAX: usize = 512 << 10;

/// Logins that one caller from the network may try with `check login`.
pub const LOGIN_CHECKS_PER_SECOND_MAX: u64 = 2;

/// The burst size: a sender may use the request allowance of this much time at once.
pub const API_BURST_WINDOW: Duration = Duration::from_secs(5);

/// Wrong tokens of one address. A token cannot be guessed, so this only protects the store.
pub const WRONG_TOKENS_PER_SECOND_MAX: u64 = 20;

/// Tokens, domains and addresses whose rates are remembered.
pub const API_RATES_MAX: usize = 4_096;

/// The longest idempotency key.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// How long an idempotency key is remembered at least.
pub const RECEIPT_TTL: Duration = Duration::from_secs(24 * 3_600);

/// Receipts whose age is checked with each new one. So at most about one in this many has expired.
pub const RECEIPT_SWEEP_BATCH_SIZE: u32 = 8;

/// Ad-hoc commands whose sender's role is looked up at the same time on one member.
pub const AD_HOC_ROLE_LOOKUPS_MAX: usize = 32;

/// The text in the result of an ad-hoc command. Clients accept stanzas of this size.
pub const AD_HOC_RESULT_BYTES_MAX: usize = 60 << 10;

/// Bytes of a term in the index of names. A longer search word is looked up by its beginning.
pub const NAME_TERM_BYTES_MAX: usize = 12;

/// Terms of one account in the index of names. Ordinary names have about 20, so only an odd one loses some.
pub const NAME_TERMS_MAX: usize = 200;

/// Index records that a search reads for each spelling of its text. This bounds its cost.
pub const NAME_CANDIDATES_MAX: usize = 1_000;

/// Accounts that a search returns.
pub const SEARCH_RESULTS_MAX: usize = 50;

/// Characters of a search text.
pub const SEARCH_CHARS_MAX: usize = 200;

/// Accounts that wait to be indexed on one member. After more, all accounts are checked.
pub const NAME_QUEUE_MAX: usize = 10_000;

/// Accounts whose index records are written together.
pub const NAME_INDEX_BATCH_SIZE: usize = 16;

/// The pause between two rounds of indexing, in which further changes are collected.
pub const NAME_INDEX_DELAY: Duration = Duration::from_millis(200);

/// The time after which an idle member looks whether the index of names is due for its check.
pub const NAME_INDEX_POLL_INTERVAL: Duration = Duration::from_secs(600);

/// The time between two checks of the whole index of names.
pub const NAME_INDEX_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

/// How long the first search waits for the index of names. That is enough to build it for a small server.
pub const NAME_INDEX_BUILD_WAIT: Duration = Duration::from_secs(2);
