//! The command line.

mod accounts;
mod archives;
mod arguments;
mod backup;
mod check;
mod cluster;
mod devices;
mod domains;
mod files;
mod init;
mod invite;
mod manual;
mod members;
mod output;
mod password;
mod progress;
mod proxy;
mod restore;
mod rooms;
mod s2s;
mod source;
mod stop;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use tracing::Level;

pub use arguments::{Arguments, Command};
pub use source::ConfigSource;

use crate::control::{ControlClient, ControlErrorKind, ControlRequest};
use crate::wiring::{self, ServeError};
use crate::{process, serve};
use arguments::{CheckCommand, ClusterCommand, SessionCommand, UserCommand};
use output::{Failure, FailureKind, Output};

/// Runs the program, and returns its exit code.
pub fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => return not_understood(&error),
    };
    let output = Output { is_json: arguments.json };
    match run(arguments, &output) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => output.failure(&failure),
    }
}

/// Handles a command line that cannot be understood. It also prints the texts of `--help` and `--version`, which are
/// never JSON.
fn not_understood(error: &clap::Error) -> ExitCode {
    // Arguments after `--` are no options.
    let is_json = std::env::args_os().take_while(|word| word != "--").any(|word| word == "--json");
    if !is_json || !error.use_stderr() {
        error.exit();
    }
    Output { is_json }.failure(&usage_failure(error))
}

fn usage_failure(error: &clap::Error) -> Failure {
    let missing = [ErrorKind::MissingSubcommand, ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand];
    if missing.contains(&error.kind()) {
        return Failure::of(FailureKind::Usage, "no command is named; --help lists them");
    }
    let text = error.render().to_string();
    let is_told = |paragraph: &&str| !paragraph.starts_with("For more information");
    let paragraphs: Vec<_> = text.split("\n\n").map(str::trim).filter(is_told).collect();
    let message = paragraphs.join("\n");
    Failure::of(FailureKind::Usage, message.trim_start_matches("error: "))
}

fn run(arguments: Arguments, output: &Output) -> Result<(), Failure> {
    let config = arguments.config();
    let source = ConfigSource::new(config.clone());
    match arguments.command {
        Command::Serve => run_server(source, output),
        Command::Init(init) => init::run(&init, config.as_deref(), output),
        Command::Check { what: None } => check::run(&source, output),
        Command::Check { what: Some(CheckCommand::Database) } => check::database(&source, output),
        Command::Check { what: Some(CheckCommand::Push { jid }) } => {
            devices::check_push(&mut connect(&source, output)?, jid, output)
        }
        Command::Invite(order) => invite::run(order, &mut connect(&source, output)?, output),
        Command::Client(command) => devices::run(command, &mut connect(&source, output)?, output),
        Command::Check { what: Some(CheckCommand::Dns { domain }) } => {
            s2s::check_dns(&mut connect(&source, output)?, domain, output)
        }
        Command::Domain(command) => domains::run(command, &mut connect(&source, output)?, output),
        Command::User(user) => run_user(user, &source, output),
        Command::Session(session) => run_session(session, &source, output),
        Command::Archive(archive) => archives::run(archive, &mut connect(&source, output)?, output),
        Command::Room(room) => rooms::run(room, &mut connect(&source, output)?, output),
        Command::S2s(command) => s2s::run(command, &mut connect(&source, output)?, output),
        Command::Cluster(command) => run_cluster(command, &source, output),
        Command::Backup { path } => backup::run(&source, &path, output),
        Command::Restore { path } => restore::run(&source.read()?.config, &path, output),
        Command::Status => accounts::status(&mut connect(&source, output)?, output),
        Command::Reload => accounts::reload(&mut connect(&source, output)?, output),
        Command::Stop { now } => {
            stop::end(connect(&source, output)?, &ControlRequest::Shutdown { drain: !now }, output)
        }
        Command::ProxyConfig { proxy } => proxy::run(&source.read()?, proxy, output),
        Command::Completions { shell } => {
            // It panics if it cannot write, so it writes into memory.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Arguments::command(), "stentor", &mut script);
            output::write([&*script].into_iter())
        }
        Command::Manual { folder } => manual::run(&folder, output),
        Command::Version => output::version(output),
    }
}

