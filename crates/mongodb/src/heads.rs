//! A cache of owner states that the lanes of a server share. Nobody else writes to a slot in the same epoch, so an
//! ordinary message needs no read before its write.

use crate::layout::{DocumentKeys, HeadDocument, WriterId};
use crate::limits::HEAD_CACHE_SIZE;
use std::collections::HashMap;
use stentor_engine::{Epoch, LogId};

/// The stored state of an owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OwnerState {
    /// `None` if the owner has no rows.
    pub(crate) head: Option<HeadDocument>,
    /// The greatest id that its log ever had.
    pub(crate) tail: LogId,
}

/// The writer, and the epoch of the slot. A state that was cached in one owner epoch is invalid in another.
pub(crate) type OwnerEpoch = (WriterId, Epoch);

/// The states of the owners that have written most recently. When the newer half is full, the older one is dropped.
#[derive(Default)]
pub(crate) struct OwnerStateCache {
    newer: HashMap<DocumentKeys, (OwnerEpoch, OwnerState)>,
    older: HashMap<DocumentKeys, (OwnerEpoch, OwnerState)>,
}

impl OwnerStateCache {
    /// Removes and returns the state of an owner that is about to be written, so a write with an unknown result leaves
    /// nothing cached.
    pub(crate) fn take(&mut self, keys: &DocumentKeys, owner_epoch: OwnerEpoch) -> Option<OwnerState> {
        let newer = self.newer.remove(keys);
        let older = self.older.remove(keys);
        newer.or(older).filter(|(kept, _)| *kept == owner_epoch).map(|(_, owner_state)| owner_state)
    }

    /// Caches an owner's state after its commit.
    pub(crate) fn put(&mut self, keys: DocumentKeys, owner_epoch: OwnerEpoch, owner_state: OwnerState) {
        if self.newer.len() >= HEAD_CACHE_SIZE {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(keys, (owner_epoch, owner_state));
    }
}
