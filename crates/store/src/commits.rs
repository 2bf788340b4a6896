//! The results of write sets, and their way from the writer's threads to the arbiters.

use crate::account_changes::AccountChangeLog;
use crate::backend::StoreFailure;
use crate::store::catch_panic;
use crate::writer::UnfinishedWrites;
use parking_lot::{Mutex, RwLock};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use stentor_engine::{CommitError, EntityKey, Epoch, Histogram};

/// The result of a write set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitResult {
    /// The entity that wrote it.
    pub owner: EntityKey,
    /// The epoch of its slot when it was written.
    pub epoch: Epoch,
    /// Its ticket.
    pub ticket: u64,
    /// On disk, or refused. After a refusal, all later sets are refused as well, until the owner writes its ticket 1
    /// again.
    pub result: Result<(), CommitError>,
}

/// Receives the results for an arbiter. Its methods are called on the writer's threads, so they must return at once.
pub trait CommitListener: Send + Sync {
    /// The results of this arbiter's sets in one batch, in the order in which they were written. Called once for each
    /// batch that has any.
    fn on_committed(&self, results: Vec<CommitResult>);

    /// The store has room again, after it refused a write or a query of this arbiter with [`stentor_engine::GateError::Full`].
    fn on_capacity(&self);
}

/// The receivers of results by the number of their arbiter, and the failure of the engine.
#[derive(Default)]
pub(crate) struct CommitNotifier {
    completions: RwLock<Vec<Option<Arc<dyn CommitListener>>>>,
    failure: OnceLock<StoreFailure>,
    /// The number of finished batches.
    pub(crate) batches: AtomicU64,
    /// The rows that queries have returned. A query that finds none counts as one.
    pub(crate) rows_read: AtomicU64,
    /// The writes in the sets that were accepted.
    pub(crate) rows_written: AtomicU64,
    /// The time that the engine took for each batch.
    pub(crate) commit_times: Histogram,
    pub(crate) account_changes: AccountChangeLog,
    pub(crate) unfinished: Mutex<UnfinishedWrites>,
}

impl CommitNotifier {
    /// Sets the receiver of results for an arbiter.
    pub(crate) fn register(&self, arbiter: u16, listener: Arc<dyn CommitListener>) {
        let mut completions = self.completions.write();
        let at = usize::from(arbiter);
        if completions.len() <= at {
            completions.resize_with(at + 1, || None);
        }
        if let Some(slot) = completions.get_mut(at) {
            *slot = Some(listener);
        }
    }

    /// The receiver of results for an arbiter.
    pub(crate) fn get(&self, arbiter: u16) -> Option<Arc<dyn CommitListener>> {
        let completions = self.completions.read();
        completions.get(usize::from(arbiter)).cloned().flatten()
    }

    /// Notifies these arbiters that there is room.
    pub(crate) fn notify_capacity(&self, refused: Vec<u16>) {
        for completion in refused.into_iter().filter_map(|arbiter| self.get(arbiter)) {
            catch_panic(|| completion.on_capacity());
        }
    }

    pub(crate) fn failure(&self) -> Option<&StoreFailure> {
        self.failure.get()
    }

    /// Records the failure. Only the first reason counts.
    pub(crate) fn record_failure(&self, reason: StoreFailure) {
        let _ = self.failure.set(reason);
    }
}
