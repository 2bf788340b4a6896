//! The writing side. A batch is one statement and one round trip. If its answer is lost, the batch is sent again with
//! the same number, so that the database knows whether it was committed. The numbers also show whether the database
//! was replaced by an older copy.

use super::config::Target;
use super::reader::PostgresReader;
use super::restore;
use super::rows::{Rows, number};
use super::session::{Live, Pause, Purpose, Session, Trouble, outside};
use super::siblings::Siblings;
use super::statement::Shape;
use super::sweeper::PostgresSweeper;
use crate::backend::{Backend, Failure, Fault, Reader, Refusal, Sweeper, refuse_orphans};
use crate::register::LaneId;
use crate::row::OwnedRow;
use std::sync::Arc;
use std::time::Duration;
use stentor_engine::{Batch, CommitError};
use tokio_postgres::Error;

/// Reads the lane's row by writing it unchanged. A commit waits for stand-bys, and a read does not. After a restart
/// of the database, a state that was only read may be missing on the stand-bys (PostgreSQL, "Synchronous
/// Replication").
const LANE: &str = "UPDATE lanes SET number = number WHERE member = $1 AND lane = $2 \
                    RETURNING number, moves, fenced, conflict";

/// Why a lane accepts no more batches.
const FENCED: Failure = Failure::Fenced("this member was fenced");
const REPLACED: Failure = Failure::Fenced("another server has opened the store");

pub(super) struct PostgresLane {
    target: Arc<Target>,
    session: Session,
    lane: LaneId,
    /// How many times the member has lost slots, as far as this lane knows. `None` before the first batch.
    moves: Option<i64>,
    /// The number of the last batch, for a server without a cluster, which counts itself.
    alone: Option<i64>,
    siblings: Arc<Siblings>,
    failure: Option<Failure>,
}

/// The answer to a batch. The numbers are positions of owners in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Verdict {
    fenced: Vec<i32>,
    conflict: Vec<i32>,
}

/// The result of one attempt.
enum Outcome {
    Done(Verdict),
    /// The lane was taken from this server.
    Fenced,
    /// The row of a lane is older than its last answer. These are the numbers of its last stored batch, and of the
    /// last answered one. Nothing was changed.
    WentBack(i64, i64),
    /// The lane's row has later batches, which another server has written. Nothing was changed.
    Overtaken,
    /// The member has lost slots since the last batch, or the batch needs the whole statement. Nothing was changed.
    Moved,
}

impl PostgresLane {
    pub(super) fn member(target: Arc<Target>, lane: LaneId) -> Result<Self, Fault> {
        let session = Session::new(Arc::clone(&target), Purpose::Lane).map_err(engine)?;
        Ok(Self { target, session, lane, moves: None, alone: None, siblings: Arc::default(), failure: None })
    }

    /// The lane of a server without a cluster, after it was opened.
    pub(super) fn alone(target: Arc<Target>, session: Session, lane: LaneId, moves: i64) -> Self {
        Self {
            target,
            session,
            lane,
            moves: Some(moves),
            alone: Some(0),
            siblings: Arc::default(),
            failure: None,
        }
    }

    fn settle(&mut self, batch: &Batch, rows: &Rows<'_>) -> Result<Verdict, CommitError> {
        let n = self.alone.map_or_else(|| number(batch.number), |last| last + 1);
        let mut pause = Pause::until(self.target.patience);
        let mut shape = rows.shape();
        loop {
            let is_sent = self.moves.is_some();
            match self.attempt(n, rows, shape) {
                Ok(Outcome::Done(verdict)) => {
                    self.alone = self.alone.map(|_| n);
                    self.siblings.answered(self.lane.lane, n);
                    return Ok(verdict);
                }
                Ok(Outcome::Moved) if is_sent => shape = Shape { has_rare: true, ..Shape::default() },
                Ok(Outcome::Moved) => {}
                Ok(Outcome::Fenced) => {
                    self.failure = Some(if self.alone.is_some() { REPLACED } else { FENCED });
                    return Err(CommitError::Fenced);
                }
                Ok(Outcome::WentBack(last, answered)) => {
                    return Err(self.failed(Failure::WentBack(format!(
                        "the database at {} has gone back to an earlier state. A standby without the last writes may \
                         have taken over. The database has this server's commits up to {last}, but {answered} was acknowledged",
                        self.target.place
                    ))));
                }
                Ok(Outcome::Overtaken) => {
                    let reason = "this is not the lane's next batch: somebody else writes there".to_owned();
                    return Err(self.failed(Failure::Broken(reason)));
                }
                Err(trouble) if !trouble.is_final() && pause.wait() => {}
                Err(trouble) => {
                    let reason = format!("the database at {}: {trouble}", self.target.place);
                    return Err(self.failed(Failure::Broken(reason)));
                }
            }
        }
    }

    fn failed(&mut self, failure: Failure) -> CommitError {
        CommitError::Store(self.failure.insert(failure).to_string())
    }

