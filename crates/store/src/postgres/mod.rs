//! PostgreSQL, or a database with the same protocol. The members of a cluster share such a store, and a single server
//! can use one too.
//!
//! - `sql/`: the tables, and the statement that commits a batch. A batch is one statement and one round trip.
//!   `docs/decisions/0012-postgresql.md` explains why this is safe.
//! - `statement.rs`: the parts of that statement that a batch needs. `rows.rs`: turns a batch into parameters.
//! - `lane.rs`, `reader.rs`, `export.rs`, `restore.rs`, `sweeper.rs`: the backend. `register.rs`: leases and the
//!   routing table. `standalone_lease.rs`: the lease of a server without a cluster.
//! - `migrate.rs`: creates the tables, and migrates old ones. `level.rs`: reads and raises the format level.
//! - `select.rs`: one statement for the queries of many owners. `queries.rs`: runs it, and isolates a query that fails.
//! - `lane_progress.rs`: the last acknowledged batch of each lane. `connections.rs`: how many connections are needed.
//! - `session.rs`: a connection that is opened again when it was lost. `dial.rs`: connects to a host.
//!   `config.rs`: the address and TLS settings. `error.rs`: the errors after which a retry makes sense.
//!   `connect_failure.rs`: the setting that a failed connection needs. `pooler.rs`: what a pooler grants.
//! - `primary.rs`: keeps the connections on the newest primary. `old_primaries.rs`: finds the ones before it.
//!   `durability.rs`: finds settings of the database that would lose commits.
//!
//! Every lane, reader and handle has its own connection, which is opened when it is first needed. Only those of a
//! member's register are opened before it joins.

mod config;
mod connect_failure;
mod connections;
mod dial;
mod durability;
mod error;
mod export;
mod external;
mod lane;
mod lane_progress;
mod level;
mod migrate;
mod names;
mod old_primaries;
mod owner_index;
mod pooler;
mod primary;
mod queries;
mod reader;
mod register;
mod restore;
mod rows;
mod select;
mod session;
mod standalone_lease;
mod statement;
mod sweeper;

pub use config::{PostgresConfig, PostgresOpenError};
pub use connections::ConnectionBudget;
pub use durability::DurabilitySettings;
pub use error::ConnectionLimit;
pub use external::{ExternalDatabase, TextRows};
pub use old_primaries::old_primaries;
pub use pooler::{PoolCapacity, pooler_problem};

use crate::backend::{StoreBackend, StoreError};
use crate::export_format::StoreSecret;
use crate::limits::LANES_MAX;
use crate::register::{ClusterRegister, LaneId, LeaseRenewer, SharedStore};
use config::PostgresContext;
use lane::PostgresLane;
use parking_lot::Mutex;
use session::{
    ConnectionPurpose, DatabaseError, PostgresConnection, PostgresRetry, PostgresSession, run_blocking,
};
use std::fmt;
use std::sync::Arc;
use stentor_engine::{ClusterMemberId, FormatLevel, RegistryRequest, RegistryResponse};
use tokio_postgres::Error;
use tokio_postgres::types::ToSql;

/// The connections without which a member cannot serve: its lease, the routing table, one lane and one reader.
const MEMBER_CONNECTIONS_MIN: usize = 4;
/// The first two of them.
const REGISTER_CONNECTIONS: usize = 2;

/// A store in a PostgreSQL database. Clones have connections of their own.
pub struct PostgresStore {
    target: Arc<PostgresContext>,
    register: Option<PostgresSession>,
    /// Open connections for the registers of clones.
    reserved: Arc<Mutex<Vec<PostgresSession>>>,
}

impl PostgresStore {
    /// Connects, and creates or migrates the tables. Waits for an unreachable database as long as
    /// [`PostgresConfig::retry_timeout`].
    ///
    /// # Errors
    /// The URL or the CA file is invalid, the database failed, or its tables are too new ([`PostgresOpenError`]).
    pub fn open(config: &PostgresConfig) -> Result<Self, PostgresOpenError> {
        let context = Arc::new(PostgresContext::from_config(config)?);
        run_blocking(|| old_primaries::watch(&context))?;
        let mut session = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
        run_blocking(|| migrate::run(&mut session, &context))?;
        Ok(Self { target: context, register: Some(session), reserved: Arc::default() })
    }

    /// The format level of the tables, or `None` if there are none. Unlike [`Self::open`], this changes nothing.
    ///
    /// # Errors
    /// The URL or the CA file is invalid, or the database failed.
    pub fn stored_level(config: &PostgresConfig) -> Result<Option<FormatLevel>, PostgresOpenError> {
        let target = Arc::new(PostgresContext::from_config(config)?);
        let mut session = PostgresSession::new(Arc::clone(&target), ConnectionPurpose::Register)?;
        let found = run_blocking(|| session.retry(target.retry_timeout, migrate::stored_level));
        found
            .map_err(|error| Self { target, register: None, reserved: Arc::default() }.database_error(&error))
    }

