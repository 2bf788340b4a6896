//! A connection to the database that is opened again after a loss. Its callers block.
//!
//! It has its own runtime, which runs only during a call. There is nothing to do between calls. Only the cluster's thread
//! stays within the runtime of its session, and renews the lease without blocking.

use super::config::PostgresContext;
use super::connect_failure::ConnectFailure;
use super::dial::{self, PostgresEndpoint, QueuedLogins, RawConnection};
pub(super) use super::error::DatabaseError;
use super::migrate;
use super::primary::WalTimeline;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use stentor_engine::Backoff;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Mutex;
use tokio::task::{JoinHandle, yield_now};
use tokio::time::{timeout, timeout_at};
use tokio_postgres::error::Severity;
use tokio_postgres::{AsyncMessage, Client, Error, Statement};

/// The longest time to open a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection to a primary waits for the other hosts, of which one may be a newer primary. A host that hangs
/// prolongs a failover by this time.
const OTHER_HOSTS_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a member may pause in the middle of a change. This is less than the duration of a lease.
const IDLE_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(2);
/// The pauses between attempts.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// How long to wait for a graceful close of a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);
/// Failures in a row that make an outage. Single ones are normal under load.
const OUTAGE_FAILURES: u32 = 2;

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionPurpose {
    /// Commits batches.
    Lane,
    /// Leases and the routing table.
    Register,
    /// Reads rows.
    Reader,
}

pub(super) struct PostgresSession {
    /// The lock lets a call run while the runtime is borrowed. Blocking calls do not take it.
    state: Mutex<SessionState>,
    /// `None` once this is dropped.
    runtime: Option<Runtime>,
}

/// The part of a session that its calls change.
struct SessionState {
    target: Arc<PostgresContext>,
    purpose: ConnectionPurpose,
    live: Option<PostgresConnection>,
    queued: QueuedLogins,
    /// The number of calls that have failed since the last success, and the start of the first one.
    failures: Option<(u32, Instant)>,
}

/// An open connection.
pub(super) struct PostgresConnection {
    pub(super) client: Client,
    statements: HashMap<&'static str, Statement>,
    driver: JoinHandle<()>,
    pub(super) timeline: Option<WalTimeline>,
    /// True if the database has sent a warning since the last check.
    is_warned: Arc<AtomicBool>,
    /// Counts the prepared statements that are run. `None` for the register, which neither reads nor commits rows.
    count: Option<Arc<AtomicU64>>,
}

/// True if a warning of the database may mean that a commit is not durable. One warning is ignored: when transaction
/// ids are running out, which takes months, every transaction gets it, and is as durable as any other.
fn is_unsafe_warning(severity: Option<Severity>, routine: Option<&str>) -> bool {
    severity == Some(Severity::Warning)
        && !matches!(routine, Some("GetNewTransactionId" | "GetNewMultiXactId"))
}

impl PostgresConnection {
    fn new((client, mut connection): RawConnection, count: Option<Arc<AtomicU64>>) -> Self {
        let is_warned = Arc::new(AtomicBool::new(false));
        let warn = Arc::clone(&is_warned);
        let driver = tokio::spawn(async move {
            loop {
                match poll_fn(|context| connection.poll_message(context)).await {
                    Some(Ok(AsyncMessage::Notice(notice))) => {
                        tracing::debug!(%notice, "the database says");
                        warn.fetch_or(
                            is_unsafe_warning(notice.parsed_severity(), notice.routine()),
                            Ordering::Relaxed,
                        );
                    }
                    Some(Ok(_)) => {}
                    Some(Err(error)) => {
                        tracing::debug!(%error, "a connection to the database ended");
                        return;
                    }
                    None => return,
                }
            }
        });
        Self { client, statements: HashMap::new(), driver, timeline: None, is_warned, count }
    }

    /// True if this connection has prepared the statement.
    pub(super) fn has_prepared(&self, sql: &'static str) -> bool {
        self.statements.contains_key(sql)
    }

    /// Closes the connection, and notifies the server unless it is unresponsive. So an unfinished transaction ends,
    /// and releases its locks.
    pub(super) async fn close(self) {
        let Self { client, mut driver, .. } = self;
        drop(client);
        if timeout(CLOSE_TIMEOUT, &mut driver).await.is_err() {
            driver.abort();
            // The result only says that the task was aborted.
            let _ = driver.await;
        }
    }

