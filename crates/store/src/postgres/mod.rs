//! PostgreSQL, or a database with the same protocol. The members of a cluster share such a store, and a single server
//! can use one too.
//!
//! - `sql/`: the tables, and the statement that commits a batch. A batch is one statement and one round trip.
//!   `docs/decisions/0012-postgresql.md` explains why this is safe.
//! - `statement.rs`: the parts of that statement that a batch needs. `rows.rs`: turns a batch into parameters.
//! - `lane.rs`, `reader.rs`, `export.rs`, `restore.rs`, `sweeper.rs`: the backend. `register.rs`: leases and the
//!   routing table.
//! - `migrate.rs`: creates the tables, and migrates old ones. `level.rs`: reads and raises the format level.
//! - `select.rs`: one statement for the queries of many owners. `questions.rs`: asks it, and isolates a question that
//!   fails.
//! - `siblings.rs`: what the lanes of a server know of each other. `connections.rs`: how many connections it needs.
//! - `session.rs`: a connection that is opened again when it was lost. `dial.rs`: connects to one of several hosts.
//!   `config.rs`: the address and TLS settings. `trouble.rs`: the errors after which a retry makes sense.
//! - `primary.rs`: keeps the connections on the newest primary. `durability.rs`: finds settings of the database that
//!   would lose commits.
//!
//! Every lane, reader and handle has its own connection, which is opened when it is first needed.

mod config;
mod connections;
mod dial;
mod durability;
mod export;
mod foreign;
mod lane;
mod level;
mod marks;
mod migrate;
mod names;
mod primary;
mod questions;
mod reader;
mod register;
mod restore;
mod rows;
mod select;
mod session;
mod siblings;
mod statement;
mod sweeper;
mod trouble;

pub use config::{PostgresConfig, PostgresError};
pub use connections::Connections;
pub use durability::Durability;
pub use foreign::{ForeignDatabase, TextRows};

use crate::backend::{Backend, Fault};
use crate::export_format::Secret;
use crate::limits::LANES_MAX;
use crate::register::{LaneId, Register, Shared};
use config::Target;
use lane::PostgresLane;
use session::{Live, Purpose, Session, Trouble, outside};
use std::fmt;
use std::sync::Arc;
use stentor_engine::{MemberId, RegisterReply, RegisterRequest};
use tokio_postgres::Error;
use tokio_postgres::types::ToSql;

/// A store in a PostgreSQL database. Clones have connections of their own.
pub struct Postgres {
    target: Arc<Target>,
    register: Option<Session>,
}

impl Postgres {
    /// Connects, and creates or migrates the tables. Waits for an unreachable database as long as
    /// [`PostgresConfig::patience`].
    ///
    /// # Errors
    /// See [`PostgresError`].
    pub fn open(config: &PostgresConfig) -> Result<Self, PostgresError> {
        let target = Arc::new(Target::of(config)?);
        let mut session = Session::new(Arc::clone(&target), Purpose::Register)?;
        outside(|| migrate::run(&mut session, &target))?;
        Ok(Self { target, register: Some(session) })
    }

    /// The store of a server without a cluster. Slots and epochs are not checked, and the caller need not number its
    /// batches. A server that had opened the store before gets
    /// [`CommitError::Fenced`](stentor_engine::CommitError::Fenced). So does this one when another server opens the
    /// store, or a member joins.
    ///
    /// # Errors
    /// [`PostgresError::HasMembers`], or the database failed.
    pub fn alone(&self) -> Result<Box<dyn Backend>, PostgresError> {
        let mut session = Session::new(Arc::clone(&self.target), Purpose::Lane)?;
        let taken = outside(|| session.retry(self.target.patience, take_alone));
        let taken = taken.map_err(|trouble| self.failed(&trouble))?;
        let lane = LaneId { member: MemberId(register::ALONE.unsigned_abs()), lane: 0 };
        let moves = taken.map_err(PostgresError::HasMembers)?;
        Ok(Box::new(PostgresLane::alone(Arc::clone(&self.target), session, lane, moves)))
    }

    /// The common secret of all servers that open this store. The first one offers it, and all later ones get the
    /// same.
    ///
    /// # Errors
    /// The database failed, or contains an invalid secret.
    pub fn secret(&self, offered: [u8; 32]) -> Result<[u8; 32], PostgresError> {
        let agree = "UPDATE cluster SET secret = coalesce(secret, $1) RETURNING secret";
        Ok(self.ask_secret(agree, &[&offered.as_slice()])?.map_or(offered, |agreed| agreed.0))
    }

