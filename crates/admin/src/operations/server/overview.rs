//! `stentor overview`: the members, their recent metrics, and health alerts. The console's first page shows it.

use super::status::backup_age;
use super::upgrade::UpgradeReport;
use crate::operations::programs::scripts::ScriptEntry;
use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{ClusterMemberId, FormatLevel, Slot};
use stentor_jobs::JobStatus;
use stentor_runtime::cluster::{ClusterMemberLiveness, ClusterMemberStatus};
use tokio::time::timeout;

use crate::backups::BackupStatus;
use crate::cli::table;
use crate::limits::{MEMBER_REPORT_TIMEOUT, SAMPLE_INTERVAL};
use crate::monitor::{
    ClusterMemberRecord, ClusterMemberReport, HealthAlert, MetricsSample, RecordedState, UnreachableServer,
    percentile, slots_by_name,
};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, members,
};

/// Show all cluster members with their sessions and slots, and what needs attention
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowOverview {}

/// The whole server at a glance.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Overview")]
pub struct ServerOverview {
    /// The name of the cluster member that responded. `null` for a single server.
    pub answered_by: Option<String>,
    /// The cluster members, sorted by name, including those that have crashed, and those that left in the
    /// last few minutes. A single server lists only itself.
    pub members: Vec<ClusterMemberOverview>,
    /// The scheduled backups. `null` if the server makes none.
    #[serde(default)]
    pub backups: Option<BackupStatus>,
    /// The progress of an upgrade. `null` if it is finished.
    #[serde(default)]
    pub upgrade: Option<UpgradeReport>,
    /// Remote servers that could not be reached within the last hour, and have not been reached since.
    pub unreachable: Vec<UnreachableServer>,
    /// The interval between two points of the history, in seconds.
    pub step_seconds: u64,
    /// Metrics summed over all cluster members, oldest first. Recording begins when the console starts, or at
    /// the first call.
    pub history: Vec<HistoryPoint>,
}

/// A cluster member.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberOverview")]
pub struct ClusterMemberOverview {
    /// The cluster member's name.
    pub name: String,
    /// The cluster member's state.
    pub state: ClusterMemberState,
    /// The number of slots that the cluster member owns, out of 4,096.
    pub slots: u64,
    /// The number of connected clients. `null` if the cluster member did not respond.
    pub sessions: Option<u64>,
    /// The cluster member's version, if it responded.
    pub version: Option<String>,
    /// The cluster member's uptime in seconds, if it responded.
    pub uptime_seconds: Option<u64>,
    /// Seconds since the cluster member left, if it has left.
    pub gone_seconds: Option<u64>,
    /// True if the cluster member is gone without having been stopped. It is listed until it returns or is dismissed.
    #[serde(default)]
    pub has_crashed: bool,
    /// True if the cluster member's state is `stalled`.
    #[serde(default)]
    pub is_stalled: bool,
    /// Problems that need attention on this cluster member. The responding server also lists cluster-wide
    /// problems.
    pub concerns: Vec<HealthAlert>,
    /// The cluster member's background jobs.
    #[serde(default)]
    pub jobs: Vec<JobStatus>,
    /// The cluster member's scripts.
    #[serde(default)]
    pub scripts: Vec<ScriptEntry>,
}

/// The state of a cluster member, as the responding server sees it. Later releases add values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "MemberState")]
pub enum ClusterMemberState {
    /// It has no slots yet.
    Joining,
    /// It serves its slots.
    Serving,
    /// It is handing over its slots before it stops.
    Draining,
    /// It runs, but cannot write to the store.
    Stalled,
    /// There is no link to it, or it does not respond to gossip.
    Unreachable,
    /// It has left the cluster, or was removed.
    Gone,
}