    /// The store of a server without a cluster. Slots and epochs are not checked, and the caller need not number its
    /// batches. A server that had opened the store before gets
    /// [`CommitError::Fenced`](stentor_engine::CommitError::Fenced). So does this one when another server opens the
    /// store, or a member joins.
    ///
    /// # Errors
    /// [`PostgresOpenError::HasMembers`], or the database failed.
    pub fn open_standalone(&self) -> Result<Box<dyn StoreBackend>, PostgresOpenError> {
        let mut session = PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Lane)?;
        let taken = run_blocking(|| session.retry(self.target.retry_timeout, claim_standalone_lanes));
        let taken = taken.map_err(|error| self.database_error(&error))?;
        let lane = LaneId { member: ClusterMemberId(register::STANDALONE_MEMBER_ID.unsigned_abs()), lane: 0 };
        let moves = taken.map_err(PostgresOpenError::HasMembers)?;
        Ok(Box::new(PostgresLane::standalone(Arc::clone(&self.target), session, lane, moves)))
    }

    /// The common secret of all servers that open this store. The first one offers it, and all later ones get the
    /// same.
    ///
    /// # Errors
    /// The database failed, or contains an invalid secret.
    pub fn secret(&self, offered: [u8; 32]) -> Result<[u8; 32], PostgresOpenError> {
        let agree = "UPDATE cluster SET secret = coalesce(secret, $1) RETURNING secret";
        Ok(self.query_secret(agree, &[&offered.as_slice()])?.map_or(offered, |agreed| agreed.0))
    }

    /// The common secret of all servers that open this store, if a server has offered one.
    ///
    /// # Errors
    /// The database failed, or contains an invalid secret.
    pub fn stored_secret(&self) -> Result<Option<StoreSecret>, PostgresOpenError> {
        self.query_secret("SELECT secret FROM cluster", &[])
    }

    /// Replaces the common secret by that of a backup. No server may be running.
    ///
    /// # Errors
    /// The database failed.
    pub fn replace_secret(&self, secret: StoreSecret) -> Result<(), PostgresOpenError> {
        self.query_secret("UPDATE cluster SET secret = $1 RETURNING secret", &[&secret.0.as_slice()])
            .map(drop)
    }

    /// Marks the store as incomplete while a restore writes it, or removes the mark. The mark is an empty table, so
    /// it is the same at all format levels.
    ///
    /// # Errors
    /// The database failed.
    pub fn set_restoring(&self, is_restoring: bool) -> Result<(), PostgresOpenError> {
        let sql = if is_restoring {
            "CREATE TABLE IF NOT EXISTS unfinished_restore ()"
        } else {
            "DROP TABLE IF EXISTS unfinished_restore"
        };
        let mut session = PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Register)?;
        let done = run_blocking(|| {
            session.retry(self.target.retry_timeout, async |live| live.client.batch_execute(sql).await)
        });
        done.map_err(|error| self.database_error(&error))
    }

    /// True if a restore has begun, and has not finished.
    ///
    /// # Errors
    /// The database failed.
    pub fn is_restoring(&self) -> Result<bool, PostgresOpenError> {
        let sql = "SELECT to_regclass('unfinished_restore') IS NOT NULL";
        let mut session = PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Register)?;
        let found = run_blocking(|| {
            session.retry(self.target.retry_timeout, async |live| {
                live.client.query_one(sql, &[]).await?.try_get::<_, bool>(0)
            })
        });
        found.map_err(|error| self.database_error(&error))
    }

    fn query_secret(
        &self,
        sql: &str,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Option<StoreSecret>, PostgresOpenError> {
        let mut session = PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Register)?;
        let kept = run_blocking(|| {
            session.retry(self.target.retry_timeout, async |live| {
                live.client.query_one(sql, values).await?.try_get::<_, Option<Vec<u8>>>(0)
            })
        });
        let kept = kept.map_err(|error| self.database_error(&error))?;
        kept.map(|bytes| bytes.try_into().map(StoreSecret)).transpose().map_err(|_| {
            PostgresOpenError::Database {
                location: self.target.location.clone(),
                reason: "the secret in its table \"cluster\" does not have 32 bytes; restore the database \
                     from a backup"
                    .to_owned(),
            }
        })
    }

    /// Marks the store as that of this cluster, unless another cluster has members in it. Must be called before
    /// joining.
    ///
    /// # Errors
    /// [`PostgresOpenError::OtherCluster`], or the database failed.
    pub fn claim(&self, cluster: &str) -> Result<(), PostgresOpenError> {
        let mut session = PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Register)?;
        let kept = run_blocking(|| {
            session.retry(self.target.retry_timeout, async |live| {
                let claim = "WITH claimed AS (
                                 UPDATE cluster SET name = $1
                                 WHERE name IS NULL OR name = $1 OR NOT EXISTS (SELECT 1 FROM members)
                                 RETURNING name
                             )
                             SELECT coalesce((SELECT name FROM claimed), (SELECT name FROM cluster))";
                live.client.query_one(claim, &[&cluster]).await?.try_get::<_, String>(0)
            })
        });
        let kept = kept.map_err(|error| self.database_error(&error))?;
        if kept == cluster { Ok(()) } else { Err(PostgresOpenError::OtherCluster(kept)) }
    }

    /// Waits until a member can have the connections that it needs to serve, and keeps those for its register. Must be
    /// called before joining: a member that waited later would own slots that it cannot serve, or lose its lease.
    ///
    /// # Errors
    /// They were not free within [`PostgresConfig::retry_timeout`], or the database failed.
    pub fn reserve_connections(&mut self) -> Result<(), PostgresOpenError> {
        self.register = None;
        let new_session = |_| PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Register);
        let mut sessions = (0..MEMBER_CONNECTIONS_MIN).map(new_session).collect::<Result<Vec<_>, _>>()?;
        let mut postgres_retry = PostgresRetry::until(self.target.retry_timeout);
        while let Err(error) = run_blocking(|| sessions.iter_mut().try_for_each(PostgresSession::connect)) {
            // Otherwise two members that start could each hold what the other one needs.
            sessions.iter_mut().for_each(PostgresSession::disconnect);
            if error.is_permanent() || !postgres_retry.wait() {
                return Err(self.database_error(&error));
            }
        }
        sessions.truncate(REGISTER_CONNECTIONS);
        *self.reserved.lock() = sessions;
        Ok(())
    }

    /// The connection for leases and the routing table.
    fn register_session(&mut self) -> std::io::Result<&mut PostgresSession> {
        Ok(match &mut self.register {
            Some(session) => session,
            empty => empty.insert(match self.reserved.lock().pop() {
                Some(session) => session,
                None => PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Register)?,
            }),
        })
    }

    fn database_error(&self, error: &DatabaseError) -> PostgresOpenError {
        PostgresOpenError::Database { location: self.target.location.clone(), reason: error.to_string() }
    }
}

