//! The server's secret, as a file in the data folder. Login tokens and the salts of accounts that do not exist are made
//! from it, so it must not change. A server with a database keeps it there.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use stentor_store::StoreSecret;
use subtle::ConstantTimeEq;

use super::error::{UnusableFileError, unusable_file};

/// The secret of a server with a store of its own. It is created at the first start.
pub(super) fn secret(data: &Path, is_store_used: bool) -> Result<StoreSecret, UnusableFileError> {
    let path = data.join(SECRET);
    if let Some(secret) = stored_secret(&path)? {
        return Ok(StoreSecret(secret));
    }
    let secret = create_secret(&path).map_err(|error| unusable_file(&path, error))?;
    if is_store_used {
        tracing::warn!(
            path = %path.display(),
            "the server's secret was missing; a new one was made, so device tokens no longer work, and earlier \
             backups are not listed. Put the old file back and restart, or let users enter their passwords again"
        );
    }
    Ok(StoreSecret(secret))
}

/// The secret in the data folder, if it has one.
pub(crate) fn secret_in(data: &Path) -> Result<Option<StoreSecret>, UnusableFileError> {
    Ok(stored_secret(&data.join(SECRET))?.map(StoreSecret))
}

/// Writes the secret of a backup, and returns its file. Another secret stays as `secret.old`, since it belongs to the
/// store that was moved away.
pub(crate) fn replace_secret(data: &Path, secret: StoreSecret) -> Result<PathBuf, UnusableFileError> {
    let path = data.join(SECRET);
    let is_same = stored_secret(&path).ok().flatten().is_some_and(|kept| kept.ct_eq(&secret.0).into());
    if !is_same {
        let moved = if path.exists() { fs::rename(&path, path.with_extension("old")) } else { Ok(()) };
        let written = moved
            .and_then(|()| stentor_files::create_folder(data, 0o777))
            .and_then(|()| write_secret(&path, &secret.0));
        written.map_err(|error| unusable_file(&path, error))?;
    }
    Ok(path)
}

/// The secret that a server proposes to its database, which keeps the first one. If the server had a store of its own
/// before, this is the secret of that store.
pub(super) fn proposed_secret(data: &Path) -> Result<[u8; 32], UnusableFileError> {
    let path = data.join(SECRET);
    let kept = stored_secret(&path)?;
    kept.map_or_else(|| random_secret().map_err(|error| unusable_file(&path, error)), Ok)
}

/// The file in the data folder.
const SECRET: &str = "secret";

fn stored_secret(path: &Path) -> Result<Option<[u8; 32]>, UnusableFileError> {
    let mut file = match fs::File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unusable_file(path, error)),
    };
    let mode = file.metadata().map_err(|error| unusable_file(path, error))?.mode();
    if mode & 0o007 != 0 {
        let what = format!("everybody can read it (mode {:04o}); set the mode to 600", mode & 0o7777);
        return Err(unusable_file(path, what));
    }
    let mut bytes = Vec::new();
    let read = (&mut file).take(33).read_to_end(&mut bytes);
    read.map_err(|error| unusable_file(path, error))?;
    bytes
        .try_into()
        .map(Some)
        .map_err(|_| unusable_file(path, "it must be exactly 32 bytes long; restore the original file"))
}

pub(super) fn random_secret() -> io::Result<[u8; 32]> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(secret)
}

fn create_secret(path: &Path) -> io::Result<[u8; 32]> {
    let secret = random_secret()?;
    write_secret(path, &secret)?;
    Ok(secret)
}

fn write_secret(path: &Path, secret: &[u8; 32]) -> io::Result<()> {
    // An incomplete secret would prevent every later start.
    let draft = path.with_extension("draft");
    // An existing draft is from a start that was interrupted.
    let _ = fs::remove_file(&draft);
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&draft)?;
    file.write_all(secret)?;
    file.sync_all()?;
    fs::rename(draft, path)?;
    stentor_files::sync_name(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn secret_is_created_once_and_private() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join(SECRET);
        fs::write(path.with_extension("draft"), "ha").expect("a first start that was cut off");
        create_secret(&path).expect("made");
        let kept = stored_secret(&path).expect("readable");
        assert!(kept.is_some());
        secret(folder.path(), true).expect("as it is");
        assert_eq!(stored_secret(&path).expect("readable"), kept);
        let open = |mode| fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("set");
        open(0o640);
        assert_eq!(stored_secret(&path).expect("for a group"), kept);
        open(0o644);
        let refused = stored_secret(&path).expect_err("for everybody").to_string();
        assert!(refused.contains("mode 0644"), "{refused}");
    }
}