    fn attempt(&mut self, n: i64, rows: &Rows<'_>, shape: Shape) -> Result<Outcome, Trouble> {
        let (member, lane) = (number(self.lane.member.0), i32::from(self.lane.lane));
        let is_alone = self.alone.is_some();
        if let Some(moves) = self.moves {
            let parameters = rows.parameters(
                shape,
                vec![&member, &lane, &n, &moves, &is_alone, &rows.senders, &rows.followers],
            );
            let answer = self.session.run(self.target.answer_time, async |live| {
                let opening = is_alone.then_some(moves);
                if let Some(lost) = self.siblings.lost(live, (member, self.lane.lane), opening).await? {
                    return Ok(Err(lost));
                }
                let statement = live.prepared(shape.statement()).await?;
                live.client.query_opt(&statement, &parameters).await.map(Ok)
            })?;
            let answer = match answer {
                Ok(answer) => answer,
                Err((last, answered)) => return Ok(Outcome::WentBack(last, answered)),
            };
            if let Some(row) = answer.filter(|_| !self.session.was_warned()) {
                return verdict(&row, 0).map(Outcome::Done);
            }
        }
        let row = self.session.run(self.target.answer_time, async |live| {
            let statement = live.prepared(LANE).await?;
            live.client.query_opt(&statement, &[&member, &lane]).await
        })?;
        if self.session.was_warned() {
            return Err(Trouble::NotDone("the database did not wait for its stand-bys".to_owned()));
        }
        let Some(row) = row else { return Ok(Outcome::Fenced) };
        let (last, moves): (i64, i64) = (get(&row, 0)?, get(&row, 1)?);
        // For a server without a cluster, this number only changes when another server opens the store.
        let known = self.moves.replace(moves).filter(|_| is_alone).unwrap_or(moves);
        Ok(match n - last {
            _ if known < moves => Outcome::Fenced,
            _ if known > moves => Outcome::WentBack(last, n - 1),
            0 => Outcome::Done(verdict(&row, 2)?),
            1 => Outcome::Moved,
            2.. => Outcome::WentBack(last, n - 1),
            _ => Outcome::Overtaken,
        })
    }
}

fn verdict(row: &tokio_postgres::Row, from: usize) -> Result<Verdict, Trouble> {
    Ok(Verdict { fenced: get(row, from)?, conflict: get(row, from + 1)? })
}

fn get<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a tokio_postgres::Row,
    at: usize,
) -> Result<T, Trouble> {
    row.try_get(at).map_err(|error| Trouble::Refused(error.to_string()))
}

fn engine(error: impl ToString) -> Fault {
    Fault::Engine(error.to_string())
}

impl Backend for PostgresLane {
    fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        let rows = Rows::of(batch);
        let verdict = match &self.failure {
            Some(Failure::Fenced(_)) => Err(CommitError::Fenced),
            Some(failure) => Err(CommitError::Store(failure.to_string())),
            None => outside(|| self.settle(batch, &rows)),
        };
        let mut refused = Vec::new();
        for (ix, (owner, known)) in (0..).zip(&rows.owners) {
            let error = match &verdict {
                Err(error) => Some(error.clone()),
                Ok(verdict) if verdict.fenced.contains(&ix) => Some(CommitError::Fenced),
                Ok(_) if known.is_some() => known.clone(),
                Ok(verdict) => verdict.conflict.contains(&ix).then_some(CommitError::Conflict),
            };
            refused.extend(error.map(|error| ((*owner).clone(), error)));
        }
        refuse_orphans(batch, &mut refused);
        refused
    }

    fn refuses_orphans(&self) -> bool {
        true
    }

    fn reader(&self) -> Box<dyn Reader> {
        Box::new(PostgresReader::new(Arc::clone(&self.target)))
    }

    fn further_lanes(&self) -> Vec<Box<dyn Backend>> {
        let further = |lane| {
            let mut further = Self::member(Arc::clone(&self.target), LaneId { lane, ..self.lane }).ok()?;
            (further.moves, further.alone) = (self.moves, self.alone.map(|_| 0));
            further.siblings = Arc::clone(&self.siblings);
            Some(Box::new(further) as Box<dyn Backend>)
        };
        (self.lane.lane + 1..self.target.lanes).map_while(further).collect()
    }

    fn connect(&mut self) -> Result<(), Fault> {
        outside(|| self.session.run(self.target.answer_time, async |_| Ok(()))).map_err(engine)
    }

    fn disconnect(&mut self) {
        self.session.disconnect();
    }

    fn gather_time(&self) -> Option<Duration> {
        self.target.gather_time
    }

    fn sweeper(&self) -> Option<Box<dyn Sweeper>> {
        Some(Box::new(PostgresSweeper::new(Arc::clone(&self.target))))
    }

    fn failure(&self) -> Option<Failure> {
        self.failure.clone()
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), Fault> {
        let rows = restore::Restored::of(rows)?;
        let patience = self.target.patience;
        let put = async |live: &mut Live| -> Result<(), Error> { rows.put(live).await };
        outside(|| self.session.retry(patience, put)).map_err(engine)
    }
}
