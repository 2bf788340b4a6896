//! `stentor store upgrade`: raises a store to the lowest format level at which this program runs.

use std::time::Duration;

use serde_json::json;
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliOutput, ConfirmationTerminal};
use stentor_cluster::limits::FENCE_TIMEOUT_MS;
use stentor_config::Config;
use stentor_engine::FormatLevel;
use stentor_store::{StoreFormat, raise_old_store, remove_stopped_members};

use super::restore::unavailable;
use super::store::{has_store, with_store};
use crate::wiring;

pub(super) fn run(config: &Config, is_confirmed: bool, output: &CliOutput) -> Result<(), CliError> {
    if !is_confirmed && let Some(terminal) = ConfirmationTerminal::open(output) {
        let level = FormatLevel::PREVIOUS;
        let summary = format!(
            "Raise the store to format level {level}. Versions below that level cannot run afterwards"
        );
        terminal.confirm(&summary, &[])?;
    }
    let before = if !has_store(config) {
        None
    } else if config.store.embedded().is_some() {
        Some(with_store(config, |store| raise(&*store.format()))?)
    } else {
        raise_database(config)?
    };
    let before = before.ok_or_else(|| {
        CliError::new(ControlErrorKind::NotFound, "there is no store yet: check the settings in [store]")
    })?;
    let level = before.max(FormatLevel::PREVIOUS);
    output.print(&json!({ "level": level, "previous_level": before }), |_| {
        if level == before {
            vec![format!("the store has format level {level}, so nothing was changed")]
        } else {
            vec![format!("raised the store from format level {before} to {level}; start the servers")]
        }
    })
}

/// Returns the level that the store had.
fn raise(format: &dyn StoreFormat) -> Result<FormatLevel, CliError> {
    match raise_old_store(format).map_err(|error| unavailable(&error))? {
        Some(before) => Ok(before),
        None => format.level().map_err(|error| unavailable(&error)),
    }
}

/// Returns the level that the store had, if the database has a store.
fn raise_database(config: &Config) -> Result<Option<FormatLevel>, CliError> {
    let settings = wiring::database_settings(config).map_err(|error| unavailable(&error))?;
    let found = settings.stored_level().map_err(|error| unavailable(&error))?;
    // The steps below would lock out a server that runs at its level.
    if found.is_none_or(|level| level >= FormatLevel::PREVIOUS) {
        return Ok(found);
    }
    let database = settings.open().map_err(|error| unavailable(&error))?;
    #[expect(clippy::disallowed_methods, reason = "a command has nothing else to do, and is no arbiter")]
    let wait = || std::thread::sleep(Duration::from_millis(FENCE_TIMEOUT_MS));
    if !remove_stopped_members(&mut *database.register(), wait).map_err(|error| unavailable(&error))? {
        let message = "a cluster member is still running: stop all of them, and run the command again";
        return Err(CliError::new(ControlErrorKind::Conflict, message));
    }
    let backend = database.standalone_backend().map_err(|error| unavailable(&error))?;
    raise(&*backend.reader().format()).map(Some)
}
