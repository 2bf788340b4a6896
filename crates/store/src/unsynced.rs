//! The disk of the simulator: a store in memory that loses everything that was not synced.

use crate::backend::Refusal;
use crate::memory::Memory;
use crate::register::{LaneId, Register};
use std::collections::VecDeque;
use stentor_engine::{Batch, Key, Planted, Query, RegisterReply, RegisterRequest, Rows};

/// The current data, and the data that survives a crash.
#[derive(Clone, Debug, Default)]
pub struct Unsynced {
    applied: Memory,
    durable: Memory,
    pending: VecDeque<(Option<LaneId>, Batch)>,
}

impl Unsynced {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Switches bugs on, for tests.
    pub fn plant(&mut self, planted: Planted) {
        self.applied.plant(planted);
        self.durable.plant(planted);
    }

    /// Applies a batch, except for the returned owners. It is not on disk yet, so it must not be acknowledged before
    /// [`Unsynced::sync`].
    pub fn write(&mut self, batch: Batch) -> Vec<Refusal> {
        self.push(None, batch)
    }

    /// The same as [`Unsynced::write`], for a member in its lane.
    pub fn write_in(&mut self, lane: LaneId, batch: Batch) -> Vec<Refusal> {
        self.push(Some(lane), batch)
    }

    fn push(&mut self, lane: Option<LaneId>, batch: Batch) -> Vec<Refusal> {
        let refused = commit(&mut self.applied, lane, &batch);
        self.pending.push_back((lane, batch));
        refused
    }

    /// Writes all applied batches to disk.
    pub fn sync(&mut self) {
        self.keep(self.pending.len());
    }

    /// The number of batches that are not on disk.
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    /// Simulates a crash. The first `kept` unsynced batches have reached the disk nevertheless.
    pub fn crash(&mut self, kept: usize) {
        self.keep(kept);
        self.pending.clear();
        self.applied = self.durable.clone();
    }

    /// The answer to one question, from the current data.
    pub fn query(&self, owner: &Key, query: &Query) -> Rows {
        self.applied.query(owner, query)
    }

    /// The current data.
    pub fn applied(&self) -> &Memory {
        &self.applied
    }

    /// The data that certainly survives a crash.
    pub fn durable(&self) -> &Memory {
        &self.durable
    }

    /// Repeats batches on the stored data. The same batches on the same data get the same refusals.
    fn keep(&mut self, batches: usize) {
        for (lane, batch) in self.pending.drain(..batches.min(self.pending.len())) {
            commit(&mut self.durable, lane, &batch);
        }
    }
}

fn commit(memory: &mut Memory, lane: Option<LaneId>, batch: &Batch) -> Vec<Refusal> {
    match lane {
        Some(lane) => memory.commit_in(lane, batch),
        None => memory.commit(batch),
    }
}

/// An answer is on disk, together with everything that was applied before, because a database has one log.
impl Register for Unsynced {
    fn ask(&mut self, request: &RegisterRequest) -> RegisterReply {
        self.sync();
        self.durable.ask(request);
        self.applied.ask(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use stentor_engine::{Append, CommitError, Epoch, LogId, Write, WriteSet};
    use stentor_xmpp::BareJid;

    fn append(id: u64) -> Batch {
        let append = Append { id: LogId(id), contact: None, value: Bytes::new() };
        let set = WriteSet {
            owner: owner(),
            epoch: Epoch(1),
            ticket: id,
            writes: vec![Write::Append(append)],
            tie: None,
        };
        Batch { number: id, sets: vec![set] }
    }

    fn owner() -> Key {
        Key::User(BareJid::parse("romeo@example.org").unwrap())
    }

    #[test]
    fn crash_keeps_synced_writes() {
        for kept in 0..4 {
            let mut disk = Unsynced::new();
            assert_eq!(disk.write(append(1)), []);
            disk.sync();
            assert_eq!(disk.write(append(2)), []);
            assert_eq!(disk.write(append(2)), [(owner(), CommitError::Conflict)]);
            assert_eq!(disk.write(append(3)), []);
            assert_eq!(disk.query(&owner(), &Query::Tail), Rows::Tail(LogId(3)));
            disk.crash(kept);
            let tail = [1, 2, 2, 3][kept];
            assert_eq!(disk.query(&owner(), &Query::Tail), Rows::Tail(LogId(tail)), "{kept} kept");
            assert_eq!((disk.pending(), disk.applied()), (0, disk.durable()));
        }
    }
}
