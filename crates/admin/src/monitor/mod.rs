//! The last minutes of this process, for the overview: its metrics at regular intervals, and its alerts.
//!
//! Each member records only itself, and only in memory. The member that serves the overview adds up the reports of
//! all members.

mod alerts;
mod certificate_files;
mod crashes;
mod floods;
mod full_queues;
mod sampler;
mod stall;

use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_jobs::JobStatus;
use stentor_jobs::health::{self, HealthCheck, HealthScope};
use stentor_runtime::RuntimeHandle;
use tokio::sync::Notify;

pub use alerts::UnreachableServer;
pub(crate) use alerts::is_restart_alert;
pub use certificate_files::CertificateFile;
pub use crashes::is_crash_alert;
pub(crate) use crashes::{ClusterMemberRecord, RecordedState};
pub(crate) use sampler::{MetricsSample, percentile, slots_by_name};
pub use stentor_jobs::health::{AlertSubject, HealthAlert};

use crate::AdminContext;
use crate::limits::{METRICS_STORE_ALERTS_TTL, SAMPLE_INTERVAL, SAMPLES_MAX, SAMPLES_PER_ALERT_CHECK};
use crate::operations::programs::scripts::ScriptEntry;

/// The recent history of this process. Recording starts on first use, so a server that nobody watches does no such work.
pub struct HealthMonitor {
    started: Instant,
    jobs: stentor_jobs::JobContext,
    start_signal: Notify,
    state: Mutex<MonitorState>,
}

#[derive(Default)]
struct MonitorState {
    samples: VecDeque<MetricsSample>,
    /// The slots of each member at each step, by this member's routing table.
    slots: VecDeque<BTreeMap<String, u64>>,
    alerts: Vec<HealthAlert>,
    /// The alerts that are derived from the counters.
    load_alerts: Vec<HealthAlert>,
    full_queues: full_queues::FullQueues,
    /// The result of the last [`AdminContext::alerts`], with its time.
    cached_alerts: Option<(Instant, Vec<HealthAlert>)>,
    /// The alerts of the last checks of the store, with their time.
    store_alerts: Option<(Instant, Vec<HealthAlert>)>,
    unreachable: Vec<UnreachableServer>,
    /// The records of the cluster's members, as they were last read.
    member_records: Vec<ClusterMemberRecord>,
    /// The samples that each other member has reported last. So the charts keep their history when a member dies.
    remote_samples: BTreeMap<u64, (Instant, Vec<MetricsSample>)>,
}

/// A member's report about itself. Members of different versions exchange it, so new fields need a default.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClusterMemberReport {
    pub version: String,
    pub uptime_seconds: u64,
    pub sessions: u64,
    /// The oldest first.
    pub samples: Vec<MetricsSample>,
    pub concerns: Vec<HealthAlert>,
    pub unreachable: Vec<UnreachableServer>,
    #[serde(default)]
    pub jobs: Vec<JobStatus>,
    #[serde(default)]
    pub scripts: Vec<ScriptEntry>,
    #[serde(default)]
    pub is_stalled: bool,
}

impl HealthMonitor {
    /// Creates a monitor with an empty history. [`Self::run`] fills it.
    pub fn new(jobs: stentor_jobs::JobContext) -> Arc<Self> {
        Arc::new(Self { started: Instant::now(), jobs, start_signal: Notify::new(), state: Mutex::default() })
    }

    /// Begins to record, unless it has begun.
    pub fn start(&self) {
        self.start_signal.notify_one();
    }

    /// Handles a request of another member.
    pub async fn handle_member_request(self: Arc<Self>, request: Bytes) -> Bytes {
        self.jobs.handle_member_request(request, self.report(&self.jobs.administration)).await
    }

