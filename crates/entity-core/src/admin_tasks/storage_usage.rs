//! Measures the storage usage of an account or a room. The store keeps no totals, so its rows are read in batches.

use crate::account_model::collection::ROSTER;
use crate::node_model::item::ITEMS;
use crate::room_model::collection::AFFILIATIONS;
use stentor_engine::{Collection, EntityKey, LogId, QueryResult, StoreQuery};

/// Rows that are read at once.
const BATCH_SIZE: u32 = 200;
/// The collections that people can fill: contacts, profiles, pictures, keys and private data.
const ACCOUNT_COLLECTIONS: &[Collection] = &[ROSTER, ITEMS, Collection("vcard"), Collection("private")];
const ROOM_COLLECTIONS: &[Collection] = &[AFFILIATIONS, Collection("vcard")];

/// The storage usage of one owner, as counted so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageUsage {
    /// The entries of its log: archived and pending messages.
    pub messages: u64,
    /// The size of these entries and of its records, before the store compresses them.
    pub bytes: u64,
    /// The parts that are not read yet. `None` before the first read.
    remaining: Option<Vec<UsageCursor>>,
}

/// The position at which reading continues in one part of an owner's data.
#[derive(Clone, Debug, PartialEq, Eq)]
enum UsageCursor {
    /// The log, behind this id.
    Log(u64),
    /// The collection with this number, behind this name.
    Records(usize, Option<Box<str>>),
}

impl StorageUsage {
    /// The queries for the next batch. There are none once the count is complete.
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

    /// Adds the results of [`Self::queries`].
    pub fn add_results(&mut self, results: &[QueryResult]) {
        let mut remaining = Vec::new();
        for (usage_cursor, query_result) in self.remaining.iter().flatten().zip(results) {
            let is_full = |count: usize| count >= BATCH_SIZE as usize;
            let bytes: usize = match (usage_cursor, query_result) {
                (UsageCursor::Log(_), QueryResult::Log(rows)) => {
                    self.messages = self.messages.saturating_add(rows.len() as u64);
                    if is_full(rows.len())
                        && let Some(row) = rows.last()
                    {
                        remaining.push(UsageCursor::Log(row.id.0));
                    }
                    rows.iter().map(|row| row.value.len()).sum()
                }
                (UsageCursor::Records(at, _), QueryResult::Records(records)) => {
                    if is_full(records.len())
                        && let Some(record) = records.last()
                    {
                        remaining.push(UsageCursor::Records(*at, Some(record.key.clone())));
                    }
                    records.iter().map(|record| record.key.len() + record.value.len()).sum()
                }
                _ => 0,
            };
            self.bytes = self.bytes.saturating_add(bytes as u64);
        }
        self.remaining = Some(remaining);
    }
}
