//! Syncs a table in small steps while fjall's worker writes it.
//!
//! fjall syncs a table only when it is complete. The disk then gets up to 64 MiB at once, and the journal's sync waits
//! behind them. At the end of a merge, fjall even syncs under the lock that every read and commit needs.
//!
//! Durability does not depend on these steps: fjall's own sync follows. Linux reports a failed write to each descriptor
//! that was open at the time, so they hide no error from fjall. Other systems may report it only once, and get no steps.

use super::{OpenDatabase, SharedDatabase};
use fjall::AbstractTree;
use lsm_tree::file::TABLES_FOLDER;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The growth of a table at which it is synced. A commit waits a few milliseconds behind as many bytes.
const SYNC_BYTES_MIN: u64 = 1 << 20;
/// The pause between two steps while the worker is busy.
pub(super) const WRITEBACK_INTERVAL: Duration = Duration::from_millis(10);

/// The progress of syncing the table that is being written.
#[derive(Default)]
pub(super) struct TableWriteback {
    table: PathBuf,
    synced_bytes: u64,
}

impl TableWriteback {
    /// Syncs the table that is being written. Returns whether there is one.
    pub(super) fn step(&mut self, shared: &SharedDatabase) -> bool {
        if !cfg!(target_os = "linux") {
            return false;
        }
        let Some(table) = shared.read().as_ref().ok().and_then(table_in_progress) else { return false };
        // The file may not exist yet. The worker meets any other error itself.
        let _ = self.sync_if_grown(&table);
        true
    }

    /// Returns whether the table was synced.
    fn sync_if_grown(&mut self, table: &Path) -> io::Result<bool> {
        if self.table != table {
            self.table = table.to_owned();
            self.synced_bytes = 0;
        }
        let bytes = table.metadata()?.len();
        if bytes < self.synced_bytes + SYNC_BYTES_MIN {
            return Ok(false);
        }
        File::open(table)?.sync_data()?;
        self.synced_bytes = bytes;
        Ok(true)
    }
}

/// The file that the worker is writing. There is one worker, so it is that of the newest table.
fn table_in_progress(opened: &OpenDatabase) -> Option<PathBuf> {
    if !opened.is_worker_busy() {
        return None;
    }
    newest_table(opened)
}

/// The file of the table that the worker began last.
pub(super) fn newest_table(opened: &OpenDatabase) -> Option<PathBuf> {
    let id = opened.rows.tree.next_table_id().checked_sub(1)?;
    Some(opened.rows.path().join(TABLES_FOLDER).join(id.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growing_table_is_synced_once_for_each_step() {
        let folder = tempfile::tempdir().unwrap();
        let mut writeback = TableWriteback::default();
        let mut check = |name: &str, bytes: u64, is_synced: bool| {
            let table = folder.path().join(name);
            File::create(&table).unwrap().set_len(bytes).unwrap();
            assert_eq!(writeback.sync_if_grown(&table).unwrap(), is_synced, "{name}: {bytes}");
        };
        check("1", SYNC_BYTES_MIN - 1, false);
        check("1", 3 * SYNC_BYTES_MIN, true);
        check("1", 4 * SYNC_BYTES_MIN - 1, false);
        check("1", 4 * SYNC_BYTES_MIN, true);
        check("2", SYNC_BYTES_MIN, true);
    }
}