impl ClusterMemberState {
    /// The name of the state, as it is displayed.
    pub fn name(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Serving => "serving",
            Self::Draining => "draining",
            Self::Stalled => "stalled",
            Self::Unreachable => "unreachable",
            Self::Gone => "gone",
        }
    }

    fn from_status(member: &ClusterMemberStatus) -> Self {
        match member {
            ClusterMemberStatus { slots: 0, is_draining: false, .. } => Self::Joining,
            ClusterMemberStatus { is_linked: false, .. }
            | ClusterMemberStatus { liveness: ClusterMemberLiveness::Suspected, .. } => Self::Unreachable,
            ClusterMemberStatus { is_draining: true, .. } => Self::Draining,
            _ => Self::Serving,
        }
    }
}

/// The metrics of one interval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Moment")]
pub struct HistoryPoint {
    /// Logged-in clients.
    pub sessions: u64,
    /// Messages from clients.
    pub messages_per_second: f64,
    /// Successful logins.
    pub logins_per_second: f64,
    /// The 99th percentile of acknowledgement latency. `null` if no client requested an acknowledgement.
    pub acknowledgement_ms: Option<f64>,
    /// The slots of each cluster member. Empty for a single server.
    pub slots: BTreeMap<String, u64>,
}

impl Operation for ShowOverview {
    const METADATA: OperationMetadata =
        OperationMetadata::new("overview", AdminRole::Read, OperationEffect::Reads).global();
    type Output = ServerOverview;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ServerOverview> {
        let own = context.monitor.report(&context.administration).await;
        let own = ClusterMemberReport { concerns: context.cached_alerts().await, ..own };
        let mut slots = context.monitor.slot_history();
        let mut series = vec![(0, own.samples.clone())];
        let (answered_by, reports) = match &context.cluster {
            None => {
                let all = Slot::all().count() as u64;
                (
                    None,
                    vec![(
                        ClusterMemberOverview::new(context.first_host(), ClusterMemberState::Serving, all),
                        Some(own),
                    )],
                )
            }
            Some(cluster) => {
                let left = || {
                    ControlError::unavailable(
                        "this server is no longer a member of the cluster; check its log, and restart it to \
                     rejoin",
                    )
                };
                let status = cluster.status().await.ok_or_else(left)?;
                // Show a takeover immediately, instead of one sample interval later.
                if let Some(last) = slots.last_mut() {
                    *last = slots_by_name(&cluster.table());
                }
                let others: Vec<_> =
                    status.members.iter().filter(|member| Some(member.member) != status.member).collect();
                let member_reports = fetch_member_reports(context, &others).await;
                series.extend(
                    context.monitor.merge_samples(
                        member_reports.iter().map(|(id, report)| (*id, report.samples.clone())),
                    ),
                );
                let with_report = |member: &ClusterMemberStatus| {
                    let report = if Some(member.member) == status.member {
                        Some(&own)
                    } else {
                        member_reports.get(&member.member)
                    };
                    let name = member.name.to_string();
                    let slots = member.slots as u64;
                    (
                        ClusterMemberOverview::new(name, ClusterMemberState::from_status(member), slots),
                        report.cloned(),
                    )
                };
                (Some(status.name.to_string()), status.members.iter().map(with_report).collect())
            }
        };
        let unreachable =
            reports.iter().flat_map(|(_, report)| report).flat_map(|report| &report.unreachable);
        let unreachable: BTreeMap<_, _> =
            unreachable.map(|server| (server.domain.clone(), server.clone())).collect();
        let mut members: Vec<_> =
            reports.into_iter().map(|(member, report)| member.with_report(report)).collect();
        let removed = removed_members(&members, &slots);
        let mut gone = with_crashes(removed, &context.absent_members().await, AdminContext::now());
        gone.retain(|gone| members.iter().all(|member| member.name != gone.name));
        members.extend(gone);
        members.sort_by(|one, other| (one.name.len(), &one.name).cmp(&(other.name.len(), &other.name)));
        let upgrade = UpgradeReport::collect(context);
        Ok(ServerOverview {
            answered_by,
            members,
            backups: BackupStatus::collect(context),
            upgrade: (!upgrade.is_finished).then_some(upgrade),
            unreachable: unreachable.into_values().collect(),
            step_seconds: SAMPLE_INTERVAL.as_secs(),
            history: history(slots, &series),
        })
    }