    /// A prepared statement, which the caller runs once. Each connection prepares it once.
    pub(super) async fn prepared(&mut self, sql: &'static str) -> Result<Statement, Error> {
        if let Some(count) = &self.count {
            count.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(statement) = self.statements.get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare(sql).await?;
        self.statements.insert(sql, statement.clone());
        Ok(statement)
    }
}

impl SessionState {
    /// Runs `call` on a connection, for `time` at most.
    async fn run<R>(
        &mut self,
        time: Duration,
        call: impl AsyncFnOnce(&mut PostgresConnection) -> Result<R, Error>,
    ) -> Result<R, DatabaseError> {
        let began = Instant::now();
        let result = self.attempt(time, call).await;
        match &result {
            Ok(_) => {
                self.target.outage.record_response();
                if self.failures.take().is_some_and(|(count, _)| count >= OUTAGE_FAILURES) {
                    self.target.outage.record_success();
                }
            }
            Err(error) if error.is_permanent() => {}
            Err(error) => {
                self.target.primary.forget_host();
                let (count, since) = self.failures.get_or_insert((0, began));
                *count = count.saturating_add(1);
                match error {
                    _ if *count < OUTAGE_FAILURES => {}
                    DatabaseError::NoConnection(..) => self.target.outage.record_shortage(error, *since),
                    _ => self.target.outage.record_failure(error, *since),
                }
            }
        }
        result
    }

    async fn attempt<R>(
        &mut self,
        time: Duration,
        call: impl AsyncFnOnce(&mut PostgresConnection) -> Result<R, Error>,
    ) -> Result<R, DatabaseError> {
        let target = &self.target;
        let purpose = self.purpose;
        let connection = &mut self.live;
        if connection.as_ref().is_some_and(|connection| connection.client.is_closed()) {
            *connection = None;
            target.primary.forget_host();
        }
        if let Some(old) = connection.take_if(|connection| target.primary.has_replaced(connection.timeline)) {
            old.close().await;
        }
        let open = match connection {
            Some(open) => open,
            None => {
                let opened = connect(target, purpose, &self.queued).await?;
                self.queued = QueuedLogins::default();
                connection.insert(opened)
            }
        };
        let result = match timeout(time, call(open)).await {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(error)) => Err(DatabaseError::from(&error)),
            Err(_) => Err(DatabaseError::Unknown(format!("no response within {} s", time.as_secs()))),
        };
        // Unfinished work on the connection ends with it.
        if let Some(connection) = connection.take() {
            connection.close().await;
        }
        result
    }
}

impl PostgresSession {
    /// Creates the session without connecting.
    pub(super) fn new(context: Arc<PostgresContext>, purpose: ConnectionPurpose) -> std::io::Result<Self> {
        let runtime = Some(Builder::new_current_thread().enable_all().build()?);
        let state = Mutex::new(SessionState {
            target: context,
            purpose,
            live: None,
            queued: QueuedLogins::default(),
            failures: None,
        });
        Ok(Self { state, runtime })
    }

    /// Runs `call` on a connection, for `time` at most.
    pub(super) fn run<R>(
        &mut self,
        time: Duration,
        call: impl AsyncFnOnce(&mut PostgresConnection) -> Result<R, Error>,
    ) -> Result<R, DatabaseError> {
        let gone = || DatabaseError::Permanent("the store was closed".to_owned());
        let runtime = self.runtime.as_ref().ok_or_else(gone)?;
        let state = self.state.get_mut();
        runtime.block_on(async {
            // The server may have closed the connection since the last call.
            for _ in 0..2 {
                yield_now().await;
            }
            state.run(time, call).await
        })
    }

    /// Runs `call` like [`PostgresSession::run`], for a caller within [`PostgresSession::runtime`].
    pub(super) async fn run_async<R>(
        &self,
        time: Duration,
        call: impl AsyncFnOnce(&mut PostgresConnection) -> Result<R, Error>,
    ) -> Result<R, DatabaseError> {
        self.state.lock().await.run(time, call).await
    }

    /// The runtime to which the connection belongs.
    pub(super) fn runtime(&self) -> Option<&Runtime> {
        self.runtime.as_ref()
    }

    /// Opens the connection, unless it is open.
    pub(super) fn connect(&mut self) -> Result<(), DatabaseError> {
        let time = self.state.get_mut().target.statement_timeout;
        self.run(time, async |_| Ok(()))
    }

