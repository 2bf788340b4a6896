//! The lease of a server without a cluster.
//!
//! Its table exists only while the store belongs to such a server, so it is the same at all format levels. The table is
//! unlogged: an idle server writes no WAL, and a renewal waits for no disk and no standby. A crash or a failover of the
//! database empties it, and the next renewal inserts the row again. So the table of a permanent lease is logged.

use super::PostgresStore;
use super::session::{PostgresConnection, run_blocking};
use crate::backend::StoreError;
use crate::standalone_lease::{StandaloneLease, StandaloneLeaseState};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Error, Row};

const CREATE: &str = "CREATE UNLOGGED TABLE IF NOT EXISTS standalone_lease (
    is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only), counter bigint NOT NULL, refused text
)";
const SET_COUNTER: &str =
    "INSERT INTO standalone_lease (counter) VALUES ($1) ON CONFLICT (is_only) DO UPDATE SET counter = $1";
const RENEW: &str = "WITH before AS (SELECT refused FROM standalone_lease)
    INSERT INTO standalone_lease AS l (counter) SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM members)
    ON CONFLICT (is_only) DO UPDATE
    SET counter = l.counter + 1, refused = nullif(l.refused, (SELECT refused FROM before))
    RETURNING (SELECT refused FROM before)";

impl PostgresStore {
    /// Runs a statement about the lease, and returns its row. `None` also if there is no lease.
    fn query_lease(&mut self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Option<Row>, StoreError> {
        let query = async |live: &mut PostgresConnection| -> Result<Option<Row>, Error> {
            match live.client.query_opt(sql, values).await {
                Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Ok(None),
                row => row,
            }
        };
        let retry_timeout = self.target.retry_timeout;
        let session = self.register_session().map_err(engine)?;
        run_blocking(|| session.retry(retry_timeout, query)).map_err(engine)
    }
}

fn engine(error: impl ToString) -> StoreError {
    StoreError::Engine(error.to_string())
}

impl StandaloneLease for PostgresStore {
    fn create_lease(&mut self) -> Result<(), StoreError> {
        if self.read_lease()? == StandaloneLeaseState::Permanent {
            self.query_lease("ALTER TABLE standalone_lease SET UNLOGGED", &[])?;
        }
        self.query_lease(CREATE, &[]).map(drop)
    }

    fn create_permanent_lease(&mut self) -> Result<(), StoreError> {
        self.query_lease(CREATE, &[])?;
        self.query_lease("ALTER TABLE standalone_lease SET LOGGED", &[])?;
        self.query_lease(SET_COUNTER, &[&StandaloneLeaseState::PERMANENT_COUNTER]).map(drop)
    }

    fn renew_lease(&mut self) -> Result<Option<String>, StoreError> {
        let Some(row) = self.query_lease(RENEW, &[])? else { return Ok(None) };
        row.try_get(0).map_err(engine)
    }

    fn read_lease(&mut self) -> Result<StandaloneLeaseState, StoreError> {
        // Otherwise each start of a member would leave an error in PostgreSQL's log.
        if self.query_lease("SELECT 1 WHERE to_regclass('standalone_lease') IS NOT NULL", &[])?.is_none() {
            return Ok(StandaloneLeaseState::Absent);
        }
        match self.query_lease("SELECT coalesce(max(counter), 0) FROM standalone_lease", &[])? {
            Some(row) => row.try_get(0).map(StandaloneLeaseState::from_counter).map_err(engine),
            None => Ok(StandaloneLeaseState::Absent),
        }
    }

    fn record_refusal(&mut self, member: &str) -> Result<(), StoreError> {
        self.query_lease("UPDATE standalone_lease SET refused = $1", &[&member]).map(drop)
    }

    fn remove_lease(&mut self) -> Result<(), StoreError> {
        self.query_lease("DROP TABLE IF EXISTS standalone_lease", &[]).map(drop)
    }
}
