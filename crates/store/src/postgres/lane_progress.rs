//! The last acknowledged batch of each lane of a server. A database that was rolled back may have lost only the batches
//! of a lane that is idle now. Another lane must not write on top of that gap. A database can only roll back by ending
//! its connections, so each new connection compares the rows of all lanes with their acknowledged batches.

use super::session::PostgresConnection;
use crate::limits::LANES_MAX;
use std::sync::atomic::{AtomicI64, Ordering};
use tokio_postgres::Error;

/// Finds the first lane whose row is behind its acknowledged batch. Returns the stored and the acknowledged number.
const BEHIND: &str = "SELECT l.number, a.number FROM unnest($2::bigint[]) WITH ORDINALITY AS a(number, place) \
                      JOIN lanes l ON l.member = $1 AND l.lane = a.place - 1 \
                      WHERE l.number < a.number AND ($3::bigint IS NULL OR l.moves = $3) LIMIT 1";

/// The number of the last acknowledged batch of each lane.
#[derive(Debug, Default)]
pub(super) struct LaneProgress([AtomicI64; LANES_MAX as usize]);

impl LaneProgress {
    pub(super) fn record(&self, lane: u16, number: i64) {
        if let Some(last) = self.0.get(usize::from(lane)) {
            last.store(number, Ordering::SeqCst);
        }
    }

    /// Checks once per connection whether another lane has lost batches. Returns the number of its last stored batch,
    /// and that of its last acknowledged one. `opening` is for a server without a cluster: rows with other `moves`
    /// belong to its successor.
    pub(super) async fn find_lost_batches(
        &self,
        connection: &mut PostgresConnection,
        (member, lane): (i64, u16),
        opening: Option<i64>,
    ) -> Result<Option<(i64, i64)>, Error> {
        if connection.has_prepared(BEHIND) {
            return Ok(None);
        }
        let last =
            |(number, last): (u16, &AtomicI64)| if number == lane { 0 } else { last.load(Ordering::SeqCst) };
        let acknowledged: Vec<i64> = (0..).zip(&self.0).map(last).collect();
        if acknowledged.iter().all(|number| *number == 0) {
            return Ok(None);
        }
        let statement = connection.prepared(BEHIND).await?;
        let row = connection.client.query_opt(&statement, &[&member, &acknowledged, &opening]).await?;
        row.map(|row| Ok((row.try_get(0)?, row.try_get(1)?))).transpose()
    }
}
