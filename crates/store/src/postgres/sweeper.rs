//! Deletes the entries of erased logs, see [`Sweeper`]. It needs no lane, because nobody sees what it deletes. It has
//! a connection only while there is work.

use super::config::Target;
use super::session::{Purpose, Session, outside};
use crate::backend::{Fault, Sweeper};
use crate::limits::SWEPT_ENTRIES_MAX;
use std::sync::Arc;

/// A portion fails if a batch has changed the floor since the statement began, because the batch may have put new
/// entries where erased ones were. It also gives way to a batch that holds one of its rows. The last setting is for a
/// trigger of `sql/0006.sql`.
const SETTINGS: &str = "SET default_transaction_isolation = 'repeatable read'; SET lock_timeout = 50; \
                        SET stentor.is_sweeper = on";

/// Deletes the newest entries below a floor that no other sweeper has locked. The floor stays above them, so the next
/// portion passes them once more. That tells the index that they are dead, which would otherwise be left to a reader.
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
    target: Arc<Target>,
    session: Option<Session>,
}

impl PostgresSweeper {
    pub(super) fn new(target: Arc<Target>) -> Self {
        Self { target, session: None }
    }
}

impl Sweeper for PostgresSweeper {
    fn sweep(&mut self) -> Result<Option<usize>, Fault> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => Session::new(Arc::clone(&self.target), Purpose::Lane)?,
        };
        let (time, most) = (self.target.answer_time, i64::try_from(SWEPT_ENTRIES_MAX).unwrap_or(i64::MAX));
        let swept = outside(|| {
            session.run(time, async |live| {
                live.client.batch_execute(SETTINGS).await?;
                // Not by `Live::prepared`, which counts the statements of lanes and readers.
                let row = live.client.query_opt(SWEEP, &[&most]).await?;
                row.map(|row| row.try_get::<_, i64>(0)).transpose()
            })
        });
        let entries = swept.map_err(|trouble| Fault::Engine(trouble.to_string()))?;
        self.session = entries.map(|_| session);
        Ok(entries.map(|entries| usize::try_from(entries).unwrap_or_default()))
    }
}
