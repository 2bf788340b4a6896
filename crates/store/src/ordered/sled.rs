//! sled 0.34: a page log. Its `flush` does not make the device write its cache (`sync_file_range`), so a power
//! failure could remove acknowledged commits. For this reason, each commit also calls `fdatasync` on the log file.
//!
//! Pages above a quarter of a segment (128 KiB) are separate files, which sled does not sync at all. If the log names
//! a missing one, sled skips only that record, and the tree breaks. But it drops a transaction whose last record is
//! missing, and writes that record only when it is flushed. So the files are synced before the flush. This is slow if
//! there are many large values.

use super::{KeyBounds, OrderedTable, RowChanges, ScanDirection, TableView};
use crate::backend::StoreError;
use crate::directory::StoreDirectory;
use parking_lot::{RwLock, RwLockReadGuard};
use sled::transaction::ConflictableTransactionError;
use sled::{Batch, Db, Transactional, Tree};
use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The number of attempts to open the file while it is locked, and the pause between them: two seconds in total.
const OPEN_ATTEMPTS_MAX: u32 = 200;
const OPEN_RETRY_DELAY: Duration = Duration::from_millis(10);
/// The name of a tree without data, and of its only key. Each commit ends by adding or removing that key.
const COMMIT_MARKER: &str = "ending";

/// A handle to the open database.
#[derive(Clone)]
pub(crate) struct SledTable {
    database: Db,
    commit_marker: Tree,
    /// The page log, for syncing.
    log: Arc<File>,
    /// The directory of separate files for large pages.
    blobs: PathBuf,
    /// sled has no snapshots, and shows writes before they are on disk. So a commit locks out all readers. The value
    /// has the names of the large pages that are on disk.
    commit_lock: Arc<RwLock<HashSet<OsString>>>,
    /// Must be the last field: fields are dropped in this order, so the directory is unlocked after the engine is
    /// closed.
    _directory: Arc<StoreDirectory>,
}

impl SledTable {
    /// Opens or creates the database in the directory's folder for engine files.
    pub(crate) fn open(directory: StoreDirectory, cache_bytes: u64) -> Result<Self, StoreError> {
        let files = directory.files();
        let log = files.join("db");
        if !log.try_exists()? || log.metadata()?.len() == 0 {
            directory.clear()?;
        }
        let database = open_unlocked(&files, cache_bytes)?;
        let commit_marker = database.open_tree(COMMIT_MARKER)?;
        let log = File::open(log)?;
        // sled does not sync the files that it creates.
        stentor_files::sync_tree(&files)?;
        let blobs = files.join("blobs");
        let commit_lock = Arc::default();
        Ok(Self {
            database,
            commit_marker,
            log: Arc::new(log),
            blobs,
            commit_lock,
            _directory: Arc::new(directory),
        })
    }

    /// Syncs the large pages. Each file is written once and never changed.
    fn sync_blobs(&self, durable: &mut HashSet<OsString>) -> io::Result<()> {
        let mut found = HashSet::new();
        let mut is_new = false;
        for file in fs::read_dir(&self.blobs)? {
            let file = file?;
            if !durable.contains(&file.file_name()) {
                match File::open(file.path()) {
                    Ok(blob) => blob.sync_data()?,
                    // The file was removed meanwhile, so nothing refers to it.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Err(error) => return Err(error),
                }
                is_new = true;
            }
            found.insert(file.file_name());
        }
        *durable = found;
        if is_new { stentor_files::sync_folder(&self.blobs) } else { Ok(()) }
    }
}

/// Opens the database. sled's own threads may keep its file locked for a moment after it was closed. No other process
/// can, because this one has locked the directory.
fn open_unlocked(files: &Path, cache_bytes: u64) -> Result<Db, sled::Error> {
    // Only commits write, and they flush.
    let config = sled::Config::new().path(files).cache_capacity(cache_bytes).flush_every_ms(None);
    for _ in 0..OPEN_ATTEMPTS_MAX {
        match config.open() {
            // Only the message shows this error. Its kind is `Other`.
            Err(sled::Error::Io(error)) if error.to_string().contains("could not acquire lock") => {}
            opened => return opened,
        }
        #[expect(clippy::disallowed_methods, reason = "opening a store blocks, and is not for an arbiter")]
        std::thread::sleep(OPEN_RETRY_DELAY);
    }
    config.open()
}

