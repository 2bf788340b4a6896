//! Compacts a copy of fjall's files, and prints the bytes of its tables, for the disk figures of `scripts/benchmarks`.
//! In a small store, the journal and the rows that wait for a merge would be most of the size.

use fjall::{AbstractTree, Database, KeyspaceCreateOptions};
use std::error::Error;
use std::path::PathBuf;

/// The size of the tables that fjall's own merges write.
const TABLE_BYTES: u64 = 64 << 20;

fn main() -> Result<(), Box<dyn Error>> {
    let copy = PathBuf::from(std::env::args_os().nth(1).unwrap_or_default());
    // fjall would create a database in any other folder.
    if !copy.join("keyspaces").is_dir() {
        return Err("name a copy of the folder with fjall's files".into());
    }
    let database = Database::builder(&copy).open()?;
    // An existing keyspace keeps its own options.
    let rows = database.keyspace("rows", KeyspaceCreateOptions::default)?;
    rows.rotate_memtable_and_wait()?;
    // No snapshot exists, so no earlier version of a row is needed.
    rows.tree.major_compact(TABLE_BYTES, u64::MAX)?;
    println!("{}", rows.disk_space());
    Ok(())
}
