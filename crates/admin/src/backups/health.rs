//! The state of the backups as operators see it, and the alerts about them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};

use crate::AdminContext;
use crate::limits::BACKUP_GRACE;

/// Reports backups that fail, are overdue, or have no space.
pub(crate) const HEALTH: HealthCheck<AdminContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        let alerts = BackupStatus::collect(context).map(|status| status.alerts()).unwrap_or_default();
        Box::pin(std::future::ready(Ok(alerts)))
    },
};

/// The state of the scheduled backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupStatus {
    /// When the last good backup began (RFC 3339). `null` if there is none.
    pub last: Option<String>,
    /// The age of the last good backup in seconds.
    pub age_seconds: Option<u64>,
    /// When the next backup is due (RFC 3339). That can be in the past.
    pub due: String,
    /// True if the backup that is due has failed, or is more than two hours late.
    pub is_overdue: bool,
    /// True while a backup is being made.
    pub is_running: bool,
    /// Why the last attempt failed, if it did.
    pub failure: Option<String>,
    /// The disk space that backups may still use. `null` if it is unknown.
    pub free_bytes: Option<u64>,
    /// True if that space is too small for a backup like the last one.
    pub is_disk_too_full: bool,
    /// True if the store was damaged at the last backup. No old backup is deleted then.
    pub has_damage: bool,
}

impl BackupStatus {
    /// The state of the backups, as their folder was last read. `None` if they are off.
    pub fn collect(context: &AdminContext) -> Option<Self> {
        let config = context.config();
        config.backup_folder()?;
        let state = context.backups.state.lock();
        let state = state.as_ref()?;
        let now = AdminContext::now();
        let last = state.last(now).map(|backup| &backup.manifest);
        let due = state.due_at(&config.backups, now);
        let failure = state.missing_disk.clone().or_else(|| state.failure.clone());
        let grace = if failure.is_some() { 0 } else { BACKUP_GRACE.as_millis() as u64 };
        // The uploaded files of the last backup need no further space.
        let needed_bytes = last.map_or(0, |last| last.store_bytes);
        Some(Self {
            last: last.map(|last| AdminContext::timestamp(last.time)),
            age_seconds: last.map(|last| (now - last.time) / 1_000),
            due: AdminContext::timestamp(due),
            is_overdue: now >= due + grace,
            is_running: context.backups.is_writing(),
            failure,
            free_bytes: state.available_bytes,
            is_disk_too_full: state.available_bytes.is_some_and(|available| available <= needed_bytes),
            has_damage: last.is_some_and(|last| last.has_damage),
        })
    }

    /// The problems that need attention.
    pub fn alerts(&self) -> Vec<HealthAlert> {
        let mut texts = Vec::new();
        if self.is_overdue {
            texts.push(match self.age_seconds {
                Some(seconds) => format!("A backup is overdue: the last good one is {} old.", age(seconds)),
                None => "A backup is overdue: there is no good one yet.".to_owned(),
            });
        }
        if let Some(failure) = &self.failure {
            texts.push(format!("At the last attempt, {failure}."));
        } else if self.is_disk_too_full && !self.is_running {
            texts.push(
                "The disk is too full for the next backup. Free some space, or choose another disk in backups.folder."
                    .to_owned(),
            );
        }
        if self.has_damage {
            texts.push(
                "The store is damaged, so the last backup may lack data, and all older backups are kept. Run \
                 `stentor store check`."
                    .to_owned(),
            );
        }
        texts.into_iter().map(|text| AlertSubject::Backup.warning(text)).collect()
    }
}

/// An age in hours or days, so that the text of an alert does not change with each second.
fn age(seconds: u64) -> String {
    match seconds / 3_600 {
        0 => "less than an hour".to_owned(),
        hours @ 1..48 => crate::cli::plural(hours, "hour"),
        hours => crate::cli::plural(hours / 24, "day"),
    }
}
