//! Reads the configuration of a room from the store, without loading the room.

use super::config::RoomConfig;
use super::records::collection::ROOM;
use crate::stored;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_xmpp::BareJid;

/// The store query with which another entity reads the room's configuration.
pub fn config_query(room: BareJid) -> StoreQuery {
    let config = StoreQuery::Record { collection: ROOM, key: "config".into() };
    StoreQuery::ForOwner(EntityKey::Room(room), Box::new(config))
}

/// Parses the result of [`config_query`].
pub fn parse_config(query_result: Option<&QueryResult>) -> Option<RoomConfig> {
    let Some(QueryResult::Record(Some(record))) = query_result else { return None };
    stored::decode(&record.value)
}
