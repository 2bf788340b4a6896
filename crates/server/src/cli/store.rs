//! `stentor store check`, and the way to the store: through the running server, or directly if none runs.

use stentor_admin::cli::{Failure, FailureKind, Output, Terminal};
use stentor_admin::operations::store::Check;
use stentor_admin::{ControlErrorKind, Operation};
use stentor_config::Config;
use stentor_store::Store;

use super::{ConfigSource, restore};

/// Who reads the data.
pub(super) enum Origin {
    Server(Terminal),
    Store(Box<Config>),
}

/// Checks the store. Damage is a failure.
pub(super) fn check(source: &ConfigSource, output: &Output) -> Result<(), Failure> {
    let check = Check { files_only: false };
    let report = match origin(source, output)? {
        Origin::Server(mut terminal) => terminal.call(&check),
        Origin::Store(config) => by_store(&config, |store| Ok(check.run_on(store)?)),
    }?;
    output.print(&report, |report| check.lines(report))?;
    let advice = "the store has damage: see \"A damaged disk\" in docs/operate.md";
    if report.damage.is_empty() { Ok(()) } else { Err(Failure::new(ControlErrorKind::Fault, advice)) }
}

pub(super) fn origin(source: &ConfigSource, output: &Output) -> Result<Origin, Failure> {
    let terminal = Terminal::new(source.socket(output)?, *output);
    match terminal.connect() {
        Err(failure) if failure.kind == FailureKind::NotRunning => {
            let config = source.read()?.config;
            if has_store(&config) { Ok(Origin::Store(Box::new(config))) } else { Err(failure) }
        }
        connected => connected.map(|_| Origin::Server(terminal)),
    }
}

/// True if the store exists. If an embedded store does not exist, opening it would create it.
fn has_store(config: &Config) -> bool {
    config.store.embedded().is_none() || config.store.path.exists()
}

/// Opens the store for this work.
pub(super) fn by_store<T>(
    config: &Config,
    work: impl FnOnce(&Store) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let store = restore::open_to_read(config)?;
    let done = work(&store);
    store.close();
    if config.store.embedded().is_some() {
        // If root has opened the store, there may be new files that the server's user cannot open.
        restore::give_to_owner(&config.store.path, &config.data)?;
    }
    done
}
