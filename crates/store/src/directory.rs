//! The directory of a store. It is private and locked, and a file in it names the engine and the format.

use crate::backend::StoreError;
use crate::format::{FormatLevelError, LevelNumbering, StoreFormat};
#[cfg(any(feature = "fjall", feature = "sled"))]
use crate::ordered::quarantine;
use parking_lot::Mutex;
use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use stentor_engine::FormatLevel;
use stentor_files::{create_folder, sync_folder};

/// Only the server's user has access, because the directory contains messages and password hashes.
pub(crate) const MODE: u32 = 0o700;
const MARKER: &str = "store.json";
const LOCK: &str = "lock";
const FILES: &str = "rows";
/// An empty file that says that the engine's files have had rows.
const USED: &str = "used";
/// The folder with the copies of damaged files, and the list of the losses in it.
pub(crate) const DAMAGE_FOLDER: &str = "damaged";
pub(crate) const LOSSES: &str = "losses.txt";
/// The words of a line in that list whose damage was repaired completely.
pub(crate) const NO_LOSS: &str = "no row is lost";
/// The formats of the levels. A format is the layout of rows, and the kinds of values in them.
const FORMATS: LevelNumbering = LevelNumbering(4);
const FORMAT_MAX: u32 = FORMATS.number(FormatLevel::NEWEST);
/// The oldest format that is migrated. Format 3 adds records and fields, which older programs would overlook or drop.
/// Format 4 adds index entries, which they would not keep up to date. So the number changes first, and
/// `ordered/migrate.rs` builds the index entries afterwards.
const FORMAT_MIN: u32 = 2;

/// Why a directory cannot be used. Nothing in it was changed except its mode.
#[derive(Debug, thiserror::Error)]
pub enum StoreDirectoryError {
    /// Another process has opened it.
    #[error("{} is in use by another process; stop that process first", .0.display())]
    InUse(PathBuf),
    /// It was made by another engine.
    #[error("{} was created by the engine {found}, not {requested}; set store.engine to {found}", path.display())]
    OtherEngine {
        /// The directory.
        path: PathBuf,
        /// The engine that created it.
        found: String,
        /// The requested engine.
        requested: &'static str,
    },
    /// A newer version of this program or another program has created it.
    #[error(
        "{} is not a store that this version can read: {reason}. Check store.path, and the version of \
         this program",
        path.display()
    )]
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

/// The damage that the store in this directory has had, and that the operator has not dismissed. It has a sentence for
/// each file.
///
/// # Errors
/// The list cannot be read.
pub fn recorded_damage(directory: &Path) -> io::Result<Vec<String>> {
    match fs::read(directory.join(DAMAGE_FOLDER).join(LOSSES)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(String::from_utf8_lossy(&text?).lines().map(str::to_owned).collect()),
    }
}

/// True unless each of these sentences is about a repair that has lost nothing.
pub fn has_lost_rows(damage: &[String]) -> bool {
    damage.iter().any(|sentence| !sentence.contains(NO_LOSS))
}

/// Records that the engine's files in this directory have rows. Without room for that, a later start does it.
pub(crate) fn mark_used(directory: &Path) {
    if let Err(error) = File::options().create(true).append(true).open(directory.join(USED)) {
        tracing::debug!(%error, "could not mark the store as used");
    }
}

/// True if the store in this directory has been opened before.
pub fn is_used_directory(directory: &Path) -> bool {
    directory.join(USED).exists()
}

/// The directory of an open store. It is unlocked when this is dropped.
#[derive(Debug)]
pub(crate) struct StoreDirectory {
    marker: Arc<MarkerFile>,
    lock: File,
}

/// The file that names the engine and the format.
#[derive(Debug)]
struct MarkerFile {
    directory: PathBuf,
    engine: &'static str,
    level: Mutex<FormatLevel>,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct MarkerContent {
    format: u32,
    engine: String,
}

impl StoreDirectory {
    /// Creates the directory if it does not exist, and locks it.
    pub(crate) fn open(path: &Path, engine: &'static str) -> Result<Self, StoreDirectoryError> {
        let failed = |error| StoreDirectoryError::Io { path: path.to_owned(), error };
        create_folder(path, MODE).map_err(failed)?;
        fs::set_permissions(path, Permissions::from_mode(MODE)).map_err(failed)?;
        let lock = File::create(path.join(LOCK)).map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(StoreDirectoryError::InUse(path.to_owned())),
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
        let marker =
            MarkerFile { directory: path.to_owned(), engine, level: Mutex::new(FormatLevel::NEWEST) };
        let directory = Self { marker: Arc::new(marker), lock };
        directory.marker.check()?;
        Ok(directory)
    }

