//! Writes the files of a backup without using up the disk.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use super::manifest::error_at;
use crate::limits::BACKUP_RESERVE_INODES;
use crate::operations::data::backup::SyncingWriter;

/// Decides whether a backup may write this many more bytes.
pub(super) type WriteGuard<'a> = &'a dyn Fn(u64) -> io::Result<()>;

/// The bytes that can be written to the disk of `folder` until only the reserve is left. `None` if that is unknown, as
/// on some network file systems.
pub(super) fn available_bytes(folder: &Path, reserve_bytes: u64) -> Option<u64> {
    let disk = rustix::fs::statvfs(folder).ok().filter(|disk| disk.f_blocks > 0)?;
    if disk.f_files > 0 && disk.f_favail < BACKUP_RESERVE_INODES {
        return Some(0);
    }
    Some(disk.f_bavail.saturating_mul(disk.f_frsize).saturating_sub(reserve_bytes))
}

/// Fails unless the disk of `folder` keeps its reserve after this many more bytes.
pub(super) fn require_space(folder: &Path, reserve_bytes: u64, bytes: u64) -> io::Result<()> {
    if available_bytes(folder, reserve_bytes).is_none_or(|available| available > bytes) {
        return Ok(());
    }
    let message = format!(
        "the disk of {} is too full: a backup must leave {} MB free. Free some space, or choose another disk in \
         backups.folder",
        folder.display(),
        reserve_bytes / 1_000_000
    );
    Err(io::Error::new(ErrorKind::StorageFull, message))
}

/// A new private file that asks a guard before each write.
pub(super) struct GuardedFile<'a> {
    file: SyncingWriter<File>,
    guard: WriteGuard<'a>,
}

impl<'a> GuardedFile<'a> {
    pub(super) fn create(path: &Path, guard: WriteGuard<'a>) -> io::Result<Self> {
        guard(0)?;
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        Ok(Self { file: SyncingWriter::new(file.map_err(error_at(path))?), guard })
    }

    /// Puts the file on disk, and returns its size.
    pub(super) fn finish(self) -> io::Result<u64> {
        let file = self.file.into_inner();
        file.sync_all()?;
        // Without its cached pages, the verification reads the disk. This is only a hint, and may fail.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
        Ok(file.metadata()?.len())
    }
}

impl Write for GuardedFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (self.guard)(bytes.len() as u64)?;
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
