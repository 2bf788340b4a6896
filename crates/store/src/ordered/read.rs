//! Answers questions and reads exports from one state of a table.

use super::layout::{self, Keys, Place};
use super::{Order, Span, View, Visit, erasure};
use crate::backend::{Fault, open_runs};
use crate::row::{OwnedRow, Owner, Row};
use bytes::Bytes;
use std::ops::{Bound, ControlFlow};
use stentor_engine::{Collection, LOG, LogId, LogRow, OPEN, Query, Record, Rows};

/// A table without rows.
pub(super) struct Empty;

impl View for Empty {
    fn get(&self, _: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Ok(None)
    }

    fn scan(&self, _: Span<'_>, _: Order, _: &mut Visit<'_>) -> Result<(), Fault> {
        Ok(())
    }
}

/// True if nothing of an owner is stored. For an account or a log, that takes only the look at its facts.
pub(super) fn has_no_rows(view: &impl View, keys: &Keys) -> Result<bool, Fault> {
    let mut has_none = view.get(&keys.row(Place::Facts))?.is_none();
    if has_none {
        view.scan((Bound::Included(keys.all()), Bound::Excluded(&keys.end())), Order::Up, &mut |_, _| {
            has_none = false;
            Ok(ControlFlow::Break(()))
        })?;
    }
    Ok(has_none)
}

/// The answer to one question.
pub(super) fn query(view: &impl View, keys: &Keys, query: &Query) -> Result<Rows, Fault> {
    // The first id that is not erased, and the greater of an id and the last erased one.
    let floor = || erasure::floor(view, keys);
    let behind_floor = |after: &LogId| floor().map(|floor| LogId(floor.0.saturating_sub(1)).max(*after));
    match query {
        Query::Record { collection, key } => record(view, keys, *collection, key).map(Rows::Record),
        Query::Records { collection, after, limit } => {
            records(view, keys, *collection, (after.as_deref(), None), Order::Up, *limit).map(Rows::Records)
        }
        Query::RecordsBetween { collection, after, before, is_backward, limit } => {
            let between = (after.as_deref(), before.as_deref());
            records(view, keys, *collection, between, order(*is_backward), *limit).map(Rows::Records)
        }
        Query::RecordsNamed { collection, keys: names } => {
            let found = names.iter().filter_map(|name| record(view, keys, *collection, name).transpose());
            found.collect::<Result<_, _>>().map(Rows::Records)
        }
        Query::LogAfter { after, limit } => {
            let (first, last) =
                (keys.row(Place::Log(behind_floor(after)?)), keys.row(Place::Log(LogId(u64::MAX))));
            log(view, (Bound::Excluded(&first), Bound::Included(&last)), Order::Up, *limit).map(Rows::Log)
        }
        Query::LogBefore { before, limit } => {
            let first = keys.row(Place::Log(floor()?));
            let last = keys.row(Place::Log(before.unwrap_or(LogId(u64::MAX))));
            let end = if before.is_some() { Bound::Excluded(&*last) } else { Bound::Included(&*last) };
            log(view, (Bound::Included(&first), end), Order::Down, *limit).map(Rows::Log)
        }
        Query::LogBetween { contact: None, after, before, is_backward, limit } => {
            let (first, last) = (keys.row(Place::Log(behind_floor(after)?)), keys.row(Place::Log(*before)));
            log(view, (Bound::Excluded(&first), Bound::Excluded(&last)), order(*is_backward), *limit)
                .map(Rows::Log)
        }
        Query::LogBetween { contact: Some(contact), after, before, is_backward, limit } => {
            let [first, last] =
                [behind_floor(after)?, *before].map(|id| keys.row(Place::Contact(contact, id)));
            let span = (Bound::Excluded(&*first), Bound::Excluded(&*last));
            log_of(view, keys, span, order(*is_backward), *limit).map(Rows::Log)
        }
        Query::LogOpen { limit } => {
            let row = view.get(&keys.row(Place::Record(LOG.0, OPEN)))?;
            let record = row.as_deref().map(layout::read_record).transpose()?;
            let (mut found, floor) = (Vec::new(), floor()?);
            for (first, last) in open_runs(record.map(|(_, value)| value))? {
                let (first, last) =
                    (keys.row(Place::Log(LogId(first).max(floor))), keys.row(Place::Log(LogId(last))));
                let left = limit.saturating_sub(u32::try_from(found.len()).unwrap_or(u32::MAX));
                let span = (Bound::Included(&*first), Bound::Included(&*last));
                found.extend(log(view, span, Order::Up, left)?);
            }
            Ok(Rows::Log(found))
        }
        Query::Tail => Ok(Rows::Tail(id(view, &keys.row(Place::Tail))?.unwrap_or_default())),
        Query::Of(..) | Query::Paced(_) => Err(Fault::Corrupt("a question that the readers have not split")),
    }
}

fn order(is_backward: bool) -> Order {
    if is_backward { Order::Down } else { Order::Up }
}

