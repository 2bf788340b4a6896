//! The health checks of the parts that only this crate sees: certificate files, the disk, the store's files, the
//! settings and the load.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_jobs::certificates::self_signed_alert;
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};
use tokio::task::spawn_blocking;

use super::crashes;
use super::sampler::{CounterSnapshot, bucket_deltas, percentile};
use crate::limits::{COMMIT_SECONDS_MAX, FREE_BYTES_ENOUGH, FREE_PERCENT_MIN};
use crate::operations::moderation::reports;
use crate::operations::programs::{components, webhooks};
use crate::operations::server::status::UploadStatus;
use crate::{AdminContext, OperationResult, backups};

/// The checks of the parts in this crate.
pub(super) const HEALTH_CHECKS: &[HealthCheck<AdminContext>] = &[
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(certificate_files(context)) },
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(disks(context)) },
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(uploads(context)) },
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(connections(context)) },
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(damage(context)) },
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(settings(context)) },
    HealthCheck { scope: HealthScope::Process, run: |context| Box::pin(load(context)) },
    super::floods::HEALTH,
    super::full_queues::HEALTH,
    backups::HEALTH,
    crashes::HEALTH,
    components::HEALTH,
    webhooks::HEALTH,
    reports::HEALTH,
];

/// A remote server to which the last connection attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnreachableServer {
    /// The server's domain.
    pub domain: String,
    /// Why the connection failed.
    pub reason: String,
}

/// The certificate files that no stored certificate replaces.
async fn certificate_files(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let config = context.config();
    let mut alerts = Vec::new();
    let mut self_signed = Vec::new();
    for file in context.certificate_files() {
        if file.is_expiring() {
            alerts.extend(file.seconds_left().map(|seconds| certificate(&file.holder, seconds)));
        }
        // A host without files shows a self-signed one too, and is reported as having none.
        let has_files =
            config.hosts.iter().any(|host| host.domain == file.holder && config.tls.reads_files(host));
        if has_files && file.is_self_signed() {
            self_signed.push(file.holder);
        }
    }
    self_signed.sort();
    alerts.extend(self_signed_alert(self_signed));
    Ok(alerts)
}

async fn disks(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let mut alerts = Vec::new();
    let data = context.config().data.clone();
    if let Ok(Ok(disk)) = spawn_blocking(move || rustix::fs::statvfs(&data)).await {
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        alerts.extend(space("The disk of the data folder", bytes(disk.f_bavail), bytes(disk.f_blocks)));
    }
    if let Some(UploadStatus { used_bytes, free_bytes: Some(free) }) =
        UploadStatus::collect(&context.administration)
    {
        alerts.extend(space("The space for uploads", free, used_bytes.saturating_add(free)));
    }
    Ok(alerts)
}

async fn uploads(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let Some(files) = &context.files else { return Ok(Vec::new()) };
    let alert = |reason| AlertSubject::Disk.warning(format!("The last upload has failed: {reason}."));
    Ok(Vec::from_iter(files.recent_failure().await?.map(alert)))
}

async fn connections(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let alert =
        |reason| AlertSubject::Database.urgent(format!("The server waits for a free connection: {reason}."));
    Ok(Vec::from_iter(context.administration.store().connection_shortage().map(alert)))
}

const RESTART_ADVICE: &str = "Restart the server to apply the changed settings";

/// True for the alert about settings that wait for a restart.
pub(crate) fn is_restart_alert(alert: &HealthAlert) -> bool {
    alert.text.starts_with(RESTART_ADVICE)
}

async fn damage(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let Some(store) = context.config().store.embedded() else { return Ok(Vec::new()) };
    let damage = spawn_blocking(move || stentor_store::recorded_damage(&store.directory)).await;
    let text = match damage {
        Ok(Ok(damage)) if damage.is_empty() => return Ok(Vec::new()),
        Ok(Ok(damage)) if !stentor_store::has_lost_rows(&damage) => {
            "A file of the store was damaged and repaired, and no data is lost. Check the disk."
        }
        _ => "A file of the store was damaged, and data may be lost. `stentor store check` lists the losses.",
    };
    Ok(vec![
        AlertSubject::Database
            .warning(format!("{text} To dismiss this, delete the store's folder `damaged`.")),
    ])
}

