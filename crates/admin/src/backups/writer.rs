//! Makes one backup, and deletes those that it replaces. Everything here blocks.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use stentor_files::{create_folder, sync_folder, sync_name};
use stentor_store::{ExportSummary, Store, StoreExportError};

use super::manifest::{
    self, BackupFolder, BackupManifest, COMPRESSED_VERSION, MANIFEST_FILE, STORE_FILE, error_at,
};
use super::space::{GuardedFile, WriteGuard};
use super::{compression, rotation, uploads};
use crate::AdminContext;

/// The source and the destination of a backup.
pub(super) struct BackupWriter {
    pub(super) store: Store,
    /// The folder of uploaded files. `None` if they are in a bucket.
    pub(super) uploads: Option<PathBuf>,
    /// The folder that holds all backups.
    pub(super) folder: PathBuf,
    /// The id of this server.
    pub(super) server: String,
    pub(super) is_scheduled: bool,
    /// True if the operator has chosen no folder.
    pub(super) is_default_folder: bool,
}

impl BackupWriter {
    /// Writes and verifies a backup. After an error, nothing of it is left.
    pub(super) fn write(&self, guard: WriteGuard<'_>) -> io::Result<BackupFolder> {
        create_folder(&self.folder, 0o700).map_err(error_at(&self.folder))?;
        let draft = self.draft();
        manifest::discard_draft(&draft)?;
        let written = self.write_draft(&draft, guard).and_then(|backup| self.publish(backup));
        if written.is_err() {
            // The first error matters more. The next backup tries again.
            let _ = manifest::discard_draft(&draft);
        }
        written
    }

    /// Deletes the backups that `newest` replaces.
    pub(super) fn delete_replaced(
        &self,
        newest: &BackupFolder,
        keep_count: u64,
        expiry_time: u64,
    ) -> io::Result<()> {
        if newest.manifest.has_damage {
            // Only the older backups have the rows that were lost.
            return Ok(());
        }
        let mut older = self.replaceable()?;
        older.retain(|backup| backup.manifest.name != newest.manifest.name);
        let is_clock_trusted = rotation::is_clock_trusted(expiry_time);
        for backup in rotation::replaced(&older, newest.manifest.time, keep_count, is_clock_trusted) {
            manifest::delete(backup, &self.draft())?;
        }
        Ok(())
    }

    /// The backups that a new one may replace, the newest first. The default folder can have backups from a time when it
    /// was chosen. The operator has turned those off since, and may count on them to stay.
    pub(super) fn replaceable(&self) -> io::Result<Vec<BackupFolder>> {
        let mut backups = manifest::list(&self.folder, &self.server)?;
        if self.is_default_folder {
            backups.retain(|backup| backup.manifest.is_default_folder);
        }
        Ok(backups)
    }

    pub(super) fn draft(&self) -> PathBuf {
        manifest::draft_path(&self.folder, &self.server)
    }

    fn write_draft(&self, draft: &Path, guard: WriteGuard<'_>) -> io::Result<BackupFolder> {
        guard(0)?;
        create_folder(draft, 0o700).map_err(error_at(&self.folder))?;
        let time = AdminContext::now();
        // Damaged blocks are set aside, so that all others can be read.
        let damage = self.store.repair().map_err(io::Error::other)?;
        let mut store_file = GuardedFile::create(&draft.join(STORE_FILE), guard)?;
        let export = compression::compress(&mut store_file, |to| self.export(to))?;
        let store_bytes = store_file.finish()?;
        // The files come second, so that each file to which a saved message links is saved too.
        let others = manifest::list(&self.folder, &self.server)?;
        let previous = others.iter().find(|backup| backup.manifest.time <= time).or(others.first());
        let previous = previous.map(|backup| backup.path.as_path());
        let saved = uploads::save(self.uploads.as_deref(), draft, previous, guard)?;
        let manifest = BackupManifest {
            v: COMPRESSED_VERSION,
            server: self.server.clone(),
            name: self.unused_name(time),
            time,
            is_scheduled: self.is_scheduled,
            is_default_folder: self.is_default_folder,
            has_damage: stentor_store::has_lost_rows(&damage),
            rows: export.rows,
            store_bytes,
            files: saved.files,
            file_bytes: saved.bytes,
            list_sha256: saved.list_sha256,
        };
        let backup = BackupFolder { path: draft.to_owned(), manifest };
        backup.verify()?;
        let mut manifest_file = GuardedFile::create(&draft.join(MANIFEST_FILE), guard)?;
        manifest_file.write_all(&serde_json::to_vec_pretty(&backup.manifest)?)?;
        manifest_file.finish()?;
        sync_folder(draft)?;
        BackupFolder::open(draft)
    }

    fn export(&self, to: &mut dyn Write) -> io::Result<ExportSummary> {
        self.store.export(to).map_err(|error| match error {
            StoreExportError::Write(error) => error,
            error => io::Error::other(error),
        })
    }

    /// Gives a verified backup its name.
    fn publish(&self, backup: BackupFolder) -> io::Result<BackupFolder> {
        let path = self.folder.join(&backup.manifest.name);
        fs::rename(&backup.path, &path).and_then(|()| sync_name(&path)).map_err(error_at(&path))?;
        Ok(BackupFolder { path, ..backup })
    }

    /// A name such as `stentor-2030-01-31T020000Z`. It has no colons, which some file systems and `scp` do not take.
    fn unused_name(&self, time: u64) -> String {
        let base = format!("stentor-{}", AdminContext::timestamp(time).replace(':', ""));
        let mut name = base.clone();
        let mut number = 1;
        while self.folder.join(&name).symlink_metadata().is_ok() {
            number += 1;
            name = format!("{base}-{number}");
        }
        name
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use stentor_store::{StorageEngine, StoreConfig};

    use super::*;

    /// Whichever write is the first that does not fit, the earlier backup is all that remains.
    #[test]
    fn backup_that_runs_out_of_space_leaves_nothing() {
        let root = tempfile::tempdir().unwrap();
        let uploads = root.path().join("uploads");
        fs::create_dir_all(uploads.join("files")).unwrap();
        let writer = BackupWriter {
            store: Store::open(&StoreConfig::new(StorageEngine::Memory, root.path().join("store"))).unwrap(),
            uploads: Some(uploads.clone()),
            folder: root.path().join("backups"),
            server: "a".to_owned(),
            is_scheduled: true,
            is_default_folder: false,
        };
        let first = writer.write(&|_| Ok(())).unwrap();
        fs::write(uploads.join("files/new"), vec![7; 200_000]).unwrap();
        for allowed_writes in 0.. {
            let writes = Cell::new(0);
            let guard = |_| {
                writes.set(writes.get() + 1);
                if writes.get() > allowed_writes { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
            };
            let Err(error) = writer.write(&guard) else {
                assert!(allowed_writes > 10, "each chunk asks the guard");
                break;
            };
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
            let left: Vec<_> =
                fs::read_dir(&writer.folder).unwrap().map(|entry| entry.unwrap().path()).collect();
            assert_eq!(left, std::slice::from_ref(&first.path));
        }
        writer.store.close();
    }
}