fn run_server(source: ConfigSource, output: &Output) -> Result<(), Failure> {
    let loaded = source.load()?;
    let logs = process::start_logging(&loaded.config.log);
    let logs = logs.map_err(|error| Failure::new(ControlErrorKind::Fault, error.to_string()))?;
    loaded.warnings.log();
    let system = actix_rt::System::new();
    let ended = system.block_on(serve::serve(loaded.config, source, logs));
    if let Err(ServeError::Anew(reason)) = &ended {
        tracing::warn!(reason, "restarting the server");
        let error = wiring::begin_anew();
        let message = format!("this process cannot be replaced by a new one: {error}");
        return Err(Failure::new(ControlErrorKind::Fault, message));
    }
    let Err(error) = ended else {
        // Everything that was accepted is written, or the user did not want to wait for it. A normal return would
        // wait for all threads, and some of them may wait for the store.
        std::process::exit(0);
    };
    // The log has the error, so it is not printed a second time.
    tracing::error!(%error, "the server has to stop");
    let is_told = tracing::enabled!(Level::ERROR) && !output.is_json;
    Err(Failure::new(error.kind(), if is_told { String::new() } else { error.to_string() }))
}

fn run_user(command: UserCommand, source: &ConfigSource, output: &Output) -> Result<(), Failure> {
    match command {
        UserCommand::Add { jid, password } => {
            // Connects first, so that nobody types a password in vain. Then closes the connection, because the server
            // does not wait while somebody types.
            drop(connect(source, output)?);
            accounts::warn_of_spelling(&jid, output);
            let request = ControlRequest::UserAdd { password: password::read(&password, &jid, output)?, jid };
            accounts::done(&mut connect(source, output)?, &request, "the account is created", output)
        }
        UserCommand::Passwd { jid, password } => {
            drop(connect(source, output)?);
            let request =
                ControlRequest::UserPasswd { password: password::read(&password, &jid, output)?, jid };
            accounts::done(&mut connect(source, output)?, &request, "the password is changed", output)
        }
        UserCommand::Disable { jid, reason } => {
            let request = ControlRequest::UserDisable { jid, reason };
            accounts::done(&mut connect(source, output)?, &request, "the account is disabled", output)
        }
        UserCommand::Enable { jid } => {
            let request = ControlRequest::UserEnable { jid };
            accounts::done(&mut connect(source, output)?, &request, "the account is enabled", output)
        }
        UserCommand::Remove { jid } => {
            let request = ControlRequest::UserRemove { jid };
            accounts::done(&mut connect(source, output)?, &request, "the account is removed", output)
        }
        UserCommand::Befriend { jid, contact } => {
            let request = ControlRequest::UserBefriend { jid, contact };
            accounts::done(
                &mut connect(source, output)?,
                &request,
                "they are now on each other's contact lists",
                output,
            )
        }
        UserCommand::List { host } => accounts::user_list(&mut connect(source, output)?, host, output),
        UserCommand::Show { jid } => accounts::user_show(&mut connect(source, output)?, jid, output),
    }
}

fn run_session(command: SessionCommand, source: &ConfigSource, output: &Output) -> Result<(), Failure> {
    let mut client = connect(source, output)?;
    match command {
        SessionCommand::List { user } => accounts::session_list(&mut client, user, output),
        SessionCommand::Kick { jid, reason } => accounts::session_kick(&mut client, jid, reason, output),
    }
}

fn run_cluster(command: ClusterCommand, source: &ConfigSource, output: &Output) -> Result<(), Failure> {
    match command {
        ClusterCommand::Init { folder, members } => cluster::init(&folder, &members, output),
        ClusterCommand::Certificate { name, authority, folder, replace } => {
            cluster::certificate(&name, &authority, folder.as_ref().unwrap_or(&authority), replace, output)
        }
        ClusterCommand::Key { file } => cluster::key(file.as_deref(), output),
        ClusterCommand::Status => members::status(&mut connect(source, output)?, output),
        ClusterCommand::Members => members::members(&mut connect(source, output)?, output),
        ClusterCommand::Locate { jid } => members::locate(&mut connect(source, output)?, jid, output),
        ClusterCommand::Slots => members::slots(&mut connect(source, output)?, output),
        ClusterCommand::Drain => stop::end(connect(source, output)?, &ControlRequest::ClusterDrain, output),
    }
}

fn connect(source: &ConfigSource, output: &Output) -> Result<ControlClient, Failure> {
    Ok(ControlClient::connect(&source.socket(output)?)?)
}
