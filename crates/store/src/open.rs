//! The settings of an embedded store, and the opening of its engine.

use crate::backend::{StoreBackend, StoreError};
use crate::directory::{StoreDirectory, StoreDirectoryError, mark_used};
use crate::memory::MemoryBackend;
use crate::store::catch_panic;
use std::path::PathBuf;

/// The storage engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StorageEngine {
    /// Plain memory. All data is lost when the process ends.
    Memory,
    /// A log-structured merge tree. This is the default.
    #[default]
    Fjall,
    /// A page log.
    Sled,
}

impl StorageEngine {
    /// Its name in configuration, exports and the directory's marker.
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Fjall => "fjall",
            Self::Sled => "sled",
        }
    }
}

/// The settings of a store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// The engine.
    pub engine: StorageEngine,
    /// The store's own directory, created with mode 0700; not used by [`StorageEngine::Memory`].
    pub directory: PathBuf,
    /// The size of the engine's cache of rows, in bytes. The default is for small servers. For larger ones, a tenth
    /// of the process's memory is a good choice.
    pub cache_bytes: u64,
}

impl StoreConfig {
    /// The default settings.
    pub fn new(engine: StorageEngine, directory: impl Into<PathBuf>) -> Self {
        Self { engine, directory: directory.into(), cache_bytes: 64 * 1024 * 1024 }
    }

    /// The directory in which a restore builds the store, until it is complete.
    pub(crate) fn draft_directory(&self) -> PathBuf {
        // Without a trailing slash, which would put the draft inside the directory.
        let mut name = self.directory.components().as_path().as_os_str().to_owned();
        name.push(".importing");
        PathBuf::from(name)
    }

    /// True if the directory is missing or has no files.
    pub(crate) fn is_directory_empty(&self) -> bool {
        !std::fs::read_dir(&self.directory).is_ok_and(|mut files| files.next().is_some())
    }
}

/// Why a store was not opened.
#[derive(Debug, thiserror::Error)]
pub enum StoreOpenError {
    /// This program was built without the engine.
    #[error(
        "this program was built without the engine {0}; use a package, or set store.engine to another engine"
    )]
    NotBuilt(&'static str),
    /// The directory cannot be used.
    #[error(transparent)]
    Directory(#[from] StoreDirectoryError),
    /// There is no store yet, only the draft of a restore. A new store would let the server start without its data.
    #[error(
        "a restore has failed, was interrupted or is still running, so there is no store yet. Let `stentor restore` finish, \
         or run it again. To start with an empty store instead, delete {}",
        .0.display()
    )]
    UnfinishedRestore(PathBuf),
    /// The engine reported an error. Its files were not changed, except by its own recovery.
    #[error(
        "the engine {engine} could not open {}: {error}. Check the directory's permissions and the disk; \
         if the store is damaged, restore a backup",
        directory.display()
    )]
    Engine {
        /// The engine.
        engine: &'static str,
        /// The directory.
        directory: PathBuf,
        /// The error.
        error: StoreError,
    },
    /// A thread could not be started.
    #[error(
        "a thread of the store could not be started: {0}. Check the system's limits on threads and memory"
    )]
    Thread(#[from] std::io::Error),
}

/// Opens an engine without threads. This is for tools, and for processes that want to block.
///
/// # Errors
/// The engine was not built, the directory cannot be used, or the engine failed ([`StoreOpenError`]).
pub fn open_backend(config: &StoreConfig) -> Result<Box<dyn StoreBackend>, StoreOpenError> {
    let engine = config.engine.name();
    if config.engine == StorageEngine::Memory {
        return Ok(Box::new(MemoryBackend::new()));
    }
    if cfg!(not(feature = "fjall")) && config.engine == StorageEngine::Fjall
        || cfg!(not(feature = "sled")) && config.engine == StorageEngine::Sled
    {
        return Err(StoreOpenError::NotBuilt(engine));
    }
    let draft = config.draft_directory();
    if draft.exists() && config.is_directory_empty() {
        return Err(StoreOpenError::UnfinishedRestore(draft));
    }
    let directory = StoreDirectory::open(&config.directory, engine)?;
    open_engine(config, directory).map_err(|error| StoreOpenError::Engine {
        engine,
        directory: config.directory.clone(),
        error,
    })
}

fn open_engine(config: &StoreConfig, directory: StoreDirectory) -> Result<Box<dyn StoreBackend>, StoreError> {
    #[cfg(any(feature = "fjall", feature = "sled"))]
    let format = directory.format();
    // sled panics on some kinds of damage.
    let open = || -> Result<Box<dyn StoreBackend>, StoreError> {
        match config.engine {
            #[cfg(feature = "fjall")]
            StorageEngine::Fjall => {
                let table = crate::ordered::fjall::FjallTable::open(directory, config.cache_bytes)?;
                Ok(Box::new(crate::ordered::OrderedBackend::open(table)?.with_format(format)))
            }
            #[cfg(feature = "sled")]
            StorageEngine::Sled => {
                let table = crate::ordered::sled::SledTable::open(directory, config.cache_bytes)?;
                Ok(Box::new(crate::ordered::OrderedBackend::open(table)?.with_format(format)))
            }
            _ => Err(StoreError::Engine(format!("not built: {directory:?}"))),
        }
    };
    let backend = catch_panic(open).unwrap_or_else(|| Err(StoreError::Engine("it panicked".to_owned())))?;
    mark_used(&config.directory);
    Ok(backend)
}
