//! Keeps backups that nobody has planned space for within half of the free space. Everything here blocks.
//!
//! The free space is counted as if there were no backups. So they never take more than they leave.

use std::cell::Cell;
use std::collections::HashSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;

use stentor_files::create_folder;

use super::manifest::{self, BackupFolder, error_at};
use super::rotation;
use super::space::WriteGuard;
use super::writer::BackupWriter;
use crate::AdminContext;

/// Writes a backup. While it does not fit, the oldest one gives way, because a recent backup is worth more than a long
/// series. `free_bytes` measures the disk, and returns `None` if it cannot.
pub(super) fn write(
    writer: &BackupWriter,
    guard: WriteGuard<'_>,
    free_bytes: &dyn Fn() -> Option<u64>,
) -> io::Result<BackupFolder> {
    create_folder(&writer.folder, 0o700).map_err(error_at(&writer.folder))?;
    manifest::discard_draft(&writer.draft())?;
    loop {
        let backups = writer.replaceable()?;
        let used = used_bytes(&backups)?;
        let allowance = Cell::new(free_bytes().map_or(u64::MAX, |free| free.saturating_sub(used) / 2));
        let written = writer.write(&|bytes| {
            guard(bytes)?;
            allowance.set(allowance.get().checked_sub(bytes).ok_or_else(over_half_error)?);
            Ok(())
        });
        let is_too_large = written.as_ref().is_err_and(|error| error.kind() == ErrorKind::QuotaExceeded);
        match oldest_dispensable(&backups) {
            Some(oldest) if is_too_large => {
                manifest::delete(oldest, &writer.draft())?;
                tracing::info!(path = %oldest.path.display(), "deleted a backup to stay within half of the free space");
            }
            _ => return written,
        }
    }
}

fn over_half_error() -> io::Error {
    let message = "the backups would take more than half of the free space. Free some space, choose another disk in \
                   backups.folder, or set backups.reserve_bytes";
    io::Error::new(ErrorKind::QuotaExceeded, message)
}

/// The oldest of these backups, which are sorted from the newest, if a newer one stays.
fn oldest_dispensable(backups: &[BackupFolder]) -> Option<&BackupFolder> {
    if backups.iter().any(|backup| backup.manifest.has_damage) {
        // Only the older backups have the rows that were lost.
        return None;
    }
    // The count is that of the newest backup, and the one that is being made.
    rotation::replaced(backups, AdminContext::now(), 2, false).pop()
}

/// The size of these backups. A file that they share counts once.
fn used_bytes(backups: &[BackupFolder]) -> io::Result<u64> {
    let mut inodes = HashSet::new();
    let mut bytes = 0;
    let mut folders: Vec<_> = backups.iter().map(|backup| backup.path.clone()).collect();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).map_err(error_at(&folder))? {
            let entry = entry.map_err(error_at(&folder))?;
            let metadata = entry.metadata().map_err(error_at(&folder))?;
            if metadata.is_dir() {
                folders.push(entry.path());
            } else if inodes.insert(metadata.ino()) {
                bytes += metadata.len();
            }
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use stentor_store::{StorageEngine, Store, StoreConfig};

    use super::*;

    #[test]
    fn oldest_backups_give_way_but_the_newest_stays() {
        const DISK_BYTES: u64 = 700_000;
        let root = tempfile::tempdir().unwrap();
        let uploads = root.path().join("uploads");
        fs::create_dir_all(uploads.join("files")).unwrap();
        let writer = BackupWriter {
            store: Store::open(&StoreConfig::new(StorageEngine::Memory, root.path().join("store"))).unwrap(),
            uploads: Some(uploads.clone()),
            folder: root.path().join("backups"),
            server: "a".to_owned(),
            is_scheduled: true,
            is_default_folder: true,
        };
        let used = || used_bytes(&writer.replaceable().unwrap()).unwrap();
        // The upload's content and size, whether the backup is made, and the number of backups afterwards.
        for (content, size, is_made, count) in [
            (1, 100_000, true, 1),
            (1, 100_000, true, 2),
            (2, 100_000, true, 3),
            (3, 100_000, true, 4),
            (4, 100_000, true, 3),
            (5, 400_000, false, 1),
        ] {
            fs::write(uploads.join("files/a"), vec![content; size]).unwrap();
            let made = write(&writer, &|_| Ok(()), &|| Some(DISK_BYTES - used()));
            assert_eq!(
                (made.is_ok(), writer.replaceable().unwrap().len()),
                (is_made, count),
                "{content}: {made:?}"
            );
            assert!(used() <= DISK_BYTES / 2);
        }
        writer.store.close();
    }
}
