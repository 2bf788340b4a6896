//! The limits of this crate, with their reasons.

use std::time::Duration;

/// Concurrent connections: some probes and scrapers, each with a few. A further one evicts one of them.
pub const CONNECTIONS_MAX: usize = 64;

/// Concurrent connections for ACME challenges. A CA connects from a few hosts, but everybody can reach the port.
pub const CHALLENGE_CONNECTIONS_MAX: usize = 256;

/// Connections that wait to be accepted. The caller opens the listeners with this backlog.
pub const BACKLOG: i32 = 64;

/// The longest time from the connection, or from the last response, to the complete head of a request.
pub const REQUEST_HEAD_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection may stay without a request. This is longer than the usual interval between two scrapes.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the rest of the server may take to respond. After that, the server counts as not ready.
pub const SOURCE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection may take to close.
pub const LINGER_TIMEOUT: Duration = Duration::from_secs(1);

/// Connections of the public port that are queued for its thread. Each already counts towards the port's connection
/// limit, so this must not be the lower limit when many clients reconnect at once.
pub const PUBLIC_QUEUE_MAX: usize = 1 << 20;

/// How long a connection of the public port may stay without a byte in either direction. BOSH responds within 50
/// seconds.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of a BOSH request: the largest stanza, and the elements around it.
pub const BOSH_BYTES_MAX: usize = 320 * 1024;

/// Bytes of the form of an invitation: the longest name, and the longest password twice, all percent-encoded.
pub const FORM_BYTES_MAX: usize = 32 * 1024;

/// The longest time from the head of a request to the end of its form.
pub const FORM_TIMEOUT: Duration = Duration::from_secs(15);

/// After a full scan of the uploaded files, the next one is delayed by an hour for each this many files, up to
/// `FULL_SCAN_INTERVAL_MAX`.
pub const FULL_SCAN_FILES_PER_HOUR: u64 = 1_000;

/// The longest interval between two full scans of the uploaded files. See [`FULL_SCAN_FILES_PER_HOUR`].
pub const FULL_SCAN_INTERVAL_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// How often the free space of the disk is measured, and the access key of a bucket is read again.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The free space that uploads leave on their disk by default. The store needs it for its journal and to compact its
/// tables.
pub const RESERVE_BYTES: u64 = 1 << 30;

/// A small disk keeps one part in this many free, instead of [`RESERVE_BYTES`].
pub const RESERVE_DIVISOR: u64 = 4;

/// Removed accounts that are queued for the deletion of their files. The next cleanup finds the files of any others.
pub const REMOVED_ACCOUNTS_MAX: usize = 10_000;

/// Admin jobs on the uploaded files that run concurrently. The same number can be queued.
pub const FILE_JOBS_MAX: usize = 16;

/// Domains whose expiry notes are searched for the owner of a file. With more, listing all files is faster.
pub const OWNER_DOMAINS_MAX: usize = 32;

/// The time without a byte after which an incomplete upload is removed. Only a process that died leaves one behind.
pub const INCOMPLETE_UPLOAD_TTL: Duration = Duration::from_secs(3_600);

/// The longest time that an S3 server may take to respond, to accept the next bytes, or to send some.
pub const BUCKET_TIMEOUT: Duration = Duration::from_secs(10);

/// The delays before a failed request to an S3 server is retried. Amazon describes occasional 500 and 503 responses as
/// normal.
pub const BUCKET_RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// How long after an upload another attempt with its slot can still end. The slot has to be valid only at its start.
pub const SPENT_SLOT_TTL: Duration = Duration::from_secs(3_600);

/// How long a failed upload is reported, unless another one succeeds.
pub const UPLOAD_FAILURE_TTL: Duration = Duration::from_secs(3_600);

/// Bytes of an upload that stay in memory, so that they can be sent to the S3 server again.
pub const BUCKET_COPY_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Bytes that all uploads together keep in memory, so that they can be sent to the S3 server again.
pub const BUCKET_COPIES_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Bytes of an upload's in-memory copy that are sent at a time.
pub const REPLAY_CHUNK_BYTES: usize = 64 * 1024;

/// Bytes of an S3 server's response, apart from files. A page of a list has at most 1,000 names of 1,024 bytes.
pub const BUCKET_RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;
