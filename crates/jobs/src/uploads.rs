//! Cleans up uploaded files. The member in charge deletes old files, and each member refreshes its total usage.

use std::time::{Duration, Instant};

use stentor_http::{UploadAdmin, UploadAdminError};

use crate::job::Job;
use crate::limits::{UPLOAD_CLEANUP_INTERVAL, UPLOAD_CLEANUP_SHORT_INTERVAL};
use crate::{ControlError, ControlResult, JobContext};

struct UploadCleanupJob {
    files: UploadAdmin,
    /// The start time of the last successful cleanup.
    last_cleanup: Option<Instant>,
}

impl JobContext {
    pub(crate) async fn clean_uploads(&self, upload_admin: Option<UploadAdmin>) {
        let Some(upload_admin) = upload_admin else { return };
        self.run_job(
            "uploads",
            Some("uploads"),
            UploadCleanupJob { files: upload_admin, last_cleanup: None },
        )
        .await;
    }
}

impl Job for UploadCleanupJob {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        // Old files are deleted even if the count fails. A full disk may be the reason.
        let counted = self.run_standby().await;
        let begun = Instant::now();
        if self.last_cleanup.is_none_or(|last_cleanup| last_cleanup.elapsed() >= UPLOAD_CLEANUP_INTERVAL) {
            self.files.clean().await?;
            self.last_cleanup = Some(begun);
        }
        counted
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        Ok(self.files.sync_usage().await.map(|()| UPLOAD_CLEANUP_SHORT_INTERVAL)?)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::error!(
            %error,
            "could not look for old uploads; retrying later. Run `stentor check` to test the upload storage"
        );
        UPLOAD_CLEANUP_SHORT_INTERVAL
    }
}

impl From<UploadAdminError> for ControlError {
    fn from(error: UploadAdminError) -> Self {
        match error {
            UploadAdminError::Disabled => Self::not_configured(error),
            UploadAdminError::Busy => Self::unavailable(error),
            UploadAdminError::Storage(_) => Self::internal(error),
        }
    }
}
