//! The trait of jobs, and the one loop that runs each of them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_http::Files;
use stentor_runtime::Administration;
use tokio::time::sleep;

use crate::certificates::Keystore;
use crate::domains::Keeper;
use crate::providers::Providers;
use crate::webhooks::Webhooks;
use crate::{Access, Answer, ControlError, retention, uploads};

/// Work that is done in rounds. Two members can be in charge for a while, so a round must be safe to repeat.
pub(crate) trait Job {
    /// Its name for operators.
    fn name(&self) -> String;

    /// The address whose owner is in charge. Without one, each member does its own part.
    fn address(&self) -> Option<&str> {
        None
    }

    /// Does the next piece of work. Returns the pause until more is due.
    async fn round(&mut self) -> Answer<Duration>;

    /// Takes the place of a round at a member that is not in charge.
    async fn stand_by(&mut self) -> Answer<Duration> {
        Ok(Duration::MAX)
    }

    /// Logs a failure, and returns the pause after it. `is_first` is false if the round before has failed too.
    fn failed(&self, error: &ControlError, is_first: bool) -> Duration;

    /// Resolves if the pause has to end early.
    async fn woken(&mut self) {
        std::future::pending().await
    }
}

/// The state of a background job at one member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    /// The job's name.
    pub name: String,
    /// False if another member does the work.
    pub is_in_charge: bool,
    /// When its last round ended (RFC 3339).
    pub ended: Option<String>,
    /// Why that round failed, if it did.
    pub error: Option<String>,
}

/// The jobs of this member.
pub struct Jobs {
    pub(crate) administration: Administration,
    /// The loop of each job owns its status.
    statuses: Mutex<Vec<Weak<Mutex<Status>>>>,
}

impl Jobs {
    /// Nothing is done before [`Self::run_all`].
    pub fn new(administration: Administration) -> Arc<Self> {
        Arc::new(Self { administration, statuses: Mutex::default() })
    }

    /// Runs all jobs, until the future is dropped.
    pub async fn run_all(
        self: Arc<Self>,
        keeper: Arc<Keeper>,
        keystore: Arc<Keystore>,
        webhooks: Arc<Webhooks>,
        providers: Arc<Providers>,
        files: Option<Files>,
    ) {
        tokio::join!(
            keystore.run(&self, keeper.applied.subscribe()),
            keeper.run(&self),
            webhooks.run(&self),
            providers.run(&self),
            retention::run(&self),
            uploads::run(&self, files),
        );
    }

    /// The status of each job that runs.
    pub fn statuses(&self) -> Vec<Status> {
        lock(&self.statuses).iter().filter_map(Weak::upgrade).map(|status| lock(&status).clone()).collect()
    }

    /// Runs one job, until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>, mut job: impl Job) {
        let status = Arc::new(Mutex::new(Status { name: job.name(), ..Status::default() }));
        lock(&self.statuses).retain(|status| status.strong_count() > 0);
        lock(&self.statuses).push(Arc::downgrade(&status));
        loop {
            let is_in_charge = match job.address() {
                Some(address) => is_in_charge(&self.administration, address).await,
                None => true,
            };
            lock(&status).is_in_charge = is_in_charge;
            let round = if is_in_charge { job.round().await } else { job.stand_by().await };
            let is_first = {
                let mut status = lock(&status);
                status.ended = Some(Access::timestamp(Access::now()));
                std::mem::replace(&mut status.error, round.as_ref().err().map(ToString::to_string)).is_none()
            };
            let pause = round.unwrap_or_else(|error| job.failed(&error, is_first));
            if !pause.is_zero() {
                tokio::select! {
                    () = sleep(pause) => {}
                    () = job.woken() => {}
                }
            }
        }
    }
}

/// True if this member does the work for an address. A long round asks again between its steps, and a round through
/// several domains asks for each.
pub(crate) async fn is_in_charge(administration: &Administration, address: &str) -> bool {
    administration.is_in_charge_of(address).await
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