impl OrderedTable for SledTable {
    type View<'a> = SledView<'a>;

    fn view(&self) -> SledView<'_> {
        let guard = self.commit_lock.read();
        SledView { database: &self.database, _guard: guard }
    }

    fn apply(&self, changes: &[RowChanges]) -> Result<(), StoreError> {
        let mut durable_blobs = self.commit_lock.write();
        let mut batch = Batch::default();
        for (key, value) in changes.iter().flatten() {
            match value {
                Some(value) => batch.insert(&**key, &**value),
                None => batch.remove(&**key),
            }
        }
        // sled splits or merges a page when it is next visited, and that writes new pages. The second, equal batch
        // makes these visits, so that no reader does. A visit can flush the log, so one more record must follow.
        let trees = (&*self.database, &*self.database, &self.commit_marker);
        let applied = trees.transaction(|(rows, again, commit_marker)| {
            rows.apply_batch(&batch)?;
            again.apply_batch(&batch)?;
            if commit_marker.remove(COMMIT_MARKER)?.is_none() {
                commit_marker.insert(COMMIT_MARKER, COMMIT_MARKER)?;
            }
            Ok::<_, ConflictableTransactionError>(())
        });
        applied.map_err(|error| StoreError::Engine(error.to_string()))?;
        self.sync_blobs(&mut durable_blobs)?;
        self.database.flush()?;
        Ok(self.log.sync_data()?)
    }
}

/// All rows. No commit is applied while this exists.
pub(crate) struct SledView<'a> {
    database: &'a Db,
    _guard: RwLockReadGuard<'a, HashSet<OsString>>,
}

impl TableView for SledView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.database.get(key)?.map(|value| value.to_vec()))
    }

    fn scan(
        &self,
        key_bounds: KeyBounds<'_>,
        scan_direction: ScanDirection,
        visit: &mut super::RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        let mut range = self.database.range::<&[u8], _>(key_bounds);
        let mut next =
            || if scan_direction == ScanDirection::Forward { range.next() } else { range.next_back() };
        while let Some(row) = next() {
            let (key, value) = row?;
            if let ControlFlow::Break(()) = visit(&key, &value)? {
                break;
            }
        }
        Ok(())
    }
}

impl From<sled::Error> for StoreError {
    fn from(error: sled::Error) -> Self {
        Self::Engine(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A large page that a reader wrote would not be synced before the log refers to it.
    #[test]
    fn readers_write_no_large_pages() {
        let folder = tempfile::tempdir().unwrap();
        let table = SledTable::open(StoreDirectory::open(folder.path(), "sled").unwrap(), 1 << 20).unwrap();
        let additions = (0..40).map(|key| (key, Some(vec![key; 20_000])));
        for (key, value) in additions.chain((0..40).rev().map(|key| (key, None))) {
            table.apply(&[RowChanges::from([(vec![key], value)])]).unwrap();
            table.view().get(&[key]).unwrap();
            let synced = table.commit_lock.read();
            assert!(
                fs::read_dir(&table.blobs).unwrap().all(|file| synced.contains(&file.unwrap().file_name())),
                "{key}"
            );
        }
    }

    /// The commit stops where it syncs its large pages. The copy has the log of that moment, and none of these pages.
    #[test]
    fn commit_without_its_large_pages_is_absent() {
        let open =
            |folder: &Path| SledTable::open(StoreDirectory::open(folder, "sled").unwrap(), 1 << 20).unwrap();
        let [folder, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let table = open(folder.path());
        table.apply(&[RowChanges::from([(vec![0], Some(vec![0]))])]).unwrap();
        std::os::unix::fs::symlink("circle", table.blobs.join("circle")).unwrap();
        let changes = [(vec![1], Some(vec![1])), (vec![2], Some(vec![2; 200_000])), (vec![3], None)];
        assert!(table.apply(&[RowChanges::from(changes)]).is_err());

        fs::create_dir(copy.path().join("rows")).unwrap();
        for file in ["store.json", "rows/conf", "rows/db"] {
            fs::copy(folder.path().join(file), copy.path().join(file)).unwrap();
        }
        let table = open(copy.path());
        assert_eq!([0, 1, 2].map(|key| table.view().get(&[key]).unwrap()), [Some(vec![0]), None, None]);
    }
}
