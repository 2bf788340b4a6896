//! `stentor-load`: puts an XMPP server under load, checks each message on arrival, and reports the server's costs.

mod acks;
mod archive;
mod audience;
mod bosh;
mod chaos;
mod chat;
mod check;
mod cli;
mod common;
mod delay;
mod directory;
mod due;
mod element;
mod failover;
mod fast;
mod joins;
mod letters;
mod link;
mod live;
mod mesh;
mod nodes;
mod occupants;
mod presence;
mod process;
mod reconnect;
mod report;
mod resume;
mod room;
mod rooms;
mod run;
mod scan;
mod scram;
mod seed;
mod served;
mod sessions;
mod spread;
mod tally;
mod target;
mod tls;
mod transport;
mod websocket;

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;

use crate::cli::{Cli, Command, Task};
use crate::common::Common;
use crate::failover::{Field, Outcome};
use crate::link::LinkError;
use crate::mesh::{Befriend, Mesh};
use crate::report::Report;
use crate::run::{Group, Run, conduct};
use crate::sessions::{Idle, Logins};
use crate::spread::{Rhythm, Spread};
use crate::tally::Tally;
use crate::target::Target;

fn main() -> ExitCode {
    let cli = Cli::parse();
    let result = match cli.command {
        Task::Chaos(options) => chaos::run(&options),
        Task::Partitions(partitions) => partitions.run(),
        Task::Seed(options) => options.run(),
        Task::Delay(options) => options.run(),
        Task::Scenario(command) => start(*command),
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(message) => {
            eprintln!("stentor-load: {message}");
            ExitCode::from(2)
        }
    }
}

