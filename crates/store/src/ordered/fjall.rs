//! fjall: a log-structured merge tree. A batch is one record of its journal, synced by `fdatasync`. Readers have
//! snapshots. After a failed sync, fjall refuses all further writes. `journal.rs` repairs the journal after a power
//! failure.
//!
//! fjall's worker has a queue of 1,000 requests. While the memtable is above its limit, each commit adds a request to
//! seal it. The worker itself writes to the queue after sealing, and waits for room there for good. So the store seals
//! the memtable itself, before fjall asks, and the queue never fills. A second worker would only make the deadlock
//! rarer.

use super::{Changes, Order, Span, Table, View, journal};
use crate::backend::Fault;
use crate::directory::Directory;
use byteview::ByteView;
use fjall::{AbstractTree, Database, Keyspace, KeyspaceCreateOptions, PersistMode, Readable, Snapshot};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The size at which the memtable is sealed. fjall's own limit is 64 MiB.
const MEMTABLE_BYTES_MAX: u64 = 63 << 20;
/// With this many sealed memtables that are not flushed, fjall pauses commits.
const SEALED_MAX: usize = 4;

/// A handle to the open database.
#[derive(Clone)]
pub(crate) struct Fjall {
    database: Database,
    rows: Keyspace,
    /// Must be the last field: fields are dropped in this order, so the directory is unlocked after the engine is
    /// closed.
    _directory: Arc<Directory>,
}

impl Fjall {
    /// Opens or creates the database in the directory's folder for engine files.
    pub(crate) fn open(directory: Directory, cache_bytes: u64) -> Result<Self, Fault> {
        journal::renew(&directory.files())?;
        let database =
            Database::builder(directory.files()).cache_size(cache_bytes).worker_threads(1).open()?;
        Self::over(database, directory)
    }

    fn over(database: Database, directory: Directory) -> Result<Self, Fault> {
        let rows = database.keyspace("rows", KeyspaceCreateOptions::default)?;
        Ok(Self { database, rows, _directory: Arc::new(directory) })
    }

    /// Passes a full memtable to the worker, which flushes it.
    fn seal_if_full(&self) -> Result<(), Fault> {
        let is_full = self.rows.tree.active_memtable().size() > MEMTABLE_BYTES_MAX;
        if is_full && self.rows.rotate_memtable()? && self.rows.sealed_memtable_count() >= SEALED_MAX {
            tracing::warn!("the disk is too slow for the store; writes wait until it has caught up");
        }
        Ok(())
    }
}

impl Table for Fjall {
    type View<'a> = FjallView<'a>;

    fn view(&self) -> FjallView<'_> {
        FjallView { snapshot: self.database.snapshot(), rows: &self.rows }
    }

    fn apply(&self, changes: Changes) -> Result<(), Fault> {
        self.seal_if_full()?;
        let mut batch = self.database.batch().durability(Some(PersistMode::SyncData));
        // The memtable keeps all rows of a batch equally long. In one allocation, they need no header each.
        let (all, mut end) = (joined(&changes), 0);
        let mut next = |part: &[u8]| {
            end += part.len();
            all.slice(end - part.len()..end)
        };
        for (key, value) in &changes {
            match value {
                Some(value) => batch.insert(&self.rows, next(key), next(value)),
                None => batch.remove(&self.rows, next(key)),
            }
        }
        Ok(batch.commit()?)
    }
}

/// All keys and values, one behind the other.
fn joined(changes: &Changes) -> ByteView {
    let parts = || changes.iter().flat_map(|(key, value)| [&key[..], value.as_deref().unwrap_or_default()]);
    let mut all = ByteView::builder(parts().map(<[u8]>::len).sum());
    parts().fold(&mut all[..], |rest, part| {
        let (place, rest) = rest.split_at_mut(part.len());
        place.copy_from_slice(part);
        rest
    });
    all.freeze()
}

/// A snapshot of all rows.
pub(crate) struct FjallView<'a> {
    snapshot: Snapshot,
    rows: &'a Keyspace,
}

impl View for FjallView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Ok(self.snapshot.get(self.rows, key)?.map(|value| value.to_vec()))
    }

    fn scan(&self, span: Span<'_>, order: Order, visit: &mut super::Visit<'_>) -> Result<(), Fault> {
        let mut range = self.snapshot.range::<&[u8], _>(self.rows, span);
        let mut next = || if order == Order::Up { range.next() } else { range.next_back() };
        while let Some(guard) = next() {
            let (key, value) = guard.into_inner()?;
            if let ControlFlow::Break(()) = visit(&key, &value)? {
                break;
            }
        }
        Ok(())
    }
}

impl From<fjall::Error> for Fault {
    fn from(error: fjall::Error) -> Self {
        Self::Engine(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A database without workers stands for one whose worker is busy.
    #[test]
    fn full_memtable_is_sealed_without_the_worker() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::open(folder.path(), "fjall").unwrap();
        let database = Database::builder(directory.files()).worker_threads_unchecked(0).open().unwrap();
        let table = Fjall::over(database, directory).unwrap();
        for key in 0..10 {
            table.apply(Changes::from([(vec![key], Some(vec![key; 8 << 20]))])).unwrap();
        }
        assert_eq!(table.rows.sealed_memtable_count(), 1);
        assert!(table.rows.tree.active_memtable().size() < MEMTABLE_BYTES_MAX);
        assert_eq!(table.view().get(&[0]).unwrap().map(|value| value.len()), Some(8 << 20));
    }
}
