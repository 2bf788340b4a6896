//! Compacts a copy of Stentor's default store, for the disk figures of `scripts/benchmarks`. In a small store, the
//! journal and the rows that wait for a merge would be most of the size. In a large one they hardly count.

use std::path::PathBuf;

use fjall::{AbstractTree, Database, KeyspaceCreateOptions};

/// The size of the tables that fjall's own merges write.
const TABLE_BYTES: u64 = 64 << 20;

/// The command line options of this command.
#[derive(Debug, clap::Args)]
pub(crate) struct CompactArgs {
    /// A copy of the folder with fjall's files. It is changed. The command prints the bytes of its tables
    copy: PathBuf,
}

impl CompactArgs {
    pub(crate) fn run(&self) -> Result<bool, String> {
        // fjall would create a database in any other folder.
        if !self.copy.join("keyspaces").is_dir() {
            return Err(format!("{} has no files of fjall", self.copy.display()));
        }
        let bytes = self.compact().map_err(|error| format!("{}: {error}", self.copy.display()))?;
        println!("{bytes}");
        Ok(true)
    }

    fn compact(&self) -> fjall::Result<u64> {
        let database = Database::builder(&self.copy).open()?;
        // An existing keyspace keeps its own options.
        let rows = database.keyspace("rows", KeyspaceCreateOptions::default)?;
        rows.rotate_memtable_and_wait()?;
        // No snapshot exists, so no earlier version of a row is needed.
        rows.tree.major_compact(TABLE_BYTES, u64::MAX)?;
        Ok(rows.disk_space())
    }
}
