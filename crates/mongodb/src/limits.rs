//! The limits of the store in MongoDB.

use std::time::Duration;
use stentor_engine::Backoff;

/// The size of a value in bytes. A document has at most 16 MiB, with its key.
pub const VALUE_BYTES_MAX: usize = 15 * 1024 * 1024;
/// The bytes of statements at which a command takes no further one. A command is a document too.
pub(crate) const COMMAND_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Statements in one command. MongoDB takes 100,000.
pub(crate) const COMMAND_STATEMENTS_MAX: usize = 10_000;
/// Keys in one filter. The longest ones fill a quarter of a document.
pub(crate) const FILTER_KEYS_MAX: usize = 256;
/// Ranges in one filter. The database has a cursor for each.
pub(crate) const FILTER_RANGES_MAX: usize = 64;
/// Reads that one lane or reader has in flight at the same time. Each takes a connection.
pub(crate) const CONCURRENT_READS_MAX: usize = 8;
/// Connections to each router. Lanes and readers never take so many, so a lease never waits for one.
pub(crate) const CONNECTIONS_MAX: u32 = 4_096;
/// Documents that an export reads at once.
pub(crate) const EXPORT_ROWS_MAX: i64 = 4_096;
/// The minimum number of owners whose heads a server caches. It caches up to twice as many, in about 50 MB.
pub(crate) const HEAD_CACHE_SIZE: usize = 100_000;
/// The maximum number of shards for which a batch has room. With more, its part on each is smaller.
pub(crate) const BATCH_SHARDS_MAX: usize = 16;

/// The longest interval between batches while commits queue up.
pub(crate) const BATCH_INTERVAL_MAX: Duration = Duration::from_millis(60);
/// The longest time for a command or a transaction.
pub(crate) const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time to create a collection, or to move an empty range of it.
pub(crate) const SETUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of a request to the register. The requesting member has a lease of a few seconds.
pub(crate) const REGISTER_TIMEOUT: Duration = Duration::from_secs(4);
/// The longest time for one attempt to renew or read leases. A second one, by another router, is still in time.
pub(crate) const LEASE_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest time to find a server, and to connect to it. A server that is silent for longer counts as lost.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// How often the driver sends a heartbeat to each server.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The pause between two probes of all routers, while calls fail or a router is avoided.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a change of the routing table waits for a lane's transaction, before it ends that transaction.
pub(crate) const FENCE_TIMEOUT: Duration = Duration::from_millis(250);
/// The longest wait for the end of a session. The router contacts every node, also unresponsive ones.
pub(crate) const KILL_TIMEOUT: Duration = Duration::from_secs(1);
/// How often a server reads which slots are on which shard, and how long it waits for that.
pub(crate) const PLACEMENT_TIMES: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(2));
/// The pauses between attempts.
pub(crate) const RETRY_BACKOFF: Backoff = Backoff::from_millis(5, 500);
/// The retries of one call or batch after MongoDB's `TransactionTooLargeForCache`. The error depends on what else is in
/// the cache, but a transaction that can never fit must not hold up its lane.
pub(crate) const CACHE_RETRIES_MAX: u32 = 3;
/// The pause before a retry after `TransactionTooLargeForCache`, in which the database can write its cache to disk.
pub(crate) const CACHE_PAUSE: Duration = Duration::from_millis(500);
/// The time after which a call that keeps failing is logged as an outage. A request to the register gives up before,
/// and the cluster's thread logs that.
pub(crate) const OUTAGE_TIME_MIN: Duration = REGISTER_TIMEOUT;
