//! The records that are derived from a directory's listings: the public list, further indexes, and the counts.
//!
//! Older stores have only the listings. The index is then built in batches, in the order of the names. Each batch is
//! one write, which also stores the position. A listing beyond the position is indexed with its batch.

use super::{LISTINGS, PUBLIC_LISTINGS, parse_listings, query_after};
use crate::stored;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Collection, Effects, StoreQuery, StoredRecord};

/// The record with the [`IndexState`].
const STATE: (Collection, &str) = (Collection("directory"), "state");
/// Listings that one write indexes.
const BATCH_SIZE: usize = 200;
/// The token of the timer that continues the build after the store has failed. The entity then calls
/// [`DirectoryIndex::resume`].
pub const BUILD_TIMER: u64 = 0;
/// Milliseconds until the build is retried after the store has failed.
const BUILD_RETRY_DELAY: u64 = 10_000;

/// The directory listing of a room or a node.
pub trait DirectoryEntry: Serialize + DeserializeOwned + PartialEq {
    /// True if everybody may see it.
    fn is_public(&self) -> bool;

    /// Further records by which a public entry is found: collection and key, and the value.
    fn indexes(&self, _name: &str) -> BTreeMap<(Collection, String), String> {
        BTreeMap::new()
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct IndexState {
    v: u8,
    /// The number of indexed listings, and of the public ones among them.
    all: usize,
    public: usize,
    is_built: bool,
    /// The last name that the build has indexed.
    built_to: Option<Box<str>>,
}

/// The counts of a directory's listings, and the progress of building its index.
#[derive(Debug, Default)]
pub struct DirectoryIndex {
    state: IndexState,
    is_changed: bool,
    is_paused: bool,
}

impl DirectoryIndex {
    /// The queries whose results [`DirectoryIndex::recover`] needs.
    pub fn queries() -> [StoreQuery; 2] {
        [
            StoreQuery::RecordsByKey { collection: STATE.0, keys: vec![STATE.1.into()] },
            query_after(LISTINGS, None, 1),
        ]
    }

    /// Restores the state. An empty directory needs no build.
    pub fn recover(state: &[StoredRecord], first: &[StoredRecord]) -> Self {
        let state = state.first().and_then(|record| stored::decode(&record.value));
        let state = state.unwrap_or(IndexState { v: 1, is_built: first.is_empty(), ..IndexState::default() });
        Self { state, ..Self::default() }
    }

    /// True if all listings are indexed.
    pub fn is_built(&self) -> bool {
        self.state.is_built
    }

    /// True if the build is in progress, and not paused.
    pub fn is_building(&self) -> bool {
        !self.state.is_built && !self.is_paused
    }

    /// True if a listing with this name is indexed.
    pub fn covers(&self, name: &str) -> bool {
        self.state.is_built || self.state.built_to.as_deref().is_some_and(|last| name <= last)
    }

    /// The number of listings. `None` during the build.
    pub(crate) fn total_count(&self) -> Option<usize> {
        self.state.is_built.then_some(self.state.all)
    }

    /// The number of public listings. `None` during the build.
    pub fn public_count(&self) -> Option<usize> {
        self.state.is_built.then_some(self.state.public)
    }

    /// The query for the next batch of the build, if it is in progress.
    pub fn next_batch_query(&self) -> Option<StoreQuery> {
        self.is_building().then(|| query_after(LISTINGS, self.state.built_to.as_deref(), BATCH_SIZE))
    }

    /// Indexes the result of [`DirectoryIndex::next_batch_query`]. No listing may have changed since that query.
    pub fn index_batch<L: DirectoryEntry>(&mut self, batch: &[StoredRecord], effects: &mut Effects) {
        for (name, listing) in parse_listings::<L>(batch) {
            self.write_derived(&name, None, Some(&listing), effects);
        }
        self.state.is_built = batch.len() < BATCH_SIZE;
        self.state.built_to =
            if self.state.is_built { None } else { batch.last().map(|last| last.key.clone()) };
        self.is_changed = true;
    }

    /// Stops the build, because the entity is about to end.
    pub fn pause(&mut self) {
        self.is_paused = true;
    }

    /// The store has failed. The build continues a little later.
    pub fn retry_later(&mut self, effects: &mut Effects) {
        if self.is_building() {
            self.pause();
            effects.set_timer(BUILD_RETRY_DELAY, BUILD_TIMER);
        }
    }

    /// Continues the build.
    pub fn resume(&mut self) {
        self.is_paused = false;
    }

    /// Stores a listing in place of `before`, or removes it.
    pub fn update<L: DirectoryEntry>(
        &mut self,
        name: &str,
        before: Option<&L>,
        after: Option<&L>,
        effects: &mut Effects,
    ) {
        match after {
            Some(_) if before == after => return,
            Some(listing) => effects.put(LISTINGS, name, serde_json::json!(listing).to_string()),
            None => effects.delete(LISTINGS, name),
        }
        if self.covers(name) {
            self.write_derived(name, before, after, effects);
        }
    }

    /// Writes only the derived records that differ.
    fn write_derived<L: DirectoryEntry>(
        &mut self,
        key: &str,
        before: Option<&L>,
        after: Option<&L>,
        effects: &mut Effects,
    ) {
        let [old, new] = [before, after].map(|listing| {
            let Some(listing) = listing.filter(|listing| listing.is_public()) else { return BTreeMap::new() };
            let mut derived = listing.indexes(key);
            derived.insert((PUBLIC_LISTINGS, key.to_owned()), serde_json::json!(listing).to_string());
            derived
        });
        let IndexState { all, public, .. } = self.state;
        self.state.all = (all + usize::from(after.is_some())).saturating_sub(before.is_some().into());
        self.state.public = (public + usize::from(!new.is_empty())).saturating_sub((!old.is_empty()).into());
        self.is_changed |= (all, public) != (self.state.all, self.state.public);
        for (collection, key) in old.keys().filter(|location| !new.contains_key(location)) {
            effects.delete(*collection, key.as_str());
        }
        for (location, value) in new.into_iter().filter(|(location, value)| old.get(location) != Some(value))
        {
            effects.put(location.0, location.1, value);
        }
    }

    /// Stores the counts and the position, if they have changed. It belongs into the write that changed them.
    pub fn store(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.is_changed) {
            effects.put(STATE.0, STATE.1, serde_json::json!(self.state).to_string());
        }
    }
}