/// Runs the subcommand. Returns whether all was well.
fn start(command: Command) -> Result<bool, String> {
    let (Command::Chat { common, .. }
    | Command::Presence { common, .. }
    | Command::Failover { common, .. }
    | Command::Login { common, .. }
    | Command::Idle { common, .. }
    | Command::Rooms(rooms::Options { common, .. })
    | Command::Comings(joins::Options { common, .. })
    | Command::Occupants(occupants::Options { common, .. })
    | Command::Nodes(nodes::Options { common, .. })
    | Command::Audience(audience::Options { common, .. })
    | Command::Archive(archive::Options { common, .. })
    | Command::Directory(directory::Options { common, .. })
    | Command::Reconnect(reconnect::Options { common, .. })
    | Command::Letters(letters::Options { common, .. })
    | Command::Prepare { common }
    | Command::PrepareRosters { common, .. }) = &command;
    let files = process::raise_open_files_limit().map_err(|error| format!("open files: {error}"))?;
    let is_few_at_once = matches!(command, Command::Prepare { .. } | Command::Letters(_));
    if u64::from(common.clients) + 50 > files && !is_few_at_once {
        return Err(format!("{} clients need as many open files, and the limit is {files}", common.clients));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(perform(command))
}

async fn perform(command: Command) -> Result<bool, String> {
    match command {
        Command::Chat { common, pace, body_bytes, to_full_jid, elsewhere } => {
            let pairs = pairs(&common)?;
            let target = match (elsewhere.to_domain, &elsewhere.to_connect) {
                (Some(domain), Some(connect)) => common.target_with(domain, connect)?,
                _ => common.target()?,
            };
            let senders = if target.elsewhere.is_some() { pairs } else { common.clients };
            let style = chat::Style {
                window: pace.window,
                interval: pace.interval(senders),
                body_bytes,
                is_to_full_jid: to_full_jid,
                senders,
            };
            let groups = (0..pairs).map(|number| chat::Pair::new(number, common.first, style)).collect();
            measure_at("chat", target, &common, groups, "message").await
        }
        Command::Presence { common, pace, rosters } => {
            let (first, clients) = (common.first, common.clients);
            let rhythm = Rhythm { window: pace.window, interval: pace.interval(clients), senders: clients };
            let group = |mesh: Mesh| {
                let place = mesh.first - first;
                Spread::new(presence::Presence, mesh, rhythm, place)
            };
            let groups = Mesh::split(first, clients, rosters.contacts).map(group).collect();
            measure("presence", &common, groups, "presence").await
        }
        Command::Failover { common, coming_back } => {
            let (pairs, style) = (pairs(&common)?, coming_back.style(common.clients)?);
            let field = Arc::new(Field::new(coming_back.plan()));
            if coming_back.until_eof {
                field.end_with(std::io::stdin());
            }
            let pair = |number| failover::Pair::new(number, common.first, style, field.clone());
            let run = Run::new("failover", common.resuming_target(coming_back.resumption())?, &common)
                .map_err(|error| error.to_string())?;
            let report = conducted(run, (0..pairs).map(pair).collect(), "message").await;
            print(&report.with_outcome(Outcome::new(&field)), &common)
        }
        Command::Login { common, rate, accounts } => {
            let accounts = accounts.unwrap_or(common.clients);
            if accounts < common.clients {
                return Err("--accounts must not be less than --clients".to_owned());
            }
            let logins = |number: u32| Logins {
                first: common.first,
                accounts: accounts.into(),
                number: number.into(),
                workers: common.clients.into(),
                interval: common::interval(rate, common.clients),
                no_links: Vec::new(),
            };
            measure("login", &common, (0..common.clients).map(logins).collect(), "login").await
        }
        Command::Idle { common, rosters } => {
            let groups = Mesh::split(common.first, common.clients, rosters.contacts).map(Idle).collect();
            measure("idle", &common, groups, "session").await
        }
        Command::Rooms(options) => options.play().await,
        Command::Comings(options) => options.play().await,
        Command::Occupants(options) => options.play().await,
        Command::Nodes(options) => options.play().await,
        Command::Audience(options) => options.play().await,
        Command::Archive(options) => options.play().await,
        Command::Directory(options) => options.play().await,
        Command::Reconnect(options) => options.play().await,
        Command::Letters(options) => options.play().await,
        Command::PrepareRosters { common, rosters } => {
            let meshes = Mesh::split(common.first, common.clients, rosters.contacts);
            measure("prepare-rosters", &common, meshes.map(Befriend::new).collect(), "roster").await
        }
        Command::Prepare { common } => prepare(&common).await,
    }
}

fn pairs(common: &Common) -> Result<u32, String> {
    let is_even = common.clients.is_multiple_of(2);
    is_even
        .then_some(common.clients / 2)
        .ok_or_else(|| "--clients must be even: they chat in pairs".to_owned())
}

/// Does the run and prints its report.
async fn measure<G: Group>(
    name: &'static str,
    common: &Common,
    groups: Vec<G>,
    operation: &'static str,
) -> Result<bool, String> {
    measure_at(name, common.target()?, common, groups, operation).await
}

/// The same, with this target.
async fn measure_at<G: Group>(
    name: &'static str,
    target: Target,
    common: &Common,
    groups: Vec<G>,
    operation: &'static str,
) -> Result<bool, String> {
    let run = Run::new(name, target, common).map_err(|error| error.to_string())?;
    if name == "idle" {
        // The memory that a server allocates for its first client is not part of the memory per session. So one
        // client logs in before the measurement.
        match run.target.log_in(common.first, Some("first")).await {
            Ok(mut link) => link.close().await,
            Err(error) => return Err(error.to_string()),
        }
    }
    print(&conducted(run, groups, operation).await, common)
}

async fn conducted<G: Group>(run: Run, groups: Vec<G>, operation: &'static str) -> Report {
    let run = Arc::new(run);
    let measured = conduct(&run, groups).await;
    Report::new(&run, &measured, operation)
}

/// Prints the report. Returns whether all was well.
fn print(report: &Report, common: &Common) -> Result<bool, String> {
    if common.json {
        println!("{}", serde_json::to_string_pretty(report).map_err(|error| error.to_string())?);
    } else {
        print!("{report}");
    }
    Ok(report.is_clean())
}

/// Registers all accounts, several at the same time.
async fn prepare(common: &Common) -> Result<bool, String> {
    let run = Arc::new(Run::new("prepare", common.target()?, common).map_err(|error| error.to_string())?);
    let mut tasks = tokio::task::JoinSet::new();
    for account in common.first..common.first.saturating_add(common.clients) {
        let run = run.clone();
        tasks.spawn(async move {
            let _turn = run.logins.acquire().await.map_err(|_| LinkError::Closed)?;
            run.target.register(account).await.inspect_err(|error| run.tally.error(error))
        });
    }
    let (mut created, mut existing) = (0_u32, 0_u32);
    while let Some(result) = tasks.join_next().await {
        match result {
            Ok(Ok(true)) => created += 1,
            Ok(Ok(false)) => existing += 1,
            _ => Tally::add(&run.tally.failed_logins, 1),
        }
    }
    println!("{created} accounts created, {existing} were there already");
    for (error, count) in run.tally.errors() {
        println!("{count} x {error}");
    }
    Ok(created + existing == common.clients)
}
