//! Reads the data that earlier runs of an import have stored. No entity is loaded for that.

use super::import::{IMPORT_RECORD, ImportState};
use super::messages::alias_of;
use crate::archive::aliases;
use crate::delivery::entry::LogEntry;
use crate::stored::{self, ROWS_MAX};
use crate::{EntityKinds, account_model, node_model, room_model};
use std::collections::BTreeMap;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_transfer::ImportedOwner;

/// The query for an entity's record of its import.
pub fn import_state_query(key: &EntityKey) -> StoreQuery {
    let collection = match key {
        EntityKey::Room(_) => room_model::collection::ROOM,
        EntityKey::Node(_) => node_model::records::NODE,
        _ => account_model::collection::STATE,
    };
    StoreQuery::Record { collection, key: IMPORT_RECORD.into() }
}

/// Parses the result of `import_state_query`. `None` if no second run can renew the entity.
pub fn parse_import_state(query_result: &[QueryResult]) -> Option<ImportedOwner> {
    let [QueryResult::Record(Some(record))] = query_result else { return None };
    stored::decode_checked::<ImportState>(&record.value).ok()?.into_known()
}

/// The query for the archived messages with these old ids.
pub fn archived_query(ids: &[String]) -> StoreQuery {
    aliases::query(ids.iter().map(|id| alias_of(id)).collect())
}

/// The ids that `archived_query` has found, each with its log entry.
pub fn parse_archived(ids: Vec<String>, query_result: &[QueryResult]) -> Option<Vec<(String, u64)>> {
    let [QueryResult::Records(records)] = query_result else { return None };
    let found: BTreeMap<_, _> =
        records.iter().map(|record| (&record.key, aliases::parse_entry_id(record))).collect();
    Some(ids.into_iter().filter_map(|id| Some((id.clone(), (*found.get(&alias_of(&id))?)?.0))).collect())
}

/// The query for an account's offline messages.
pub fn offline_query() -> StoreQuery {
    StoreQuery::LogOpen { limit: ROWS_MAX }
}

/// The aliases of the imported offline messages, each with its log entry.
pub fn parse_offline(query_result: &[QueryResult]) -> Option<impl Iterator<Item = (String, u64)>> {
    let [QueryResult::Log(query_result)] = query_result else { return None };
    Some(query_result.iter().filter_map(|row| Some((LogEntry::alias(&row.value)?.into(), row.id.0))))
}

/// The queries for the records of an account's nodes, which the account does not have in memory.
pub fn nodes_queries(kinds: &EntityKinds) -> Vec<StoreQuery> {
    let collections = (kinds.personal_collections)().into_iter();
    collections.map(|collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX }).collect()
}

/// The collection and the name of each record in the results of `nodes_queries`.
pub fn parse_node_records(
    kinds: &EntityKinds,
    query_result: &[QueryResult],
) -> Option<Vec<(String, String)>> {
    let mut names = Vec::new();
    for (at, collection) in (kinds.personal_collections)().into_iter().enumerate() {
        let QueryResult::Records(records) = query_result.get(at)? else { return None };
        names.extend(records.iter().map(|record| (collection.0.to_owned(), record.key.to_string())));
    }
    Some(names)
}
