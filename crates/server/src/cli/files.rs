//! Files that commands write. They overwrite no file unless a flag says so, and only the owner can read secrets.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use stentor_admin::ControlErrorKind;
use stentor_admin::cli::CliError;
use zeroize::Zeroizing;

/// How long a certificate from these commands is valid. People trust it by its fingerprint or its file, and would
/// have to do so again with each new one.
pub(super) const VALIDITY: Duration = Duration::from_secs(10 * 365 * 86_400);

/// A certificate is valid from one day ago, for machines whose clock is slow.
pub(super) const CLOCK_TOLERANCE: Duration = Duration::from_secs(86_400);

/// Fails if one of the files exists. Call this before writing anything, since a partial set of files would block
/// the next attempt. `hint` names an alternative.
pub(super) fn ensure_absent<'a>(
    files: impl Iterator<Item = &'a PathBuf>,
    hint: &str,
) -> Result<(), CliError> {
    let existing: Vec<_> = files.filter(|file| file.symlink_metadata().is_ok()).collect();
    if existing.is_empty() {
        return Ok(());
    }
    let mut lines: Vec<_> = existing.iter().map(|file| format!("{}: exists", file.display())).collect();
    lines.push(format!("existing files are not overwritten: move them away, or {hint}"));
    Err(CliError::new(ControlErrorKind::Conflict, lines.join("\n")))
}

/// The bytes of a new secret key.
pub(super) fn random_key() -> Result<Zeroizing<[u8; 32]>, CliError> {
    let mut key = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *key).map_err(|error| {
        CliError::new(
            ControlErrorKind::Fault,
            format!("could not create the key: {error}. Check the system's random number source"),
        )
    })?;
    Ok(key)
}

/// Creates a folder that only its owner may enter. An existing one is not changed.
pub(super) fn create_private_folder(path: &Path) -> Result<(), CliError> {
    stentor_files::create_folder(path, 0o700).map_err(|error| CliError::for_file(path, &error))
}

/// Writes a new file. It is on disk when this returns.
pub(super) fn write(path: &Path, mode: u32, bytes: &[u8]) -> Result<(), CliError> {
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()));
    written.and_then(|()| stentor_files::sync_name(path)).map_err(|error| CliError::for_file(path, &error))
}