/// Takes over the lanes of a server without a cluster. Returns the name of a member if there is one.
async fn claim_standalone_lanes(connection: &mut PostgresConnection) -> Result<Result<i64, String>, Error> {
    let transaction = connection.client.transaction().await?;
    // A joining member takes this lock too.
    transaction.query_one("SELECT version FROM cluster FOR UPDATE", &[]).await?;
    if let Some(row) = transaction.query_opt("SELECT name FROM members ORDER BY id LIMIT 1", &[]).await? {
        transaction.rollback().await?;
        return Ok(Err(row.try_get(0)?));
    }
    let next = "SELECT coalesce(max(moves), 0) + 1 FROM lanes WHERE member = $1";
    let moves: i64 = transaction.query_one(next, &[&register::STANDALONE_MEMBER_ID]).await?.try_get(0)?;
    let take = "INSERT INTO lanes (member, lane, number, moves, fenced, conflict) \
                SELECT $1, generate_series(0, $3::integer - 1), 0, $2, '{}', '{}' \
                ON CONFLICT (member, lane) DO UPDATE SET number = 0, moves = excluded.moves";
    transaction.execute(take, &[&register::STANDALONE_MEMBER_ID, &moves, &i32::from(LANES_MAX)]).await?;
    transaction.commit().await?;
    Ok(Ok(moves))
}

impl Clone for PostgresStore {
    fn clone(&self) -> Self {
        Self { target: Arc::clone(&self.target), register: None, reserved: Arc::clone(&self.reserved) }
    }
}

impl fmt::Debug for PostgresStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Postgres").field("place", &self.target.location).finish_non_exhaustive()
    }
}

impl ClusterRegister for PostgresStore {
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
        match self.register_session() {
            Ok(session) => run_blocking(|| register::handle_request(session, request)),
            Err(error) => RegistryResponse::Failed(error.to_string()),
        }
    }

    fn try_clone(&self) -> Option<Box<dyn ClusterRegister>> {
        Some(Box::new(self.clone()))
    }

    fn lease_renewer(&self) -> Option<Box<dyn LeaseRenewer>> {
        let mut clone = self.clone();
        clone.register_session().ok()?;
        Some(Box::new(clone.register.take()?))
    }
}

impl SharedStore for PostgresStore {
    fn backend(&self, lane: LaneId) -> Result<Box<dyn StoreBackend>, StoreError> {
        Ok(Box::new(PostgresLane::for_member(Arc::clone(&self.target), lane)?))
    }
}
