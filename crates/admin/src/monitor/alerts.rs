//! The alerts of this process: conditions that need an operator's attention.

use std::time::SystemTime;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::sampler::{CounterSnapshot, bucket_deltas, percentile};
use crate::AdminContext;
use crate::limits::{ALERT_NAMES_MAX, COMMIT_SECONDS_MAX, FREE_BYTES_ENOUGH, FREE_PERCENT_MIN};
use crate::operations::server::UploadStatus;

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Concern")]
pub struct HealthAlert {
    /// The part of the server that is affected.
    pub subject: AlertSubject,
    /// True if users suffer from it now, or very soon.
    pub is_urgent: bool,
    /// The problem and its remedy.
    pub text: String,
}

/// The part of the server that needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Subject")]
pub enum AlertSubject {
    /// A certificate of a host.
    Certificate,
    /// The disk, or the space for uploads.
    Disk,
    /// The store.
    Database,
    /// The server has more work than it can do.
    Load,
    /// A webhook whose receiver accepts no events.
    Webhook,
    /// The LDAP directory of a domain.
    Directory,
    /// A service that checks logins.
    Provider,
    /// A background job.
    Job,
    /// Reports of users that nobody has dismissed.
    Report,
    /// Changed settings that wait for a restart.
    Settings,
    /// A subject of a later version.
    #[serde(other)]
    Other,
}

/// Another server whose last connection could not be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnreachableServer {
    /// Its domain.
    pub domain: String,
    /// Why it was not reached.
    pub reason: String,
}

pub(super) fn alert(subject: AlertSubject, is_urgent: bool, text: impl Into<String>) -> HealthAlert {
    HealthAlert { subject, is_urgent, text: text.into() }
}

/// Some names, and the number of the others.
pub(super) fn summarize_names(names: &[String]) -> String {
    let more = names.len().saturating_sub(ALERT_NAMES_MAX);
    let named = names.get(..names.len() - more).unwrap_or_default().join(", ");
    if more > 0 { format!("{named} and {more} more") } else { named }
}

/// Finds the current alerts of this process.
pub(super) async fn find(context: &AdminContext) -> Vec<HealthAlert> {
    let mut found = Vec::new();
    let files = context.services.certificates.configured().into_iter();
    let files = files.filter(|(_, leaf)| stentor_config::is_expiring(leaf, SystemTime::now()));
    for (domain, leaf) in files.filter(|(domain, _)| !context.keystore.has_certificate(domain)) {
        let left = stentor_config::expiry("".as_ref(), &leaf, SystemTime::now());
        found.extend(left.map(|(seconds, _)| certificate(&domain, seconds)));
    }
    for warning in context.keystore.warnings() {
        let text = format!("Renewal is overdue: {warning}. `stentor certificate list` says more.");
        found.push(alert(AlertSubject::Certificate, true, text));
    }
    let data = context.config().data.clone();
    if let Ok(Ok(disk)) = spawn_blocking(move || rustix::fs::statvfs(&data)).await {
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        found.extend(space("The disk of the data folder", bytes(disk.f_bavail), bytes(disk.f_blocks)));
    }
    if let Some(UploadStatus { used_bytes, free_bytes: Some(free) }) =
        UploadStatus::collect(&context.administration)
    {
        found.extend(space("The space for uploads", free, used_bytes.saturating_add(free)));
    }
    if let Some(cluster) = &context.cluster
        && cluster.status().await.is_some_and(|status| status.lease_ms == 0)
    {
        let text =
            "The member cannot renew its lease, so it sends nothing. Look at the database and the network.";
        found.push(alert(AlertSubject::Database, true, text));
    }
    for (owner, reason) in context.providers.failures() {
        let text = format!("The login provider of {owner} does not answer: {reason}");
        found.push(alert(AlertSubject::Provider, true, text));
    }
    // A webhook has a job for each of its queues, and one alert for them all.
    for job in context.job_statuses.all().into_iter().filter(|job| !job.name.starts_with("webhook ")) {
        let text = job.error.map(|error| format!("The job \"{}\" has failed: {error}", job.name));
        found.extend(text.map(|text| alert(AlertSubject::Job, false, text)));
    }
    let waiting = context.process.settings_needing_restart();
    if !waiting.is_empty() {
        let text = format!("Changed settings wait for a restart: {}.", summarize_names(&waiting));
        found.push(alert(AlertSubject::Settings, false, text));
    }
    found
}

pub(super) fn unreachable(context: &AdminContext) -> Vec<UnreachableServer> {
    let unreachable = context.federation.iter().flat_map(|federation| federation.unreachable());
    unreachable.map(|(domain, reason)| UnreachableServer { domain, reason }).collect()
}

fn certificate(domain: &str, seconds: i64) -> HealthAlert {
    let days = seconds.div_euclid(86_400);
    let state = match days {
        2.. => format!("expires in {days} days"),
        0.. => "expires within two days".to_owned(),
        _ => "has expired".to_owned(),
    };
    alert(AlertSubject::Certificate, days < 2, format!("The certificate of {domain} {state}. Renew it."))
}

/// A space of size 0 has not been measured yet, or has no size.
fn space(name: &str, free: u64, size: u64) -> Option<HealthAlert> {
    let percent = free.saturating_mul(100).checked_div(size)?;
    let text = format!("{name} has only {} MB free, which is {percent}%.", free / 1_000_000);
    (percent < FREE_PERCENT_MIN && free < FREE_BYTES_ENOUGH)
        .then(|| alert(AlertSubject::Disk, percent < 2, text))
}

/// `first` and `last` are the counters at both ends of the history.
pub(super) fn load_alerts(first: &CounterSnapshot, last: &CounterSnapshot) -> Vec<HealthAlert> {
    let mut found = Vec::new();
    if last.failed_writes > first.failed_writes {
        let text = "The store has refused writes in the last minutes. The log has the reason.";
        found.push(alert(AlertSubject::Database, true, text));
    }
    if let Some(seconds) = percentile(&bucket_deltas(&first.commits, &last.commits), 0.99)
        && seconds > COMMIT_SECONDS_MAX
    {
        let text = format!("The slowest writes of the last minutes took about {seconds:.1} seconds.");
        found.push(alert(AlertSubject::Database, false, text));
    }
    if last.rejected > first.rejected {
        let text = "Messages were refused in the last minutes, because too many were waiting.";
        found.push(alert(AlertSubject::Load, true, text));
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
