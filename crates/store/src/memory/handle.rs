//! [`MemoryStore`] as a storage engine.

use super::MemoryStore;
use crate::backend::{RejectedOwner, StoreBackend, StoreError, StoreFailure, StoreReader};
use crate::format::{FormatLevelError, StoreFormat, VolatileFormat, check_members};
use crate::owner_index::{IndexEntry, OwnerList};
use crate::register::{ClusterRegister, LaneId, SharedStore};
use crate::row::OwnedRow;
use parking_lot::RwLock;
use std::sync::Arc;
use stentor_engine::{
    EntityKey, FormatLevel, QueryResult, RegistryRequest, RegistryResponse, RoutingTableChange, StoreQuery,
    WriteBatch,
};

/// [`MemoryStore`] as a storage engine. Nothing is saved to disk. Clones share the data, so that it can be opened
/// again, and by several members.
#[derive(Clone, Debug, Default)]
pub struct MemoryBackend {
    memory: Arc<RwLock<MemoryStore>>,
    level: Arc<VolatileFormat>,
    /// The lane of this member, if the store has members.
    lane: Option<LaneId>,
}

impl MemoryBackend {
    /// An empty store without members. Lanes and epochs are not checked.
    pub fn new() -> Self {
        Self::default()
    }
}

impl ClusterRegister for MemoryBackend {
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse {
        self.memory.write().request(request)
    }
}

impl SharedStore for MemoryBackend {
    fn backend(&self, lane: LaneId) -> Result<Box<dyn StoreBackend>, StoreError> {
        Ok(Box::new(Self { lane: Some(lane), ..self.clone() }))
    }
}

impl StoreBackend for MemoryBackend {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        match self.lane {
            Some(lane) => self.memory.write().commit_in_lane(lane, batch),
            None => self.memory.write().commit(batch),
        }
    }

    fn rejects_orphans(&self) -> bool {
        true
    }

    fn reader(&self) -> Box<dyn StoreReader> {
        Box::new(self.clone())
    }

    fn failure(&self) -> Option<StoreFailure> {
        let is_fenced = self.lane.is_some_and(|lane| !self.memory.read().has_lane(lane));
        is_fenced.then_some(StoreFailure::Fenced(FENCED))
    }

    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        let mut memory = self.memory.write();
        for row in rows {
            memory.restore(row);
        }
        Ok(())
    }
}

impl StoreFormat for MemoryBackend {
    fn level(&self) -> Result<FormatLevel, StoreError> {
        self.level.level()
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), FormatLevelError> {
        let mut memory = self.memory.write();
        if let RegistryResponse::Table(table) = memory.request(&RegistryRequest::Table)
            && !table.members().is_empty()
        {
            check_members(table.members().values().map(|member| &member.info), level)?;
            memory.request(&RegistryRequest::Change(RoutingTableChange {
                base_version: table.version(),
                ..RoutingTableChange::default()
            }));
        }
        self.level.set_level(level)
    }
}

/// The reason for the failure after a member has lost its lane.
const FENCED: &str = "this cluster member was fenced";

impl StoreReader for MemoryBackend {
    fn query(&self, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
        let memory = self.memory.read();
        queries.iter().map(|query| memory.query(owner, query)).collect()
    }

    fn format(&self) -> Arc<dyn StoreFormat> {
        Arc::new(self.clone())
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), StoreError> {
        let snapshot = self.memory.read().clone();
        for row in snapshot.rows() {
            if !each(row) {
                break;
            }
        }
        Ok(())
    }

    fn index_entries(
        &self,
        list: &OwnerList,
        after: Option<&IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        Ok(self.memory.read().index_entries(list, after, limit))
    }
}
