//! Backups by the running server. A file can be read only by its owner.

use std::borrow::Borrow;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_store::Store;

use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Bytes after which the file is synced. The commits of the store would wait behind one long sync at the end.
const UNSYNCED_BYTES_MAX: usize = 1024 * 1024;

/// Write a consistent copy of the store to a new file on the server's machine
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WriteBackup {
    /// The absolute path of the file
    pub path: PathBuf,
}

/// A backup that was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupReport {
    /// The backup's path.
    pub path: PathBuf,
    /// The number of rows in the backup.
    pub rows: u64,
    /// The size of the backup in bytes.
    pub bytes: u64,
}

impl Operation for WriteBackup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("backup", AdminRole::Administer, OperationEffect::Discloses)
            .long_running()
            .local_only()
            .part_of("backup");
    type Output = BackupReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.path.display().to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<BackupReport> {
        let store = context.administration.store().clone();
        tokio::task::spawn_blocking(move || write_backup(&store, self.path))
            .await
            .map_err(ControlError::unexpected)?
    }

    fn format_output(&self, report: &BackupReport) -> Vec<String> {
        vec![format!("{}: {} rows, {} bytes", report.path.display(), report.rows, report.bytes)]
    }
}

/// Stream a consistent copy of the store. The data follows the response on the control socket, which is then
/// closed
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StreamBackup {}

impl Operation for StreamBackup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("backup.stream", AdminRole::Administer, OperationEffect::Discloses)
            .local_only()
            .part_of("backup");
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail("-".to_owned())
    }

    async fn run(self, _: &AdminContext, _: &Caller) -> OperationResult {
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        Vec::new()
    }
}

/// Writes an export of `store` to a new file. An incomplete file is removed. This function blocks.
pub fn write_backup(store: &Store, path: PathBuf) -> Result<BackupReport, ControlError> {
    let failed =
        |kind, error: &dyn std::fmt::Display| ControlError::new(kind, format!("{}: {error}", path.display()));
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    let file = file.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            let what = "the file already exists, and is not overwritten: choose another path, or move the \
                     existing file away";
            failed(ControlErrorKind::Conflict, &what)
        }
        // The system's own words would puzzle somebody who has called the command as root.
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            let what = format!(
                "{error}. The server writes the backup, so the server's user needs write access. \
                     With the Debian package, choose a file in /var/backups/stentor"
            );
            failed(ControlErrorKind::Refused, &what)
        }
        _ => failed(ControlErrorKind::Refused, &error),
    })?;
    match export(store, &file, &path) {
        Ok((rows, bytes)) => Ok(BackupReport { path, rows, bytes }),
        Err(error) => {
            // No restore accepts the file without its last line, but it would still be in the way.
            let _ = std::fs::remove_file(&path);
            Err(failed(ControlErrorKind::Fault, &error))
        }
    }
}

fn export(store: &Store, file: &File, path: &Path) -> Result<(u64, u64), stentor_store::StoreExportError> {
    let summary = store.export(&mut SyncingWriter::new(file))?;
    file.sync_all()?;
    stentor_files::sync_name(path)?;
    Ok((summary.rows, file.metadata()?.len()))
}

/// A file that is synced in chunks.
pub(crate) struct SyncingWriter<F> {
    file: F,
    unsynced: usize,
}

impl<F> SyncingWriter<F> {
    pub(crate) fn new(file: F) -> Self {
        Self { file, unsynced: 0 }
    }

    pub(crate) fn into_inner(self) -> F {
        self.file
    }
}

impl<F: Borrow<File> + Write> Write for SyncingWriter<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= UNSYNCED_BYTES_MAX {
            self.file.borrow().sync_data()?;
            self.unsynced = 0;
        }
        let written = self.file.write(bytes)?;
        self.unsynced += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
