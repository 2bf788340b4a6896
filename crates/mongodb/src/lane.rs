//! The writing side. A batch is split by shard, and its parts commit at the same time, each in a transaction of its
//! own. A transaction over several shards would cost twice as much.

use crate::cluster::ClusterDocument;
use crate::connection::ReadIsolation;
use crate::error::{MongoCallError, MongoRetry};
use crate::heads::{OwnerEpoch, OwnerState};
use crate::layout::WriterId;
use crate::limits::{BATCH_INTERVAL_MAX, BATCH_SHARDS_MAX, COMMAND_TIMEOUT};
use crate::lookups::RowLoader;
use crate::plan::OwnerWrites;
use crate::reader::MongoReader;
use crate::shard_writer::{ClaimResult, ShardWriter, WriteStatements};
use crate::store::MongoContext;
use crate::sweeper::MongoSweeper;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use stentor_engine::limits::BATCH_SETS_MAX;
use stentor_engine::{CommitError, EntityKey, Epoch, RoutingTable, WriteBatch};
use stentor_store::limits::LANES_MAX;
use stentor_store::rules::group_by_owner;
use stentor_store::{
    BatchLimits, LogSweeper, OwnedRow, RejectedOwner, RowOwner, StoreBackend, StoreError, StoreFailure,
    StoreReader, StoredRow,
};

pub(crate) struct MongoLane {
    target: Arc<MongoContext>,
    writer: WriterId,
    number: u16,
    /// By the slot of their documents.
    parts: BTreeMap<u16, ShardWriter>,
    /// `None` if the table must be read before the next transaction.
    table: Option<Arc<RoutingTable>>,
    /// The number of the last batch, and its result.
    last: (u64, Vec<RejectedOwner>),
    failure: Option<StoreFailure>,
}

/// One owner in a batch.
struct OwnerJob<'a> {
    writes: OwnerWrites<'a>,
    /// The epochs of its sets. A restore has none.
    epochs: Vec<Epoch>,
    result: Option<Result<(), CommitError>>,
}

/// The owners in a transaction, by their position in the batch, with the result of each if it commits.
type OwnerResults = Vec<(usize, Result<(OwnerEpoch, OwnerState), CommitError>)>;

/// Why an attempt has left owners without a result.
enum AttemptError {
    Database(MongoCallError),
    Failure(StoreFailure),
}

impl From<MongoCallError> for AttemptError {
    fn from(error: MongoCallError) -> Self {
        Self::Database(error)
    }
}

impl MongoLane {
    pub(crate) fn new(mongo_context: Arc<MongoContext>, writer: WriterId, number: u16) -> Self {
        Self {
            target: mongo_context,
            writer,
            number,
            parts: BTreeMap::new(),
            table: None,
            last: (0, Vec::new()),
            failure: None,
        }
    }

