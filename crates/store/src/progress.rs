//! The progress of a migration, in the log.

use crate::limits::PROGRESS_LOG_INTERVAL;
use std::time::Instant;

/// Logs the start of a migration that builds the owner index, its progress at intervals, and its end.
#[derive(Default)]
pub(crate) struct MigrationProgress {
    /// When the progress was last logged. `None` before the first batch.
    logged: Option<Instant>,
    done: u64,
}

impl MigrationProgress {
    /// Records that `done` owners are indexed, of about `total` if that is known.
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

    /// Logs that all owners are indexed.
    pub(crate) fn finish(self) {
        if self.logged.is_some() {
            tracing::info!(done = self.done, "indexed all accounts and rooms");
        }
    }
}
