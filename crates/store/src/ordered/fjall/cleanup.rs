//! Frees flushed memtables and deletes merged tables, soon and without delaying commits.
//!
//! fjall keeps a history of versions for its snapshots. A version refers to memtables and tables. Left alone, fjall
//! trims the history only when it seals, flushes or merges. So a flushed memtable stays in memory until the next one is
//! full, and on a quiet server for good. And fjall trims under the lock that every read and commit needs. They wait
//! while it frees each row of a memtable, and while the system deletes each file.
//!
//! So a thread of the store trims the history, and holds its own references to what the history refers to. It drops
//! them last, outside fjall's lock.

use super::{OpenDatabase, SharedDatabase};
use crate::backend::StoreMemory;
use fjall::AbstractTree;
use lsm_tree::Memtable;
use parking_lot::RwLockWriteGuard;
use std::sync::Arc;
use std::time::Duration;

/// The pause between two cleanups. A memtable or a table that lives for a shorter time is freed under fjall's lock.
pub(super) const CLEANUP_INTERVAL: Duration = Duration::from_millis(500);

/// The references that keep fjall from freeing memtables and deleting tables itself.
#[derive(Default)]
pub(super) struct RetainedData {
    memtables: Vec<Arc<Memtable>>,
    /// The versions with their ids, oldest first. lsm-tree does not export their type.
    versions: Vec<(u64, Box<dyn Send>)>,
    /// The bytes of the filters and indexes that the current version keeps in memory.
    pinned_bytes: usize,
}

impl RetainedData {
    /// Adds the active memtable and the current version, unless they are retained already.
    fn add_current(&mut self, tree: &impl AbstractTree) {
        let active = tree.active_memtable();
        if self.memtables.last().is_none_or(|last| last.id() != active.id()) {
            self.memtables.push(active);
        }
        let version = tree.current_version();
        if self.versions.last().is_none_or(|(id, _)| *id != version.id()) {
            self.versions.push((version.id(), Box::new(version)));
            self.pinned_bytes = tree.pinned_filter_size() + tree.pinned_block_index_size();
        }
    }

    /// Drops what the history no longer refers to.
    fn drop_unused(&mut self, tree: &impl AbstractTree) {
        self.memtables.retain(|memtable| Arc::strong_count(memtable) > 1);
        // The history has the newest versions. Under constant load it may never shrink to the current one alone.
        let history_length = tree.version_free_list_len() + 1;
        let outdated = self.versions.len().saturating_sub(history_length);
        self.versions.drain(..outdated);
    }
}

/// Copies a new manifest, and frees what no snapshot needs. Returns whether there will be more to free.
pub(super) fn clean_up(shared: &SharedDatabase) -> bool {
    // Each snapshot holds the read lock. So if the write lock is free, only future snapshots matter.
    let (opened, next_snapshot) = match shared.try_write() {
        Some(exclusive) => {
            let next_snapshot = exclusive.as_ref().ok().map(|opened| opened.database.visible_seqno());
            (RwLockWriteGuard::downgrade(exclusive), next_snapshot)
        }
        None => (shared.read(), None),
    };
    let Ok(opened) = &*opened else { return false };
    let OpenDatabase { database, rows, retained, manifest_copy, .. } = opened;
    let mut retained = retained.lock();
    manifest_copy.update(rows.tree.current_version().id());
    retained.add_current(&rows.tree);
    if rows.tree.version_free_list_len() > 0 {
        // fjall's own estimate advances only while many snapshots are taken.
        let estimate = database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        let oldest_snapshot = next_snapshot.unwrap_or(estimate);
        let trimmed = rows.tree.get_version_history_lock().maintenance(rows.path(), oldest_snapshot);
        if let Err(error) = trimmed {
            // fjall retries too, and a disk that keeps failing ends the store at its next commit.
            tracing::debug!(fault = %error, "could not delete an outdated file of the store");
        }
    }
    retained.drop_unused(&rows.tree);
    opened.is_worker_busy() || rows.tree.version_free_list_len() > 0 || retained.memtables.len() > 1
}

/// The memory that is in use. `None` during a cleanup or a repair, for which the caller must not wait.
pub(super) fn memory_in_use(shared: &SharedDatabase) -> Option<StoreMemory> {
    let opened = shared.try_read()?;
    let OpenDatabase { database, retained, .. } = opened.as_ref().ok()?;
    let retained = retained.try_lock()?;
    Some(StoreMemory {
        cache_bytes: database.cache_size() + retained.pinned_bytes as u64,
        memtable_bytes: retained.memtables.iter().map(|memtable| memtable.size()).sum(),
        queue_bytes: 0,
    })
}
