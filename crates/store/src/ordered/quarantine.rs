//! The folder `damaged` beside the engine's files. It has a copy of each file that a repair has changed, and the list
//! of the losses. The operator dismisses them by deleting the folder.

use crate::directory::MODE;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use stentor_files::{create_folder, sync_tree};

const FOLDER: &str = "damaged";
const LOSSES: &str = "losses.txt";

/// Copies a damaged file before it is changed, and records the loss. `files` is the engine's folder.
pub(super) fn quarantine(files: &Path, file: &Path, loss: &str) -> io::Result<()> {
    let folder = files.with_file_name(FOLDER);
    create_folder(&folder, MODE)?;
    let name = file.file_name().unwrap_or_default().display();
    let copy = folder.join(format!("{}-{name}", losses(files)?.len() + 1));
    // An incomplete copy would take the space that the next commits need.
    if let Err(error) = fs::copy(file, &copy) {
        let _ = fs::remove_file(&copy);
        return Err(error);
    }
    let mut list = File::options().create(true).append(true).open(folder.join(LOSSES))?;
    writeln!(list, "{} was damaged: {loss}. A copy was saved as {}", file.display(), copy.display())?;
    tracing::error!(
        file = %file.display(), loss,
        "a file of the store is damaged; continuing without that part. Run `stentor store check`, and \
         restore a backup to recover the lost rows"
    );
    sync_tree(&folder)
}

/// The losses, oldest first.
pub(super) fn losses(files: &Path) -> io::Result<Vec<String>> {
    match fs::read(files.with_file_name(FOLDER).join(LOSSES)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(String::from_utf8_lossy(&text?).lines().map(str::to_owned).collect()),
    }
}
