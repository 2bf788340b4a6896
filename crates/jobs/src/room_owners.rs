//! Reads the owners of a room from the store.

use stentor_engine::{EntityKey, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::room_model::collection::AFFILIATIONS;
use stentor_entity_core::room_model::{AffiliationRecord, RoomAffiliation};
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_xmpp::BareJid;

use crate::{ControlResult, JobContext};

impl JobContext {
    /// The owners of a room, without the deleted accounts and the former users of an old server.
    pub async fn room_owners(&self, room: &BareJid) -> ControlResult<Vec<BareJid>> {
        let all = StoreQuery::Records { collection: AFFILIATIONS, after: None, limit: ROWS_MAX };
        let results = self.read(EntityKey::Room(room.clone()), vec![all]).await?;
        let [QueryResult::Records(records)] = &results[..] else { return Ok(Vec::new()) };
        let mut owners = Vec::new();
        for record in records {
            if is_owner(record)
                && let Ok(owner) = BareJid::parse(&record.key)
                && self.pending_deletion(&owner).await?.is_none()
                && !self.has_dormant_rights(&owner).await?
            {
                owners.push(owner);
            }
        }
        Ok(owners)
    }
}

/// True if this record of a room's affiliations is that of an owner.
pub fn is_owner(record: &StoredRecord) -> bool {
    stored::decode::<AffiliationRecord>(&record.value)
        .is_some_and(|record| record.affiliation == RoomAffiliation::Owner)
}
