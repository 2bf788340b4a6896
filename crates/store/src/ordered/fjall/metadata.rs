//! Checks fjall's metadata before fjall opens it, and repairs it if that provably changes no row.
//!
//! fjall takes a keyspace with missing metadata for one whose creation was interrupted, and deletes it with all rows.
//!
//! | file | content | repair |
//! |---|---|---|
//! | `version`, `lock` | always the same | written again |
//! | `keyspaces/0/` | the catalog: the name and the options of the keyspace with the rows | taken from a new database |
//! | `keyspaces/1/current`, `v0`, `v1`, ... | the tables with the rows | `manifest.rs` |

use super::manifest::{KeyspaceFolder, read_or_empty};
use super::open_rows;
use crate::backend::StoreError;
use crate::ordered::journal::{KEYSPACES, replace_file};
use crate::ordered::quarantine;
use crate::ordered::salvage::entries;
use fjall::Database;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const VERSION_FILE: &str = "version";
const VERSION: &[u8] = b"FJL\x03";
const LOCK_FILE: &str = "lock";
const CATALOG: &str = "keyspaces/0";

/// Repairs the metadata of a database that has had commits. `files` is the engine's folder.
///
/// # Errors
/// It is unknown which tables have the rows, and no file was changed. Or the system failed.
pub(super) fn repair(files: &Path) -> Result<(), StoreError> {
    let id = rows_id(files)?;
    let rows = KeyspaceFolder(files.join(KEYSPACES).join(id.to_string()));
    let catalog = KeyspaceFolder(files.join(CATALOG));
    if rows.intact_manifest()?.is_none() {
        let Some(manifest) = rows.recover_manifest()? else {
            return Err(StoreError::Engine(format!(
                "the list of tables in {} is damaged or missing, and a guess could lose rows or bring deleted ones \
                 back. No file was changed",
                rows.0.display()
            )));
        };
        quarantine::keep_metadata(files, &rows.0, &files_in(&rows.0)?)?;
        rows.install_manifest(&manifest)?;
    }
    if !catalog.has_intact_table()? {
        let damaged = [files_in(&catalog.0)?, files_in(&catalog.0.join("tables"))?].concat();
        quarantine::keep_metadata(files, &catalog.0, &damaged)?;
        replace_catalog(files, id)?;
    }
    let version = files.join(VERSION_FILE);
    if read_or_empty(&version)? != VERSION {
        let damaged = if version.exists() { vec![version.clone()] } else { Vec::new() };
        quarantine::keep_metadata(files, &version, &damaged)?;
        replace_file(&version, VERSION)?;
    }
    File::options().create(true).append(true).open(files.join(LOCK_FILE))?;
    Ok(())
}

/// The id of the keyspace with the rows. It is 1, unless fjall has replaced that keyspace under an earlier release.
fn rows_id(files: &Path) -> io::Result<u8> {
    let id = |path: &PathBuf| path.file_name()?.to_str()?.parse().ok();
    Ok(entries(&files.join(KEYSPACES))?.iter().filter_map(id).fold(1, u8::max))
}

fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(entries(folder)?.into_iter().filter(|path| path.is_file()).collect())
}

/// Replaces the catalog by that of a new database whose rows have this id. After a crash, the next start repeats this.
fn replace_catalog(files: &Path, rows_id: u8) -> Result<(), StoreError> {
    let draft = files.with_file_name("catalog.new");
    remove_folder(&draft)?;
    let database = Database::builder(&draft).worker_threads(1).open()?;
    // fjall skips the ids that have a folder.
    for id in 1..rows_id {
        fs::create_dir(draft.join(KEYSPACES).join(id.to_string()))?;
    }
    drop(open_rows(&database)?);
    drop(database);
    stentor_files::sync_tree(&draft)?;
    let catalog = files.join(CATALOG);
    remove_folder(&catalog)?;
    fs::rename(draft.join(CATALOG), &catalog)?;
    stentor_files::sync_name(&catalog)?;
    Ok(remove_folder(&draft)?)
}

fn remove_folder(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests;
