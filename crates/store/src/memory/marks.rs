//! The marks of a store in memory.

use super::{Memory, Stored};
use crate::backend::Fault;
use crate::marks::facts::{Changed, Source};
use crate::marks::{List, Mark};
use crate::row::Owner;
use std::ops::Bound;
use stentor_engine::{Collection, LogId};

impl Memory {
    /// A page of a list, see [`crate::Reader::marks`].
    pub fn marks(&self, list: &List, after: Option<&Mark>, limit: usize) -> Vec<Mark> {
        let ranges = list.ranges(after.map(Mark::key).as_deref()).into_iter();
        let marks =
            ranges.flat_map(|(start, end)| self.marks.range((Bound::Excluded(start), Bound::Excluded(end))));
        marks.take(limit).map(|(_, mark)| mark.clone()).collect()
    }

    /// Brings an owner's marks in step with its changed rows.
    pub(super) fn update_marks(&mut self, owner: &Owner, changed: &Changed) {
        let Some(stored) = self.owners.get_mut(owner).filter(|_| !changed.is_empty()) else { return };
        let before = stored.facts;
        // Reading memory cannot fail.
        stored.facts = before.after(owner, changed, stored).unwrap_or(before);
        if stored.facts != before {
            for mark in before.marks(owner) {
                self.marks.remove(&mark.key());
            }
            self.marks.extend(stored.facts.marks(owner).into_iter().map(|mark| (mark.key(), mark)));
        }
    }
}

impl Source for Stored {
    fn has_records(&self, collection: Collection) -> Result<bool, Fault> {
        Ok(self.collections.get(collection.0).is_some_and(|names| !names.is_empty()))
    }

    fn value(&self, collection: Collection, key: &str) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self
            .collections
            .get(collection.0)
            .and_then(|names| names.get(key))
            .map(|(_, value)| value.to_vec()))
    }

    fn first_entry(&self, from: LogId) -> Result<Option<LogId>, Fault> {
        Ok(self.log.range(from..).next().map(|(id, _)| *id))
    }
}