    /// Closes the connection. The next call opens another.
    pub(super) fn disconnect(&mut self) {
        self.state.get_mut().queued = QueuedLogins::default();
        if let Some((live, runtime)) = self.state.get_mut().live.take().zip(self.runtime.as_ref()) {
            run_blocking(|| runtime.block_on(live.close()));
        }
    }

    /// True if the database has sent a warning since the last check. It does so if a commit did not wait for all
    /// stand-bys.
    pub(super) fn was_warned(&mut self) -> bool {
        self.state.get_mut().live.as_ref().is_some_and(|live| live.is_warned.swap(false, Ordering::Relaxed))
    }

    /// Runs `call` until it succeeds or fails permanently, or for about `time`. `call` must be idempotent.
    pub(super) fn retry<R>(
        &mut self,
        time: Duration,
        call: impl AsyncFnMut(&mut PostgresConnection) -> Result<R, Error>,
    ) -> Result<R, DatabaseError> {
        let each = self.state.get_mut().target.statement_timeout;
        self.retry_each(time, each, call)
    }

    /// Retries `call` for about `time`, like [`PostgresSession::retry`]. `each` is the timeout of one attempt.
    pub(super) fn retry_each<R>(
        &mut self,
        time: Duration,
        each: Duration,
        mut call: impl AsyncFnMut(&mut PostgresConnection) -> Result<R, Error>,
    ) -> Result<R, DatabaseError> {
        let mut postgres_retry = PostgresRetry::until(time);
        loop {
            match self.run(each, &mut call) {
                Err(error) if !error.is_permanent() && postgres_retry.wait() => {}
                result => return result,
            }
        }
    }
}

/// The pauses between attempts. Each is twice as long as the last one.
pub(super) struct PostgresRetry {
    count: u32,
    end: Instant,
}

impl PostgresRetry {
    pub(super) fn until(time: Duration) -> Self {
        Self { count: 0, end: Instant::now() + time }
    }

    /// Waits for the next attempt. Returns false at once if the time is over.
    #[expect(
        clippy::disallowed_methods,
        reason = "the thread is there to wait for the database; no arbiter's is"
    )]
    pub(super) fn wait(&mut self) -> bool {
        let Some(pause) = self.next_pause() else { return false };
        std::thread::sleep(pause);
        true
    }

    /// Counts an attempt, and returns the pause before the next one. `None` if the time is over.
    pub(super) fn next_pause(&mut self) -> Option<Duration> {
        let pause = RETRY_BACKOFF.delay(self.count);
        if Instant::now() + pause > self.end {
            return None;
        }
        self.count += 1;
        Some(pause)
    }
}

/// Connects to one host, if it is a primary.
pub(super) async fn connect_host(
    context: &PostgresContext,
    endpoint: &PostgresEndpoint,
    purpose: ConnectionPurpose,
    queued: &QueuedLogins,
) -> Result<PostgresConnection, DatabaseError> {
    let connecting = async {
        let count = (purpose != ConnectionPurpose::Register).then(|| Arc::clone(&context.statements));
        let mut connection = PostgresConnection::new(dial::connect(context, endpoint, queued).await?, count);
        configure(&connection.client, context, purpose).await.map_err(|error| DatabaseError::from(&error))?;
        connection.timeline =
            WalTimeline::query(&connection.client).await.map_err(|error| DatabaseError::from(&error))?;
        Ok(connection)
    };
    let silent = |_| {
        let error =
            DatabaseError::Transient("the database cannot be reached: it does not respond".to_owned());
        Err(ConnectFailure::Address.explain(error, context))
    };
    timeout(CONNECT_TIMEOUT, connecting).await.unwrap_or_else(silent)
}

