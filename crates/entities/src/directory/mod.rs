//! The parts that the directories of rooms and of nodes share. A directory is in the store, and its service loads
//! none of it. Each request and each report reads the records that it touches.
//!
//! - [`Reports`] collects the mail of rooms or nodes in batches. One question reads what a batch replaces.
//! - [`Index`] keeps the list of public entries and the counts. It builds them for a store that has none.
//! - [`Requests`] holds requests until the reports before them are applied, and the store has answered.
//! - [`Pager`] reads one page.

mod index;
mod pager;
mod reports;
mod requests;

pub(crate) use index::{BUILD_TIMER, Index, Listed};
pub(crate) use pager::{Pager, Source};
pub(crate) use reports::Reports;
pub(crate) use requests::{Read, Requests, WAITING_MAX};

use crate::stored;
use std::collections::BTreeMap;
use stentor_engine::{Collection, Query, Record, Rows};

/// One record for each room or node.
pub(crate) const LISTED: Collection = Collection("listed");
/// Copies of the public ones. So a page of these costs the same, however many are hidden.
pub(crate) const PUBLIC: Collection = Collection("public");

/// The question for these records. `None` if there are no names.
pub(crate) fn named<T: Into<Box<str>>>(
    collection: Collection,
    keys: impl IntoIterator<Item = T>,
) -> Option<Query> {
    let mut keys: Vec<Box<str>> = keys.into_iter().map(Into::into).collect();
    keys.sort_unstable();
    keys.dedup();
    (!keys.is_empty()).then_some(Query::RecordsNamed { collection, keys })
}

/// The question for the first records between two names.
pub(crate) fn between(collection: Collection, after: &str, before: &str, limit: usize) -> Query {
    let (after, before) = (Some(after.into()), Some(before.into()));
    Query::RecordsBetween { collection, after, before, is_backward: false, limit: count(limit) }
}

/// The question for the first records, or for those after a name.
pub(crate) fn following(collection: Collection, after: Option<&str>, limit: usize) -> Query {
    Query::Records { collection, after: after.map(Into::into), limit: count(limit) }
}

fn count(limit: usize) -> u32 {
    u32::try_from(limit).unwrap_or(u32::MAX)
}

/// The records of each answer. `None` if the store has failed.
pub(crate) fn records(rows: Vec<Rows>) -> Option<Vec<Vec<Record>>> {
    let records = |rows| match rows {
        Rows::Records(records) => Some(records),
        _ => None,
    };
    rows.into_iter().map(records).collect()
}

/// The listings in these records, by name.
pub(crate) fn listings<L: Listed>(records: &[Record]) -> BTreeMap<Box<str>, L> {
    records.iter().filter_map(|record| Some((record.key.clone(), stored::read(&record.value)?))).collect()
}
