//! The backup of an embedded store before an upgrade finishes by itself. It is the only way back to the previous release.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use stentor_config::Config;
use tokio::task::spawn_blocking;

use super::disk;
use super::manifest::error_at;
use super::schedule::explain;
use super::writer::BackupWriter;
use crate::{AdminContext, ControlError, OperationResult};

/// The end of its folder's name. A backup that was renamed is never deleted.
const SUFFIX: &str = "before-upgrade";

impl AdminContext {
    /// Backs up an embedded store, beside the scheduled backups or else in the data folder. Does nothing for a database.
    pub(crate) async fn back_up_before_upgrade(&self) -> OperationResult<()> {
        let config = self.config();
        if config.store.embedded().is_none() {
            return Ok(());
        }
        let writing = Arc::clone(&self.backups.writing).acquire_owned().await;
        let context = self.clone();
        let made = spawn_blocking(move || {
            let _writing = writing;
            context.write_backup_before_upgrade(&config)
        });
        let path = made.await.map_err(ControlError::unexpected)?.map_err(|error| {
            ControlError::refused(format!(
                "the backup before finishing the upgrade failed: {}",
                explain(&error)
            ))
        })?;
        tracing::info!(path = %path.display(), "made a backup before finishing the upgrade");
        Ok(())
    }

    /// Returns the backup's folder. This function blocks.
    fn write_backup_before_upgrade(&self, config: &Config) -> io::Result<PathBuf> {
        let folder = config.backup_folder().unwrap_or(&config.data);
        if let Some(advice) = disk::missing_disk(folder, &config.data) {
            return Err(io::Error::other(advice));
        }
        let writer = BackupWriter {
            store: self.administration.store().clone(),
            // An upgrade does not change them, and a copy here would outlast their deletion.
            uploads: None,
            folder: folder.to_owned(),
            server: self.backups.server.clone(),
            is_scheduled: false,
            is_default_folder: config.backups.folder.is_none(),
        };
        let backup = writer.write(&|bytes| self.guard_backup_write(folder, config, bytes))?;
        let kept = folder.join(format!("{}-{SUFFIX}", backup.manifest.name));
        fs::rename(&backup.path, &kept)
            .and_then(|()| stentor_files::sync_name(&kept))
            .map_err(error_at(&kept))?;
        Ok(kept)
    }
}
