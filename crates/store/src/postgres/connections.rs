//! Compares the connections that the servers may open with those that the database allows.

use super::config::{PostgresConfig, PostgresContext, PostgresOpenError};
use super::session::{ConnectionPurpose, PostgresConnection, PostgresSession, run_blocking};
use std::fmt;
use std::sync::Arc;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

/// Connections of a server beside its lanes and readers: two for the register, and one each for lists of owners,
/// backups and the sweeper.
const EXTRA_CONNECTIONS: u64 = 5;

/// The lowest of the limits of the server, the database and the user. The last two are -1 if there is none. The column
/// `name` says how to raise it.
const ALLOWED: &str = "SELECT allowed, name FROM (
        SELECT sum(CASE name WHEN 'max_connections' THEN 1 ELSE -1 END * setting::bigint)::bigint, 'max_connections'
        FROM pg_catalog.pg_settings
        WHERE name IN ('max_connections', 'superuser_reserved_connections', 'reserved_connections')
        UNION ALL SELECT datconnlimit, 'the CONNECTION LIMIT of the database'
        FROM pg_catalog.pg_database WHERE datname = current_database()
        UNION ALL SELECT rolconnlimit, 'the CONNECTION LIMIT of the user'
        FROM pg_catalog.pg_roles WHERE rolname = session_user
    ) AS limits(allowed, name) WHERE allowed >= 0 ORDER BY allowed LIMIT 1";

impl PostgresContext {
    /// The maximum number of connections of this server.
    pub(super) fn connections_max(&self) -> u64 {
        u64::from(self.lanes) + (self.reading.readers + self.reading.searchers()) as u64 + EXTRA_CONNECTIONS
    }
}

/// The connections that are needed and allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionBudget {
    /// The maximum number of connections of one server.
    pub per_server: u64,
    /// The number of servers, including this one.
    pub servers: u64,
    /// The connections that the database allows for ordinary users.
    pub allowed: u64,
    /// The name of that limit.
    limit: String,
}

impl ConnectionBudget {
    /// Queries the database once, and changes nothing there. `member` is the name of this member, if it is one. The
    /// other members are assumed to have the same settings.
    ///
    /// # Errors
    /// The settings are invalid, or the database does not respond.
    pub fn query(config: &PostgresConfig, member: Option<&str>) -> Result<Self, PostgresOpenError> {
        let context = Arc::new(PostgresContext::from_config(config)?);
        let mut session = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
        let limits = run_blocking(|| {
            session.run(context.statement_timeout, async |live| query_limits(live, member).await)
        });
        let failed = |reason| PostgresOpenError::Database { location: context.location.clone(), reason };
        let (allowed, limit, others) = limits.map_err(|error| failed(error.to_string()))?;
        let per_server = context.connections_max();
        Ok(Self { per_server, servers: others.unsigned_abs() + 1, allowed: allowed.unsigned_abs(), limit })
    }

    /// The maximum number of connections of all servers.
    pub fn needed(&self) -> u64 {
        self.per_server * self.servers
    }

    /// True if the database allows all of them.
    pub fn is_sufficient(&self) -> bool {
        self.needed() <= self.allowed
    }
}

/// The limit with its name, and the number of other members.
async fn query_limits(
    connection: &mut PostgresConnection,
    member: Option<&str>,
) -> Result<(i64, String, i64), Error> {
    let limit = connection.client.query_one(ALLOWED, &[]).await?;
    let others = match connection
        .client
        .query_one("SELECT count(*) FROM members WHERE name <> $1", &[&member])
        .await
    {
        // No server has used the database yet.
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => 0,
        row => row?.try_get(0)?,
    };
    Ok((limit.try_get(0)?, limit.try_get(1)?, others))
}

/// The comparison for an operator, with advice if there are too few.
impl fmt::Display for ConnectionBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { per_server, servers, allowed, limit } = self;
        let needed = self.needed();
        match servers {
            1 => write!(f, "this server opens up to {per_server} connections to the database")?,
            _ => write!(
                f,
                "{servers} cluster members open up to {needed} connections to the database, {per_server} each"
            )?,
        }
        if self.is_sufficient() {
            return write!(f, "; it allows {allowed}, which is enough for {}", allowed / per_server);
        }
        let missing = needed - allowed;
        write!(
            f,
            ", but it allows only {allowed}. Under load, logins would wait and members could fail to start. Raise \
             {limit} by at least {missing}, or lower store.readers and store.lanes"
        )
    }
}
