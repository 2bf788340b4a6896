//! The command line.

mod arguments;
mod backup;
mod check;
mod cluster;
mod files;
mod foreign;
mod init;
mod manual;
mod own_address;
mod progress;
mod proxy;
mod public_address;
#[cfg(test)]
mod reference;
mod restore;
mod restore_folder;
mod restore_revocations;
mod restore_undone;
mod script;
mod setup;
mod source;
mod store;
mod store_upgrade;
#[cfg(test)]
mod tests;
mod transfer;
mod version;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, FromArgMatches};
use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliErrorKind, CliOutput, CliSession, ParsedCommand, write};
use tracing::Level;

pub use arguments::{CliArguments, LocalCommand};
pub use source::ConfigSource;

use crate::wiring::{self, ServeError};
use crate::{process, serve};
use arguments::{CheckCommand, ClusterCommand, GlobalOptions, ScriptCommand, StoreCommand, program};

/// Runs the program, and returns its exit code.
pub fn main() -> ExitCode {
    let parsed = arguments::parse(&arguments::without_windows_marks(std::env::args_os()))
        .and_then(|matches| Ok((GlobalOptions::from_arg_matches(&matches)?, matches)));
    let (options, matches) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => return handle_usage_error(&error),
    };
    let output = CliOutput { is_json: options.json };
    match run(&options, &matches, &output) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => output.print_error(&failure),
    }
}

/// Handles a command line that cannot be understood. It also prints the texts of `--help` and `--version`, which are
/// never JSON.
fn handle_usage_error(error: &clap::Error) -> ExitCode {
    // Arguments after `--` are no options.
    let is_json = std::env::args_os().take_while(|word| word != "--").any(|word| word == "--json");
    if !is_json || !error.use_stderr() {
        error.exit();
    }
    CliOutput { is_json }.print_error(&usage_failure(error))
}

fn usage_failure(error: &clap::Error) -> CliError {
    let missing = [ErrorKind::MissingSubcommand, ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand];
    if missing.contains(&error.kind()) {
        return CliError::with_kind(CliErrorKind::Usage, "no command was given; --help lists the commands");
    }
    let text = error.render().to_string();
    let is_relevant = |paragraph: &&str| !paragraph.starts_with("For more information");
    let paragraphs: Vec<_> = text.split("\n\n").map(str::trim).filter(is_relevant).collect();
    let message = paragraphs.join("\n");
    CliError::with_kind(CliErrorKind::Usage, message.trim_start_matches("error: "))
}

fn run(options: &GlobalOptions, matches: &ArgMatches, output: &CliOutput) -> Result<(), CliError> {
    let config = options.config();
    let source = ConfigSource::new(config.clone());
    if let Some(parsed_command) = ParsedCommand::find(matches) {
        return parsed_command.run(&mut CliSession::new(source.socket(output)?, *output));
    }
    match LocalCommand::from_arg_matches(matches).map_err(|error| usage_failure(&error))? {
        LocalCommand::Serve => run_server(source, output),
        LocalCommand::Init(init) => init::run(&init, config.as_deref(), output),
        LocalCommand::Setup(arguments) => setup::run(&arguments, &source, output),
        LocalCommand::Check { what: None } => check::run(&source, output),
        LocalCommand::Check { what: Some(CheckCommand::Database) } => check::database(&source, output),
        LocalCommand::Check { what: Some(CheckCommand::Calls) } => check::calls::run(&source, output),
        LocalCommand::Cluster(command) => run_cluster(command, output),
        LocalCommand::Backup { path } => backup::run(&source, &path, output),
        LocalCommand::Restore { path, undo_revocations, list_undone: None } => {
            restore::run(&source.read()?.config, &path, undo_revocations, output)
        }
        LocalCommand::Restore { path, list_undone: Some(later), .. } => {
            restore_undone::run(&path, &later, output)
        }
        LocalCommand::Store(StoreCommand::Check) => store::check(&source, output),
        LocalCommand::Store(StoreCommand::CopyUploads) => store::copy_uploads(&source.read()?.config, output),
        LocalCommand::Store(StoreCommand::Upgrade { yes }) => {
            store_upgrade::run(&source.read()?.config, yes, output)
        }
        LocalCommand::Script(ScriptCommand::Try(arguments)) => script::run(&source, &arguments, output),
        LocalCommand::Import(import) => {
            transfer::import(&import, &mut CliSession::new(source.socket(output)?, *output))
        }
        LocalCommand::Export(export) => {
            transfer::export(&export, &mut CliSession::new(source.socket(output)?, *output))
        }
        LocalCommand::ProxyConfig { proxy } => proxy::run(&source.read()?, proxy, output),
        LocalCommand::Completions { shell } => {
            // `generate` panics on a write error, so it writes into memory.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut program(), "stentor", &mut script);
            write([&*script].into_iter())
        }
        LocalCommand::Manual { folder } => manual::run(&folder, output),
        LocalCommand::Version => version::run(output),
    }
}

fn run_server(source: ConfigSource, output: &CliOutput) -> Result<(), CliError> {
    let loaded = source.load()?;
    let logs = process::start_logging(&loaded.config.log);
    let logs = logs.map_err(|error| CliError::new(ControlErrorKind::Fault, error.to_string()))?;
    loaded.warnings.log();
    let system = actix_rt::System::new();
    let ended = system.block_on(serve::serve(loaded.config, source, logs));
    if let Err(ServeError::RestartRequired(reason)) = &ended {
        tracing::warn!(
            reason,
            "restarting the server; this is automatic. If it happens again, fix the \
            cause in the reason field"
        );
        let error = wiring::reexec();
        let message = format!("could not restart the process: {error}. Start the server again manually");
        return Err(CliError::new(ControlErrorKind::Fault, message));
    }
    let Err(error) = ended else {
        // Everything that was accepted is written, or the user did not want to wait for it. A normal return would
        // wait for all threads, and some of them may wait for the store.
        std::process::exit(0);
    };
    // The log has the error, so it is not printed a second time.
    tracing::error!(%error, "the server has to stop; fix the cause in the error field, and start it again");
    let is_logged = tracing::enabled!(Level::ERROR) && !output.is_json;
    Err(CliError::with_kind(error.kind(), if is_logged { String::new() } else { error.to_string() }))
}

fn run_cluster(command: ClusterCommand, output: &CliOutput) -> Result<(), CliError> {
    match command {
        ClusterCommand::Init { folder, members } => cluster::init(&folder, &members, output),
        ClusterCommand::Certificate { name, authority, folder, replace } => {
            cluster::certificate(&name, &authority, folder.as_ref().unwrap_or(&authority), replace, output)
        }
        ClusterCommand::Key { file } => cluster::key(file.as_deref(), output),
    }
}
