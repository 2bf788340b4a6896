//! Marks in an ordered table: changes them with their owner's rows, and lists them.

use super::layout::{self, Keys, Place};
use super::{Changes, Order, View, erasure};
use crate::backend::Fault;
use crate::marks::facts::{Changed, Facts, Source};
use crate::marks::{List, Mark};
use crate::row::Owner;
use std::ops::{Bound, ControlFlow};
use stentor_engine::{Collection, LogId};

/// Adds to `changes` what they change of an owner's facts and marks.
pub(super) fn update(
    view: &impl View,
    owner: &Owner,
    changed: &Changed,
    changes: &mut Changes,
) -> Result<(), Fault> {
    if changed.is_empty() {
        return Ok(());
    }
    let keys = Keys::from(owner);
    let place = keys.row(Place::Facts);
    let (before, changed) = match view.get(&place)?.map(|row| layout::read_facts(&row)).transpose() {
        Ok(stored) => (stored.unwrap_or_default(), changed),
        // Damaged facts are derived again.
        Err(_) => {
            changes.insert(place.clone(), None);
            (Facts::default(), &Changed::ALL)
        }
    };
    let after = before.after(owner, changed, &Pending { view, changes, keys: &keys })?;
    // Erasing an owner removes this row too.
    if after == before && !changes.contains_key(&place) {
        return Ok(());
    }
    changes.insert(place, (after != Facts::default()).then(|| layout::facts_value(&after)));
    let (old, new) = (before.marks(owner), after.marks(owner));
    for mark in old.iter().filter(|mark| !new.contains(mark)) {
        changes.insert(layout::mark_key(&mark.key()), None);
    }
    for mark in new.iter().filter(|mark| !old.contains(mark)) {
        changes.insert(layout::mark_key(&mark.key()), Some(layout::mark_value(mark)));
    }
    Ok(())
}

/// See [`crate::Reader::marks`].
pub(super) fn list(
    view: &impl View,
    list: &List,
    after: Option<&Mark>,
    limit: usize,
) -> Result<Vec<Mark>, Fault> {
    let mut found = Vec::new();
    for (start, end) in list.ranges(after.map(Mark::key).as_deref()) {
        if found.len() == limit {
            break;
        }
        let (start, end) = (layout::mark_key(&start), layout::mark_key(&end));
        view.scan((Bound::Excluded(&start), Bound::Excluded(&end)), Order::Up, &mut |key, value| {
            found.push(layout::read_mark(key, value)?);
            Ok(if found.len() == limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
    }
    Ok(found)
}

/// The rows of an owner as they will be once the changes are committed.
struct Pending<'a, V> {
    view: &'a V,
    changes: &'a Changes,
    keys: &'a Keys,
}

impl<V: View> Pending<'_, V> {
    /// The first row from `start` to before `end` that the changes write.
    fn first_written(&self, start: &[u8], end: &[u8]) -> Option<&Vec<u8>> {
        let mut changes = self.changes.range::<[u8], _>((Bound::Included(start), Bound::Excluded(end)));
        changes.find_map(|(key, value)| value.is_some().then_some(key))
    }

    /// The first stored row from `start` to before `end` that the changes leave alone.
    fn first_kept(&self, start: &[u8], end: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let mut found = None;
        if start < end {
            self.view.scan((Bound::Included(start), Bound::Excluded(end)), Order::Up, &mut |key, _| {
                if self.changes.contains_key(key) {
                    return Ok(ControlFlow::Continue(()));
                }
                found = Some(key.to_vec());
                Ok(ControlFlow::Break(()))
            })?;
        }
        Ok(found)
    }
}

impl<V: View> Source for Pending<'_, V> {
    fn has_records(&self, collection: Collection) -> Result<bool, Fault> {
        let start = self.keys.row(Place::Record(collection.0, ""));
        let end = layout::after_prefix(start.clone());
        Ok(self.first_written(&start, &end).is_some() || self.first_kept(&start, &end)?.is_some())
    }

    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, Fault> {
        let key = self.keys.row(Place::Record(collection.0, key));
        let row = match self.changes.get(&key) {
            Some(changed) => changed.clone(),
            None => self.view.get(&key)?,
        };
        // A damaged record is reported to the entity that reads it.
        Ok(row.and_then(|row| Some(layout::read_record(&row).ok()?.1.into())))
    }

    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, Fault> {
        let floor = erasure::staged_floor(self.view, self.keys, self.changes)?;
        let [start, end] = [from.max(floor), LogId(u64::MAX)].map(|id| self.keys.row(Place::Log(id)));
        let written = self.first_written(&start, &end);
        let kept = self.first_kept(&start, written.unwrap_or(&end))?;
        match kept.as_ref().or(written).map(|key| layout::parse(key)).transpose()? {
            Some((_, Place::Log(id))) => Ok(Some(id)),
            Some(_) => Err(Fault::Corrupt("a row that is no entry in a log")),
            None => Ok(None),
        }
    }
}
