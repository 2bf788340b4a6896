//! `stentor-load`: puts an XMPP server under load, checks each message on arrival, and reports the server's costs.
//!
//! The tool shares no code with the server that it measures. In `chaos/`, the traffic records a history, faults act on
//! processes and proxies, and the verdict is a pure function of the history. `seed/` writes records and log entries by
//! hand, so it must follow every change of their formats.

mod acks;
mod archive;
mod audience;
mod bosh;
mod chaos;
mod chat;
mod check;
mod cli;
mod component;
mod day;
mod delay;
mod directory;
mod element;
mod failover;
mod fanout;
mod fast;
mod joins;
mod link;
mod live;
mod mesh;
mod nodes;
mod occupants;
mod offline_messages;
mod presence;
mod process;
mod random;
mod reconnect;
mod report;
mod resume;
mod room;
mod rooms;
mod run;
mod scan;
mod scram;
mod seed;
mod send_times;
mod server_usage;
mod sessions;
mod shared_options;
mod stats;
mod target;
mod tls;
mod transport;
mod websocket;

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;

use crate::cli::{LoadCli, LoadCommand, ScenarioCommand};
use crate::failover::{FailoverReport, FailoverTracker};
use crate::fanout::{FanoutGroup, SendRate};
use crate::link::ClientError;
use crate::mesh::{ContactMesh, RosterSetup};
use crate::report::LoadReport;
use crate::run::{ClientGroup, LoadRun, run_groups};
use crate::sessions::{IdleClients, LoginWorker};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;
use crate::target::LoadTarget;

