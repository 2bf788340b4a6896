//! The progress of a migration, in the log.

use crate::limits::PROGRESS_LOG_INTERVAL;
use std::time::Instant;

/// Logs the start of a migration that builds marks, its progress now and then, and its end.
#[derive(Default)]
pub(crate) struct MigrationProgress {
    /// `None` before the first portion.
    logged: Option<Instant>,
    done: u64,
}

impl MigrationProgress {
    /// So many owners have their marks, of about `total` if that is known.
    pub(crate) fn update(&mut self, done: u64, total: Option<u64>) {
        self.done = done;
        if self.logged.is_none_or(|logged| logged.elapsed() >= PROGRESS_LOG_INTERVAL) {
            self.logged = Some(Instant::now());
            let total = total.map(|total| total.max(done));
            tracing::info!(
                done,
                total,
                "indexing accounts and rooms; if stopped, this continues at the next start"
            );
        }
    }

    /// All owners have their marks.
    pub(crate) fn finish(self) {
        if self.logged.is_some() {
            tracing::info!(done = self.done, "indexed all accounts and rooms");
        }
    }
}
