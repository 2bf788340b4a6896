//! Notices that the disk of the backups is not mounted.
//!
//! Its mount point is then an empty folder like any other, and backups would fill the disk below. So a file in the data
//! folder remembers that the folder of backups was on a disk of its own. It does not name that disk: device numbers
//! change, and operators swap disks.

use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The file in the data folder. It has the path of the folder of backups.
const RECORD_FILE: &str = "backups-on-other-disk";

/// Says what to do if `folder` was on a disk of its own, and no longer is. This function blocks.
pub fn missing_disk(folder: &Path, data: &Path) -> Option<String> {
    if !is_recorded(folder, data) || is_on_other_disk(folder, data) {
        return None;
    }
    Some(format!(
        "the disk of {} is not mounted, so no backup is made. Mount it, or delete {} to use the disk below",
        folder.display(),
        data.join(RECORD_FILE).display()
    ))
}

/// Records that `folder` is on a disk of its own, if it is. This function blocks.
pub(super) fn remember(folder: &Path, data: &Path) {
    if !folder.is_dir() || is_recorded(folder, data) || !is_on_other_disk(folder, data) {
        return;
    }
    // A full data disk must not stop the backups. The next reading of their folder tries again.
    if let Err(error) = fs::write(data.join(RECORD_FILE), folder.as_os_str().as_bytes()) {
        tracing::debug!(%error, "could not record that the backups are on another disk");
    }
}

fn is_recorded(folder: &Path, data: &Path) -> bool {
    fs::read(data.join(RECORD_FILE)).is_ok_and(|recorded| recorded == folder.as_os_str().as_bytes())
}

/// True if `folder` is neither on the root disk nor on that of the data, or would not be once it is created.
fn is_on_other_disk(folder: &Path, data: &Path) -> bool {
    let device = |path: &Path| path.ancestors().find_map(|path| Some(path.metadata().ok()?.dev()));
    ![device(Path::new("/")), device(data), None].contains(&device(folder))
}
