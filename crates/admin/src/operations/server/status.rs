//! `stentor status`, `reload` and `stop`: the process itself.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::{Config, ConfigDiff, SettingChange};
use stentor_engine::FormatLevel;
use stentor_runtime::RuntimeHandle;

use crate::backups::BackupStatus;
use crate::cli::{CliError, CliSession, duration};
use crate::limits::SHUTDOWN_TIMEOUT;
use crate::monitor::{HealthAlert, is_restart_alert};
use crate::{
    AdminContext, AdminRole, Caller, Done, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ServerPhase,
};

/// Show the state of the running server
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowStatus {}

/// The state of the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServerStatus {
    /// The program's version.
    pub version: String,
    /// The server's process id.
    pub process: u32,
    /// The server's uptime in seconds.
    pub uptime_seconds: u64,
    /// The domains of the hosts in the configuration.
    pub hosts: Vec<String>,
    /// The number of stored domains.
    #[serde(default)]
    pub stored_domains: u64,
    /// The other domains in the configuration: those of rooms, nodes and components.
    #[serde(default)]
    pub services: Vec<String>,
    /// True if the server is about to stop.
    pub is_draining: bool,
    /// The number of bound sessions. `null` if the build or the state of the server has no sessions.
    pub sessions: Option<u64>,
    /// The space for uploaded files. `null` if no host allows uploads.
    pub uploads: Option<UploadStatus>,
    /// The scheduled backups. `null` if the server makes none.
    #[serde(default)]
    pub backups: Option<BackupStatus>,
    /// True if new features stay disabled until the upgrade is finished.
    #[serde(default)]
    pub is_upgrading: bool,
    /// Problems that need attention.
    #[serde(default)]
    pub concerns: Vec<HealthAlert>,
}

/// The space for uploaded files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UploadStatus {
    /// The size of all files.
    pub used_bytes: u64,
    /// The remaining space for uploads. `null` if there is no limit.
    pub free_bytes: Option<u64>,
}

impl UploadStatus {
    /// The space for uploads. `None` if no host allows them.
    pub fn collect(runtime_handle: &RuntimeHandle) -> Option<Self> {
        let hosts = runtime_handle.hosts();
        let has_uploads =
            hosts.web.is_some() && hosts.domains.has_profile(|profile| profile.uploads.file_bytes_max > 0);
        if !has_uploads {
            return None;
        }
        let space = &hosts.upload_space;
        Some(Self { used_bytes: space.used(), free_bytes: space.free() })
    }
}

impl Operation for ShowStatus {
    const METADATA: OperationMetadata =
        OperationMetadata::new("status", AdminRole::Read, OperationEffect::Reads).global();
    type Output = ServerStatus;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ServerStatus> {
        let (_, _, sessions) = context.administration.count().await;
        let concerns = context.alerts().await;
        let config = context.config();
        Ok(ServerStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            process: std::process::id(),
            uptime_seconds: context.started.elapsed().as_secs(),
            hosts: config.hosts.iter().map(|host| host.domain.clone()).collect(),
            stored_domains: context.hosts().domains.stored_count() as u64,
            services: services(&config),
            is_draining: *context.phase.borrow() != ServerPhase::Running,
            sessions: Some(sessions as u64),
            uploads: UploadStatus::collect(&context.administration),
            backups: BackupStatus::collect(context),
            is_upgrading: context.administration.level() < FormatLevel::NEWEST,
            concerns,
        })
    }

    fn format_output(&self, status: &ServerStatus) -> Vec<String> {
        let state = if status.is_draining { "stopping" } else { "running" };
        // Scripts parse these labels, so they must not change.
        let mut lines = vec![
            format!("stentor {} is {state}, process {}", status.version, status.process),
            format!("since:     {}", duration(status.uptime_seconds)),
            format!("hosts:     {}", status.hosts.join(", ")),
        ];
        let stored = status.stored_domains;
        lines.extend((stored > 0).then(|| format!("domains:   {stored} more, see `stentor domain list`")));
        lines.extend(status.sessions.map(|sessions| format!("sessions:  {sessions}")));
        lines.extend(status.uploads.map(|uploads| {
            let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
            let free = uploads.free_bytes.map_or("no limit".to_owned(), |bytes| megabytes(bytes) + " free");
            format!("uploads:   {} used, {free}", megabytes(uploads.used_bytes))
        }));
        lines.extend(status.backups.as_ref().map(|backups| format!("backup:    {}", backup_age(backups))));
        let unfinished = "upgrade:   not finished, see `stentor cluster upgrade status`";
        lines.extend(status.is_upgrading.then(|| unfinished.to_owned()));
        lines.extend(status.concerns.iter().map(format_alert));
        lines
    }
}