async fn settings(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let waiting = context.process.settings_needing_restart();
    if waiting.is_empty() {
        return Ok(Vec::new());
    }
    let text = format!("{RESTART_ADVICE}: {}.", summarize_names(&waiting));
    Ok(vec![AlertSubject::Settings.warning(text)])
}

async fn load(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    Ok(context.monitor.state.lock().load_alerts.clone())
}

pub(super) fn unreachable(context: &AdminContext) -> Vec<UnreachableServer> {
    let unreachable = context.federation.iter().flat_map(|federation| federation.unreachable());
    unreachable.map(|(domain, reason)| UnreachableServer { domain, reason }).collect()
}

fn certificate(holder: &str, seconds: i64) -> HealthAlert {
    let days = seconds.div_euclid(86_400);
    let state = match days {
        2.. => format!("expires in {days} days"),
        0.. => "expires within two days".to_owned(),
        _ => "has expired".to_owned(),
    };
    let text = format!("The certificate of {holder} {state}. Renew it, and reload the server.");
    HealthAlert { is_urgent: days < 2, ..AlertSubject::Certificate.warning(text) }
}

/// A space of size 0 has not been measured yet, or has no size.
fn space(name: &str, free: u64, size: u64) -> Option<HealthAlert> {
    let percent = free.saturating_mul(100).checked_div(size)?;
    let text = format!("{name} has only {} MB free, which is {percent}%.", free / 1_000_000);
    (percent < FREE_PERCENT_MIN && free < FREE_BYTES_ENOUGH)
        .then_some(HealthAlert { is_urgent: percent < 2, ..AlertSubject::Disk.warning(text) })
}

/// `first` and `last` are the counters at both ends of the last seconds.
pub(super) fn load_alerts(first: &CounterSnapshot, last: &CounterSnapshot) -> Vec<HealthAlert> {
    let mut found = Vec::new();
    if last.failed_writes > first.failed_writes {
        let text = "The store has refused writes in the last seconds. See the log for the reason.";
        found.push(AlertSubject::Database.urgent(text));
    }
    if let Some(seconds) = percentile(&bucket_deltas(&first.commits, &last.commits), 0.99)
        && seconds > COMMIT_SECONDS_MAX
    {
        let text = format!(
            "The slowest writes of the last seconds took about {seconds:.1} seconds. Check the load \
             on the disk or the database."
        );
        found.push(AlertSubject::Database.warning(text));
    }
    if last.rejected > first.rejected {
        let text = "Messages were refused in the last seconds, because a queue was full. Check the load on \
             the server and the store.";
        found.push(AlertSubject::Load.urgent(text));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alert_escalates_as_time_and_space_run_out() {
        const DAY: i64 = 86_400;
        const GB: u64 = 1_000_000_000;
        for (found, expected) in [
            (Some(certificate("a", 14 * DAY - 1)), Some((false, "in 13 days"))),
            (Some(certificate("a", 1)), Some((true, "within two days"))),
            (Some(certificate("a", -1)), Some((true, "has expired"))),
            (space("a", GB, 10 * GB), None),
            (space("a", GB, 20 * GB), Some((false, "1000 MB free, which is 5%"))),
            (space("a", 0, GB), Some((true, "0 MB free"))),
            (space("a", 50 * GB, 4_000 * GB), None),
            (space("a", 0, 0), None),
        ] {
            assert_eq!(
                found.as_ref().map(|found| found.is_urgent),
                expected.map(|(is_urgent, _)| is_urgent),
                "{found:?}"
            );
            assert!(
                found.iter().zip(expected).all(|(found, (_, text))| found.text.contains(text)),
                "{found:?}"
            );
        }
    }
}
