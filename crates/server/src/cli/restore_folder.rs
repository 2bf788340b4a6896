//! The steps of `stentor restore` for a backup that the server made by itself: a folder with the store and the uploaded
//! files.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use stentor_admin::ControlErrorKind;
use stentor_admin::backups::BackupFolder;
use stentor_admin::cli::{CliError, CliOutput};
use stentor_config::Config;
use stentor_store::OwnerList;

use super::restore::{self, chown_like, unavailable};
use crate::wiring;

/// Opens the backup at `path`.
pub(super) fn open(path: &Path) -> Result<BackupFolder, CliError> {
    BackupFolder::open(path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => CliError::new(
            ControlErrorKind::Refused,
            format!(
                "{}: this folder is not a complete backup; specify the folder of one backup, whose name is like \
                 stentor-2030-01-31T020000Z",
                path.display()
            ),
        ),
        _ => CliError::new(ControlErrorKind::from_io_error(&error), error.to_string()),
    })
}

/// Opens the backup at `path`, and verifies all of it, so that a damaged one changes nothing.
pub(super) fn open_verified(path: &Path) -> Result<BackupFolder, CliError> {
    let backup = open(path)?;
    backup.verify().map_err(|error| {
        let error = stentor_jobs::without_final_period(error);
        CliError::new(ControlErrorKind::Fault, format!("{error}. Nothing was restored"))
    })?;
    Ok(backup)
}

/// Moves an embedded store without accounts out of the way. The package starts the server, so a new machine has one.
pub(super) fn set_aside_unused_store(config: &Config, output: &CliOutput) -> Result<(), CliError> {
    let path = &config.store.path;
    let aside = path.with_extension("unused");
    let has_files = fs::read_dir(path).is_ok_and(|mut files| files.next().is_some());
    if config.store.embedded().is_none() || !has_files || aside.exists() {
        return Ok(());
    }
    // A store that does not open may have accounts. The restore then refuses to replace it.
    let accounts = restore::open(config).ok().and_then(|store| {
        let accounts = store.index_entries(&OwnerList::Accounts, None, 1);
        store.close();
        accounts.ok()
    });
    // Opening the store creates new files.
    chown_like(path, &config.data)?;
    if accounts.is_some_and(|accounts| accounts.is_empty()) {
        fs::rename(path, &aside).map_err(|error| CliError::for_file(path, &error))?;
        output.print_warning(
            &format!("the existing store had no accounts, and is now in {}", aside.display()),
            None,
        );
    }
    Ok(())
}

/// Puts the uploaded files of the backup where the server looks for them.
pub(super) fn restore_uploads(
    config: &Config,
    backup: &BackupFolder,
    output: &CliOutput,
) -> Result<(), CliError> {
    let folder = &config.web.uploads;
    let restored = backup.restore_uploads(folder);
    chown_like(folder, &config.data)?;
    restored.map_err(|error| {
        let message = format!("{error}. Fix the cause, and run the command again");
        CliError::new(ControlErrorKind::from_io_error(&error), message)
    })?;
    if config.s3.bucket.is_some() && backup.manifest.files > 0 {
        let text = format!("the uploaded files are in {}, but this server uses a bucket", folder.display());
        output.print_warning(&text, None);
    }
    Ok(())
}

/// Warns if the server will not start, because it lacks the secret for the certificates in the restored store.
pub(super) fn warn_of_missing_secret(config: &Config, output: &CliOutput) -> Result<(), CliError> {
    let store = restore::open(config)?;
    let table = actix_rt::System::new().block_on(wiring::read_keystore(config, &store));
    store.close();
    match table {
        Ok(_) => {}
        Err(error @ wiring::ServeError::Keystore(_)) => output.print_warning(&error.to_string(), None),
        Err(error) => return Err(unavailable(&error)),
    }
    Ok(())
}
