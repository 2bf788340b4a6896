//! Reads the files that the settings name. An error never quotes a file.

use std::path::Path;

use zeroize::Zeroizing;

use crate::limits::KEYS_BYTES_MAX;

/// The text of a file with keys.
pub(crate) fn text(path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    let text = stentor_files::read(path, KEYS_BYTES_MAX as u64);
    text.map(|text| text.bytes).map_err(|why| format!("{}: {why}", path.display()))
}

/// The secret in the first line of a file.
pub(crate) fn secret(path: &Path) -> Result<Zeroizing<String>, String> {
    let line = stentor_files::parse_secret_line(&text(path)?);
    line.map(|line| line.plain).map_err(|why| format!("{} {why}", path.display()))
}
