//! The floors of erased logs, and their [`LogSweeper`].
//!
//! All floors are in one place, so that the sweeper finds them without a search. They are stored like records of an
//! owner that cannot exist. The name of each is the kind and the address of the log's owner.

use super::layout::{self, RowKeys, RowLocation};
use super::{OrderedBackend, OrderedTable, RowChanges, ScanDirection, TableView};
use crate::backend::{LogSweeper, StoreError};
use crate::limits::SWEPT_ENTRIES_MAX;
use crate::row::RowOwner;
use std::ops::{Bound, ControlFlow};
use stentor_engine::LogId;

/// The beginning of the keys of all floors.
const FLOORS: &[u8] = b"!\0rerased\0";
/// The bytes of values at which a chunk ends. Each entry is read, because it names its contact.
const SWEEP_BYTES_MAX: usize = 1024 * 1024;

/// True if this is the key of a floor.
pub(super) fn is_floor(key: &[u8]) -> bool {
    key.starts_with(FLOORS)
}

/// The key of an owner's floor.
pub(super) fn floor_key(keys: &RowKeys) -> Vec<u8> {
    [FLOORS, keys.all()].concat()
}

/// The id below which the owner's entries are erased. Zero without a floor.
pub(super) fn floor(view: &impl TableView, keys: &RowKeys) -> Result<LogId, StoreError> {
    view.get(&floor_key(keys))?.map_or(Ok(LogId(0)), |row| layout::read_id(&row))
}

/// The id below which the owner's entries are erased, once these changes are committed. Zero without a floor.
pub(super) fn staged_floor(
    view: &impl TableView,
    keys: &RowKeys,
    changes: &RowChanges,
) -> Result<LogId, StoreError> {
    match changes.get(&floor_key(keys)) {
        Some(staged) => staged.as_deref().map_or(Ok(LogId(0)), layout::read_id),
        None => floor(view, keys),
    }
}

/// Sets the owner's floor. Zero removes it.
pub(super) fn set_floor(keys: &RowKeys, below: LogId, changes: &mut RowChanges) {
    changes.insert(floor_key(keys), (below > LogId(0)).then(|| layout::id_value(below)));
}

/// Deletes stored entries from `first` to `last`, the newest first, as long as `has_room` returns true for the size of
/// the next one. Returns the floor for those that are left, which is zero if none is.
pub(super) fn delete_entries(
    view: &impl TableView,
    keys: &RowKeys,
    (first, last): (LogId, LogId),
    changes: &mut RowChanges,
    mut has_room: impl FnMut(usize) -> bool,
) -> Result<LogId, StoreError> {
    let first = keys.row(RowLocation::Log(first));
    let last = keys.row(RowLocation::Log(last));
    let mut below = LogId(0);
    view.scan(
        (Bound::Included(&first), Bound::Included(&last)),
        ScanDirection::Backward,
        &mut |key, value| {
            let (_, RowLocation::Log(id)) = layout::parse(key)? else {
                return Err(StoreError::Corrupt("expected a log entry, but found another kind of row"));
            };
            if !has_room(value.len()) {
                below = LogId(id.0.saturating_add(1));
                return Ok(ControlFlow::Break(()));
            }
            // A damaged entry must not prevent its own removal.
            if let Ok((Some(contact), _)) = layout::read_entry(value) {
                changes.insert(keys.row(RowLocation::Contact(contact, id)), None);
            }
            changes.insert(key.to_vec(), None);
            Ok(ControlFlow::Continue(()))
        },
    )?;
    Ok(below)
}

/// The first floor, with the keys of its owner.
fn first_floor(view: &impl TableView) -> Result<Option<(RowKeys, LogId)>, StoreError> {
    let end = layout::after_prefix(FLOORS.to_vec());
    let mut found = None;
    view.scan(
        (Bound::Included(FLOORS), Bound::Excluded(&end)),
        ScanDirection::Forward,
        &mut |key, value| {
            let name = key.strip_prefix(FLOORS).and_then(|name| name.strip_suffix(b"\0")?.split_first());
            let owner = name.and_then(|(kind, address)| {
                Some(RowOwner { kind: *kind, address: std::str::from_utf8(address).ok()?.into() })
            });
            let owner = owner.ok_or(StoreError::Corrupt("the floor of an erased log has no owner"))?;
            found = Some((RowKeys::from(&owner), layout::read_id(value)?));
            Ok(ControlFlow::Break(()))
        },
    )?;
    Ok(found)
}

/// The changes that delete the next chunk, and the number of its entries.
fn next_batch(view: &impl TableView) -> Result<Option<(RowChanges, usize)>, StoreError> {
    let Some((keys, below)) = first_floor(view)? else { return Ok(None) };
    let mut changes = RowChanges::new();
    let mut entries = 0;
    let mut bytes = 0;
    let erased = (LogId(0), LogId(below.0.saturating_sub(1)));
    let below = delete_entries(view, &keys, erased, &mut changes, |size| {
        let has_room = entries < SWEPT_ENTRIES_MAX && bytes < SWEEP_BYTES_MAX;
        entries += usize::from(has_room);
        bytes += size;
        has_room
    })?;
    set_floor(&keys, below, &mut changes);
    Ok(Some((changes, entries)))
}

impl<T: OrderedTable> LogSweeper for OrderedBackend<T> {
    fn sweep(&mut self) -> Result<Option<usize>, StoreError> {
        let _guard = self.write_lock.lock();
        let Some((changes, entries)) = self.table.read(|view| next_batch(view))? else { return Ok(None) };
        self.apply(&[changes]).map(|()| Some(entries))
    }
}