    /// That secret, if a server has offered one.
    ///
    /// # Errors
    /// The same.
    pub fn kept_secret(&self) -> Result<Option<Secret>, PostgresError> {
        self.ask_secret("SELECT secret FROM cluster", &[])
    }

    /// Replaces that secret by the one of a backup. No server may run.
    ///
    /// # Errors
    /// The database failed.
    pub fn replace_secret(&self, secret: Secret) -> Result<(), PostgresError> {
        self.ask_secret("UPDATE cluster SET secret = $1 RETURNING secret", &[&secret.0.as_slice()]).map(drop)
    }

    fn ask_secret(&self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Option<Secret>, PostgresError> {
        let mut session = Session::new(Arc::clone(&self.target), Purpose::Register)?;
        let kept = outside(|| {
            session.retry(self.target.patience, async |live| {
                live.client.query_one(sql, values).await?.try_get::<_, Option<Vec<u8>>>(0)
            })
        });
        let kept = kept.map_err(|trouble| self.failed(&trouble))?;
        kept.map(|bytes| bytes.try_into().map(Secret)).transpose().map_err(|_| PostgresError::Database {
            place: self.target.place.clone(),
            reason: "the secret in its table \"cluster\" does not have 32 bytes".to_owned(),
        })
    }

    /// Marks the store as that of this cluster, unless another cluster has members in it. Must be called before
    /// joining.
    ///
    /// # Errors
    /// [`PostgresError::OtherCluster`], or the database failed.
    pub fn claim(&self, cluster: &str) -> Result<(), PostgresError> {
        let mut session = Session::new(Arc::clone(&self.target), Purpose::Register)?;
        let kept = outside(|| {
            session.retry(self.target.patience, async |live| {
                let claim = "WITH claimed AS (
                                 UPDATE cluster SET name = $1
                                 WHERE name IS NULL OR name = $1 OR NOT EXISTS (SELECT 1 FROM members)
                                 RETURNING name
                             )
                             SELECT coalesce((SELECT name FROM claimed), (SELECT name FROM cluster))";
                live.client.query_one(claim, &[&cluster]).await?.try_get::<_, String>(0)
            })
        });
        let kept = kept.map_err(|trouble| self.failed(&trouble))?;
        if kept == cluster { Ok(()) } else { Err(PostgresError::OtherCluster(kept)) }
    }

    fn failed(&self, trouble: &Trouble) -> PostgresError {
        PostgresError::Database { place: self.target.place.clone(), reason: trouble.to_string() }
    }
}

/// Takes over the lanes of a server without a cluster. Returns the name of a member if there is one.
async fn take_alone(live: &mut Live) -> Result<Result<i64, String>, Error> {
    let transaction = live.client.transaction().await?;
    // The same lock as for a member that joins.
    transaction.query_one("SELECT version FROM cluster FOR UPDATE", &[]).await?;
    if let Some(row) = transaction.query_opt("SELECT name FROM members ORDER BY id LIMIT 1", &[]).await? {
        transaction.rollback().await?;
        return Ok(Err(row.try_get(0)?));
    }
    let next = "SELECT coalesce(max(moves), 0) + 1 FROM lanes WHERE member = $1";
    let moves: i64 = transaction.query_one(next, &[&register::ALONE]).await?.try_get(0)?;
    let take = "INSERT INTO lanes (member, lane, number, moves, fenced, conflict) \
                SELECT $1, generate_series(0, $3::integer - 1), 0, $2, '{}', '{}' \
                ON CONFLICT (member, lane) DO UPDATE SET number = 0, moves = excluded.moves";
    transaction.execute(take, &[&register::ALONE, &moves, &i32::from(LANES_MAX)]).await?;
    transaction.commit().await?;
    Ok(Ok(moves))
}

impl Clone for Postgres {
    fn clone(&self) -> Self {
        Self { target: Arc::clone(&self.target), register: None }
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Postgres").field("place", &self.target.place).finish_non_exhaustive()
    }
}

impl Register for Postgres {
    fn ask(&mut self, request: &RegisterRequest) -> RegisterReply {
        let session = match &mut self.register {
            Some(session) => session,
            place => match Session::new(Arc::clone(&self.target), Purpose::Register) {
                Ok(session) => place.insert(session),
                Err(error) => return RegisterReply::Failed(error.to_string()),
            },
        };
        outside(|| register::ask(session, request))
    }

    fn beside(&self) -> Option<Box<dyn Register>> {
        Some(Box::new(self.clone()))
    }
}

impl Shared for Postgres {
    fn backend(&self, lane: LaneId) -> Result<Box<dyn Backend>, Fault> {
        Ok(Box::new(PostgresLane::member(Arc::clone(&self.target), lane)?))
    }
}
