//! Puts the names of new files and folders on disk. A power cut can lose a synced file whose folder was not synced.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Syncs the name of a file or folder that was created or renamed.
///
/// # Errors
/// An I/O operation failed.
pub fn sync_name(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    sync_folder(parent.unwrap_or(Path::new(".")))
}

/// Syncs the names in a folder. Skipped if the folder is write-only, or its file system does not support it.
///
/// # Errors
/// An I/O operation failed.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder).and_then(|folder| folder.sync_all()) {
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) => Ok(()),
        synced => synced,
    }
}

/// Syncs a folder with all its files and folders. They may be removed meanwhile.
///
/// # Errors
/// An I/O operation failed.
pub fn sync_tree(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let synced =
            if path.is_dir() { sync_tree(&path) } else { File::open(path).and_then(|file| file.sync_all()) };
        synced.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
    }
    sync_folder(folder)
}

/// Creates a folder and its missing parents with this mode, and syncs their names. An existing folder keeps its mode.
///
/// # Errors
/// An I/O operation failed.
pub fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    let missing =
        path.ancestors().skip(1).take_while(|parent| !parent.as_os_str().is_empty() && !parent.exists());
    // Another process may have created the folder, and not synced it yet.
    let unsynced: Vec<_> = missing.chain([path]).collect();
    DirBuilder::new().recursive(true).mode(mode).create(path)?;
    unsynced.into_iter().try_for_each(sync_name)
}
