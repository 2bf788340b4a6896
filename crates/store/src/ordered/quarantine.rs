//! The folder `damaged` beside the engine's files. It has a copy of each file that a repair has changed, and the list
//! of the losses. The operator dismisses them by deleting the folder.

use crate::directory::{DAMAGE_FOLDER, LOSSES, MODE, NO_LOSS, recorded_damage};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use stentor_files::{create_folder, sync_tree};

/// Copies a damaged file before it is changed, and records the loss. `files` is the engine's folder.
pub(super) fn quarantine(files: &Path, file: &Path, loss: &str) -> io::Result<()> {
    record_loss(files, file, loss, &[file.to_owned()])
}

/// Records the loss of a whole file.
pub(crate) fn record_missing(files: &Path, file: &Path, loss: &str) -> io::Result<()> {
    record_loss(files, file, loss, &[])
}

fn record_loss(files: &Path, file: &Path, loss: &str, originals: &[PathBuf]) -> io::Result<()> {
    record(files, file, loss, originals)?;
    if loss == NO_LOSS {
        tracing::error!(
            file = %file.display(), loss,
            "a file of the store is damaged; repairing it, and no row is lost. Check the disk"
        );
        return Ok(());
    }
    tracing::error!(
        file = %file.display(), loss,
        "a file of the store is damaged; continuing without that part. Run `stentor store check`, and \
         restore a backup to recover the lost rows"
    );
    Ok(())
}

/// Copies the files of a damaged part of the engine's metadata before it is repaired, and records that.
pub(super) fn keep_metadata(files: &Path, part: &Path, originals: &[PathBuf]) -> io::Result<()> {
    record(files, part, &format!("its metadata was rebuilt, and {NO_LOSS}"), originals)?;
    tracing::error!(
        file = %part.display(),
        "metadata of the store is damaged or missing; rebuilding it, and no row is lost. Check the disk, and run \
         `stentor store check`"
    );
    Ok(())
}

/// Copies the originals, and adds a line to the list of losses.
fn record(files: &Path, damaged: &Path, loss: &str, originals: &[PathBuf]) -> io::Result<()> {
    let folder = files.with_file_name(DAMAGE_FOLDER);
    create_folder(&folder, MODE)?;
    let number = losses(files)?.len() + 1;
    let mut copies = Vec::new();
    for original in originals {
        let copy = folder.join(format!("{number}-{}", original.file_name().unwrap_or_default().display()));
        // An incomplete copy would take the space that the next commits need.
        if let Err(error) = fs::copy(original, &copy) {
            let _ = fs::remove_file(&copy);
            return Err(error);
        }
        copies.push(copy);
    }
    let saved = match &*copies {
        [] => String::new(),
        [copy] => format!(". A copy was saved as {}", copy.display()),
        _ => format!(". Copies were saved as {}/{number}-*", folder.display()),
    };
    let mut list = File::options().create(true).append(true).open(folder.join(LOSSES))?;
    writeln!(list, "{} was damaged: {loss}{saved}", damaged.display())?;
    sync_tree(&folder)
}

/// The losses, oldest first.
pub(super) fn losses(files: &Path) -> io::Result<Vec<String>> {
    recorded_damage(files.parent().unwrap_or(files))
}
