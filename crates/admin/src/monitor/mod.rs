//! The last minutes of this process, for the overview: its figures at regular steps, and what needs attention.
//!
//! Each member records only itself, and only in memory. The member that is asked for the overview adds up the reports
//! of all.

mod concerns;
mod sampler;
mod shared;

use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_jobs::Status;
use stentor_runtime::Administration;
use tokio::sync::Notify;

pub use concerns::{Concern, Subject, UnreachableServer};
pub(crate) use sampler::{Sample, percentile, slots_by_name};

use crate::Context;
use crate::limits::{CONCERN_STEPS, HISTORY_STEP, HISTORY_STEPS};
use crate::operations::scripts::ScriptEntry;

/// The record of this process. It begins when it is first wanted, so a server without a console does no such work.
pub struct Monitor {
    started: Instant,
    jobs: stentor_jobs::Context,
    wanted: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    samples: VecDeque<Sample>,
    /// The slots of each member at each step, by this member's routing table.
    slots: VecDeque<BTreeMap<String, u64>>,
    concerns: Vec<Concern>,
    /// Those of them that the counters show.
    work: Vec<Concern>,
    /// The result of the last [`Context::concerns`], with its time.
    seen: Option<(Instant, Vec<Concern>)>,
    unreachable: Vec<UnreachableServer>,
    /// The samples that each other member has reported last. So the past of the charts stays when a member dies.
    others: BTreeMap<u64, (Instant, Vec<Sample>)>,
}

/// What a member tells about itself. Members of different versions exchange it, so new fields need a default.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub version: String,
    pub uptime_seconds: u64,
    pub sessions: u64,
    /// The oldest first.
    pub samples: Vec<Sample>,
    pub concerns: Vec<Concern>,
    pub unreachable: Vec<UnreachableServer>,
    #[serde(default)]
    pub jobs: Vec<Status>,
    #[serde(default)]
    pub scripts: Vec<ScriptEntry>,
}

impl Monitor {
    /// An empty record. [`Self::run`] fills it.
    pub fn new(jobs: stentor_jobs::Context) -> Arc<Self> {
        Arc::new(Self { started: Instant::now(), jobs, wanted: Notify::new(), state: Mutex::default() })
    }

    /// Begins to record, unless it has begun.
    pub fn begin(&self) {
        self.wanted.notify_one();
    }

    /// Answers a question of another member.
    pub async fn answer_member(self: Arc<Self>, question: Bytes) -> Bytes {
        self.jobs.answer_member(question, self.report(&self.jobs.administration)).await
    }

    pub(crate) async fn report(&self, administration: &Administration) -> Report {
        self.begin();
        let (_, _, sessions) = administration.count().await;
        let state = self.state.lock();
        Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_seconds: self.started.elapsed().as_secs(),
            sessions: sessions as u64,
            samples: state.samples.iter().cloned().collect(),
            concerns: state.concerns.clone(),
            unreachable: state.unreachable.clone(),
            jobs: self.jobs.statuses.all(),
            scripts: ScriptEntry::all(&administration.hosts()),
        }
    }

    /// Makes the next overview look again.
    pub(crate) fn forget(&self) {
        self.state.lock().seen = None;
    }

    /// The slots of each member at each step, the oldest first.
    pub(crate) fn slots(&self) -> Vec<BTreeMap<String, u64>> {
        self.state.lock().slots.iter().cloned().collect()
    }

    /// Keeps the new samples of these members. Returns the samples of all others that have reported lately, each with
    /// the number of steps since then. No clock of another member is needed for that.
    pub(crate) fn merge(&self, fresh: impl Iterator<Item = (u64, Vec<Sample>)>) -> Vec<(usize, Vec<Sample>)> {
        let steps = |since: &Instant| since.elapsed().div_duration_f64(HISTORY_STEP) as usize;
        let others = &mut self.state.lock().others;
        others.extend(fresh.map(|(member, samples)| (member, (Instant::now(), samples))));
        others.retain(|_, (since, _)| steps(since) < HISTORY_STEPS);
        others.values().map(|(since, samples)| (steps(since), samples.clone())).collect()
    }
}

impl Context {
    /// What needs attention now, at this process and in the store.
    pub(crate) async fn concerns(&self) -> Vec<Concern> {
        let (own, shared) = tokio::join!(concerns::find(self), shared::find(self));
        let mut state = self.monitor.state.lock();
        let all = [own, state.work.clone(), shared].concat();
        state.seen = Some((Instant::now(), all.clone()));
        all
    }

    /// The same, but it may be some seconds old. The console asks every second.
    pub(crate) async fn recent_concerns(&self) -> Vec<Concern> {
        let seen = self.monitor.state.lock().seen.clone();
        match seen.filter(|(at, _)| at.elapsed() < HISTORY_STEP * CONCERN_STEPS as u32) {
            Some((_, concerns)) => concerns,
            None => self.concerns().await,
        }
    }
}
