//! `stentor check`

mod backups;
pub(super) mod calls;
mod stored_keys;
mod turn_client;

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliOutput, plural};
use stentor_config::{Config, ConfigDiagnostics, ListenerInfo, StoreEngine, settings_digest};
use stentor_store::postgres::{
    ConnectionBudget, DurabilitySettings, PoolCapacity, old_primaries, pooler_problem,
};

use super::source::ConfigSource;
use crate::wiring;

/// Prints every error in the configuration. Fails if one of them prevents a start.
pub(super) fn run(source: &ConfigSource, output: &CliOutput) -> Result<(), CliError> {
    let file = source.path()?;
    check_as_server_user(source, &file, output);
    let mut loaded = source.check()?;
    let warnings = loaded.warnings.list().iter().cloned().chain(backups::warning(&loaded.config, &file));
    loaded.warnings = ConfigDiagnostics::new(&loaded.warnings.file, warnings.collect());
    let domains: Vec<_> = loaded.config.hosts.iter().map(|host| host.domain.clone()).collect();
    let member = loaded.config.cluster.as_ref();
    let digest = member.map(|_| format!("{:016x}", settings_digest(&loaded.config)));
    let listeners = loaded.config.listeners();
    let risks = if loaded.config.store.engine.is_shared() { risks(&loaded.config) } else { Ok(Vec::new()) };
    if risks.is_ok() {
        stored_keys::check(&loaded.config, output)?;
    }
    warn(&risks.unwrap_or_else(|error| unchecked(&error)), output);
    let data = serde_json::json!({
        "file": file.display().to_string(),
        "hosts": domains,
        "settings": digest,
        "listeners": listeners,
        "mistakes": loaded.warnings.to_json(),
    });
    output.print(&data, |_| {
        let mut lines = loaded.warnings.lines();
        lines.extend(listeners.iter().map(describe));
        lines.push(describe_backups(&loaded.config));
        lines.push(format!("{}: fine, serves {}", file.display(), domains.join(", ")));
        if let (Some(member), Some(digest)) = (member, &digest) {
            let id = &member.id;
            let name = &member.name;
            lines.push(format!("member {name} of cluster {id}; all members must show the number {digest}"));
        }
        lines
    })
}

/// Each way in which the database could lose acknowledged writes.
fn risks(config: &Config) -> Result<Vec<String>, String> {
    let settings = wiring::database_settings(config).map_err(|error| error.to_string())?;
    settings.risks().map_err(|error| error.to_string())
}

fn unchecked(error: &str) -> Vec<String> {
    let error = stentor_jobs::without_final_period(error);
    vec![format!(
        "could not check its settings: {error}. Check that the database is reachable, and try again"
    )]
}

/// Prints the risks as warnings. Neither a risk nor an unreachable database is a failure: a server starts anyway.
fn warn(risks: &[String], output: &CliOutput) {
    for risk in risks.iter() {
        output.print_warning(&format!("database: {risk}"), None);
    }
}

/// `stentor check database`. Unlike `stentor check`, it fails if the database does not respond.
pub(super) fn database(source: &ConfigSource, output: &CliOutput) -> Result<(), CliError> {
    let config = source.read()?.config;
    if config.store.embedded().is_some() {
        return Err(CliError::new(
            ControlErrorKind::Refused,
            "this server uses no database: store.engine is neither \"postgres\" nor \"mongodb\", so there \
             is nothing to check",
        ));
    }
    let unavailable = |error: String| {
        let error = stentor_jobs::without_final_period(error);
        let message =
            format!("store: {error}. Check the database and the settings under [store], and try again");
        CliError::new(ControlErrorKind::Unavailable, message)
    };
    if config.store.engine == StoreEngine::MongoDb {
        let risks = risks(&config).map_err(unavailable)?;
        warn(&risks, output);
        return output
            .print(&serde_json::json!({ "risks": risks }), |_| vec!["the database is reachable".to_owned()]);
    }
    let database = wiring::database(&config).map_err(|error| unavailable(error.to_string()))?;
    let member = config.cluster.as_ref().map(|member| member.name.as_str());
    let old = old_primaries(&database).map_err(|error| unavailable(error.to_string()))?;
    if !old.is_empty() {
        let message = format!(
            "an old primary from before the last failover still accepts writes: {}. A server that cannot reach the \
             new primary would use its old data. Stop it, or make it a standby of the new primary",
            Vec::from_iter(old).join(", ")
        );
        return Err(CliError::new(ControlErrorKind::Refused, message));
    }
    let budget =
        ConnectionBudget::query(&database, member).map_err(|error| unavailable(error.to_string()))?;
    let durability = DurabilitySettings::query(&database);
    warn(
        &durability.as_ref().map_or_else(|error| unchecked(&error.to_string()), DurabilitySettings::risks),
        output,
    );
    if !budget.is_sufficient() {
        return Err(CliError::new(ControlErrorKind::Refused, budget.to_string()));
    }
    if let Some(problem) = pooler_problem(&database).map_err(|error| unavailable(error.to_string()))? {
        return Err(CliError::new(ControlErrorKind::Refused, problem));
    }
    let capacity =
        PoolCapacity::measure(&database, budget.needed()).map_err(|error| unavailable(error.to_string()))?;
    let pool = describe_pool(&capacity, &budget, output)?;
    let ConnectionBudget { per_server, servers, allowed, .. } = budget;
    let data = serde_json::json!({ "servers": servers, "each": per_server, "needed": budget.needed(), "allowed": allowed });
    let standbys = durability.as_ref().ok().and_then(DurabilitySettings::synchronous_standbys).map(|names| {
        format!("commits wait for a synchronous standby ({names}); fail over only to such a standby")
    });
    output.print(&data, |_| [budget.to_string()].into_iter().chain(pool).chain(standbys).collect())
}

