//! [`Memory`] as a storage engine.

use super::Memory;
use crate::backend::{Backend, Failure, Fault, Reader, Refusal};
use crate::format::{Format, LevelError, Volatile, check_members};
use crate::marks::{List, Mark};
use crate::register::{LaneId, Register, Shared};
use crate::row::OwnedRow;
use parking_lot::RwLock;
use std::sync::Arc;
use stentor_engine::{Batch, FormatLevel, Key, Query, RegisterReply, RegisterRequest, Rows, TableChange};

/// [`Memory`] as a storage engine. Nothing is saved to disk. Clones share the data, so that it can be opened again,
/// and by several members.
#[derive(Clone, Debug, Default)]
pub struct MemoryBackend {
    memory: Arc<RwLock<Memory>>,
    level: Arc<Volatile>,
    /// The lane of this member, if the store has members.
    lane: Option<LaneId>,
}

impl MemoryBackend {
    /// An empty store without members. Lanes and epochs are not checked.
    pub fn new() -> Self {
        Self::default()
    }
}

impl Register for MemoryBackend {
    fn ask(&mut self, request: &RegisterRequest) -> RegisterReply {
        self.memory.write().ask(request)
    }
}

impl Shared for MemoryBackend {
    fn backend(&self, lane: LaneId) -> Result<Box<dyn Backend>, Fault> {
        Ok(Box::new(Self { lane: Some(lane), ..self.clone() }))
    }
}

impl Backend for MemoryBackend {
    fn commit(&mut self, batch: &Batch) -> Vec<Refusal> {
        match self.lane {
            Some(lane) => self.memory.write().commit_in(lane, batch),
            None => self.memory.write().commit(batch),
        }
    }

    fn refuses_orphans(&self) -> bool {
        true
    }

    fn reader(&self) -> Box<dyn Reader> {
        Box::new(self.clone())
    }

    fn failure(&self) -> Option<Failure> {
        let is_fenced = self.lane.is_some_and(|lane| !self.memory.read().has_lane(lane));
        is_fenced.then_some(Failure::Fenced(FENCED))
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), Fault> {
        let mut memory = self.memory.write();
        rows.into_iter().for_each(|row| memory.restore(row));
        Ok(())
    }
}

impl Format for MemoryBackend {
    fn level(&self) -> Result<FormatLevel, Fault> {
        self.level.level()
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), LevelError> {
        let mut memory = self.memory.write();
        if let RegisterReply::Table(table) = memory.ask(&RegisterRequest::Table)
            && !table.members().is_empty()
        {
            check_members(table.members().values().map(|member| &member.info), level)?;
            memory.ask(&RegisterRequest::Change(TableChange {
                base: table.version(),
                ..TableChange::default()
            }));
        }
        self.level.set_level(level)
    }
}

/// The reason for the failure after a member has lost its lane.
const FENCED: &str = "this member was fenced";

impl Reader for MemoryBackend {
    fn query(&self, owner: &Key, queries: &[Query]) -> Vec<Rows> {
        let memory = self.memory.read();
        queries.iter().map(|query| memory.query(owner, query)).collect()
    }

    fn format(&self) -> Arc<dyn Format> {
        Arc::new(self.clone())
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
        let snapshot = self.memory.read().clone();
        snapshot.rows().all(each);
        Ok(())
    }

    fn marks(&self, list: &List, after: Option<&Mark>, limit: usize) -> Result<Vec<Mark>, Fault> {
        Ok(self.memory.read().marks(list, after, limit))
    }
}
