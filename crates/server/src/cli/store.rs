//! `stentor store check` and `copy-uploads`, and access to the store: through the running server, or directly if none runs.

use stentor_admin::cli::{CliError, CliErrorKind, CliOutput, CliSession};
use stentor_admin::operations::data::store::CheckStore;
use stentor_admin::{ControlErrorKind, Operation};
use stentor_config::Config;
use stentor_http::{CopiedFiles, copy_to_bucket};
use stentor_store::{Store, has_lost_rows};

use super::{ConfigSource, restore};

/// How a command reaches the store: through the running server, or directly.
pub(super) enum StoreAccess {
    Server(CliSession),
    Store(Box<Config>),
}

/// Checks the store. Damage is a failure.
pub(super) fn check(source: &ConfigSource, output: &CliOutput) -> Result<(), CliError> {
    let check = CheckStore { files_only: false };
    let report = match store_access(source, output)? {
        StoreAccess::Server(mut cli_session) => cli_session.call(&check),
        StoreAccess::Store(config) => with_store(&config, |store| Ok(check.run_on(store)?)),
    }?;
    output.print(&report, |report| check.format_output(report))?;
    let state =
        if has_lost_rows(&report.damage) { "is damaged" } else { "was damaged, and has lost nothing" };
    let advice = format!("the store {state}: see \"A damaged disk\" in docs/troubleshooting.md");
    if report.damage.is_empty() { Ok(()) } else { Err(CliError::new(ControlErrorKind::Fault, advice)) }
}

/// Copies the uploaded files from the folder into the bucket.
pub(super) fn copy_uploads(config: &Config, output: &CliOutput) -> Result<(), CliError> {
    let refused = |message: String| CliError::new(ControlErrorKind::Refused, message);
    let bucket = config.s3.open().map_err(refused)?;
    let bucket =
        bucket.ok_or_else(|| refused("there is no bucket to copy to; name one under [s3]".to_owned()))?;
    let folder = &config.web.uploads;
    if let Err(error) = std::fs::read_dir(folder.join("owners")) {
        return Err(refused(format!(
            "{} is no folder of uploads: {error}. Check web.uploads",
            folder.display()
        )));
    }
    let CopiedFiles { sent, present } = copy_to_bucket(folder.clone(), bucket)
        .map_err(|error| CliError::new(ControlErrorKind::Unavailable, error.to_string()))?;
    output.print(&serde_json::json!({ "sent": sent, "present": present }), |_| {
        vec![format!("files sent to the bucket: {sent}; already there: {present}")]
    })
}

pub(super) fn store_access(source: &ConfigSource, output: &CliOutput) -> Result<StoreAccess, CliError> {
    let cli_session = CliSession::new(source.socket(output)?, *output);
    match cli_session.connect() {
        Err(cli_error) if cli_error.kind == CliErrorKind::NotRunning => {
            let config = source.read()?.config;
            if has_store(&config) { Ok(StoreAccess::Store(Box::new(config))) } else { Err(cli_error) }
        }
        connected => connected.map(|_| StoreAccess::Server(cli_session)),
    }
}

/// True if the store exists. If an embedded store does not exist, opening it would create it.
pub(super) fn has_store(config: &Config) -> bool {
    config.store.embedded().is_none() || config.store.path.exists()
}

/// Opens the store, runs `work` on it, and closes it.
pub(super) fn with_store<T>(
    config: &Config,
    work: impl FnOnce(&Store) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let store = restore::open_read_only(config)?;
    let done = work(&store);
    store.close();
    if config.store.embedded().is_some() {
        // If root has opened the store, there may be new files that the server's user cannot open.
        restore::chown_like(&config.store.path, &config.data)?;
    }
    done
}