fn main() -> ExitCode {
    let cli = LoadCli::parse();
    let result = match cli.command {
        LoadCommand::Chaos(options) => chaos::run(&options),
        LoadCommand::Partitions(partitions) => partitions.run(),
        LoadCommand::Seed(options) => options.run(),
        LoadCommand::Delay(options) => options.run(),
        LoadCommand::Scenario(command) => start(*command),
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

/// Runs the subcommand. Returns whether it succeeded without findings.
fn start(command: ScenarioCommand) -> Result<bool, String> {
    let (ScenarioCommand::Chat { common, .. }
    | ScenarioCommand::Presence { common, .. }
    | ScenarioCommand::Failover { common, .. }
    | ScenarioCommand::Login { common, .. }
    | ScenarioCommand::Idle { common, .. }
    | ScenarioCommand::Day(day::DayArgs { common, .. })
    | ScenarioCommand::Rooms(rooms::RoomLoadArgs { common, .. })
    | ScenarioCommand::Comings(joins::JoinLoadArgs { common, .. })
    | ScenarioCommand::Occupants(occupants::OccupantLoadArgs { common, .. })
    | ScenarioCommand::Nodes(nodes::NodeLoadArgs { common, .. })
    | ScenarioCommand::Audience(audience::AudienceArgs { common, .. })
    | ScenarioCommand::Archive(archive::ArchiveLoadArgs { common, .. })
    | ScenarioCommand::Directory(directory::DirectoryLoadArgs { common, .. })
    | ScenarioCommand::Reconnect(reconnect::ReconnectArgs { common, .. })
    | ScenarioCommand::Letters(offline_messages::OfflineLoadArgs { common, .. })
    | ScenarioCommand::Prepare { common }
    | ScenarioCommand::PrepareRosters { common, .. }) = &command;
    let files = process::raise_open_files_limit().map_err(|error| format!("open files: {error}"))?;
    let is_few_at_once = matches!(command, ScenarioCommand::Prepare { .. } | ScenarioCommand::Letters(_));
    if u64::from(common.clients) + 50 > files && !is_few_at_once {
        return Err(format!(
            "{} clients need as many open files, and the limit is {files}; raise it with ulimit -n",
            common.clients
        ));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(run_command(command))
}

async fn run_command(command: ScenarioCommand) -> Result<bool, String> {
    match command {
        ScenarioCommand::Chat { common, pace, body_bytes, to_full_jid, independent, elsewhere: remote } => {
            let pairs = pairs(&common)?;
            let target = match (remote.to_domain, &remote.to_connect) {
                (Some(domain), Some(connect)) => common.target_with(domain, connect)?,
                _ => common.target()?,
            };
            let senders = if target.remote.is_some() { pairs } else { common.clients };
            let params = chat::ChatParams {
                window: pace.window,
                interval: pace.interval(senders),
                is_independent: independent,
                body_bytes,
                is_to_full_jid: to_full_jid,
                senders,
            };
            let groups = (0..pairs).map(|number| chat::ChatPair::new(number, common.first, params)).collect();
            measure_at("chat", target, &common, groups, "message").await
        }
        ScenarioCommand::Presence { common, pace, rosters } => {
            let first = common.first;
            let clients = common.clients;
            let send_rate =
                SendRate { window: pace.window, interval: pace.interval(clients), senders: clients };
            let group = |mesh: ContactMesh| {
                let index = mesh.first - first;
                FanoutGroup::new(presence::PresenceFanout, mesh, send_rate, index)
            };
            let groups = ContactMesh::split(first, clients, rosters.contacts).map(group).collect();
            measure("presence", &common, groups, "presence").await
        }
        ScenarioCommand::Failover { common, coming_back } => {
            let pairs = pairs(&common)?;
            let params = coming_back.chat_params(common.clients)?;
            let tracker = Arc::new(FailoverTracker::new(coming_back.reconnect_policy()));
            if coming_back.until_eof {
                tracker.stop_on_eof(std::io::stdin());
            }
            let pair = |number| failover::FailoverPair::new(number, common.first, params, tracker.clone());
            let run = LoadRun::new("failover", common.resuming_target(coming_back.resumption())?, &common)
                .map_err(|error| error.to_string())?;
            let report = run_and_report(run, (0..pairs).map(pair).collect(), "message").await;
            print(&report.with_failover(FailoverReport::new(&tracker)), &common)
        }
        ScenarioCommand::Login { common, rate, accounts } => {
            let accounts = accounts.unwrap_or(common.clients);
            if accounts < common.clients {
                return Err("--accounts must not be less than --clients".to_owned());
            }
            let login_worker = |number: u32| LoginWorker {
                first: common.first,
                accounts: accounts.into(),
                number: number.into(),
                workers: common.clients.into(),
                interval: shared_options::interval(rate, common.clients),
                no_links: Vec::new(),
            };
            measure("login", &common, (0..common.clients).map(login_worker).collect(), "login").await
        }
        ScenarioCommand::Idle { common, rosters } => {
            let groups =
                ContactMesh::split(common.first, common.clients, rosters.contacts).map(IdleClients).collect();
            measure("idle", &common, groups, "session").await
        }
        ScenarioCommand::Day(options) => options.run_scenario().await,
        ScenarioCommand::Rooms(options) => options.run_scenario().await,
        ScenarioCommand::Comings(options) => options.run_scenario().await,
        ScenarioCommand::Occupants(options) => options.run_scenario().await,
        ScenarioCommand::Nodes(options) => options.run_scenario().await,
        ScenarioCommand::Audience(options) => options.run_scenario().await,
        ScenarioCommand::Archive(options) => options.run_scenario().await,
        ScenarioCommand::Directory(options) => options.run_scenario().await,
        ScenarioCommand::Reconnect(options) => options.run_scenario().await,
        ScenarioCommand::Letters(options) => options.run_scenario().await,
        ScenarioCommand::PrepareRosters { common, rosters } => {
            let meshes = ContactMesh::split(common.first, common.clients, rosters.contacts);
            measure("prepare-rosters", &common, meshes.map(RosterSetup::new).collect(), "roster").await
        }
        ScenarioCommand::Prepare { common } => prepare(&common).await,
    }
}

fn pairs(common: &CommonArgs) -> Result<u32, String> {
    let is_even = common.clients.is_multiple_of(2);
    is_even
        .then_some(common.clients / 2)
        .ok_or_else(|| "--clients must be even: they chat in pairs".to_owned())
}

/// Runs the groups against the target of the common options, and prints the report.
async fn measure<G: ClientGroup>(
    name: &'static str,
    common: &CommonArgs,
    groups: Vec<G>,
    operation: &'static str,
) -> Result<bool, String> {
    measure_at(name, common.target()?, common, groups, operation).await
}

/// Runs the groups against `target`, and prints the report.
async fn measure_at<G: ClientGroup>(
    name: &'static str,
    target: LoadTarget,
    common: &CommonArgs,
    groups: Vec<G>,
    operation: &'static str,
) -> Result<bool, String> {
    let run = LoadRun::new(name, target, common).map_err(|error| error.to_string())?;
    if name == "idle" {
        // The memory that a server allocates for its first client is not part of the memory per session. So one
        // client logs in before the measurement.
        match run.target.log_in(common.first, Some("first")).await {
            Ok(mut link) => link.close().await,
            Err(error) => return Err(error.to_string()),
        }
    }
    print(&run_and_report(run, groups, operation).await, common)
}

async fn run_and_report<G: ClientGroup>(run: LoadRun, groups: Vec<G>, operation: &'static str) -> LoadReport {
    let run = Arc::new(run);
    let measured = run_groups(&run, groups).await;
    LoadReport::new(&run, &measured, operation)
}

/// Prints the report. Returns whether the run was clean.
fn print(report: &LoadReport, common: &CommonArgs) -> Result<bool, String> {
    if common.json {
        println!("{}", serde_json::to_string_pretty(report).map_err(|error| error.to_string())?);
    } else {
        print!("{report}");
    }
    Ok(report.is_clean())
}

/// Registers all accounts, several at the same time.
async fn prepare(common: &CommonArgs) -> Result<bool, String> {
    let run = Arc::new(LoadRun::new("prepare", common.target()?, common).map_err(|error| error.to_string())?);
    let mut tasks = tokio::task::JoinSet::new();
    for account in common.first..common.first.saturating_add(common.clients) {
        let run = run.clone();
        tasks.spawn(async move {
            let _permit = run.logins.acquire().await.map_err(|_| ClientError::Closed)?;
            run.target.register(account).await.inspect_err(|error| run.stats.record_error(error))
        });
    }
    let mut created = 0_u32;
    let mut existing = 0_u32;
    while let Some(result) = tasks.join_next().await {
        match result {
            Ok(Ok(true)) => created += 1,
            Ok(Ok(false)) => existing += 1,
            _ => RunStats::add(&run.stats.failed_logins, 1),
        }
    }
    println!("{created} accounts created, {existing} were there already");
    for (error, count) in run.stats.errors() {
        println!("{count} x {error}");
    }
    Ok(created + existing == common.clients)
}
