//! Examines a connection pooler: whether it gives each connection a session of its own, and how many it grants.

use super::config::{PostgresConfig, PostgresContext, PostgresOpenError};
use super::dial::QueuedLogins;
use super::error::{ConnectionLimit, DatabaseError, SESSION_POOLING_ADVICE};
use super::session::{ConnectionPurpose, PostgresConnection, PostgresSession, connect, run_blocking};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::runtime::Builder;
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::config::Host;

/// The address and the port at which the database has accepted this session. A Unix socket has no address.
const SERVER_ADDRESS: &str = "SELECT inet_server_addr(), current_setting('port')::integer";

/// The sessions of this user and database that come from the same address as this one, and those of this program that
/// come from elsewhere.
const SESSIONS: &str = "SELECT count(*) FILTER (WHERE client_addr IS NOT DISTINCT FROM inet_client_addr()),
        count(*) FILTER (
            WHERE client_addr IS DISTINCT FROM inet_client_addr()
            AND application_name = current_setting('application_name')
        )
    FROM pg_catalog.pg_stat_activity
    WHERE usename = session_user AND datname = current_database() AND backend_type = 'client backend'";

/// How many connections a pooler grants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolCapacity {
    /// The URL names the database itself.
    NoPooler,
    /// All that are needed.
    Sufficient,
    /// Fewer than are needed.
    Insufficient {
        /// Their number, including those that are in use.
        granted: u64,
        /// True if other servers reach the database by another way, and so may have a pool of their own.
        has_other_routes: bool,
        /// The limit that the next one has reached.
        limit: ConnectionLimit,
    },
    /// The measurement has failed for this reason.
    Unknown(String),
}

impl PoolCapacity {
    /// Opens connections until the database has `needed` sessions from the pooler, or one has to wait. Only its
    /// administrators could ask a pooler for its settings. Running servers keep their connections, but cannot open
    /// another for a few seconds if the pool is too small.
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn measure(config: &PostgresConfig, needed: u64) -> Result<Self, PostgresOpenError> {
        let context = PostgresContext::from_config(config)?;
        let measure = async {
            let mut connections = Vec::new();
            let capacity = fill_pool(&context, needed, &mut connections).await;
            for connection in connections {
                connection.close().await;
            }
            capacity.unwrap_or_else(|error| Self::Unknown(error.to_string()))
        };
        Ok(run_blocking(|| {
            Builder::new_current_thread().enable_all().build().map(|runtime| runtime.block_on(measure))
        })?)
    }
}

async fn fill_pool(
    context: &PostgresContext,
    needed: u64,
    connections: &mut Vec<PostgresConnection>,
) -> Result<PoolCapacity, DatabaseError> {
    let failed = |error| DatabaseError::from(&error);
    let (mut granted, mut has_other_routes) = (0, false);
    for opened in 1..=needed {
        let connection = match connect(context, ConnectionPurpose::Register, &QueuedLogins::default()).await {
            Err(DatabaseError::NoConnection(_, limit)) if opened > 1 => {
                return Ok(PoolCapacity::Insufficient { granted, has_other_routes, limit });
            }
            connection => connection?,
        };
        let address = connection.client.query_one(SERVER_ADDRESS, &[]).await;
        let sessions = connection.client.query_one(SESSIONS, &[]).await;
        connections.push(connection);
        let (address, sessions) = (address.map_err(failed)?, sessions.map_err(failed)?);
        if is_in_url(context, address.try_get(0).map_err(failed)?, address.try_get(1).map_err(failed)?).await
        {
            return Ok(PoolCapacity::NoPooler);
        }
        let count = |column: usize| sessions.try_get(column).map(i64::unsigned_abs).map_err(failed);
        granted = count(0)?;
        if granted >= needed {
            break;
        }
        has_other_routes = count(1)? > 0;
    }
    Ok(PoolCapacity::Sufficient)
}

/// True if a host of the URL has this address and port.
async fn is_in_url(context: &PostgresContext, address: Option<IpAddr>, port: i32) -> bool {
    for endpoint in context.endpoints.iter().filter(|endpoint| i32::from(endpoint.port) == port) {
        let is_same = match &endpoint.host {
            Host::Unix(_) => address.is_none(),
            Host::Tcp(_) if endpoint.address.is_some() => endpoint.address == address,
            Host::Tcp(name) => lookup_host((&**name, endpoint.port))
                .await
                .is_ok_and(|mut found| found.any(|found| Some(found.ip()) == address)),
        };
        if is_same {
            return true;
        }
    }
    false
}

/// Describes the problem if connections share the database's sessions, and so lose their settings and prepared
/// statements. `None` if each has its own. It opens two connections, and changes nothing in the database.
///
/// # Errors
/// The settings are invalid, or the database does not respond.
pub fn pooler_problem(config: &PostgresConfig) -> Result<Option<String>, PostgresOpenError> {
    let context = Arc::new(PostgresContext::from_config(config)?);
    let mut first = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
    let mut second = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
    let timeout = context.statement_timeout;
    let is_shared = run_blocking(|| {
        // A pooler that reuses its last session gives it to both connections. One that rotates its sessions gives the
        // first connection another one each time.
        let process = backend_process(&mut first, timeout)?;
        let has_changed = backend_process(&mut first, timeout)? != process;
        match backend_process(&mut second, timeout) {
            // It waits because the first connection keeps its session.
            Err(DatabaseError::NoConnection(..)) => Ok(has_changed),
            other => Ok(has_changed || other? == process),
        }
    });
    let failed = |error: DatabaseError| PostgresOpenError::Database {
        location: context.location.clone(),
        reason: error.to_string(),
    };
    let problem = format!("connections share the database's sessions: {SESSION_POOLING_ADVICE}");
    Ok(is_shared.map_err(failed)?.then_some(problem))
}

/// The id of the process that serves the connection's next statement.
fn backend_process(
    session: &mut PostgresSession,
    timeout: Duration,
) -> Result<Option<String>, DatabaseError> {
    let messages =
        session.run(timeout, async |live| live.client.simple_query("SELECT pg_backend_pid()").await)?;
    Ok(messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).ok().flatten().map(str::to_owned),
        _ => None,
    }))
}
