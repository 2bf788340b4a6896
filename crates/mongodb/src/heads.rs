//! What the lanes of a server remember of owners. Nobody else writes to a slot in the same epoch, so an ordinary message
//! needs no read before its write.

use crate::layout::{Head, Holder, Keys};
use crate::limits::HEADS_KEPT;
use std::collections::HashMap;
use stentor_engine::{Epoch, LogId};

/// The stored state of an owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Known {
    /// `None` if the owner has no rows.
    pub(crate) head: Option<Head>,
    /// The greatest id that its log ever had.
    pub(crate) tail: LogId,
}

/// The writer, and the epoch of the slot. What was known in one tenure says nothing about another.
pub(crate) type Tenure = (Holder, Epoch);

/// The owners that have written last. When the newer half is full, the older one is forgotten.
#[derive(Default)]
pub(crate) struct Heads {
    newer: HashMap<Keys, (Tenure, Known)>,
    older: HashMap<Keys, (Tenure, Known)>,
}

impl Heads {
    /// Forgets an owner that is about to be written. So nothing is remembered of a write with an unknown result.
    pub(crate) fn take(&mut self, keys: &Keys, tenure: Tenure) -> Option<Known> {
        let (newer, older) = (self.newer.remove(keys), self.older.remove(keys));
        newer.or(older).filter(|(kept, _)| *kept == tenure).map(|(_, known)| known)
    }

    /// Remembers an owner after its commit.
    pub(crate) fn put(&mut self, keys: Keys, tenure: Tenure, known: Known) {
        if self.newer.len() >= HEADS_KEPT {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(keys, (tenure, known));
    }
}
