//! The parts that the directories of rooms and of nodes share. A directory is in the store, and its service loads
//! none of it. Each request and each report reads the records that it touches.
//!
//! - [`ReportQueue`] collects the reports of rooms or nodes in batches. One query reads what a batch replaces.
//! - [`DirectoryIndex`] keeps the list of public entries and the counts. It builds them for a store that has none.
//! - [`RequestQueue`] parks requests until the reports before them are applied, and the store has responded.
//! - [`DirectoryPager`] reads one page.
//! - [`ParkedResponses`] lets a room or node confirm a change only when its service has the report.

mod index;
mod pager;
mod parked_responses;
mod reports;
mod requests;

pub use index::{BUILD_TIMER, DirectoryEntry, DirectoryIndex};
pub use pager::{DirectoryPager, PageSource};
pub use parked_responses::{ParkedResponses, REPORTS_TIMER};
pub use reports::ReportQueue;
pub use requests::{DirectoryQuery, QUEUED_MAX, RequestQueue};

use crate::stored;
use std::collections::BTreeMap;
use stentor_engine::{Collection, QueryResult, StoreQuery, StoredRecord};

/// One record for each room or node.
pub const LISTINGS: Collection = Collection("listed");
/// Copies of the public ones. So a page of these costs the same, however many are hidden.
pub const PUBLIC_LISTINGS: Collection = Collection("public");

/// The query for these records. `None` if there are no names.
pub fn query_by_names<T: Into<Box<str>>>(
    collection: Collection,
    keys: impl IntoIterator<Item = T>,
) -> Option<StoreQuery> {
    let mut keys: Vec<Box<str>> = keys.into_iter().map(Into::into).collect();
    keys.sort_unstable();
    keys.dedup();
    (!keys.is_empty()).then_some(StoreQuery::RecordsByKey { collection, keys })
}

/// The query for the first records between two names.
pub fn query_between(collection: Collection, after: &str, before: &str, limit: usize) -> StoreQuery {
    let after = Some(after.into());
    let before = Some(before.into());
    StoreQuery::RecordsBetween { collection, after, before, is_backward: false, limit: query_limit(limit) }
}

/// The query for the first records, or for those after a name.
pub fn query_after(collection: Collection, after: Option<&str>, limit: usize) -> StoreQuery {
    StoreQuery::Records { collection, after: after.map(Into::into), limit: query_limit(limit) }
}

fn query_limit(limit: usize) -> u32 {
    u32::try_from(limit).unwrap_or(u32::MAX)
}

/// The records of each query result. `None` if the store has failed.
pub fn records(query_result: Vec<QueryResult>) -> Option<Vec<Vec<StoredRecord>>> {
    let records = |query_result| match query_result {
        QueryResult::Records(records) => Some(records),
        _ => None,
    };
    query_result.into_iter().map(records).collect()
}

/// The listings in these records, by name.
pub fn parse_listings<L: DirectoryEntry>(records: &[StoredRecord]) -> BTreeMap<Box<str>, L> {
    records.iter().filter_map(|record| Some((record.key.clone(), stored::decode(&record.value)?))).collect()
}
