//! Deletes the entries of erased logs, see [`LogSweeper`]. It needs no lane, because the deleted entries are already
//! invisible. It has a connection only while there is work.

use super::config::PostgresContext;
use super::session::{ConnectionPurpose, PostgresSession, run_blocking};
use crate::backend::{LogSweeper, StoreError};
use crate::limits::SWEPT_ENTRIES_MAX;
use std::sync::Arc;

/// A sweep fails if a write batch has changed the floor since the statement began, because the batch may have put new
/// entries where erased ones were. It also yields to a batch that holds one of its rows. The last setting is for a
/// trigger of `sql/0006.sql`.
const SETTINGS: &str = "SET default_transaction_isolation = 'repeatable read'; SET lock_timeout = 50; \
                        SET stentor.is_sweeper = on";

/// Deletes the newest entries below a floor that no other sweeper has locked. The floor stays above them, so the next
/// sweep scans them once more. That marks them as dead in the index, which would otherwise be left to a reader.
const SWEEP: &str = "WITH floor AS (
        SELECT owner, below FROM erasures ORDER BY owner LIMIT 1 FOR UPDATE SKIP LOCKED
    ), portion AS (
        SELECT m.owner, p.* FROM floor m CROSS JOIN LATERAL (
            SELECT min(id) AS first, max(id) AS last, count(*) AS entries FROM (
                SELECT id FROM log WHERE owner = m.owner AND id < m.below ORDER BY id DESC LIMIT $1
            ) AS ids
        ) AS p
    ), deleted AS (
        DELETE FROM log WHERE owner = (SELECT owner FROM portion)
            AND id >= (SELECT first FROM portion) AND id <= (SELECT last FROM portion)
    ), lowered AS (
        UPDATE erasures SET below = (SELECT last + 1 FROM portion)
        WHERE owner = (SELECT owner FROM portion WHERE entries = $1)
    ), ended AS (
        DELETE FROM erasures WHERE owner = (SELECT owner FROM portion WHERE entries < $1)
    )
    SELECT entries FROM portion";

pub(super) struct PostgresSweeper {
    target: Arc<PostgresContext>,
    session: Option<PostgresSession>,
}

impl PostgresSweeper {
    pub(super) fn new(context: Arc<PostgresContext>) -> Self {
        Self { target: context, session: None }
    }
}

impl LogSweeper for PostgresSweeper {
    fn sweep(&mut self) -> Result<Option<usize>, StoreError> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => PostgresSession::new(Arc::clone(&self.target), ConnectionPurpose::Lane)?,
        };
        let time = self.target.statement_timeout;
        let most = i64::try_from(SWEPT_ENTRIES_MAX).unwrap_or(i64::MAX);
        let swept = run_blocking(|| {
            session.run(time, async |live| {
                live.client.batch_execute(SETTINGS).await?;
                // Not by `PostgresConnection::prepared`, which counts the statements of lanes and readers.
                let row = live.client.query_opt(SWEEP, &[&most]).await?;
                row.map(|row| row.try_get::<_, i64>(0)).transpose()
            })
        });
        let entries = swept.map_err(|error| StoreError::Engine(error.to_string()))?;
        if entries.is_some() {
            self.session = Some(session);
        }
        Ok(entries.map(|entries| usize::try_from(entries).unwrap_or_default()))
    }
}