/// Connects to the host in use. If there is none, it connects to all hosts, and keeps the newest primary.
async fn connect_primary(
    context: &PostgresContext,
    purpose: ConnectionPurpose,
    queued: &QueuedLogins,
) -> Result<PostgresConnection, DatabaseError> {
    let in_use = context.primary.host();
    let hosts = context.endpoints.iter().enumerate();
    let mut attempts: FuturesUnordered<_> = hosts
        .filter(|(host, _)| in_use.is_none_or(|in_use| in_use == *host))
        .map(async |(host, endpoint)| (host, connect_host(context, endpoint, purpose, queued).await))
        .collect();
    let mut primaries = Vec::new();
    let mut errors = Vec::new();
    let mut deadline = None;
    loop {
        let next = match deadline {
            Some(deadline) => timeout_at(deadline, attempts.next()).await.unwrap_or_default(),
            None => attempts.next().await,
        };
        match next {
            Some((host, Ok(connection))) => {
                if !context.primary.has_replaced(connection.timeline) {
                    deadline.get_or_insert(tokio::time::Instant::now() + OTHER_HOSTS_TIMEOUT);
                }
                primaries.push((host, connection));
            }
            Some((_, Err(error))) => errors.push(error),
            None => break,
        }
    }
    primaries.sort_by_key(|(host, connection)| (connection.timeline, Reverse(*host)));
    let newest = primaries.pop();
    for (_, connection) in primaries {
        connection.close().await;
    }
    let Some((host, connection)) = newest else {
        let error = errors.into_iter().reduce(|one, other| dial::combine_errors(one, &other));
        return Err(error.unwrap_or_else(|| DatabaseError::Permanent("the URL has no host".to_owned())));
    };
    if !context.primary.admit(host, connection.timeline, Instant::now()) {
        connection.close().await;
        return Err(DatabaseError::Transient(
            "the only host that accepts writes was the primary before the last failover".to_owned(),
        ));
    }
    Ok(connection)
}

pub(super) async fn connect(
    context: &PostgresContext,
    purpose: ConnectionPurpose,
    queued: &QueuedLogins,
) -> Result<PostgresConnection, DatabaseError> {
    match connect_primary(context, purpose, queued).await {
        Ok(connection) => {
            context.has_connected.store(true, Ordering::Relaxed);
            Ok(connection)
        }
        // For example, the password is being changed.
        Err(DatabaseError::Permanent(reason)) if context.has_connected.load(Ordering::Relaxed) => {
            Err(DatabaseError::Transient(reason))
        }
        Err(trouble) => Err(trouble.into_connect_error()),
    }
}

/// Configures a connection. Whatever the database's own settings are, a commit is on disk when it is acknowledged.
async fn configure(
    client: &Client,
    context: &PostgresContext,
    purpose: ConnectionPurpose,
) -> Result<(), Error> {
    let time = context.statement_timeout.as_millis();
    // Each batch reads this as a boolean. So it fails where a pool runs it with the settings of another connection.
    let is_lane = if purpose == ConnectionPurpose::Lane { "true" } else { "another connection" };
    let mut settings = format!(
        "SET search_path TO {}; SET statement_timeout = {time}; SET client_min_messages = warning; \
         SET stentor.is_lane = '{is_lane}'; SELECT set_config('synchronous_commit', 'on', false) \
         WHERE current_setting('synchronous_commit') IN ('off', 'local');",
        migrate::quoted(&context.schema)
    );
    if purpose == ConnectionPurpose::Register {
        // A member that pauses in the middle of a change must not block the others.
        settings +=
            &format!("SET idle_in_transaction_session_timeout = {};", IDLE_TRANSACTION_TIMEOUT.as_millis());
    }
    client.batch_execute(&settings).await?;
    // Every statement finds its rows by an index, whatever the size of the tables was when it was planned. A bitmap
    // scan would build a hash table for each few rows. A database that does not know one of these settings does not
    // need it.
    let planner = "SET plan_cache_mode = force_generic_plan; SET jit = off; SET enable_seqscan = off; \
                   SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_bitmapscan = off";
    match client.batch_execute(planner).await {
        Err(error) if error.as_db_error().is_none() => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Runs a blocking call. If this thread belongs to an async runtime, which must not block, it uses another thread.
pub(super) fn run_blocking<R: Send>(call: impl FnOnce() -> R + Send) -> R {
    if Handle::try_current().is_err() {
        return call();
    }
    std::thread::scope(|scope| match scope.spawn(call).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

impl Drop for PostgresSession {
    fn drop(&mut self) {
        self.disconnect();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transaction_id_wraparound_warning_is_not_unsafe() {
        let warning = Some(Severity::Warning);
        assert!(is_unsafe_warning(warning, Some("SyncRepWaitForLSN")) && is_unsafe_warning(warning, None));
        assert!(!is_unsafe_warning(warning, Some("GetNewTransactionId")));
        assert!(!is_unsafe_warning(Some(Severity::Notice), Some("SyncRepWaitForLSN")));
    }
}