    /// Gives every job its result. A transaction that is too large is halved, and an owner who is too large alone is
    /// refused after a few retries.
    fn commit_jobs(&mut self, jobs: &mut [OwnerJob<'_>]) {
        let target = Arc::clone(&self.target);
        let mut mongo_retry = MongoRetry::new(&target.connection, target.config.retry_timeout);
        let mut unconfirmed = BTreeMap::new();
        let mut owners_max = jobs.len();
        while self.failure.is_none() && jobs.iter().any(|job| job.result.is_none()) {
            self.failure = match self.attempt(jobs, owners_max, &mut unconfirmed) {
                Ok(()) => None,
                Err(AttemptError::Failure(failure)) => Some(failure),
                Err(AttemptError::Database(MongoCallError::TooLarge(_))) if owners_max > 1 => {
                    owners_max = owners_max.div_ceil(2);
                    None
                }
                Err(AttemptError::Database(error @ MongoCallError::TooLarge(_))) => {
                    if let Err(error) = mongo_retry.wait(error)
                        && let Some(alone) = jobs.iter_mut().find(|job| job.result.is_none())
                    {
                        alone.result = Some(Err(CommitError::Store(error.to_string())));
                    }
                    None
                }
                Err(AttemptError::Database(trouble)) => mongo_retry
                    .wait(trouble)
                    .err()
                    .map(|trouble| StoreFailure::Broken(target.config.database_error(trouble).to_string())),
            };
        }
        if self.failure.is_none() {
            mongo_retry.succeeded();
        }
        let error = self.failure.as_ref().map(|failure| match failure {
            StoreFailure::Fenced(_) => CommitError::Fenced,
            StoreFailure::Broken(reason) | StoreFailure::WentBack(reason) => {
                CommitError::Store(reason.clone())
            }
        });
        for job in jobs.iter_mut().filter(|job| job.result.is_none()) {
            job.result = error.clone().map(Err);
        }
    }

    /// `unconfirmed` has the transactions with an unknown result. They are resolved before anything is planned again.
    fn attempt(
        &mut self,
        jobs: &mut [OwnerJob<'_>],
        owners_max: usize,
        unconfirmed: &mut BTreeMap<u16, OwnerResults>,
    ) -> Result<(), AttemptError> {
        while let Some(slot) = unconfirmed.keys().next().copied() {
            let is_committed = self.claim(slot)?;
            if let Some(sent) = unconfirmed.remove(&slot)
                && is_committed
            {
                self.apply(sent, jobs);
            }
        }
        let groups = self.group(jobs, owners_max)?;
        let is_fenced = |table: &RoutingTable| {
            jobs.iter().any(|job| job.result.is_none() && self.owner_epoch(job, table).is_none())
        };
        // A member that gains slots finds out here.
        let table = match self.table.as_ref().filter(|table| !is_fenced(table)) {
            Some(table) => Arc::clone(table),
            None => self.read_table()?,
        };
        let mut calls = Vec::new();
        for (slot, (statements, results)) in self.plan(jobs, &groups, &table)? {
            let Some(part) = self.parts.get_mut(&slot) else { continue };
            unconfirmed.insert(slot, results);
            calls.push((slot, part.begin(&self.target.connection, table.version(), statements)));
        }
        let mut outcome = Ok(());
        for (slot, call) in calls {
            let Some(part) = self.parts.get_mut(&slot) else { continue };
            match call.and_then(|call| part.finish(&self.target.connection, call)) {
                Ok(()) => {
                    if let Some(sent) = unconfirmed.remove(&slot) {
                        self.apply(sent, jobs);
                    }
                }
                Err(error) => outcome = Err(error.into()),
            }
        }
        outcome
    }

    /// The positions of the first open jobs, each with the slot of its part. All these parts are claimed.
    fn group(&mut self, jobs: &[OwnerJob<'_>], owners_max: usize) -> Result<Vec<(usize, u16)>, AttemptError> {
        let placement = self.target.placement();
        let open = jobs.iter().enumerate().filter(|(_, job)| job.result.is_none()).take(owners_max);
        let groups: Vec<_> = open.map(|(at, job)| (at, placement.anchor(job.writes.owner.slot()))).collect();
        for (_, slot) in &groups {
            if !self.parts.get(slot).is_some_and(ShardWriter::is_claimed) {
                self.claim(*slot)?;
            }
        }
        Ok(groups)
    }

    /// Claims a part. Returns true if its last transaction was committed, although the response was lost.
    fn claim(&mut self, slot: u16) -> Result<bool, AttemptError> {
        self.table = None;
        let shard_writer =
            self.parts.entry(slot).or_insert_with(|| ShardWriter::new(slot, self.writer, self.number));
        match shard_writer.claim(&self.target.connection)? {
            ClaimResult::Unchanged => Ok(false),
            ClaimResult::Committed => Ok(true),
            ClaimResult::Missing | ClaimResult::Behind => {
                self.read_table()?;
                Err(AttemptError::Failure(StoreFailure::WentBack(format!(
                    "the database at {} has gone back to an earlier state: it lacks commits of this server that were \
                     acknowledged",
                    self.target.config.location()
                ))))
            }
            ClaimResult::Ahead => Err(AttemptError::Failure(out_of_order_error())),
        }
    }

    /// Reads the routing table. Fails if this lane's writer was removed.
    fn read_table(&mut self) -> Result<Arc<RoutingTable>, AttemptError> {
        let cluster = ClusterDocument::read(&self.target.connection, COMMAND_TIMEOUT)?;
        if cluster.has_writer(self.writer) {
            return Ok(Arc::clone(self.table.insert(Arc::new(cluster.table))));
        }
        for part in self.parts.values() {
            part.remove(&self.target.connection);
        }
        Err(AttemptError::Failure(StoreFailure::Fenced(match self.writer {
            WriterId::Member(_) => "this cluster member was fenced",
            WriterId::Standalone(_) => "another server has opened the store",
        })))
    }

    /// `None` if the job's slot does not belong to this member in the epoch of all its sets.
    fn owner_epoch(&self, job: &OwnerJob<'_>, table: &RoutingTable) -> Option<OwnerEpoch> {
        let WriterId::Member(member) = self.writer else { return Some((self.writer, Epoch(0))) };
        let owner = table.owner(job.writes.owner.slot());
        let is_own = owner.member == Some(member) && job.epochs.iter().all(|epoch| *epoch == owner.epoch);
        is_own.then_some((self.writer, owner.epoch))
    }

    /// The transaction of each part.
    fn plan(
        &self,
        jobs: &[OwnerJob<'_>],
        groups: &[(usize, u16)],
        table: &RoutingTable,
    ) -> Result<BTreeMap<u16, (WriteStatements, OwnerResults)>, MongoCallError> {
        let prepare = |(at, _): &(usize, u16)| {
            let job = jobs.get(*at)?;
            let owner_epoch = self.owner_epoch(job, table)?;
            Some((&job.writes, owner_epoch, self.target.heads.lock().take(&job.writes.keys, owner_epoch)))
        };
        let owners: Vec<_> = groups.iter().map(prepare).collect();
        let plans = RowLoader::new(&self.target.connection, ReadIsolation::Committed).complete(
            &owners,
            |owner, row_loader| {
                let Some((writes, owner_epoch, known)) = owner else { return Ok(Err(CommitError::Fenced)) };
                Ok(writes.plan(*known, row_loader)?.map(|plan| (*owner_epoch, plan)))
            },
        )?;
        let mut parts: BTreeMap<u16, (WriteStatements, OwnerResults)> = BTreeMap::new();
        for ((at, slot), plan) in groups.iter().zip(plans) {
            let (statements, results) = parts.entry(*slot).or_default();
            let plan = plan.unwrap_or_else(|error| Err(CommitError::Store(error.to_string())));
            let verdict = match plan {
                Ok((owner_epoch, (own, known))) => {
                    statements.extend(own);
                    Ok((owner_epoch, known))
                }
                Err(error) => Err(error),
            };
            results.push((*at, verdict));
        }
        Ok(parts)
    }

    /// Records the results of a committed transaction.
    fn apply(&self, results: OwnerResults, jobs: &mut [OwnerJob<'_>]) {
        let mut heads = self.target.heads.lock();
        for (at, verdict) in results {
            let Some(job) = jobs.get_mut(at) else { continue };
            if let Ok((owner_epoch, known)) = &verdict {
                heads.put(job.writes.keys.clone(), *owner_epoch, *known);
            }
            job.result = Some(verdict.map(|_| ()));
        }
    }
}

fn out_of_order_error() -> StoreFailure {
    StoreFailure::Broken(
        "this is not the lane's next batch: another server is writing to the store".to_owned(),
    )
}

impl StoreBackend for MongoLane {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        // A server without a cluster need not number its batches.
        if matches!(self.writer, WriterId::Member(_)) && self.failure.is_none() {
            match batch.number.checked_sub(self.last.0) {
                Some(0) if batch.number > 0 => return self.last.1.clone(),
                Some(1) => {}
                _ => self.failure = Some(out_of_order_error()),
            }
        }
        let mut epochs: HashMap<&EntityKey, Vec<Epoch>> = HashMap::new();
        for set in batch.sets.iter() {
            epochs.entry(&set.owner).or_default().push(set.epoch);
        }
        let owners = group_by_owner(batch);
        let mut jobs = Vec::with_capacity(owners.len());
        for (owner, sets) in &owners {
            let epochs = epochs.remove(owner).unwrap_or_default();
            jobs.push(OwnerJob { writes: OwnerWrites::from_sets(owner, sets), epochs, result: None });
        }
        self.commit_jobs(&mut jobs);
        let refused = owners
            .iter()
            .zip(jobs)
            .filter_map(|((owner, _), job)| Some(((*owner).clone(), job.result?.err()?)));
        self.last = (batch.number, refused.collect());
        self.last.1.clone()
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        let mut owners: BTreeMap<&RowOwner, Vec<&StoredRow>> = BTreeMap::new();
        for row in rows.iter() {
            owners.entry(&row.owner).or_default().push(&row.row);
        }
        let writes = owners.into_iter().map(|(owner, rows)| OwnerWrites::from_rows(owner.clone(), &rows));
        let mut jobs: Vec<_> =
            writes.map(|writes| OwnerJob { writes, epochs: Vec::new(), result: None }).collect();
        self.commit_jobs(&mut jobs);
        jobs.into_iter().try_for_each(|OwnerJob { writes, result, .. }| {
            result
                .unwrap_or(Ok(()))
                .map_err(|error| StoreError::Engine(format!("{}: {error}", writes.owner.address)))
        })
    }

    fn reader(&self) -> Box<dyn StoreReader> {
        Box::new(MongoReader(Arc::clone(&self.target)))
    }

    fn failure(&self) -> Option<StoreFailure> {
        self.failure.clone()
    }

    fn extra_lanes(&self) -> Vec<Box<dyn StoreBackend>> {
        let further = |number| {
            Box::new(Self::new(Arc::clone(&self.target), self.writer, number)) as Box<dyn StoreBackend>
        };
        (self.number + 1..self.target.config.lanes.min(LANES_MAX)).map(further).collect()
    }

    fn batch_delay(&self) -> Option<Duration> {
        self.target.config.batch_delay
    }

    /// Each shard gets a transaction, and that costs as much as fifty rows.
    fn batch_limits(&self) -> BatchLimits {
        let sets_max = BATCH_SETS_MAX * self.target.placement().shards().clamp(1, BATCH_SHARDS_MAX);
        BatchLimits {
            sets_target: sets_max / 2,
            sets_max,
            interval_max: BATCH_INTERVAL_MAX,
            ..BatchLimits::default()
        }
    }

    fn sweeper(&self) -> Option<Box<dyn LogSweeper>> {
        Some(Box::new(MongoSweeper(Arc::clone(&self.target))))
    }
}
