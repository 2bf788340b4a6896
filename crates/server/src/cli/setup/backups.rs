//! The part of `stentor setup` that turns on scheduled backups.

use std::path::Path;

use stentor_config::Config;
use toml_edit::DocumentMut;

/// The data folder of the package.
const INSTALLED_DATA: &str = "/var/lib/stentor";
/// The folder that the package creates for backups, and to which its systemd unit may write.
const INSTALLED_FOLDER: &str = "/var/backups/stentor";

/// Sets a folder for backups, unless one is set. An external database usually has backups of its own.
pub(super) fn edit_config(document: &mut DocumentMut, config: &Config) -> Result<(), String> {
    if config.backups.folder.is_some() || config.store.engine.is_shared() {
        return Ok(());
    }
    let folder = if config.data == Path::new(INSTALLED_DATA) { INSTALLED_FOLDER } else { "backups" };
    super::set(document, "backups", "folder", folder)
}
