//! Keeps the limit of [`Hosts::expiry_time`](stentor_entity_core::Hosts::expiry_time). `clock.rs` has the rules.
//!
//! Each member has an [`ExpiryClock`]. One record of the registry carries the time across restarts and to the other
//! members. It is read at every format level, since 0.3.0 ignores it.

mod clock;
mod sole_release;

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use stentor_entity_core::registry::RegistryRequest;
use stentor_store::EXPIRY_TIME_RECORD;

use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};
use crate::limits::{CLOCK_LEAP_MAX, EXPIRY_TIME_INTERVAL, EXPIRY_TIME_LEAD, EXPIRY_TIME_SLEEP};
use crate::{ControlError, ControlResult, JobContext};
use clock::{ClockVerdict, ExpiryClock, ExpiryTimeRecord};

const ADVICE: &str = "If the clock is wrong, set it. If it is right, confirm it.";
const CONFIRM_COMMAND: &str = "stentor clock confirm";

/// Reports a clock that is not set, or far from the time for expiry.
pub(crate) const HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        Box::pin(async move {
            // An operator who reads the warning may restart the server at once.
            context.save_clock_leap().await?;
            Ok(Vec::from_iter(clock_alert(context.update_expiry_clock(|_, _| {}))))
        })
    },
};

fn clock_alert(clock: Option<ExpiryClock>) -> Option<HealthAlert> {
    let Some(wall) = wall_clock() else {
        return Some(
            AlertSubject::Job.warning("The server's clock is not set. Set it, for example with NTP."),
        );
    };
    let clock = clock?;
    let [from, to] = [clock.time(), wall].map(JobContext::timestamp);
    let alert = |text: String| AlertSubject::Job.warning(text).with_command(CONFIRM_COMMAND);
    if clock.verdict() == ClockVerdict::Leapt {
        return Some(alert(format!(
            "The clock has leapt from {from} to {to}, so the expiry of files, messages and deleted accounts waits. \
             {ADVICE}"
        )));
    }
    let has_gone_back = clock.time().saturating_sub(wall) > CLOCK_LEAP_MAX.as_millis() as u64;
    has_gone_back.then(|| alert(format!("The clock has gone back from {from} to {to}. {ADVICE}")))
}

/// Who else uses the store, which decides how often the record is read and written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoreSharing {
    /// Other members change the record.
    #[default]
    Cluster,
    /// Only this server does.
    SingleServer,
    /// Only this server does, and the database may sleep while the server is idle.
    Sleeping,
}

/// The state of a member's time for expiry.
#[derive(Default)]
pub struct ExpiryTimeKeeper {
    sharing: StoreSharing,
    /// The clock, and when it was last advanced. `None` until a time is known.
    state: Mutex<Option<(ExpiryClock, Instant)>>,
    /// Held from choosing a record until it is stored, so that an older one cannot replace it.
    writing: tokio::sync::Mutex<()>,
}

impl ExpiryTimeKeeper {
    /// A keeper that knows no time yet.
    pub fn new(sharing: StoreSharing) -> Self {
        Self { sharing, ..Self::default() }
    }
}

fn wall_clock() -> Option<u64> {
    stentor_files::system_time().map(|time| time.as_millis() as u64)
}

fn log_verdict(clock: &ExpiryClock) {
    let expected = JobContext::timestamp(clock.time());
    match clock.verdict() {
        ClockVerdict::Plausible => tracing::info!("expiry follows the clock again"),
        ClockVerdict::Leapt => {
            tracing::warn!(
                expected,
                "the clock has leapt forward, so expiry waits. {ADVICE} Use `{CONFIRM_COMMAND}`"
            )
        }
        ClockVerdict::Behind => tracing::warn!(expected, "the clock has gone back; check that it is right"),
    }
}

impl JobContext {
    /// Reads the stored time for expiry. Nothing expires before this has succeeded once. The jobs retry it.
    pub async fn read_expiry_time(&self) {
        let Ok(stored) = self.registry_record(EXPIRY_TIME_RECORD).await else { return };
        {
            let mut state = self.expiry_time_keeper.state.lock();
            if state.is_none() {
                *state = ExpiryClock::start(stored, wall_clock()).map(|clock| (clock, Instant::now()));
            }
        }
        self.update_expiry_clock(|clock, wall| clock.on_stored(stored, wall));
    }

