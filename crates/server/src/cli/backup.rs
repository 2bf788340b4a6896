//! `stentor backup`: the running server writes the backup. If no server runs, the command reads the store itself.

use std::path::{Path, PathBuf};

use stentor_config::Config;

use super::accounts::unexpected;
use super::output::{Failure, FailureKind, Output};
use super::{ConfigSource, connect, restore};
use crate::control::{BackupReport, ControlClient, ControlRequest, ControlResponse};

/// Writes a backup to `path`, which must not exist.
pub(super) fn run(source: &ConfigSource, path: &Path, output: &Output) -> Result<(), Failure> {
    // The server may run in another folder, so the path must be absolute.
    let path = std::path::absolute(path)?;
    let report = match connect(source, output) {
        Ok(client) => by_server(client, path)?,
        Err(failure) if failure.kind == FailureKind::NotRunning => {
            let config = source.read()?.config;
            if !has_store(&config) {
                return Err(failure);
            }
            by_store(&config, path)?
        }
        Err(failure) => return Err(failure),
    };
    output.print(&report, |report| {
        vec![format!("{}: {} rows, {} bytes", report.path.display(), report.rows, report.bytes)]
    })
}

fn by_server(mut client: ControlClient, path: PathBuf) -> Result<BackupReport, Failure> {
    match client.ask(&ControlRequest::Backup { path })? {
        ControlResponse::BackedUp(report) => Ok(report),
        other => Err(unexpected(&other)),
    }
}

/// True if the store exists. If an embedded store does not exist, opening it would create it.
fn has_store(config: &Config) -> bool {
    config.store.embedded().is_none() || config.store.path.exists()
}

fn by_store(config: &Config, path: PathBuf) -> Result<BackupReport, Failure> {
    let store = restore::open_to_read(config)?;
    let written = crate::operations::write_backup(&store, path);
    store.close();
    if config.store.embedded().is_some() {
        // If root has opened the store, there may be new files that the server's user cannot open.
        restore::give_to_owner(&config.store.path, &config.data)?;
    }
    written.map_err(|error| Failure::new(error.kind, error.message))
}