/// Reads log entries by the rows that name their contact.
fn log_of(
    view: &impl View,
    keys: &Keys,
    span: Span<'_>,
    order: Order,
    limit: u32,
) -> Result<Vec<LogRow>, Fault> {
    let mut found = Vec::new();
    if is_empty(span) || limit == 0 {
        return Ok(found);
    }
    view.scan(span, order, &mut |key, _| {
        let (_, Place::Contact(_, id)) = layout::parse(key)? else {
            return Err(Fault::Corrupt("a row that is no entry by contact"));
        };
        // The entry may have been lost with a damaged block.
        if let Some(row) = view.get(&keys.row(Place::Log(id)))? {
            found.push(LogRow { id, value: Bytes::copy_from_slice(layout::read_entry(&row)?.1) });
        }
        Ok(if found.len() < limit as usize { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(found)
}

fn id(view: &impl View, key: &[u8]) -> Result<Option<LogId>, Fault> {
    view.get(key)?.map(|row| layout::read_id(&row)).transpose()
}

fn record(view: &impl View, keys: &Keys, collection: Collection, key: &str) -> Result<Option<Record>, Fault> {
    let row = view.get(&keys.row(Place::Record(collection.0, key)))?;
    let stored = row.as_deref().map(layout::read_record).transpose()?;
    Ok(stored.map(|(version, value)| Record {
        key: key.into(),
        version,
        value: Bytes::copy_from_slice(value),
    }))
}

fn records(
    view: &impl View,
    keys: &Keys,
    collection: Collection,
    (after, before): (Option<&str>, Option<&str>),
    order: Order,
    limit: u32,
) -> Result<Vec<Record>, Fault> {
    let row = |name| keys.row(Place::Record(collection.0, name));
    let first = row(after.unwrap_or_default());
    let end = before.map_or_else(|| layout::after_prefix(row("")), row);
    let start = if after.is_some() { Bound::Excluded(&*first) } else { Bound::Included(&*first) };
    let span = (start, Bound::Excluded(&*end));
    let mut found = Vec::new();
    if is_empty(span) {
        return Ok(found);
    }
    at_most(view, span, order, limit, |key, row| {
        let (_, Place::Record(_, name)) = layout::parse(key)? else {
            return Err(Fault::Corrupt("a row that is no record among records"));
        };
        let (version, value) = layout::read_record(row)?;
        found.push(Record { key: name.into(), version, value: Bytes::copy_from_slice(value) });
        Ok(())
    })?;
    Ok(found)
}

fn log(view: &impl View, span: Span<'_>, order: Order, limit: u32) -> Result<Vec<LogRow>, Fault> {
    let mut found = Vec::new();
    if is_empty(span) {
        return Ok(found);
    }
    at_most(view, span, order, limit, |key, row| {
        let (_, Place::Log(id)) = layout::parse(key)? else {
            return Err(Fault::Corrupt("a row that is no entry in a log"));
        };
        let (_, value) = layout::read_entry(row)?;
        found.push(LogRow { id, value: Bytes::copy_from_slice(value) });
        Ok(())
    })?;
    Ok(found)
}

/// True if the range is empty. Engines panic if a range ends before it begins.
fn is_empty(span: Span<'_>) -> bool {
    match span {
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (Bound::Excluded(start) | Bound::Included(start), Bound::Excluded(end) | Bound::Included(end)) => {
            start >= end
        }
        _ => false,
    }
}

fn at_most(
    view: &impl View,
    span: Span<'_>,
    order: Order,
    limit: u32,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let mut left = limit;
    if left == 0 {
        return Ok(());
    }
    view.scan(span, order, &mut |key, row| {
        visit(key, row)?;
        left -= 1;
        Ok(if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })
}

/// Passes every row to `each`, in the order of keys, until `each` returns false.
pub(super) fn rows(view: &impl View, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
    // The owner of the last entry, and its floor.
    let mut last: Option<(Owner, LogId)> = None;
    view.scan((Bound::Unbounded, Bound::Excluded(layout::OWNERS_END)), Order::Up, &mut |key, value| {
        if erasure::is_floor(key) {
            return Ok(ControlFlow::Continue(()));
        }
        let (owner, place) = layout::parse(key)?;
        let row = match place {
            Place::Record(collection, key) => {
                let (version, value) = layout::read_record(value)?;
                Row::Record {
                    collection: collection.into(),
                    key: key.into(),
                    version,
                    value: Bytes::copy_from_slice(value),
                }
            }
            Place::Log(id) => {
                let floor = match &last {
                    Some((known, floor)) if *known == owner => *floor,
                    _ => last.insert((owner.clone(), erasure::floor(view, &Keys::from(&owner))?)).1,
                };
                if id < floor {
                    return Ok(ControlFlow::Continue(()));
                }
                let (contact, value) = layout::read_entry(value)?;
                Row::Entry { id, contact: contact.map(Into::into), value: Bytes::copy_from_slice(value) }
            }
            // These rows only repeat parts of others.
            Place::Contact(..) | Place::Facts => return Ok(ControlFlow::Continue(())),
            Place::Tail => Row::Tail(layout::read_id(value)?),
        };
        Ok(if each(OwnedRow { owner, row }) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })
}
