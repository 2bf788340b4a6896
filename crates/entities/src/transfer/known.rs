//! Reads what earlier runs of an import have brought. No entity is loaded for that.

use super::export::Stage;
use super::import::{IMPORTED, Imported, Importer};
use super::messages::alias_of;
use crate::archive::aliases;
use crate::listeners::each_of_account as each;
use crate::mail::entry::Entry;
use crate::stored::{self, ROWS_MAX};
use crate::user::Listener;
use crate::{Room, ServiceNode, User};
use std::collections::BTreeMap;
use stentor_engine::{Collection, Key, Query, Rows};
use stentor_transfer::Known;

/// The question for an entity's record of its import.
pub fn known_query(key: &Key) -> Query {
    let collection = match key {
        Key::Room(_) => Room::COLLECTION,
        Key::Node(_) => ServiceNode::COLLECTION,
        _ => User::COLLECTION,
    };
    Query::Record { collection, key: IMPORTED.into() }
}

/// The answer. `None` if no second run can renew the entity.
pub fn known_in(rows: &[Rows]) -> Option<Known> {
    let [Rows::Record(Some(record))] = rows else { return None };
    stored::checked::<Imported>(&record.value).ok()?.into_known()
}

/// The question for the archived messages with these old ids.
pub fn archived_query(ids: &[String]) -> Query {
    aliases::query(ids.iter().map(|id| alias_of(id)).collect())
}

/// Those of the ids that the answer has, each with its log entry.
pub fn archived_in(ids: Vec<String>, rows: &[Rows]) -> Option<Vec<(String, u64)>> {
    let [Rows::Records(records)] = rows else { return None };
    let found: BTreeMap<_, _> = records.iter().map(|it| (&it.key, aliases::entry_in(it))).collect();
    Some(ids.into_iter().filter_map(|id| Some((id.clone(), (*found.get(&alias_of(&id))?)?.0))).collect())
}

/// The question for an account's waiting messages.
pub fn waiting_query() -> Query {
    Query::LogOpen { limit: ROWS_MAX }
}

/// The aliases of the imported ones among them, each with its log entry.
pub fn waiting_in(rows: &[Rows]) -> Option<impl Iterator<Item = (String, u64)>> {
    let [Rows::Log(rows)] = rows else { return None };
    Some(rows.iter().filter_map(|row| Some((Entry::alias(&row.value)?.into(), row.id.0))))
}

/// The collections that an account's listeners export, and so import. Its nodes are there.
fn collections() -> impl Iterator<Item = Collection> {
    let mut stages = Vec::<Stage>::new();
    each!(L => stages.extend(L::EXPORTED));
    stages.into_iter().map(|(Stage::Records(collection, _) | Stage::Log(collection, _))| collection)
}

/// The questions for the records of an account's nodes, which the account does not have in memory.
pub fn nodes_queries() -> Vec<Query> {
    collections().map(|collection| Query::Records { collection, after: None, limit: ROWS_MAX }).collect()
}

/// The collection and the name of each record in the answers.
pub fn nodes_in(rows: &[Rows]) -> Option<Vec<(String, String)>> {
    let mut names = Vec::new();
    for (at, collection) in collections().enumerate() {
        let Rows::Records(records) = rows.get(at)? else { return None };
        names.extend(records.iter().map(|record| (collection.0.to_owned(), record.key.to_string())));
    }
    Some(names)
}
