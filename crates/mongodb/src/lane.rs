//! The writing side. A batch is split by shard, and its parts commit at the same time, each in a transaction of its own.
//! A transaction over several shards would cost twice as much.

use crate::cluster::Cluster;
use crate::connection::Level;
use crate::heads::{Known, Tenure};
use crate::layout::Holder;
use crate::limits::{ANSWER_TIME_MAX, BATCH_INTERVAL_MAX, BATCH_SHARDS_MAX};
use crate::lookups::Lookups;
use crate::part::{Claimed, Part, Statements};
use crate::plan::Writes;
use crate::reader::MongoReader;
use crate::store::Target;
use crate::sweeper::MongoSweeper;
use crate::trouble::{Pause, Trouble};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use stentor_engine::limits::BATCH_SETS_MAX;
use stentor_engine::{Batch, CommitError, Epoch, Key, Table};
use stentor_store::limits::LANES_MAX;
use stentor_store::rules::by_owner;
use stentor_store::{Backend, Batching, Failure, Fault, OwnedRow, Owner, Reader, Refusal, Row, Sweeper};

pub(crate) struct MongoLane {
    target: Arc<Target>,
    holder: Holder,
    number: u16,
    /// By the slot of their documents.
    parts: BTreeMap<u16, Part>,
    /// `None` if the table must be read before the next transaction.
    table: Option<Arc<Table>>,
    /// The number of the last batch, and its answer.
    last: (u64, Vec<Refusal>),
    failure: Option<Failure>,
}

/// One owner in a batch.
struct Job<'a> {
    writes: Writes<'a>,
    /// The epochs of its sets. A restore has none.
    epochs: Vec<Epoch>,
    result: Option<Result<(), CommitError>>,
}

/// The owners in a transaction, by their position in the batch, with what becomes of each if it commits.
type Verdicts = Vec<(usize, Result<(Tenure, Known), CommitError>)>;

/// Why an attempt has left owners without a result.
enum Stop {
    Trouble(Trouble),
    Failure(Failure),
}

impl From<Trouble> for Stop {
    fn from(trouble: Trouble) -> Self {
        Self::Trouble(trouble)
    }
}

impl MongoLane {
    pub(crate) fn new(target: Arc<Target>, holder: Holder, number: u16) -> Self {
        Self {
            target,
            holder,
            number,
            parts: BTreeMap::new(),
            table: None,
            last: (0, Vec::new()),
            failure: None,
        }
    }