    /// Makes expiry follow this member's clock, at all members whose clocks agree with it.
    ///
    /// # Errors
    /// The clock was never set, or the store did not respond.
    pub async fn confirm_clock(&self) -> ControlResult<()> {
        let wall = wall_clock()
            .ok_or_else(|| ControlError::refused("the server's clock is not set; set it first"))?;
        let _writing = self.expiry_time_keeper.writing.lock().await;
        let record = ExpiryTimeRecord::confirmed(wall, self.update_expiry_clock(|_, _| {}));
        self.store_expiry_time(record).await?;
        self.update_expiry_clock(|clock, _| clock.confirm(wall));
        Ok(())
    }

    /// For how long only this release has used the store. Downtime counts only if the clock was confirmed after it.
    pub fn sole_release_age(&self) -> Duration {
        Duration::from_millis(self.update_expiry_clock(|_, _| {}).map_or(0, |clock| clock.sole_release_age()))
    }

    /// Counts [`Self::sole_release_age`] from now on, because an earlier release is running.
    pub fn reset_sole_release_age(&self) {
        self.update_expiry_clock(|clock, wall| clock.delay_sole_since(u64::MAX, wall));
    }

    /// Stores a leap of the clock, or its correction. Otherwise the next start would take a leap for downtime.
    ///
    /// # Errors
    /// The store did not respond.
    pub async fn save_clock_leap(&self) -> ControlResult<()> {
        let has_leapt = self.update_expiry_clock(|_, _| {}).is_some_and(|clock| clock.has_leapt());
        if has_leapt { self.save_expiry_time().await } else { Ok(()) }
    }

    /// Advances the time for expiry, and keeps its record current. A failing store has an alert of its own.
    pub(crate) async fn keep_expiry_time(&self) {
        let sharing = self.expiry_time_keeper.sharing;
        let mut stored_at = None::<Instant>;
        loop {
            let clock = self.update_expiry_clock(|_, _| {});
            let is_asleep = sharing == StoreSharing::Sleeping
                && stored_at.is_some_and(|at| at.elapsed() < EXPIRY_TIME_SLEEP)
                && clock.is_some_and(|clock| clock.verdict() == ClockVerdict::Plausible);
            let is_outdated = !is_asleep && clock.is_some_and(|clock| clock.record_to_store().is_some());
            let may_change = sharing == StoreSharing::Cluster || clock.is_none() || is_outdated;
            // The record stays outdated after a failure, so the next round writes it.
            if is_outdated && self.save_expiry_time().await.is_ok() {
                stored_at = Some(Instant::now());
            }
            tokio::time::sleep(EXPIRY_TIME_INTERVAL).await;
            if may_change {
                self.read_expiry_time().await;
            }
        }
    }

    /// Writes the record, if it is outdated.
    async fn save_expiry_time(&self) -> ControlResult<()> {
        let _writing = self.expiry_time_keeper.writing.lock().await;
        let clock = self.update_expiry_clock(|_, _| {});
        let Some(record) = clock.and_then(|clock| clock.record_to_store()) else { return Ok(()) };
        self.store_expiry_time(record).await?;
        self.update_expiry_clock(|clock, wall| clock.on_stored(Some(record), wall));
        Ok(())
    }

    async fn store_expiry_time(&self, record: ExpiryTimeRecord) -> ControlResult<()> {
        let write = (EXPIRY_TIME_RECORD.to_owned(), Some(serde_json::json!(record).to_string()));
        self.update_registry(RegistryRequest::Write(vec![write])).await.map(drop)
    }

    /// Advances the clock to this moment, applies `change`, and puts the result into effect. Returns a copy.
    fn update_expiry_clock(&self, change: impl FnOnce(&mut ExpiryClock, Option<u64>)) -> Option<ExpiryClock> {
        let mut state = self.expiry_time_keeper.state.lock();
        let (clock, advanced_at) = state.as_mut()?;
        let before = clock.verdict();
        let wall = wall_clock();
        let elapsed = advanced_at.elapsed().as_millis() as u64;
        *advanced_at += Duration::from_millis(elapsed);
        clock.advance(elapsed, wall);
        change(clock, wall);
        self.hosts().limit_expiry_time(clock.time().saturating_add(EXPIRY_TIME_LEAD.as_millis() as u64));
        stentor_files::estimate_time(Duration::from_millis(clock.time()));
        if clock.verdict() != before {
            log_verdict(clock);
        }
        Some(*clock)
    }
}
