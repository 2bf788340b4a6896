//! The writing side. A batch is one statement and one round trip. If its response is lost, the batch is sent again with
//! the same number, so that the database knows whether it was committed. The numbers also show whether the database
//! was replaced by an older copy.

use super::config::PostgresContext;
use super::lane_progress::LaneProgress;
use super::reader::PostgresReader;
use super::restore;
use super::rows::{BatchColumns, number};
use super::session::{
    ConnectionPurpose, DatabaseError, PostgresConnection, PostgresRetry, PostgresSession, run_blocking,
};
use super::statement::StatementShape;
use super::sweeper::PostgresSweeper;
use crate::backend::{
    BatchLimits, LogSweeper, RejectedOwner, StoreBackend, StoreError, StoreFailure, StoreReader,
    reject_orphans,
};
use crate::register::LaneId;
use crate::row::OwnedRow;
use std::sync::Arc;
use std::time::Duration;
use stentor_engine::{CommitError, WriteBatch};
use tokio_postgres::Error;

/// Reads the lane's row by writing it unchanged. A commit waits for stand-bys, and a read does not. After a restart
/// of the database, a state that was only read may be missing on the stand-bys (PostgreSQL, "Synchronous
/// Replication").
const LANE: &str = "UPDATE lanes SET number = number WHERE member = $1 AND lane = $2 \
                    RETURNING number, moves, fenced, conflict";

/// Why a lane accepts no more batches.
const FENCED: StoreFailure = StoreFailure::Fenced("this cluster member was fenced");
const REPLACED: StoreFailure = StoreFailure::Fenced("another server has opened the store");

pub(super) struct PostgresLane {
    target: Arc<PostgresContext>,
    session: PostgresSession,
    lane: LaneId,
    /// How many times the member has lost slots, as far as this lane knows. `None` before the first batch.
    moves: Option<i64>,
    /// The number of the last batch. Only set on a server without a cluster, where the lane numbers its own batches.
    standalone: Option<i64>,
    lane_progress: Arc<LaneProgress>,
    failure: Option<StoreFailure>,
}

/// The result of a batch. The numbers are positions of owners in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct BatchResult {
    fenced: Vec<i32>,
    conflict: Vec<i32>,
}

/// The result of one attempt.
enum CommitAttempt {
    Done(BatchResult),
    /// The lane was taken from this server.
    Fenced,
    /// The lane's row is older than its last acknowledged batch. These are the numbers of the last stored batch, and of
    /// the last acknowledged one. Nothing was changed.
    RolledBack(i64, i64),
    /// The lane's row has later batches, which another server has written. Nothing was changed.
    Overtaken,
    /// The member has lost slots since the last batch, or the batch needs the whole statement. Nothing was changed.
    Moved,
}

impl PostgresLane {
    pub(super) fn for_member(context: Arc<PostgresContext>, lane: LaneId) -> Result<Self, StoreError> {
        let session = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Lane).map_err(engine)?;
        Ok(Self {
            target: context,
            session,
            lane,
            moves: None,
            standalone: None,
            lane_progress: Arc::default(),
            failure: None,
        })
    }

    /// The lane of a server without a cluster, after it was opened.
    pub(super) fn standalone(
        context: Arc<PostgresContext>,
        session: PostgresSession,
        lane: LaneId,
        moves: i64,
    ) -> Self {
        Self {
            target: context,
            session,
            lane,
            moves: Some(moves),
            standalone: Some(0),
            lane_progress: Arc::default(),
            failure: None,
        }
    }

    fn commit_with_retries(
        &mut self,
        batch: &WriteBatch,
        batch_columns: &BatchColumns<'_>,
    ) -> Result<BatchResult, CommitError> {
        let n = self.standalone.map_or_else(|| number(batch.number), |last| last + 1);
        let mut postgres_retry = PostgresRetry::until(self.target.retry_timeout);
        let mut shape = batch_columns.shape();
        loop {
            let is_sent = self.moves.is_some();
            match self.attempt(n, batch_columns, shape) {
                Ok(CommitAttempt::Done(batch_result)) => {
                    self.standalone = self.standalone.map(|_| n);
                    self.lane_progress.record(self.lane.lane, n);
                    return Ok(batch_result);
                }
                Ok(CommitAttempt::Moved) if is_sent => {
                    shape = StatementShape { has_rare: true, ..StatementShape::default() }
                }
                Ok(CommitAttempt::Moved) => {}
                Ok(CommitAttempt::Fenced) => {
                    self.failure = Some(if self.standalone.is_some() { REPLACED } else { FENCED });
                    return Err(CommitError::Fenced);
                }
                Ok(CommitAttempt::RolledBack(last, acknowledged)) => {
                    return Err(self.failed(StoreFailure::WentBack(format!(
                        "the database at {} has gone back to an earlier state. A standby without the last writes may \
                         have taken over. The database has this server's commits up to {last}, but {acknowledged} was acknowledged",
                        self.target.location
                    ))));
                }
                Ok(CommitAttempt::Overtaken) => {
                    let reason = "this is not the lane's next batch: another server is writing to the store"
                        .to_owned();
                    return Err(self.failed(StoreFailure::Broken(reason)));
                }
                Err(error) if !error.is_permanent() && postgres_retry.wait() => {}
                Err(error) => {
                    let reason = format!("the database at {}: {error}", self.target.location);
                    return Err(self.failed(StoreFailure::Broken(reason)));
                }
            }
        }
    }

    fn failed(&mut self, failure: StoreFailure) -> CommitError {
        CommitError::Store(self.failure.insert(failure).to_string())
    }

    fn attempt(
        &mut self,
        n: i64,
        batch_columns: &BatchColumns<'_>,
        shape: StatementShape,
    ) -> Result<CommitAttempt, DatabaseError> {
        let member = number(self.lane.member.0);
        let lane = i32::from(self.lane.lane);
        let is_standalone = self.standalone.is_some();
        if let Some(moves) = self.moves {
            let parameters = batch_columns.parameters(
                shape,
                vec![
                    &member,
                    &lane,
                    &n,
                    &moves,
                    &is_standalone,
                    &batch_columns.senders,
                    &batch_columns.followers,
                ],
            );
            let response = self.session.run(self.target.statement_timeout, async |live| {
                let opening = is_standalone.then_some(moves);
                if let Some(lost) =
                    self.lane_progress.find_lost_batches(live, (member, self.lane.lane), opening).await?
                {
                    return Ok(Err(lost));
                }
                let statement = live.prepared(shape.statement()).await?;
                live.client.query_opt(&statement, &parameters).await.map(Ok)
            })?;
            let response = match response {
                Ok(response) => response,
                Err((last, acknowledged)) => return Ok(CommitAttempt::RolledBack(last, acknowledged)),
            };
            if let Some(row) = response
                && !self.session.was_warned()
            {
                return verdict(&row, 0).map(CommitAttempt::Done);
            }
        }
        let row = self.session.run(self.target.statement_timeout, async |live| {
            let statement = live.prepared(LANE).await?;
            live.client.query_opt(&statement, &[&member, &lane]).await
        })?;
        if self.session.was_warned() {
            return Err(DatabaseError::Transient("the database did not wait for its standbys".to_owned()));
        }
        let Some(row) = row else { return Ok(CommitAttempt::Fenced) };
        let last: i64 = get(&row, 0)?;
        let moves: i64 = get(&row, 1)?;
        // For a server without a cluster, this number only changes when another server opens the store.
        let previous = self.moves.replace(moves);
        let known = if is_standalone { previous.unwrap_or(moves) } else { moves };
        Ok(match n - last {
            _ if known < moves => CommitAttempt::Fenced,
            _ if known > moves => CommitAttempt::RolledBack(last, n - 1),
            0 => CommitAttempt::Done(verdict(&row, 2)?),
            1 => CommitAttempt::Moved,
            2.. => CommitAttempt::RolledBack(last, n - 1),
            _ => CommitAttempt::Overtaken,
        })
    }
}

