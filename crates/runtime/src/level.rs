//! The format level of this process. It follows the store's, and only rises.

use crate::start::RuntimeHandle;
use std::sync::Arc;
use std::thread;
use stentor_engine::FormatLevel;
use stentor_store::{FormatLevelError, StoreError, StoreFormat};
use tokio::sync::{Mutex, oneshot};

/// Synchronizes changes of the format level. The level itself is among the settings of the entities.
#[derive(Default)]
pub(crate) struct LevelSync {
    /// Held by the thread that waits for the store, so that there is only one.
    lock: Arc<Mutex<()>>,
}

impl RuntimeHandle {
    /// The active format level. It only rises.
    pub fn level(&self) -> FormatLevel {
        self.hosts().level
    }

    /// Activates the store's level, which another member may have raised.
    ///
    /// # Errors
    /// The store failed.
    pub async fn refresh_level(&self) -> Result<FormatLevel, StoreError> {
        self.load_level(|format| format.level()).await
    }

    /// Raises the store to the newest level, and activates that level here.
    ///
    /// # Errors
    /// See [`FormatLevelError`].
    pub async fn raise_level(&self) -> Result<FormatLevel, FormatLevelError> {
        self.load_level(|format| format.set_level(FormatLevel::NEWEST).map(|()| FormatLevel::NEWEST)).await
    }

    /// Activates the level that `stored` returns, even if the caller has given up by then. `stored` blocks, so it runs
    /// on its own thread, for which the process does not wait when it exits.
    async fn load_level<E: From<StoreError> + Send + 'static>(
        &self,
        stored: fn(&dyn StoreFormat) -> Result<FormatLevel, E>,
    ) -> Result<FormatLevel, E> {
        let lock = Arc::clone(&self.shared.settings.level_sync.lock).lock_owned().await;
        if self.level() == FormatLevel::NEWEST {
            return Ok(FormatLevel::NEWEST);
        }
        let this = self.clone();
        let (done, result) = oneshot::channel();
        let run = move || {
            let level = stored(&*this.store().format()).map(|level| this.apply_level(level));
            let _ = done.send(level);
            drop(lock);
        };
        thread::Builder::new().name("stentor-level".to_owned()).spawn(run).map_err(StoreError::from)?;
        result.await.map_err(|_| StoreError::Engine("its thread panicked".to_owned()))?
    }

    /// Activates a level, so that every later event is handled with it. Returns the active level.
    fn apply_level(&self, level: FormatLevel) -> FormatLevel {
        // The store can only have a later level once this process is no longer a member.
        let level = level.min(FormatLevel::NEWEST);
        if level > self.level() {
            self.store().activate_level(level);
            self.shared.settings.replace(|before| {
                let mut hosts = before.clone();
                hosts.level = level;
                hosts
            });
            tracing::info!(format_level = level.number(), "the upgrade is finished");
        }
        self.level()
    }
}