/// The age of the last good backup, such as `3h 12m ago`.
pub(super) fn backup_age(backups: &BackupStatus) -> String {
    backups.age_seconds.map_or("none yet".to_owned(), |seconds| format!("{} ago", duration(seconds)))
}

fn format_alert(health_alert: &HealthAlert) -> String {
    format!("attention: {health_alert}")
}

/// The domains of this server that are not hosts: room services, PubSub services and components.
fn services(config: &Config) -> Vec<String> {
    let of_hosts = config.hosts.iter().flat_map(stentor_config::HostConfig::service_domains);
    let components = config.components.secrets.keys().chain(config.components.names.values().flatten());
    of_hosts.chain(components.cloned()).collect()
}

/// Reload the running server's configuration, and list what changed
///
/// This also rereads the files that the configuration refers to, even if no setting changed: certificates,
/// keys, revocation lists and a cluster's gossip keys.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReloadSettings {}

/// The result of a reload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReloadReport {
    /// The settings that changed.
    #[schemars(with = "serde_json::Value")]
    pub changes: ConfigDiff,
    /// Warnings about the configuration, one on each line.
    pub warnings: Vec<String>,
    /// Problems that need attention after the reload.
    #[serde(default)]
    pub concerns: Vec<HealthAlert>,
}

impl Operation for ReloadSettings {
    const METADATA: OperationMetadata =
        OperationMetadata::new("reload", AdminRole::Administer, OperationEffect::Changes).local_only();
    type Output = ReloadReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ReloadReport> {
        let report = context.process.reload().await?;
        Ok(ReloadReport { concerns: context.alerts().await, ..report })
    }

    fn format_output(&self, report: &ReloadReport) -> Vec<String> {
        let line = |change: &SettingChange| format!("  {}: {} -> {}", change.setting, change.old, change.new);
        let mut lines = report.warnings.clone();
        let applied = &report.changes.applied;
        let waiting = &report.changes.needs_restart;
        if applied.is_empty() && waiting.is_empty() {
            let read = "no setting has changed; the certificates and gossip keys were read again";
            lines.push(read.to_owned());
        }
        if !applied.is_empty() {
            lines.push("changed:".to_owned());
            lines.extend(applied.iter().map(line));
        }
        if !waiting.is_empty() {
            lines.push("needs a restart:".to_owned());
            lines.extend(waiting.iter().map(line));
        }
        lines.extend(report.concerns.iter().filter(|alert| !is_restart_alert(alert)).map(format_alert));
        lines
    }
}

/// Stop the running server, and wait until it has stopped
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StopServer {
    /// Do not wait until the clients have disconnected
    #[arg(long)]
    #[serde(default)]
    pub now: bool,
}

impl Operation for StopServer {
    const METADATA: OperationMetadata =
        OperationMetadata::new("stop", AdminRole::Administer, OperationEffect::Stops)
            .long_running()
            .local_only();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        context.phase.send_replace(if self.now { ServerPhase::Ending } else { ServerPhase::Draining });
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the server is stopping".to_owned()]
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        stop_and_wait(cli_session, &self)
    }
}

/// Asks the server to stop, and waits until its process has ended. Then another server can use its ports and its
/// store.
pub(super) fn stop_and_wait(
    cli_session: &mut CliSession,
    operation: &impl Operation,
) -> Result<(), CliError> {
    // Get the process handle first, because its PID may be reused after it has ended.
    let process = cli_session.server_process()?;
    cli_session.call(operation)?;
    let has_ended = process.is_some_and(|process| process.wait(SHUTDOWN_TIMEOUT));
    cli_session.output.print(&serde_json::json!({ "done": true, "has_ended": has_ended }), |_| {
        vec![if has_ended { "the server has stopped" } else { "the server is stopping" }.to_owned()]
    })
}