    fn format_output(&self, overview: &ServerOverview) -> Vec<String> {
        let row = |member: &ClusterMemberOverview| {
            let sessions = member.sessions.map_or("?".to_owned(), |sessions| sessions.to_string());
            vec![member.name.clone(), member.state.name().to_owned(), sessions, member.slots.to_string()]
        };
        let rows: Vec<_> = overview.members.iter().map(row).collect();
        let mut lines = table(&["MEMBER", "STATE", "SESSIONS", "SLOTS"], &rows);
        lines.extend(
            overview.backups.as_ref().map(|backups| format!("last good backup: {}", backup_age(backups))),
        );
        lines.extend(overview.upgrade.as_ref().map(|upgrade| upgrade.advice(FormatLevel::NEWEST.number())));
        for member in &overview.members {
            let failed = member.jobs.iter().filter_map(|job| Some((&job.name, job.error.as_ref()?)));
            let listed_below: Vec<_> =
                failed.clone().map(|(job, error)| JobStatus::failure_alert(job, error)).collect();
            let concerns = member.concerns.iter().filter(|concern| !listed_below.contains(concern));
            lines.extend(concerns.map(|concern| format!("{}: {concern}", member.name)));
            lines.extend(failed.map(|(job, error)| {
                format!("{}: the job \"{job}\" has failed: {error}. {}", member.name, JobStatus::ADVICE)
            }));
        }
        lines.extend(overview.unreachable.iter().map(|server| {
            let domain = &server.domain;
            format!(
                "cannot reach {domain}: {}. `stentor s2s check {domain}` shows which step fails",
                server.reason
            )
        }));
        lines
    }
}

impl ClusterMemberOverview {
    fn new(name: String, state: ClusterMemberState, slots: u64) -> Self {
        Self {
            name,
            state,
            slots,
            sessions: None,
            version: None,
            uptime_seconds: None,
            gone_seconds: None,
            has_crashed: false,
            is_stalled: false,
            concerns: Vec::new(),
            jobs: Vec::new(),
            scripts: Vec::new(),
        }
    }

    fn with_report(self, report: Option<ClusterMemberReport>) -> Self {
        let Some(ClusterMemberReport {
            version,
            uptime_seconds,
            sessions,
            concerns,
            jobs,
            scripts,
            is_stalled,
            ..
        }) = report
        else {
            return self;
        };
        let is_stalled = is_stalled && self.state == ClusterMemberState::Serving;
        Self {
            state: if is_stalled { ClusterMemberState::Stalled } else { self.state },
            is_stalled,
            sessions: Some(sessions),
            version: Some(version),
            uptime_seconds: Some(uptime_seconds),
            concerns,
            jobs,
            scripts,
            ..self
        }
    }
}

/// Fetches the reports of these members. Each gets its own request, so that a dead member does not hold up the others.
async fn fetch_member_reports(
    context: &AdminContext,
    others: &[&ClusterMemberStatus],
) -> BTreeMap<u64, ClusterMemberReport> {
    let start = |member: &&ClusterMemberStatus| {
        let administration = context.administration.clone();
        let id = member.member;
        tokio::spawn(async move {
            let requests = administration.request_each(vec![(
                ClusterMemberId(id),
                members::ClusterMemberAdminRequest::Report.encode(),
            )]);
            let response = timeout(MEMBER_REPORT_TIMEOUT, requests).await.ok()?.pop()??;
            Some((id, serde_json::from_slice(&response).ok()?))
        })
    };
    let requests: Vec<_> = others.iter().filter(|member| member.is_linked).map(start).collect();
    let mut reports = BTreeMap::new();
    for report in requests {
        reports.extend(report.await.ok().flatten());
    }
    reports
}