    /// The folder for the engine's files.
    pub(crate) fn files(&self) -> PathBuf {
        self.marker.directory.join(FILES)
    }

    /// Empties the folder for the engine's files. An interrupted first start can leave some that the engine refuses.
    /// If the store has had rows, their loss is recorded.
    #[cfg(any(feature = "fjall", feature = "sled"))]
    pub(crate) fn clear(&self) -> io::Result<()> {
        let files = self.files();
        let used = self.marker.directory.join(USED);
        if used.try_exists()? {
            quarantine::record_missing(&files, &files, "all rows are lost, and the store has started empty")?;
            fs::remove_file(used)?;
        }
        if files.exists() {
            fs::remove_dir_all(&files)?;
        }
        create_folder(&files, MODE)
    }

    pub(crate) fn format(&self) -> Arc<dyn StoreFormat> {
        self.marker.clone()
    }
}

impl MarkerFile {
    /// Reads the level from the file. A new directory gets the newest one.
    fn check(&self) -> Result<(), StoreDirectoryError> {
        let path = self.directory.join(MARKER);
        let engine = self.engine;
        let failed = |error| StoreDirectoryError::Io { path: path.clone(), error };
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return self.write(FormatLevel::NEWEST).map_err(failed);
            }
            Err(error) => return Err(failed(error)),
        };
        let unreadable = |reason| StoreDirectoryError::Unreadable { path: path.clone(), reason };
        let marker: MarkerContent =
            serde_json::from_slice(&text).map_err(|error| unreadable(error.to_string()))?;
        if !(FORMAT_MIN..=FORMAT_MAX).contains(&marker.format) {
            let advice =
                if marker.format > FORMAT_MAX { "; use a later version of this program" } else { "" };
            let reason = format!(
                "it has format {}, but only {FORMAT_MIN} to {FORMAT_MAX} are supported{advice}",
                marker.format
            );
            return Err(unreadable(reason));
        }
        if marker.engine != engine {
            let path = self.directory.clone();
            let found = marker.engine;
            return Err(StoreDirectoryError::OtherEngine { path, found, requested: engine });
        }
        let level = FORMATS.level(marker.format);
        if marker.format < FORMATS.number(level) {
            self.write(level).map_err(failed)?;
            tracing::info!(format = FORMATS.number(level), "migrated the store to a new format");
        }
        *self.level.lock() = level;
        Ok(())
    }

    /// Writes the file under another name first, so that a crash leaves no incomplete one.
    fn write(&self, level: FormatLevel) -> io::Result<()> {
        let text = serde_json::to_vec(&MarkerContent {
            format: FORMATS.number(level),
            engine: self.engine.to_owned(),
        })?;
        let draft = self.directory.join("store.json.new");
        let mut file = File::create(&draft)?;
        file.write_all(&text)?;
        file.write_all(b"\n")?;
        file.sync_all()?;
        fs::rename(&draft, self.directory.join(MARKER))?;
        sync_folder(&self.directory)
    }
}

impl StoreFormat for MarkerFile {
    fn level(&self) -> Result<FormatLevel, StoreError> {
        Ok(*self.level.lock())
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), FormatLevelError> {
        let mut known = self.level.lock();
        self.write(level).map_err(StoreError::from)?;
        *known = level;
        Ok(())
    }
}

/// Unlocks the directory explicitly. Closing the file may not be enough, because a child process can have it open for
/// a moment.
impl Drop for StoreDirectory {
    fn drop(&mut self) {
        if let Err(error) = self.lock.unlock() {
            tracing::warn!(
                %error,
                "could not unlock the store's directory; the lock ends with this process, so no action is \
                 needed"
            );
        }
    }
}
