//! The floors of erased logs, and their [`Sweeper`].
//!
//! All floors are in one place, so that the sweeper finds them without a search. They are stored like records of an
//! owner that cannot exist. The name of each is the kind and the address of the log's owner.

use super::layout::{self, Keys, Place};
use super::{Changes, Order, Ordered, Table, View};
use crate::backend::{Fault, Sweeper};
use crate::limits::SWEPT_ENTRIES_MAX;
use crate::row::Owner;
use std::ops::{Bound, ControlFlow};
use stentor_engine::LogId;

/// The beginning of the keys of all floors.
const FLOORS: &[u8] = b"!\0rerased\0";
/// The bytes of values at which a portion ends. Each entry is read, because it names its contact.
const PORTION_BYTES_MAX: usize = 1024 * 1024;

/// True if this is the key of a floor.
pub(super) fn is_floor(key: &[u8]) -> bool {
    key.starts_with(FLOORS)
}

/// The key of an owner's floor.
pub(super) fn floor_key(keys: &Keys) -> Vec<u8> {
    [FLOORS, keys.all()].concat()
}

/// The id below which the owner's entries are erased. Zero without a floor.
pub(super) fn floor(view: &impl View, keys: &Keys) -> Result<LogId, Fault> {
    view.get(&floor_key(keys))?.map_or(Ok(LogId(0)), |row| layout::read_id(&row))
}

/// The same, once these changes are committed.
pub(super) fn staged_floor(view: &impl View, keys: &Keys, changes: &Changes) -> Result<LogId, Fault> {
    match changes.get(&floor_key(keys)) {
        Some(staged) => staged.as_deref().map_or(Ok(LogId(0)), layout::read_id),
        None => floor(view, keys),
    }
}

/// Sets the owner's floor. Zero removes it.
pub(super) fn set_floor(keys: &Keys, below: LogId, changes: &mut Changes) {
    changes.insert(floor_key(keys), (below > LogId(0)).then(|| layout::id_value(below)));
}

/// Deletes stored entries from `first` to `last`, the newest first, as long as `has_room` returns true for the size of
/// the next one. Returns the floor for those that are left, which is zero if none is.
pub(super) fn delete_entries(
    view: &impl View,
    keys: &Keys,
    (first, last): (LogId, LogId),
    changes: &mut Changes,
    mut has_room: impl FnMut(usize) -> bool,
) -> Result<LogId, Fault> {
    let (first, last) = (keys.row(Place::Log(first)), keys.row(Place::Log(last)));
    let mut below = LogId(0);
    view.scan((Bound::Included(&first), Bound::Included(&last)), Order::Down, &mut |key, value| {
        let (_, Place::Log(id)) = layout::parse(key)? else {
            return Err(Fault::Corrupt("a row that is no entry in a log"));
        };
        if !has_room(value.len()) {
            below = LogId(id.0.saturating_add(1));
            return Ok(ControlFlow::Break(()));
        }
        // A damaged entry must not prevent its own removal.
        if let Ok((Some(contact), _)) = layout::read_entry(value) {
            changes.insert(keys.row(Place::Contact(contact, id)), None);
        }
        changes.insert(key.to_vec(), None);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(below)
}

/// The first floor, with the keys of its owner.
fn first_floor(view: &impl View) -> Result<Option<(Keys, LogId)>, Fault> {
    let (end, mut found) = (layout::after_prefix(FLOORS.to_vec()), None);
    view.scan((Bound::Included(FLOORS), Bound::Excluded(&end)), Order::Up, &mut |key, value| {
        let name = key.strip_prefix(FLOORS).and_then(|name| name.strip_suffix(b"\0")?.split_first());
        let owner = name.and_then(|(kind, address)| {
            Some(Owner { kind: *kind, address: std::str::from_utf8(address).ok()?.into() })
        });
        let owner = owner.ok_or(Fault::Corrupt("the floor of an erased log has no owner"))?;
        found = Some((Keys::from(&owner), layout::read_id(value)?));
        Ok(ControlFlow::Break(()))
    })?;
    Ok(found)
}

/// The changes that delete the next portion, and the number of its entries.
fn next_portion(view: &impl View) -> Result<Option<(Changes, usize)>, Fault> {
    let Some((keys, below)) = first_floor(view)? else { return Ok(None) };
    let (mut changes, mut entries, mut bytes) = (Changes::new(), 0, 0);
    let erased = (LogId(0), LogId(below.0.saturating_sub(1)));
    let below = delete_entries(view, &keys, erased, &mut changes, |size| {
        let has_room = entries < SWEPT_ENTRIES_MAX && bytes < PORTION_BYTES_MAX;
        (entries, bytes) = (entries + usize::from(has_room), bytes + size);
        has_room
    })?;
    set_floor(&keys, below, &mut changes);
    Ok(Some((changes, entries)))
}

impl<T: Table> Sweeper for Ordered<T> {
    fn sweep(&mut self) -> Result<Option<usize>, Fault> {
        let _turn = self.turn.lock();
        let Some((changes, entries)) = self.table.read(|view| next_portion(view))? else { return Ok(None) };
        self.apply(&[changes]).map(|()| Some(entries))
    }
}
