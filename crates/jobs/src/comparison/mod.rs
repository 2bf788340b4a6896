//! Compares this member with the others: the settings and the folder of uploads that they should share, and their
//! clocks.
//!
//! A member keeps the last response of each other one, so that a health check waits for no link. While all agree, it asks
//! one of them at each interval, so the cost does not grow with the cluster. A member that reloads its settings, or finds
//! a difference, makes all others ask it.

mod alerts;
mod upload_folder;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use stentor_config::{Config, SharedSettings};
use stentor_engine::ClusterMemberId;
use stentor_runtime::cluster::{ClusterHandle, ClusterMemberStatus};
use stentor_runtime::{RuntimeHandle, TickTimer};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

use crate::JobContext;
use crate::health::{HealthAlert, HealthCheck, HealthScope};
use crate::limits::MEMBER_COMPARISON_INTERVAL;
use crate::members::ClusterMemberAdminRequest;
use upload_folder::UploadFolder;

/// Reports the differences between members.
pub(crate) const HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| Box::pin(std::future::ready(Ok(context.comparison.alerts()))),
};

/// This member's knowledge of the settings and clocks of all members.
#[derive(Default)]
pub struct ClusterSettingsComparison {
    state: Mutex<ComparisonState>,
    wakeup: Notify,
}

#[derive(Default)]
struct ComparisonState {
    own: ComparedClusterMember,
    /// This member's folder of uploads, if it uses one.
    uploads: Option<PathBuf>,
    others: BTreeMap<u64, ComparedClusterMember>,
    /// True if the other members were not told of this member's last configuration, or of a new difference, yet.
    has_changed: bool,
    /// True if another member has reported a change since the last round.
    is_outdated: bool,
}

/// The requests of one round.
struct ComparisonRound {
    members: Vec<ClusterMemberStatus>,
    /// True if these are all other members.
    is_complete: bool,
    /// See [`ComparisonRequest::has_changed`].
    has_changed: bool,
}

impl ComparisonState {
    /// Forgets the members that have left, and chooses whom to ask. A member without a link is asked too: the
    /// removal of a CA renews all connections, and the link delivers the request afterwards.
    fn begin_round(
        &mut self,
        mut members: Vec<ClusterMemberStatus>,
        turn: usize,
        do_all_agree: bool,
    ) -> ComparisonRound {
        self.others.retain(|id, _| members.iter().any(|other| other.member == *id));
        let has_changed = std::mem::take(&mut self.has_changed);
        let is_complete = std::mem::take(&mut self.is_outdated) || has_changed || !do_all_agree;
        if !is_complete {
            let next = members.get(turn % members.len().max(1)).map(|other| other.member);
            members.retain(|other| Some(other.member) == next || !self.others.contains_key(&other.member));
        }
        ComparisonRound { members, is_complete, has_changed }
    }
}

#[derive(Clone, Default)]
struct ComparedClusterMember {
    name: String,
    settings: Arc<SharedSettings>,
    /// The digest of `settings`.
    digest: u64,
    /// The milliseconds by which its clock is ahead of this member's.
    clock_offset: i64,
    /// Its folder of uploads, if that is known.
    upload_folder: Option<UploadFolder>,
}

/// The request for a member's settings and time.
#[derive(Debug, Serialize, Deserialize)]
pub struct ComparisonRequest {
    /// The digest of the settings that the sender expects.
    expected: u64,
    /// True if the sender's settings or clock may have changed, so that the recipient should ask for them now.
    has_changed: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ComparisonResponse {
    /// Milliseconds since 1970 UTC.
    time: u64,
    /// `None` if they are the expected ones.
    settings: Option<SharedSettings>,
    /// The folder of uploads, if it has one.
    upload_folder: Option<UploadFolder>,
}

impl ClusterSettingsComparison {
    /// Records the configuration in force, at the start and after each reload. It reads files.
    pub fn configure(&self, config: &Config) {
        let Some(cluster) = &config.cluster else { return };
        let settings = Arc::new(SharedSettings::new(config));
        let digest = settings.digest();
        let mut state = self.state.lock();
        state.own =
            ComparedClusterMember { name: cluster.name.clone(), settings, digest, ..state.own.clone() };
        state.uploads =
            (config.has_uploads() && config.s3.bucket.is_none()).then(|| config.web.uploads.clone());
        state.has_changed = true;
        self.wakeup.notify_one();
    }

    /// Compares the members, and logs each new difference, until the future is dropped.
    pub async fn run(self: Arc<Self>, runtime_handle: RuntimeHandle, cluster: ClusterHandle) {
        let mut logged = Vec::new();
        let mut timer = TickTimer::new();
        for turn in 0_usize.. {
            self.identify_upload_folder().await;
            let Some(status) = cluster.status().await else { return };
            let mut others = status.members;
            others.retain(|other| Some(other.member) != status.member);
            let round = self.state.lock().begin_round(others, turn, logged.is_empty());
            join_all(round.members.iter().map(|other| self.ask(&runtime_handle, other, round.has_changed)))
                .await;
            let alerts = self.alerts();
            if !round.is_complete && !alerts.is_empty() {
                self.state.lock().has_changed = true;
                continue;
            }
            for alert in alerts.iter().filter(|alert| !logged.contains(*alert)) {
                tracing::warn!(
                    reason = alert.text,
                    "the cluster members differ; the reason field says what to do"
                );
            }
            if alerts.is_empty() && !logged.is_empty() {
                tracing::info!("the settings and clocks of the cluster members agree again");
            }
            logged = alerts;
            tokio::select! {
                () = timer.sleep(MEMBER_COMPARISON_INTERVAL) => {}
                () = self.wakeup.notified() => {}
            }
        }
    }

