//! Measures what an account or a room has in the store. The store keeps no sums, so its rows are read in portions.

use crate::pubsub::model::item::ITEMS;
use crate::room::collection::AFFILIATIONS;
use crate::user::collection::ROSTER;
use stentor_engine::{Collection, EntityKey, LogId, QueryResult, StoreQuery};

/// Rows that are read at once.
const BATCH_SIZE: u32 = 200;
/// The collections that people can fill: contacts, profiles, pictures, keys and private data.
const ACCOUNT_COLLECTIONS: &[Collection] = &[ROSTER, ITEMS, Collection("vcard"), Collection("private")];
const ROOM_COLLECTIONS: &[Collection] = &[AFFILIATIONS, Collection("vcard")];

/// The count of one owner, complete or not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageUsage {
    /// The entries of its log: archived messages, and those that wait.
    pub messages: u64,
    /// The size of these entries and of its records, before the store compresses them.
    pub bytes: u64,
    /// The parts that are not read yet. `None` before the first read.
    remaining: Option<Vec<UsageCursor>>,
}

/// The place at which a part of an owner's data goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
enum UsageCursor {
    /// The log, behind this id.
    Log(u64),
    /// The collection with this number, behind this name.
    Records(usize, Option<Box<str>>),
}

impl StorageUsage {
    /// The questions for the next portion. There are none once the count is complete.
    pub fn queries(&mut self, owner: &EntityKey) -> Vec<StoreQuery> {
        let collections =
            if matches!(owner, EntityKey::Room(_)) { ROOM_COLLECTIONS } else { ACCOUNT_COLLECTIONS };
        let all = || {
            (0..collections.len())
                .map(|at| UsageCursor::Records(at, None))
                .chain([UsageCursor::Log(0)])
                .collect()
        };
        let query = |usage_cursor: &UsageCursor| match usage_cursor {
            UsageCursor::Log(after) => Some(StoreQuery::LogAfter { after: LogId(*after), limit: BATCH_SIZE }),
            UsageCursor::Records(at, after) => Some(StoreQuery::Records {
                collection: *collections.get(*at)?,
                after: after.clone(),
                limit: BATCH_SIZE,
            }),
        };
        self.remaining.get_or_insert_with(all).iter().filter_map(query).collect()
    }

    /// Adds the answers to [`Self::queries`].
    pub fn add_results(&mut self, results: &[QueryResult]) {
        let mut remaining = Vec::new();
        for (usage_cursor, query_result) in self.remaining.iter().flatten().zip(results) {
            let is_full = |count: usize| count >= BATCH_SIZE as usize;
            let bytes: usize = match (usage_cursor, query_result) {
                (UsageCursor::Log(_), QueryResult::Log(query_result)) => {
                    self.messages = self.messages.saturating_add(query_result.len() as u64);
                    remaining.extend(
                        query_result
                            .last()
                            .filter(|_| is_full(query_result.len()))
                            .map(|row| UsageCursor::Log(row.id.0)),
                    );
                    query_result.iter().map(|row| row.value.len()).sum()
                }
                (UsageCursor::Records(at, _), QueryResult::Records(records)) => {
                    let last = records.last().filter(|_| is_full(records.len()));
                    remaining.extend(last.map(|record| UsageCursor::Records(*at, Some(record.key.clone()))));
                    records.iter().map(|record| record.key.len() + record.value.len()).sum()
                }
                _ => 0,
            };
            self.bytes = self.bytes.saturating_add(bytes as u64);
        }
        self.remaining = Some(remaining);
    }
}