    pub(crate) async fn report(&self, runtime_handle: &RuntimeHandle) -> ClusterMemberReport {
        self.start();
        let (_, _, sessions) = runtime_handle.count().await;
        let state = self.state.lock();
        ClusterMemberReport {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_seconds: self.started.elapsed().as_secs(),
            sessions: sessions as u64,
            samples: state.samples.iter().cloned().collect(),
            concerns: stall::prepend_to(state.alerts.clone(), runtime_handle),
            is_stalled: stall::alert(runtime_handle).is_some(),
            unreachable: state.unreachable.clone(),
            jobs: self.jobs.job_statuses.all(),
            scripts: ScriptEntry::all(&runtime_handle.hosts()),
        }
    }

    /// Makes the next overview compute the alerts again.
    pub(crate) fn invalidate_alerts(&self) {
        self.state.lock().cached_alerts = None;
    }

    /// The slots of each member at each step, the oldest first.
    pub(crate) fn slot_history(&self) -> Vec<BTreeMap<String, u64>> {
        self.state.lock().slots.iter().cloned().collect()
    }

    /// Keeps the new samples of these members. Returns the samples of all others that have reported lately, each with
    /// the number of steps since then. No clock of another member is needed for that.
    pub(crate) fn merge_samples(
        &self,
        fresh: impl Iterator<Item = (u64, Vec<MetricsSample>)>,
    ) -> Vec<(usize, Vec<MetricsSample>)> {
        let steps = |since: &Instant| since.elapsed().div_duration_f64(SAMPLE_INTERVAL) as usize;
        let remote_samples = &mut self.state.lock().remote_samples;
        remote_samples.extend(fresh.map(|(member, samples)| (member, (Instant::now(), samples))));
        remote_samples.retain(|_, (since, _)| steps(since) < SAMPLES_MAX);
        remote_samples.values().map(|(since, samples)| (steps(since), samples.clone())).collect()
    }
}

impl AdminContext {
    /// Asks each part of the server that has a check of this scope.
    async fn run_health_checks(&self, scope: HealthScope) -> Vec<HealthAlert> {
        let (own, of_jobs) = tokio::join!(
            HealthCheck::run_all(alerts::HEALTH_CHECKS, scope, self),
            HealthCheck::run_all(health::HEALTH_CHECKS, scope, &self.jobs)
        );
        let found = [own, of_jobs].concat();
        if scope == HealthScope::Store {
            self.monitor.state.lock().store_alerts = Some((Instant::now(), found.clone()));
        }
        found
    }

    /// The current alerts, of this process and of the store.
    pub(crate) async fn alerts(&self) -> Vec<HealthAlert> {
        let (own, shared) = tokio::join!(
            self.run_health_checks(HealthScope::Process),
            self.run_health_checks(HealthScope::Store)
        );
        let all = [own, shared].concat();
        self.monitor.state.lock().cached_alerts = Some((Instant::now(), all.clone()));
        stall::prepend_to(all, &self.administration)
    }

    /// The current alerts of this process, and those of the store, which may be a minute old.
    pub async fn alerts_for_metrics(&self) -> Vec<HealthAlert> {
        // The alerts about the load need the history.
        self.monitor.start();
        let store_alerts = self.monitor.state.lock().store_alerts.clone();
        match store_alerts.filter(|(at, _)| at.elapsed() < METRICS_STORE_ALERTS_TTL) {
            Some((_, shared)) => {
                let own = self.run_health_checks(HealthScope::Process).await;
                stall::prepend_to([own, shared].concat(), &self.administration)
            }
            None => self.alerts().await,
        }
    }

    /// The alerts of this process and of the store, which may be some seconds old. The console polls every second.
    pub(crate) async fn cached_alerts(&self) -> Vec<HealthAlert> {
        let cached_alerts = self.monitor.state.lock().cached_alerts.clone();
        match cached_alerts.filter(|(at, _)| at.elapsed() < SAMPLE_INTERVAL * SAMPLES_PER_ALERT_CHECK as u32)
        {
            Some((_, cached)) => stall::prepend_to(cached, &self.administration),
            None => self.alerts().await,
        }
    }
}
