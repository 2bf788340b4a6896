//! Reads the name of a room from the store, without loading the room.

use super::config::RoomConfig;
use super::records::collection::ROOM;
use crate::stored;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_xmpp::BareJid;

/// The store query with which another entity reads the room's name.
pub fn name_query(room: BareJid) -> StoreQuery {
    let config = StoreQuery::Record { collection: ROOM, key: "config".into() };
    StoreQuery::ForOwner(EntityKey::Room(room), Box::new(config))
}

/// Parses the result of [`name_query`]. A room without a name has an empty one.
pub fn parse_name(query_result: Option<&QueryResult>) -> Option<String> {
    let Some(QueryResult::Record(Some(record))) = query_result else { return None };
    Some(stored::decode::<RoomConfig>(&record.value)?.name)
}
