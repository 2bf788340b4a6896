//! The directory of a store. It is private and locked, and a file in it names the engine and the format.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Only the server's user has access, because the directory contains messages and password hashes.
const MODE: u32 = 0o700;
const MARKER: &str = "store.json";
const LOCK: &str = "lock";
/// The format that this program writes: the layout of rows, and the kinds of values in them.
const FORMAT: u32 = 4;
/// The oldest format that it reads. Format 3 adds records and fields, which older programs would overlook or drop.
/// Format 4 adds marks, which they would not keep up to date. So the number changes first, and `ordered/migrate.rs`
/// builds the marks afterwards.
const FORMAT_MIN: u32 = 2;

/// Why a directory cannot be used. Nothing in it was changed except its mode.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// Another process has opened it.
    #[error("{} is in use by another process", .0.display())]
    InUse(PathBuf),
    /// It was made by another engine.
    #[error("{} was made by the engine {found}, not {asked}", path.display())]
    OtherEngine {
        /// The directory.
        path: PathBuf,
        /// The engine that created it.
        found: String,
        /// The requested engine.
        asked: &'static str,
    },
    /// A newer version of this program or another program has created it.
    #[error("{} is not a store that this version can read: {reason}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// The system reported an error.
    #[error("{}: {error}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
}

/// The directory of an open store. It is unlocked when this is dropped.
#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    lock: File,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Marker {
    format: u32,
    engine: String,
}

impl Directory {
    /// Creates the directory if it does not exist, and locks it.
    pub(crate) fn open(path: &Path, engine: &'static str) -> Result<Self, DirectoryError> {
        let failed = |error| DirectoryError::Io { path: path.to_owned(), error };
        DirBuilder::new().recursive(true).mode(MODE).create(path).map_err(failed)?;
        fs::set_permissions(path, Permissions::from_mode(MODE)).map_err(failed)?;
        let lock = File::create(path.join(LOCK)).map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(DirectoryError::InUse(path.to_owned())),
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
        let directory = Self { path: path.to_owned(), lock };
        directory.check_marker(engine)?;
        Ok(directory)
    }

    /// The folder for the engine's files.
    pub(crate) fn files(&self) -> PathBuf {
        self.path.join("rows")
    }

    fn check_marker(&self, engine: &'static str) -> Result<(), DirectoryError> {
        let path = self.path.join(MARKER);
        let failed = |error| DirectoryError::Io { path: path.clone(), error };
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return self.mark(engine).map_err(failed);
            }
            Err(error) => return Err(failed(error)),
        };
        let unreadable = |reason| DirectoryError::Unreadable { path: path.clone(), reason };
        let marker: Marker = serde_json::from_slice(&text).map_err(|error| unreadable(error.to_string()))?;
        if !(FORMAT_MIN..=FORMAT).contains(&marker.format) {
            let advice = if marker.format > FORMAT { "; use a later version of this program" } else { "" };
            let reason =
                format!("format {}, where {FORMAT_MIN} to {FORMAT} are known{advice}", marker.format);
            return Err(unreadable(reason));
        }
        if marker.engine != engine {
            let (path, found) = (self.path.clone(), marker.engine);
            return Err(DirectoryError::OtherEngine { path, found, asked: engine });
        }
        if marker.format < FORMAT {
            self.mark(engine).map_err(failed)?;
            tracing::info!(format = FORMAT, "migrated the store to a new format");
        }
        Ok(())
    }

    /// Writes the file under another name first, so that a crash leaves no incomplete one.
    fn mark(&self, engine: &str) -> io::Result<()> {
        let text = serde_json::to_vec(&Marker { format: FORMAT, engine: engine.to_owned() })?;
        let draft = self.path.join("store.json.new");
        let mut file = File::create(&draft)?;
        file.write_all(&text)?;
        file.write_all(b"\n")?;
        file.sync_all()?;
        fs::rename(&draft, self.path.join(MARKER))?;
        DirBuilder::new().recursive(true).mode(MODE).create(self.files())?;
        sync_directory(&self.path)?;
        self.path.parent().filter(|parent| !parent.as_os_str().is_empty()).map_or(Ok(()), sync_directory)
    }
}

/// Unlocks the directory explicitly. Closing the file may not be enough, because a child process can have it open for
/// a moment.
impl Drop for Directory {
    fn drop(&mut self) {
        if let Err(error) = self.lock.unlock() {
            tracing::warn!(%error, "could not unlock the store's directory");
        }
    }
}

/// Makes sure that the names of the directory's files are on disk.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
