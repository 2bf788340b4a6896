//! Whether the secret file decrypts the stored keys of certificates. A server does not start otherwise.

use stentor_admin::cli::{CliError, CliErrorKind, CliOutput, CliSession};
use stentor_config::Config;
use stentor_jobs::certificates::{KeystoreSettings, KeystoreTable};

use crate::cli::store::{has_store, with_store};
use crate::wiring;

/// Fails if a secret is missing. A store that cannot be read is not an error of the configuration.
pub(super) fn check(config: &Config, output: &CliOutput) -> Result<(), CliError> {
    if !is_readable(config, output) {
        return Ok(());
    }
    let table = with_store(config, |store| Ok(actix_rt::System::new().block_on(KeystoreTable::read(store))?));
    match table.map(|table| KeystoreSettings::new(config, &table)) {
        Ok(Err(problem)) => Err(CliError::with_kind(CliErrorKind::Configuration, problem)),
        Ok(Ok(_)) | Err(_) => Ok(()),
    }
}

/// False if opening the store would create it, or if a server has it to itself. That server refuses a reload that
/// lacks a secret.
fn is_readable(config: &Config, output: &CliOutput) -> bool {
    if config.store.embedded().is_none() {
        return wiring::database_settings(config)
            .is_ok_and(|database| matches!(database.stored_level(), Ok(Some(_))));
    }
    let connected = CliSession::new(config.control.socket.clone(), *output).connect();
    has_store(config) && connected.is_err_and(|error| error.kind == CliErrorKind::NotRunning)
}
