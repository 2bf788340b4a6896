//! Runs queries and exports against one state of a table.

use super::layout::{self, RowKeys, RowLocation};
use super::{KeyBounds, RowVisitor, ScanDirection, TableView, erasure};
use crate::backend::{StoreError, open_runs};
use crate::row::{OwnedRow, RowOwner, StoredRow};
use bytes::Bytes;
use std::ops::{Bound, ControlFlow};
use stentor_engine::{Collection, LOG, LogId, LogRow, OPEN_RECORD, QueryResult, StoreQuery, StoredRecord};

/// A table without rows.
pub(super) struct EmptyView;

impl TableView for EmptyView {
    fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(None)
    }

    fn scan(&self, _: KeyBounds<'_>, _: ScanDirection, _: &mut RowVisitor<'_>) -> Result<(), StoreError> {
        Ok(())
    }
}

/// True if nothing of an owner is stored. For an account or a log, this reads only the indexed state.
pub(super) fn has_no_rows(view: &impl TableView, keys: &RowKeys) -> Result<bool, StoreError> {
    let mut has_none = view.get(&keys.row(RowLocation::Facts))?.is_none();
    if has_none {
        view.scan(
            (Bound::Included(keys.all()), Bound::Excluded(&keys.end())),
            ScanDirection::Forward,
            &mut |_, _| {
                has_none = false;
                Ok(ControlFlow::Break(()))
            },
        )?;
    }
    Ok(has_none)
}

/// Runs one query.
pub(super) fn query(
    view: &impl TableView,
    keys: &RowKeys,
    query: &StoreQuery,
) -> Result<QueryResult, StoreError> {
    // The first id that is not erased, and the greater of an id and the last erased one.
    let floor = || erasure::floor(view, keys);
    let behind_floor = |after: &LogId| floor().map(|floor| LogId(floor.0.saturating_sub(1)).max(*after));
    match query {
        StoreQuery::Record { collection, key } => {
            record(view, keys, *collection, key).map(QueryResult::Record)
        }
        StoreQuery::Records { collection, after, limit } => {
            records(view, keys, *collection, (after.as_deref(), None), ScanDirection::Forward, *limit)
                .map(QueryResult::Records)
        }
        StoreQuery::RecordsBetween { collection, after, before, is_backward, limit } => {
            let between = (after.as_deref(), before.as_deref());
            records(view, keys, *collection, between, order(*is_backward), *limit).map(QueryResult::Records)
        }
        StoreQuery::RecordsByKey { collection, keys: names } => {
            let found = names.iter().filter_map(|name| record(view, keys, *collection, name).transpose());
            found.collect::<Result<_, _>>().map(QueryResult::Records)
        }
        StoreQuery::LogAfter { after, limit } => {
            let first = keys.row(RowLocation::Log(behind_floor(after)?));
            let last = keys.row(RowLocation::Log(LogId(u64::MAX)));
            log(view, (Bound::Excluded(&first), Bound::Included(&last)), ScanDirection::Forward, *limit)
                .map(QueryResult::Log)
        }
        StoreQuery::LogBefore { before, limit } => {
            let first = keys.row(RowLocation::Log(floor()?));
            let last = keys.row(RowLocation::Log(before.unwrap_or(LogId(u64::MAX))));
            let end = if before.is_some() { Bound::Excluded(&*last) } else { Bound::Included(&*last) };
            log(view, (Bound::Included(&first), end), ScanDirection::Backward, *limit).map(QueryResult::Log)
        }
        StoreQuery::LogBetween { contact: None, after, before, is_backward, limit } => {
            let first = keys.row(RowLocation::Log(behind_floor(after)?));
            let last = keys.row(RowLocation::Log(*before));
            log(view, (Bound::Excluded(&first), Bound::Excluded(&last)), order(*is_backward), *limit)
                .map(QueryResult::Log)
        }
        StoreQuery::LogBetween { contact: Some(contact), after, before, is_backward, limit } => {
            let [first, last] =
                [behind_floor(after)?, *before].map(|id| keys.row(RowLocation::Contact(contact, id)));
            let span = (Bound::Excluded(&*first), Bound::Excluded(&*last));
            log_of(view, keys, span, order(*is_backward), *limit).map(QueryResult::Log)
        }
        StoreQuery::LogOpen { limit } => {
            let row = view.get(&keys.row(RowLocation::Record(LOG.0, OPEN_RECORD)))?;
            let record = row.as_deref().map(layout::read_record).transpose()?;
            let mut found = Vec::new();
            let floor = floor()?;
            for (first, last) in open_runs(record.map(|(_, value)| value))? {
                let first = keys.row(RowLocation::Log(LogId(first).max(floor)));
                let last = keys.row(RowLocation::Log(LogId(last)));
                let left = limit.saturating_sub(u32::try_from(found.len()).unwrap_or(u32::MAX));
                let span = (Bound::Included(&*first), Bound::Included(&*last));
                found.extend(log(view, span, ScanDirection::Forward, left)?);
            }
            Ok(QueryResult::Log(found))
        }
        StoreQuery::Tail => {
            Ok(QueryResult::Tail(id(view, &keys.row(RowLocation::Tail))?.unwrap_or_default()))
        }
        StoreQuery::ForOwner(..) | StoreQuery::Throttled(_) => {
            Err(StoreError::Corrupt("a question that the readers have not split"))
        }
    }
}

fn order(is_backward: bool) -> ScanDirection {
    if is_backward { ScanDirection::Backward } else { ScanDirection::Forward }
}

