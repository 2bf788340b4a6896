//! The disk of the simulator: a store in memory that loses everything that was not synced.

use crate::backend::RejectedOwner;
use crate::memory::MemoryStore;
use crate::register::{ClusterRegister, LaneId};
use std::collections::VecDeque;
use stentor_engine::{
    EntityKey, InjectedBugs, QueryResult, RegistryRequest, RegistryResponse, StoreQuery, WriteBatch,
};

/// The current data, and the data that survives a crash.
#[derive(Clone, Debug, Default)]
pub struct SimulatedDisk {
    applied: MemoryStore,
    durable: MemoryStore,
    pending: VecDeque<(Option<LaneId>, WriteBatch)>,
}

impl SimulatedDisk {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Switches bugs on, for tests.
    pub fn inject_bugs(&mut self, injected_bugs: InjectedBugs) {
        self.applied.inject_bugs(injected_bugs);
        self.durable.inject_bugs(injected_bugs);
    }

    /// Applies a batch, except for the returned owners. It is not on disk yet, so it must not be acknowledged before
    /// [`SimulatedDisk::sync`].
    pub fn write(&mut self, batch: WriteBatch) -> Vec<RejectedOwner> {
        self.push(None, batch)
    }

    /// Applies a batch of a member in its lane. As with [`SimulatedDisk::write`], it is not on disk yet.
    pub fn write_in_lane(&mut self, lane: LaneId, batch: WriteBatch) -> Vec<RejectedOwner> {
        self.push(Some(lane), batch)
    }

    fn push(&mut self, lane: Option<LaneId>, batch: WriteBatch) -> Vec<RejectedOwner> {
        let refused = commit(&mut self.applied, lane, &batch);
        self.pending.push_back((lane, batch));
        refused
    }

    /// Writes all applied batches to disk.
    pub fn sync(&mut self) {
        self.persist(self.pending.len());
    }

    /// The number of batches that are not on disk.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Simulates a crash. The first `kept` unsynced batches have reached the disk nevertheless.
    pub fn crash(&mut self, kept: usize) {
        self.persist(kept);
        self.pending.clear();
        self.applied = self.durable.clone();
    }

    /// Runs one query on the current data.
    pub fn query(&self, owner: &EntityKey, query: &StoreQuery) -> QueryResult {
        self.applied.query(owner, query)
    }

    /// The current data.
    pub fn applied(&self) -> &MemoryStore {
        &self.applied
    }

    /// The data that certainly survives a crash.
    pub fn durable(&self) -> &MemoryStore {
        &self.durable
    }

    /// Replays batches on the durable data. Equal batches on equal data get equal rejections.
    fn persist(&mut self, batches: usize) {
        for (lane, batch) in self.pending.drain(..batches.min(self.pending.len())) {
            commit(&mut self.durable, lane, &batch);
        }
    }
}

fn commit(memory: &mut MemoryStore, lane: Option<LaneId>, batch: &WriteBatch) -> Vec<RejectedOwner> {
    match lane {
        Some(lane) => memory.commit_in_lane(lane, batch),
        None => memory.commit(batch),
    }
}

/// A request's changes are on disk when it returns, with everything applied before, because a database has one log.
impl ClusterRegister for SimulatedDisk {
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
        self.sync();
        self.durable.request(request);
        self.applied.request(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use stentor_engine::{CommitError, Epoch, LogAppend, LogId, StoreWrite, WriteSet};
    use stentor_xmpp::BareJid;

    fn append(id: u64) -> WriteBatch {
        let append = LogAppend { id: LogId(id), contact: None, value: Bytes::new() };
        let set = WriteSet {
            owner: owner(),
            epoch: Epoch(1),
            ticket: id,
            writes: vec![StoreWrite::Append(append)],
            offer_role: None,
            is_background: false,
        };
        WriteBatch { number: id, sets: vec![set] }
    }

    fn owner() -> EntityKey {
        EntityKey::User(BareJid::parse("romeo@example.org").unwrap())
    }

    #[test]
    fn crash_keeps_synced_writes() {
        for kept in 0..4 {
            let mut disk = SimulatedDisk::new();
            assert_eq!(disk.write(append(1)), []);
            disk.sync();
            assert_eq!(disk.write(append(2)), []);
            assert_eq!(disk.write(append(2)), [(owner(), CommitError::Conflict)]);
            assert_eq!(disk.write(append(3)), []);
            assert_eq!(disk.query(&owner(), &StoreQuery::Tail), QueryResult::Tail(LogId(3)));
            disk.crash(kept);
            let tail = [1, 2, 2, 3][kept];
            assert_eq!(
                disk.query(&owner(), &StoreQuery::Tail),
                QueryResult::Tail(LogId(tail)),
                "{kept} kept"
            );
            assert_eq!((disk.pending(), disk.applied()), (0, disk.durable()));
        }
    }
}