    /// Gives every job its result. A transaction that is too large is halved, and an owner who is too large alone is
    /// refused after a few retries.
    fn settle(&mut self, jobs: &mut [Job<'_>]) {
        let target = Arc::clone(&self.target);
        let mut pause = Pause::new(&target.connection, target.config.patience);
        let (mut doubtful, mut owners_max) = (BTreeMap::new(), jobs.len());
        while self.failure.is_none() && jobs.iter().any(|job| job.result.is_none()) {
            self.failure = match self.attempt(jobs, owners_max, &mut doubtful) {
                Ok(()) => None,
                Err(Stop::Failure(failure)) => Some(failure),
                Err(Stop::Trouble(Trouble::TooLarge(_))) if owners_max > 1 => {
                    owners_max = owners_max.div_ceil(2);
                    None
                }
                Err(Stop::Trouble(error @ Trouble::TooLarge(_))) => {
                    if let Err(error) = pause.wait(error)
                        && let Some(alone) = jobs.iter_mut().find(|job| job.result.is_none())
                    {
                        alone.result = Some(Err(CommitError::Store(error.to_string())));
                    }
                    None
                }
                Err(Stop::Trouble(trouble)) => pause
                    .wait(trouble)
                    .err()
                    .map(|trouble| Failure::Broken(target.config.failed(trouble).to_string())),
            };
        }
        if self.failure.is_none() {
            pause.succeeded();
        }
        let error = self.failure.as_ref().map(|failure| match failure {
            Failure::Fenced(_) => CommitError::Fenced,
            Failure::Broken(reason) | Failure::WentBack(reason) => CommitError::Store(reason.clone()),
        });
        for job in jobs.iter_mut().filter(|job| job.result.is_none()) {
            job.result = error.clone().map(Err);
        }
    }

    /// `doubtful` has the transactions without an answer. They are cleared up before anything is planned again.
    fn attempt(
        &mut self,
        jobs: &mut [Job<'_>],
        owners_max: usize,
        doubtful: &mut BTreeMap<u16, Verdicts>,
    ) -> Result<(), Stop> {
        while let Some(slot) = doubtful.keys().next().copied() {
            let is_committed = self.claim(slot)?;
            doubtful
                .remove(&slot)
                .filter(|_| is_committed)
                .into_iter()
                .for_each(|sent| self.apply(sent, jobs));
        }
        let groups = self.group(jobs, owners_max)?;
        let is_fenced =
            |table: &Table| jobs.iter().any(|job| job.result.is_none() && self.tenure(job, table).is_none());
        // A member that gains slots finds out here.
        let table = match self.table.as_ref().filter(|table| !is_fenced(table)) {
            Some(table) => Arc::clone(table),
            None => self.read_table()?,
        };
        let mut calls = Vec::new();
        for (slot, (statements, verdicts)) in self.plan(jobs, &groups, &table)? {
            let Some(part) = self.parts.get_mut(&slot) else { continue };
            doubtful.insert(slot, verdicts);
            calls.push((slot, part.begin(&self.target.connection, table.version(), statements)));
        }
        let mut outcome = Ok(());
        for (slot, call) in calls {
            let Some(part) = self.parts.get_mut(&slot) else { continue };
            match call.and_then(|call| part.finish(&self.target.connection, call)) {
                Ok(()) => doubtful.remove(&slot).into_iter().for_each(|sent| self.apply(sent, jobs)),
                Err(trouble) => outcome = Err(trouble.into()),
            }
        }
        outcome
    }

    /// The positions of the first open jobs, each with the slot of its part. All these parts are claimed.
    fn group(&mut self, jobs: &[Job<'_>], owners_max: usize) -> Result<Vec<(usize, u16)>, Stop> {
        let placement = self.target.placement();
        let open = jobs.iter().enumerate().filter(|(_, job)| job.result.is_none()).take(owners_max);
        let groups: Vec<_> = open.map(|(at, job)| (at, placement.anchor(job.writes.owner.slot()))).collect();
        for (_, slot) in &groups {
            if !self.parts.get(slot).is_some_and(Part::is_claimed) {
                self.claim(*slot)?;
            }
        }
        Ok(groups)
    }

    /// Returns true if the part's last transaction was committed, although it had no answer.
    fn claim(&mut self, slot: u16) -> Result<bool, Stop> {
        self.table = None;
        let part = self.parts.entry(slot).or_insert_with(|| Part::new(slot, self.holder, self.number));
        match part.claim(&self.target.connection)? {
            Claimed::Unchanged => Ok(false),
            Claimed::Committed => Ok(true),
            Claimed::Gone | Claimed::Behind => {
                self.read_table()?;
                Err(Stop::Failure(Failure::WentBack(format!(
                    "the database at {} has gone back to an earlier state: it lacks commits of this server that were \
                     acknowledged",
                    self.target.config.place()
                ))))
            }
            Claimed::Ahead => Err(Stop::Failure(out_of_turn())),
        }
    }

    /// Fails if the holder of this lane was removed.
    fn read_table(&mut self) -> Result<Arc<Table>, Stop> {
        let cluster = Cluster::read(&self.target.connection, ANSWER_TIME_MAX)?;
        if cluster.has(self.holder) {
            return Ok(Arc::clone(self.table.insert(Arc::new(cluster.table))));
        }
        self.parts.values().for_each(|part| part.remove(&self.target.connection));
        Err(Stop::Failure(Failure::Fenced(match self.holder {
            Holder::Member(_) => "this member was fenced",
            Holder::Alone(_) => "another server has opened the store",
        })))
    }

    /// `None` if the job's slot does not belong to this member in the epoch of all its sets.
    fn tenure(&self, job: &Job<'_>, table: &Table) -> Option<Tenure> {
        let Holder::Member(member) = self.holder else { return Some((self.holder, Epoch(0))) };
        let owner = table.owner(job.writes.owner.slot());
        let is_own = owner.member == Some(member) && job.epochs.iter().all(|epoch| *epoch == owner.epoch);
        is_own.then_some((self.holder, owner.epoch))
    }

    /// The transaction of each part.
    fn plan(
        &self,
        jobs: &[Job<'_>],
        groups: &[(usize, u16)],
        table: &Table,
    ) -> Result<BTreeMap<u16, (Statements, Verdicts)>, Trouble> {
        let prepare = |(at, _): &(usize, u16)| {
            let job = jobs.get(*at)?;
            let tenure = self.tenure(job, table)?;
            Some((&job.writes, tenure, self.target.heads.lock().take(&job.writes.keys, tenure)))
        };
        let owners: Vec<_> = groups.iter().map(prepare).collect();
        let plans =
            Lookups::new(&self.target.connection, Level::Committed).complete(&owners, |owner, lookups| {
                let Some((writes, tenure, known)) = owner else { return Ok(Err(CommitError::Fenced)) };
                Ok(writes.plan(*known, lookups)?.map(|plan| (*tenure, plan)))
            })?;
        let mut parts: BTreeMap<u16, (Statements, Verdicts)> = BTreeMap::new();
        for ((at, slot), plan) in groups.iter().zip(plans) {
            let (statements, verdicts) = parts.entry(*slot).or_default();
            let plan = plan.unwrap_or_else(|fault| Err(CommitError::Store(fault.to_string())));
            let verdict = plan.map(|(tenure, (own, known))| {
                statements.extend(own);
                (tenure, known)
            });
            verdicts.push((*at, verdict));
        }
        Ok(parts)
    }

    /// Records the results of a committed transaction.
    fn apply(&self, verdicts: Verdicts, jobs: &mut [Job<'_>]) {
        let mut heads = self.target.heads.lock();
        for (at, verdict) in verdicts {
            let Some(job) = jobs.get_mut(at) else { continue };
            job.result =
                Some(verdict.map(|(tenure, known)| heads.put(job.writes.keys.clone(), tenure, known)));
        }
    }
}

fn out_of_turn() -> Failure {
    Failure::Broken("this is not the lane's next batch: somebody else writes there".to_owned())
}

impl Backend for MongoLane {
    fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        // A server without a cluster need not number its batches.
        if matches!(self.holder, Holder::Member(_)) && self.failure.is_none() {
            match batch.number.checked_sub(self.last.0) {
                Some(0) if batch.number > 0 => return self.last.1.clone(),
                Some(1) => {}
                _ => self.failure = Some(out_of_turn()),
            }
        }
        let mut epochs: HashMap<&Key, Vec<Epoch>> = HashMap::new();
        batch.sets.iter().for_each(|set| epochs.entry(&set.owner).or_default().push(set.epoch));
        let owners = by_owner(batch);
        let mut jobs = Vec::with_capacity(owners.len());
        for (owner, sets) in &owners {
            let epochs = epochs.remove(owner).unwrap_or_default();
            jobs.push(Job { writes: Writes::of(owner, sets), epochs, result: None });
        }
        self.settle(&mut jobs);
        let refused = owners
            .iter()
            .zip(jobs)
            .filter_map(|((owner, _), job)| Some(((*owner).clone(), job.result?.err()?)));
        self.last = (batch.number, refused.collect());
        self.last.1.clone()
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), Fault> {
        let mut owners: BTreeMap<&Owner, Vec<&Row>> = BTreeMap::new();
        rows.iter().for_each(|row| owners.entry(&row.owner).or_default().push(&row.row));
        let writes = owners.into_iter().map(|(owner, rows)| Writes::restoring(owner.clone(), &rows));
        let mut jobs: Vec<_> =
            writes.map(|writes| Job { writes, epochs: Vec::new(), result: None }).collect();
        self.settle(&mut jobs);
        jobs.into_iter().try_for_each(|Job { writes, result, .. }| {
            result
                .unwrap_or(Ok(()))
                .map_err(|error| Fault::Engine(format!("{}: {error}", writes.owner.address)))
        })
    }

    fn reader(&self) -> Box<dyn Reader> {
        Box::new(MongoReader(Arc::clone(&self.target)))
    }

    fn failure(&self) -> Option<Failure> {
        self.failure.clone()
    }

    fn further_lanes(&self) -> Vec<Box<dyn Backend>> {
        let further =
            |number| Box::new(Self::new(Arc::clone(&self.target), self.holder, number)) as Box<dyn Backend>;
        (self.number + 1..self.target.config.lanes.min(LANES_MAX)).map(further).collect()
    }

    fn gather_time(&self) -> Option<Duration> {
        self.target.config.gather_time
    }

    /// Each shard gets a transaction, and that costs as much as fifty rows.
    fn batching(&self) -> Batching {
        let sets_max = BATCH_SETS_MAX * self.target.placement().shards().clamp(1, BATCH_SHARDS_MAX);
        Batching { enough: sets_max / 2, sets_max, interval_max: BATCH_INTERVAL_MAX }
    }

    fn sweeper(&self) -> Option<Box<dyn Sweeper>> {
        Some(Box::new(MongoSweeper(Arc::clone(&self.target))))
    }
}