/// The line about a pooler, if there is one. Fails if its pool is certainly too small, and warns if it may be.
fn describe_pool(
    capacity: &PoolCapacity,
    budget: &ConnectionBudget,
    output: &CliOutput,
) -> Result<Option<String>, CliError> {
    let (needed, each) = (budget.needed(), budget.per_server);
    let minimum = format!("must be at least {needed}, and {each} more for each further server");
    let size = format!("pool_size {minimum}");
    let doubt = match capacity {
        PoolCapacity::NoPooler => return Ok(None),
        PoolCapacity::Sufficient => {
            return Ok(Some(format!(
                "a pooler or proxy is in front of the database, and grants them: {size}"
            )));
        }
        PoolCapacity::Insufficient { granted, has_other_routes, limit }
            if !has_other_routes || *granted < each =>
        {
            let message = format!(
                "the pooler in front of the database grants only {granted} connections, so logins would wait and \
                 members could fail to start. Raise {}, which {minimum}. Or lower store.readers and store.lanes",
                limit.setting()
            );
            return Err(CliError::new(ControlErrorKind::Refused, message));
        }
        PoolCapacity::Insufficient { granted, .. } => {
            format!("this one grants {granted}, but some servers do not use it")
        }
        PoolCapacity::Unknown(reason) => reason.clone(),
    };
    let warning = format!(
        "cannot tell whether a pooler grants enough connections: {doubt}. If all servers share one, its {size}"
    );
    warn(&[warning], output);
    Ok(None)
}

/// Describes a listener: its addresses, and who can reach it.
fn describe(listener: &ListenerInfo) -> String {
    let ListenerInfo { setting, peers, addresses } = listener;
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    let reachability = if listener.is_public() { "open to other machines" } else { "only for this machine" };
    format!("port for {peers}: {}, {reachability} ({setting})", addresses.join(" and "))
}

/// Says whether the server makes backups by itself.
pub(super) fn describe_backups(config: &Config) -> String {
    match config.backup_folder() {
        Some(folder) => format!(
            "backups: one every {}, the last {} kept in {}",
            plural(config.backups.interval_hours, "hour"),
            config.backups.keep_count,
            folder.display()
        ),
        None if config.cluster.is_some() => {
            "backups: a cluster makes none by itself; use the tools of the database".to_owned()
        }
        None if !config.backups.enabled => "backups: none are scheduled (backups.enabled)".to_owned(),
        None => "backups: none are scheduled (backups.folder)".to_owned(),
    }
}

/// Root can read files that the server's own user cannot. So root runs the command again as that user, who owns the data
/// folder. This function returns if that is not necessary or not possible.
fn check_as_server_user(source: &ConfigSource, file: &Path, output: &CliOutput) {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let data = source.read().ok().and_then(|loaded| loaded.config.data.metadata().ok());
    let Some(owner) = data.filter(|data| data.uid() != 0) else { return };
    let (Ok(program), Ok(file)) = (std::env::current_exe(), std::path::absolute(file)) else { return };
    // An owner without an entry in the system's list of users, as in a container, has no groups.
    for groups in ["--init-groups", "--clear-groups"] {
        let as_owner = || {
            let mut command = Command::new("setpriv");
            command.args([format!("--reuid={}", owner.uid()), format!("--regid={}", owner.gid())]);
            command.arg(groups).arg(&program);
            command
        };
        // The owner may not be able to run this program, and a container may not let root change its user.
        let attempt = as_owner().arg("version").stdout(Stdio::null()).stderr(Stdio::null()).status();
        if attempt.is_ok_and(|status| status.success()) {
            let json = output.is_json.then_some("--json");
            // It returns only if it fails.
            let _ = as_owner().arg("check").arg("--config").arg(&file).args(json).exec();
        }
    }
}