    /// Reads the id in each round, because a shared folder can be mounted late. Uploads report a folder that fails.
    async fn identify_upload_folder(&self) {
        let folder = self.state.lock().uploads.clone();
        let found = match folder {
            Some(folder) => spawn_blocking(move || UploadFolder::read(&folder).ok()).await.ok().flatten(),
            None => None,
        };
        self.state.lock().own.upload_folder = found;
    }

    /// Updates the knowledge of a member. If it does not respond, the last knowledge stays.
    async fn ask(&self, runtime_handle: &RuntimeHandle, member: &ClusterMemberStatus, has_changed: bool) {
        let mut known = {
            let state = self.state.lock();
            let equal = || ComparedClusterMember { name: member.name.to_string(), ..state.own.clone() };
            state.others.get(&member.member).cloned().unwrap_or_else(equal)
        };
        let request =
            ClusterMemberAdminRequest::Compare(ComparisonRequest { expected: known.digest, has_changed });
        let sent = JobContext::now();
        let mut responses =
            runtime_handle.request_each(vec![(ClusterMemberId(member.member), request.encode())]).await;
        let received = JobContext::now();
        let response = responses.pop().flatten().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let Some(ComparisonResponse { time, settings, upload_folder }) = response else { return };
        known.upload_folder = upload_folder;
        known.clock_offset = clock_offset(known.clock_offset, sent, time, received);
        if let Some(settings) = settings {
            known.digest = settings.digest();
            known.settings = Arc::new(settings);
        }
        self.state.lock().others.insert(member.member, known);
    }

    /// Handles the request of another member.
    pub(crate) fn respond(&self, request: &ComparisonRequest) -> ComparisonResponse {
        if request.has_changed {
            self.state.lock().is_outdated = true;
            self.wakeup.notify_one();
        }
        let own = self.state.lock().own.clone();
        let settings = (own.digest != request.expected).then(|| SharedSettings::clone(&own.settings));
        ComparisonResponse { time: JobContext::now(), settings, upload_folder: own.upload_folder }
    }

    fn alerts(&self) -> Vec<HealthAlert> {
        let state = self.state.lock();
        let own = state.own.clone();
        let mut others: Vec<_> = state.others.values().cloned().collect();
        drop(state);
        others.sort_by(|one, other| one.name.cmp(&other.name));
        let mut alerts =
            [alerts::settings_alerts(&own, &others), alerts::clock_alerts(&own, &others)].concat();
        alerts.extend(alerts::upload_folder_alert(&own, &others));
        alerts
    }
}

/// The offset of a clock that showed `theirs` at some moment between `sent` and `received`. That only confines the offset
/// to a range, and the result is the value in it that is nearest to the previous one, which begins as zero. A slow link or
/// a pause of either member widens the range, so it never creates an offset.
fn clock_offset(previous: i64, sent: u64, theirs: u64, received: u64) -> i64 {
    let offset_at = |ours: u64| theirs.wrapping_sub(ours).cast_signed();
    previous.max(offset_at(received)).min(offset_at(sent))
}

#[cfg(test)]
mod tests {
    use stentor_runtime::cluster::ClusterMemberLiveness;

    use super::*;

    #[test]
    fn change_is_announced_to_a_member_that_reconnects() {
        let address = "127.0.0.1:1".parse().unwrap();
        let member = ClusterMemberStatus {
            member: 7,
            name: "b".into(),
            link: address,
            gossip: address,
            weight: 1,
            is_draining: false,
            slots: 1,
            is_linked: false,
            liveness: ClusterMemberLiveness::Alive,
            waiting_frames: 0,
            waiting_bytes: 0,
            held_frames: 0,
            malformed_frames: 0,
        };
        let mut state = ComparisonState { has_changed: true, ..ComparisonState::default() };
        let round = state.begin_round(vec![member], 0, true);
        assert!(round.has_changed && round.members.len() == 1);
    }

    #[test]
    fn delays_neither_create_nor_hide_a_clock_offset() {
        for (case, previous, sent, theirs, received, expected) in [
            ("quick", 0, 1_000, 1_001, 1_002, 0),
            ("slow request, or they paused before reading the clock", 0, 1_000, 61_000, 61_001, 0),
            ("slow response, or we paused", 0, 1_000, 1_001, 61_000, 0),
            ("ahead", 0, 1_000, 601_001, 1_002, 599_999),
            ("behind", 0, 601_000, 1_001, 601_002, -599_999),
            ("ahead and slow", 12_000, 1_000, 13_001, 5_000, 12_000),
            ("corrected", 600_000, 1_000, 1_001, 1_002, 1),
        ] {
            assert_eq!(clock_offset(previous, sent, theirs, received), expected, "{case}");
        }
    }
}