fn verdict(row: &tokio_postgres::Row, from: usize) -> Result<BatchResult, DatabaseError> {
    Ok(BatchResult { fenced: get(row, from)?, conflict: get(row, from + 1)? })
}

fn get<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a tokio_postgres::Row,
    at: usize,
) -> Result<T, DatabaseError> {
    row.try_get(at).map_err(|error| DatabaseError::Permanent(error.to_string()))
}

fn engine(error: impl ToString) -> StoreError {
    StoreError::Engine(error.to_string())
}

impl StoreBackend for PostgresLane {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        let batch_columns = BatchColumns::from_batch(batch);
        let verdict = match &self.failure {
            Some(StoreFailure::Fenced(_)) => Err(CommitError::Fenced),
            Some(failure) => Err(CommitError::Store(failure.to_string())),
            None => run_blocking(|| self.commit_with_retries(batch, &batch_columns)),
        };
        let mut refused = Vec::new();
        for (ix, (owner, known)) in (0..).zip(&batch_columns.owners) {
            let error = match &verdict {
                Err(error) => Some(error.clone()),
                Ok(verdict) if verdict.fenced.contains(&ix) => Some(CommitError::Fenced),
                Ok(_) if known.is_some() => known.clone(),
                Ok(verdict) => verdict.conflict.contains(&ix).then_some(CommitError::Conflict),
            };
            refused.extend(error.map(|error| ((*owner).clone(), error)));
        }
        reject_orphans(batch, &mut refused);
        refused
    }

    fn rejects_orphans(&self) -> bool {
        true
    }

    fn reader(&self) -> Box<dyn StoreReader> {
        Box::new(PostgresReader::new(Arc::clone(&self.target)))
    }

    fn extra_lanes(&self) -> Vec<Box<dyn StoreBackend>> {
        let further = |lane| {
            let mut further =
                Self::for_member(Arc::clone(&self.target), LaneId { lane, ..self.lane }).ok()?;
            further.moves = self.moves;
            further.standalone = self.standalone.map(|_| 0);
            further.lane_progress = Arc::clone(&self.lane_progress);
            Some(Box::new(further) as Box<dyn StoreBackend>)
        };
        (self.lane.lane + 1..self.target.lanes).map_while(further).collect()
    }

    fn connect(&mut self) -> Result<(), StoreError> {
        run_blocking(|| self.session.connect()).map_err(engine)
    }

    fn disconnect(&mut self) {
        self.session.disconnect();
    }

    fn batch_delay(&self) -> Option<Duration> {
        self.target.batch_delay
    }

    fn batch_limits(&self) -> BatchLimits {
        if self.standalone.is_some() { BatchLimits::default() } else { BatchLimits::for_member() }
    }

    fn sweeper(&self) -> Option<Box<dyn LogSweeper>> {
        Some(Box::new(PostgresSweeper::new(Arc::clone(&self.target))))
    }

    fn failure(&self) -> Option<StoreFailure> {
        self.failure.clone()
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        let rows = restore::RestoreRows::from_rows(rows)?;
        let retry_timeout = self.target.retry_timeout;
        let put =
            async |connection: &mut PostgresConnection| -> Result<(), Error> { rows.put(connection).await };
        run_blocking(|| self.session.retry(retry_timeout, put)).map_err(engine)
    }
}
