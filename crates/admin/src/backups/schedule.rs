//! Decides when a backup is made, and remembers the result.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use stentor_config::{BackupsConfig, Config};
use tokio::sync::{Notify, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::manifest::{self, BackupFolder};
use super::writer::BackupWriter;
use super::{disk, half, space};
use crate::limits::{BACKUP_POLL_INTERVAL, BACKUP_RETRY_DELAY};
use crate::{AdminContext, ControlError, OperationResult, ServerPhase};

const HOUR_MILLISECONDS: u64 = 3_600_000;
/// The bytes of a server's id. Two servers that share a folder must not have the same one by chance.
const SERVER_ID_BYTES: usize = 8;

/// The state of this server's backups.
pub struct BackupScheduler {
    /// The id of this server in its backups.
    pub(super) server: String,
    /// Its one permit is taken while a backup is written.
    pub(super) writing: Arc<Semaphore>,
    reloaded: Notify,
    /// `None` while backups are off, and until their folder was first read.
    pub(super) state: Mutex<Option<BackupState>>,
}

/// The folder of backups as it was last read. Health checks use this, so a disk that hangs cannot silence them.
#[derive(Clone)]
pub(super) struct BackupState {
    folder: PathBuf,
    /// When this folder was first read, in milliseconds since 1970 UTC.
    pub(super) since: u64,
    /// The newest first.
    pub(super) backups: Vec<BackupFolder>,
    /// The space on the disk, without the reserve.
    pub(super) available_bytes: Option<u64>,
    /// Why the last attempt failed.
    pub(super) failure: Option<String>,
    /// The advice while the folder's disk is not mounted. No backup is attempted then.
    pub(super) missing_disk: Option<String>,
}

impl BackupState {
    /// The newest backup. One from the future was made while the clock was wrong, so its age is unknown.
    pub(super) fn last(&self, now: u64) -> Option<&BackupFolder> {
        self.backups.iter().find(|backup| backup.manifest.time <= now)
    }

    /// When the next backup is due. That can be in the past.
    pub(super) fn due_at(&self, config: &BackupsConfig, now: u64) -> u64 {
        self.last(now).map_or(self.since.min(now), |last| next_scheduled_time(config, last.manifest.time))
    }
}

/// The first time of the schedule after `time`. Both are in milliseconds since 1970 UTC.
fn next_scheduled_time(config: &BackupsConfig, time: u64) -> u64 {
    let first = config.hour_utc * HOUR_MILLISECONDS;
    let interval = config.interval_hours.max(1) * HOUR_MILLISECONDS;
    first + (time.saturating_sub(first) / interval + 1) * interval
}

impl BackupScheduler {
    /// `key` is derived from the server's secret. A restore brings that back, so the restored server continues with the
    /// backups of the old one.
    pub fn new(key: &[u8]) -> Arc<Self> {
        Arc::new(Self {
            server: HEXLOWER.encode(key.get(..SERVER_ID_BYTES).unwrap_or(key)),
            writing: Arc::new(Semaphore::new(1)),
            reloaded: Notify::new(),
            state: Mutex::default(),
        })
    }

    /// Applies the settings after a reload. A backup that is due starts at once, even if the last attempt has failed.
    pub fn on_reload(&self) {
        self.reloaded.notify_one();
    }

    /// Makes each backup when it is due, until the future is dropped.
    pub async fn run(context: AdminContext) {
        let mut failed_at: Option<Instant> = None;
        loop {
            let is_paused = failed_at.is_some_and(|at| at.elapsed() < BACKUP_RETRY_DELAY);
            if context.is_backup_due().await && !is_paused {
                failed_at = context.make_backup(true).await.is_err().then(Instant::now);
            }
            if timeout(BACKUP_POLL_INTERVAL, context.backups.reloaded.notified()).await.is_ok() {
                failed_at = None;
            }
        }
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing.available_permits() == 0
    }

    /// Reads the folder into the state, and returns its backups. This function blocks.
    fn scan(&self, folder: &Path, config: &Config) -> io::Result<Vec<BackupFolder>> {
        disk::remember(folder, &config.data);
        let missing_disk = disk::missing_disk(folder, &config.data);
        let (listed, available_bytes) = match missing_disk {
            Some(_) => (Ok(Vec::new()), None),
            None => (
                manifest::list(folder, &self.server),
                space::available_bytes(folder, config.backups.reserve_bytes()),
            ),
        };
        let is_absent = missing_disk.is_none() && matches!(folder.try_exists(), Ok(false));
        let mut state = self.state.lock();
        let before = state.take().filter(|state| state.folder == folder);
        if is_absent && before.as_ref().is_some_and(|state| !state.backups.is_empty()) {
            tracing::warn!(
                path = %folder.display(),
                "the folder of the backups has vanished; it is made again, without the earlier backups. Find out \
                 what has moved or deleted it"
            );
        }
        if let Some(error) = &missing_disk
            && before.as_ref().is_none_or(|state| state.missing_disk.is_none())
        {
            tracing::error!(
                error,
                "the disk of the backups is missing; follow the advice in the error field"
            );
        }
        *state = Some(BackupState {
            folder: folder.to_owned(),
            since: before.as_ref().map_or_else(AdminContext::now, |state| state.since),
            backups: listed.as_ref().cloned().unwrap_or_default(),
            available_bytes,
            failure: before.and_then(|state| state.failure),
            missing_disk,
        });
        listed
    }
}

impl AdminContext {
    /// Reads the folder of backups, and returns this server's, the newest first. Empty if backups are off.
    pub(crate) async fn read_backups(&self) -> OperationResult<Vec<BackupFolder>> {
        let config = self.config();
        let Some(folder) = config.backup_folder().map(Path::to_owned) else {
            *self.backups.state.lock() = None;
            return Ok(Vec::new());
        };
        let scheduler = Arc::clone(&self.backups);
        let listed = spawn_blocking(move || scheduler.scan(&folder, &config)).await;
        listed.map_err(ControlError::unexpected)?.map_err(|error| ControlError::refused(explain(&error)))
    }

    async fn is_backup_due(&self) -> bool {
        // A folder that cannot be read counts as empty. The attempt to write into it then reports the reason.
        let _ = self.read_backups().await;
        let now = Self::now();
        let config = self.config();
        let state = self.backups.state.lock();
        state
            .as_ref()
            .is_some_and(|state| state.missing_disk.is_none() && state.due_at(&config.backups, now) <= now)
            && !self.backups.is_writing()
    }

    /// Makes a backup now, and deletes those that it replaces. It continues if the future is dropped.
    pub(crate) async fn make_backup(&self, is_scheduled: bool) -> OperationResult<BackupFolder> {
        let config = self.config();
        let Some(folder) = config.backup_folder() else {
            return Err(ControlError::not_configured(if config.cluster.is_some() {
                "the members of a cluster make no backups; use the tools of the database"
            } else if !config.backups.enabled {
                "backups are off; remove `enabled` under [backups] in the configuration, and reload"
            } else {
                "backups are off; set `folder` under [backups] in the configuration, and reload"
            }));
        };
        let Ok(writing) = Arc::clone(&self.backups.writing).try_acquire_owned() else {
            return Err(ControlError::conflict("a backup is being made; wait until it is in the list"));
        };
        let writer = BackupWriter {
            store: self.administration.store().clone(),
            uploads: config.s3.bucket.is_none().then(|| config.web.uploads.clone()),
            folder: folder.to_owned(),
            server: self.backups.server.clone(),
            is_scheduled,
            is_default_folder: config.backups.folder.is_none(),
        };
        let context = self.clone();
        let made = spawn_blocking(move || {
            let made = context.write_backup(&writer, &config);
            drop(writing);
            context.monitor.invalidate_alerts();
            made
        });
        made.await.map_err(ControlError::unexpected)?.map_err(ControlError::refused)
    }

    /// Fails if the server is stopping, or if a backup in `folder` has no space for this many more bytes.
    pub(super) fn guard_backup_write(&self, folder: &Path, config: &Config, bytes: u64) -> io::Result<()> {
        if *self.phase.borrow() != ServerPhase::Running {
            return Err(io::Error::other("the server is stopping"));
        }
        space::require_space(folder, config.backups.reserve_bytes(), bytes)
    }

    /// Writes a backup, and records the result. This function blocks.
    fn write_backup(&self, writer: &BackupWriter, config: &Config) -> Result<BackupFolder, String> {
        if let Some(advice) = disk::missing_disk(&writer.folder, &config.data) {
            return Err(advice);
        }
        // This notices a vanished folder before the writer makes it again. The writer reports any error.
        let _ = self.backups.scan(&writer.folder, config);
        let guard = |bytes| self.guard_backup_write(&writer.folder, config, bytes);
        let written = if config.backups.is_limited_to_half() {
            half::write(writer, &guard, &|| space::available_bytes(&writer.folder, 0))
        } else {
            writer.write(&guard)
        };
        let made = match written {
            Err(error) => Err(format!("the backup failed: {}", explain(&error))),
            Ok(backup) => {
                match writer.delete_replaced(&backup, config.backups.keep_count, self.expiry_time()) {
                    Err(error) => Err(format!(
                        "the backup was made, but an old one was not deleted: {}",
                        explain(&error)
                    )),
                    Ok(()) => Ok(backup),
                }
            }
        };
        // An error in reading the folder has already failed the backup.
        let _ = self.backups.scan(&writer.folder, config);
        if let Some(state) = self.backups.state.lock().as_mut() {
            state.failure = made.as_ref().err().cloned();
        }
        match &made {
            Ok(backup) => tracing::info!(path = %backup.path.display(), "made a backup"),
            Err(_) if *self.phase.borrow() != ServerPhase::Running => {}
            // Nobody has promised that the default folder is writable and has space.
            Err(error) if writer.is_default_folder => {
                tracing::warn!(error, "could not complete a backup; fix the cause in the error field")
            }
            Err(error) => {
                tracing::error!(error, "could not complete a backup; fix the cause in the error field")
            }
        }
        made
    }
}

/// An error with the remedy, if the system's own words have none.
pub(super) fn explain(error: &io::Error) -> String {
    let remedy = match error.kind() {
        ErrorKind::PermissionDenied => {
            ". The server's user needs access to it; run `stentor check` for advice"
        }
        ErrorKind::ReadOnlyFilesystem => {
            ". Check that its disk is mounted. If systemd runs the server, add the \
             folder to ReadWritePaths and restart; `stentor check` prints the line"
        }
        _ => "",
    };
    format!("{}{remedy}", stentor_jobs::without_final_period(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_keep_their_time_of_day() {
        const DAY: u64 = 24 * 20_000;
        for (interval_hours, hour_utc, last_hour, expected_hour) in
            [(24, 2, 1, 2), (24, 2, 2, 26), (24, 2, 15, 26), (24, 23, 0, 23), (6, 2, 3, 8), (1, 2, 0, 1)]
        {
            let config = BackupsConfig { interval_hours, hour_utc, ..BackupsConfig::default() };
            let next = next_scheduled_time(&config, (DAY + last_hour) * HOUR_MILLISECONDS + 5);
            assert_eq!(next, (DAY + expected_hour) * HOUR_MILLISECONDS, "{config:?} after {last_hour}");
        }
    }
}