/// Returns the members that appear in the slot history but are no longer in the cluster.
fn removed_members(
    members: &[ClusterMemberOverview],
    slots: &[BTreeMap<String, u64>],
) -> Vec<ClusterMemberOverview> {
    let mut steps_ago = BTreeMap::new();
    for (ago, step) in (0..slots.len() as u64).rev().zip(slots) {
        steps_ago.extend(step.keys().map(|name| (name, ago)));
    }
    steps_ago.retain(|name, _| members.iter().all(|member| member.name != **name));
    let member = |(name, ago): (&String, u64)| ClusterMemberOverview {
        gone_seconds: Some(ago * SAMPLE_INTERVAL.as_secs()),
        ..ClusterMemberOverview::new(name.clone(), ClusterMemberState::Gone, 0)
    };
    steps_ago.into_iter().map(member).collect()
}

/// Corrects the members that the slot history shows as removed by the records of absent members.
fn with_crashes(
    mut gone: Vec<ClusterMemberOverview>,
    records: &[ClusterMemberRecord],
    now: u64,
) -> Vec<ClusterMemberOverview> {
    for record in records {
        let removed =
            gone.iter().position(|member| member.name == record.name).map(|index| gone.remove(index));
        let gone_seconds = match (record.state, removed) {
            (RecordedState::Crashed(at), _) => Some(now.saturating_sub(at) / 1_000),
            // Its crash is about to be recorded.
            (RecordedState::Running, Some(removed)) => removed.gone_seconds,
            (RecordedState::Running, None) | (RecordedState::Dismissed(_), _) => continue,
        };
        let member = ClusterMemberOverview::new(record.name.clone(), ClusterMemberState::Gone, 0);
        gone.push(ClusterMemberOverview { gone_seconds, has_crashed: true, ..member });
    }
    gone
}

/// Adds up the samples of all members. Each series is paired with the number of steps since its last sample.
fn history(slots: Vec<BTreeMap<String, u64>>, series: &[(usize, Vec<MetricsSample>)]) -> Vec<HistoryPoint> {
    let history_point = |(ago, slots): (usize, _)| {
        let samples =
            series.iter().filter_map(|(end, samples)| samples.iter().nth_back(ago.checked_sub(*end)?));
        let mut sum = MetricsSample::default();
        for sample in samples {
            sum.sessions += sample.sessions;
            sum.messages += sample.messages;
            sum.logins += sample.logins;
            sum.acknowledgements.resize(sum.acknowledgements.len().max(sample.acknowledgements.len()), 0);
            for (sum, count) in sum.acknowledgements.iter_mut().zip(&sample.acknowledgements) {
                *sum += count;
            }
        }
        HistoryPoint {
            sessions: sum.sessions,
            messages_per_second: sum.messages.into(),
            logins_per_second: sum.logins.into(),
            acknowledgement_ms: percentile(&sum.acknowledgements, 0.99).map(|seconds| seconds * 1e3),
            slots,
        }
    };
    (0..slots.len()).rev().zip(slots).map(history_point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_member_remains_in_history() {
        let samples = |sessions: &[u64]| {
            sessions
                .iter()
                .map(|count| MetricsSample { sessions: *count, ..MetricsSample::default() })
                .collect()
        };
        let step = |names: &[&str]| names.iter().map(|name| ((*name).to_owned(), 1)).collect();
        let slots = vec![step(&["a", "b"]), step(&["a", "b"]), step(&["a"]), step(&["a"])];
        let found = removed_members(
            &[ClusterMemberOverview::new("a".to_owned(), ClusterMemberState::Serving, 1)],
            &slots,
        );
        let found: Vec<_> = found.iter().map(|member| (&*member.name, member.gone_seconds)).collect();
        assert_eq!(found, [("b", Some(2 * SAMPLE_INTERVAL.as_secs()))]);
        let points = history(slots, &[(0, samples(&[1, 2, 3, 4])), (2, samples(&[900, 10, 20]))]);
        assert_eq!(points.iter().map(|point| point.sessions).collect::<Vec<_>>(), [11, 22, 3, 4]);
    }
}