/// Reads log entries through the index by contact.
fn log_of(
    view: &impl TableView,
    keys: &RowKeys,
    key_bounds: KeyBounds<'_>,
    scan_direction: ScanDirection,
    limit: u32,
) -> Result<Vec<LogRow>, StoreError> {
    let mut found = Vec::new();
    if is_empty(key_bounds) || limit == 0 {
        return Ok(found);
    }
    view.scan(key_bounds, scan_direction, &mut |key, _| {
        let (_, RowLocation::Contact(_, id)) = layout::parse(key)? else {
            return Err(StoreError::Corrupt(
                "expected an entry of the index by contact, but found another kind of row",
            ));
        };
        // The entry may have been lost with a damaged block.
        if let Some(row) = view.get(&keys.row(RowLocation::Log(id)))? {
            found.push(LogRow::new(id, Bytes::copy_from_slice(layout::read_entry(&row)?.1)));
        }
        Ok(if found.len() < limit as usize { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(found)
}

fn id(view: &impl TableView, key: &[u8]) -> Result<Option<LogId>, StoreError> {
    view.get(key)?.map(|row| layout::read_id(&row)).transpose()
}

fn record(
    view: &impl TableView,
    keys: &RowKeys,
    collection: Collection,
    key: &str,
) -> Result<Option<StoredRecord>, StoreError> {
    let row = view.get(&keys.row(RowLocation::Record(collection.0, key)))?;
    let stored = row.as_deref().map(layout::read_record).transpose()?;
    Ok(stored.map(|(version, value)| StoredRecord {
        key: key.into(),
        version,
        value: Bytes::copy_from_slice(value),
    }))
}

fn records(
    view: &impl TableView,
    keys: &RowKeys,
    collection: Collection,
    (after, before): (Option<&str>, Option<&str>),
    scan_direction: ScanDirection,
    limit: u32,
) -> Result<Vec<StoredRecord>, StoreError> {
    let row = |name| keys.row(RowLocation::Record(collection.0, name));
    let first = row(after.unwrap_or_default());
    let end = before.map_or_else(|| layout::after_prefix(row("")), row);
    let start = if after.is_some() { Bound::Excluded(&*first) } else { Bound::Included(&*first) };
    let span = (start, Bound::Excluded(&*end));
    let mut found = Vec::new();
    if is_empty(span) {
        return Ok(found);
    }
    scan_limited(view, span, scan_direction, limit, |key, row| {
        let (_, RowLocation::Record(_, name)) = layout::parse(key)? else {
            return Err(StoreError::Corrupt("expected a record, but found another kind of row"));
        };
        let (version, value) = layout::read_record(row)?;
        found.push(StoredRecord { key: name.into(), version, value: Bytes::copy_from_slice(value) });
        Ok(())
    })?;
    Ok(found)
}

fn log(
    view: &impl TableView,
    key_bounds: KeyBounds<'_>,
    scan_direction: ScanDirection,
    limit: u32,
) -> Result<Vec<LogRow>, StoreError> {
    let mut found = Vec::new();
    if is_empty(key_bounds) {
        return Ok(found);
    }
    scan_limited(view, key_bounds, scan_direction, limit, |key, row| {
        let (_, RowLocation::Log(id)) = layout::parse(key)? else {
            return Err(StoreError::Corrupt("expected a log entry, but found another kind of row"));
        };
        let (_, value) = layout::read_entry(row)?;
        found.push(LogRow::new(id, Bytes::copy_from_slice(value)));
        Ok(())
    })?;
    Ok(found)
}

/// True if the range is empty. Engines panic if a range ends before it begins.
fn is_empty(key_bounds: KeyBounds<'_>) -> bool {
    match key_bounds {
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (Bound::Excluded(start) | Bound::Included(start), Bound::Excluded(end) | Bound::Included(end)) => {
            start >= end
        }
        _ => false,
    }
}

fn scan_limited(
    view: &impl TableView,
    key_bounds: KeyBounds<'_>,
    scan_direction: ScanDirection,
    limit: u32,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let mut left = limit;
    if left == 0 {
        return Ok(());
    }
    view.scan(key_bounds, scan_direction, &mut |key, row| {
        visit(key, row)?;
        left -= 1;
        Ok(if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })
}

/// Passes every row to `each`, in the order of keys, until `each` returns false.
pub(super) fn rows(view: &impl TableView, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), StoreError> {
    // The owner of the last entry, and its floor.
    let mut last: Option<(RowOwner, LogId)> = None;
    view.scan(
        (Bound::Unbounded, Bound::Excluded(layout::OWNERS_END)),
        ScanDirection::Forward,
        &mut |key, value| {
            if erasure::is_floor(key) {
                return Ok(ControlFlow::Continue(()));
            }
            let (owner, row_location) = layout::parse(key)?;
            let row = match row_location {
                RowLocation::Record(collection, key) => {
                    let (version, value) = layout::read_record(value)?;
                    StoredRow::Record {
                        collection: collection.into(),
                        key: key.into(),
                        version,
                        value: Bytes::copy_from_slice(value),
                    }
                }
                RowLocation::Log(id) => {
                    let floor = match &last {
                        Some((known, floor)) if *known == owner => *floor,
                        _ => last.insert((owner.clone(), erasure::floor(view, &RowKeys::from(&owner))?)).1,
                    };
                    if id < floor {
                        return Ok(ControlFlow::Continue(()));
                    }
                    let (contact, value) = layout::read_entry(value)?;
                    StoredRow::Entry {
                        id,
                        contact: contact.map(Into::into),
                        value: Bytes::copy_from_slice(value),
                    }
                }
                // These rows are derived from others.
                RowLocation::Contact(..) | RowLocation::Facts => return Ok(ControlFlow::Continue(())),
                RowLocation::Tail => StoredRow::Tail(layout::read_id(value)?),
            };
            Ok(if each(OwnedRow { owner, row }) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        },
    )
}
