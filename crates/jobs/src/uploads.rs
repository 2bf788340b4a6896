//! Cleans the uploaded files. The member in charge deletes old ones, and each member keeps its count of all up to date.

use std::time::{Duration, Instant};

use stentor_http::{Files, FilesError};

use crate::job::Job;
use crate::limits::{CLEANING_PAUSE, CLEANING_PAUSE_SHORT};
use crate::{Answer, Context, ControlError};

struct Cleaning {
    files: Files,
    /// The beginning of the last cleaning that has succeeded.
    cleaned: Option<Instant>,
}

impl Context {
    pub(crate) async fn clean_uploads(&self, files: Option<Files>) {
        let Some(files) = files else { return };
        self.run("uploads", Some("uploads"), Cleaning { files, cleaned: None }).await;
    }
}

impl Job for Cleaning {
    async fn round(&mut self) -> Answer<Duration> {
        // Old files are deleted even if the count fails. A full disk may be the reason.
        let (counted, begun) = (self.stand_by().await, Instant::now());
        if self.cleaned.is_none_or(|cleaned| cleaned.elapsed() >= CLEANING_PAUSE) {
            self.files.clean().await?;
            self.cleaned = Some(begun);
        }
        counted
    }

    async fn stand_by(&mut self) -> Answer<Duration> {
        Ok(self.files.count().await.map(|()| CLEANING_PAUSE_SHORT)?)
    }

    fn failed(&self, error: &ControlError, _: bool) -> Duration {
        tracing::error!(%error, "could not look for old uploads");
        CLEANING_PAUSE_SHORT
    }
}

impl From<FilesError> for ControlError {
    fn from(error: FilesError) -> Self {
        match error {
            FilesError::Off => Self::not_configured(error),
            FilesError::Busy => Self::unavailable(error),
            FilesError::Storage(_) => Self::fault(error),
        }
    }
}
