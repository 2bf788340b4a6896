//! The trait of jobs, and the one loop that runs each of them.

use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_http::UploadAdmin;
use stentor_runtime::RuntimeHandle;
use tokio::time::sleep;

use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};
use crate::{ControlError, ControlResult, JobContext};

/// Reports the jobs whose last round has failed, each in its own words.
pub(crate) const HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        let jobs = context.job_statuses.0.lock();
        let alerts =
            jobs.iter().filter_map(Weak::upgrade).filter_map(|job| job.lock().alert.clone()).collect();
        Box::pin(std::future::ready(Ok(alerts)))
    },
};

/// Work that is done in rounds. Two members can be in charge for a while, so a round must be idempotent.
#[expect(async_fn_in_trait, reason = "jobs run on one thread, so their futures need not be `Send`")]
pub trait Job {
    /// Does the next piece of work. Returns the pause until more is due.
    async fn run_round(&mut self) -> ControlResult<Duration>;

    /// Takes the place of a round at a member that is not in charge.
    async fn run_standby(&mut self) -> ControlResult<Duration> {
        Ok(Duration::MAX)
    }

    /// Logs a failure, and returns the pause after it. `is_first` is false if the round before has failed too.
    fn on_failure(&self, error: &ControlError, is_first: bool) -> Duration;

    /// The alert for a failed round of the job with this name. `None` if its part reports that in another way.
    fn alert(name: &str, error: &ControlError) -> Option<HealthAlert> {
        Some(JobStatus::failure_alert(name, &error.to_string()))
    }

    /// Resolves if the pause has to end early.
    async fn wait_for_wakeup(&mut self) {
        std::future::pending().await
    }
}

/// The state of a background job at one member.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Status")]
pub struct JobStatus {
    /// The job's name.
    pub name: String,
    /// False if another member does the work.
    pub is_in_charge: bool,
    /// When its last round ended (RFC 3339).
    pub ended: Option<String>,
    /// Why that round failed, if it did.
    pub error: Option<String>,
}

impl JobStatus {
    /// The usual alert for a job that has failed.
    pub fn failure_alert(name: &str, error: &str) -> HealthAlert {
        AlertSubject::Job.warning(format!("The job \"{name}\" has failed: {error}. {}", Self::ADVICE))
    }

    /// The next step after a failed round. It holds for every job, because the loop of a job never gives up.
    pub const ADVICE: &str = "The server retries automatically; if the job keeps failing, check the \
        server's log and fix the cause";
}

/// A job's status, with the alert for its last round.
struct JobState {
    status: JobStatus,
    alert: Option<HealthAlert>,
}

/// The statuses of a member's jobs. The loop of each job owns its status.
#[derive(Default)]
pub struct JobStatuses(Mutex<Vec<Weak<Mutex<JobState>>>>);

impl JobStatuses {
    /// The status of each job that runs.
    pub fn all(&self) -> Vec<JobStatus> {
        self.0.lock().iter().filter_map(Weak::upgrade).map(|job| job.lock().status.clone()).collect()
    }
}

impl JobContext {
    /// Runs all jobs, until the future is dropped. `upload_admin` are the uploads, if there are any.
    pub async fn run_jobs(self, upload_admin: Option<UploadAdmin>) {
        tokio::join!(
            self.keep_expiry_time(),
            self.run_certificate_jobs(),
            self.run_domain_worker(),
            self.send_webhooks(),
            self.run_block_list_fetcher(),
            self.recheck_logins(),
            self.empty_trash(),
            self.expire_messages(),
            self.clean_uploads(upload_admin),
        );
    }

    /// Runs one job. The member that owns the address is in charge. Without an address, each member does its own part.
    pub async fn run_job<J: Job>(&self, name: &str, address: Option<&str>, mut job: J) {
        let status = JobStatus { name: name.to_owned(), ..JobStatus::default() };
        let state = Arc::new(Mutex::new(JobState { status, alert: None }));
        self.job_statuses.0.lock().retain(|state| state.strong_count() > 0);
        self.job_statuses.0.lock().push(Arc::downgrade(&state));
        loop {
            let is_in_charge = match address {
                Some(address) => is_in_charge(&self.administration, address).await,
                None => true,
            };
            state.lock().status.is_in_charge = is_in_charge;
            let round = if is_in_charge { job.run_round().await } else { job.run_standby().await };
            let is_first = {
                let mut state = state.lock();
                state.alert = round.as_ref().err().and_then(|error| J::alert(name, error));
                let status = &mut state.status;
                status.ended = Some(Self::timestamp(Self::now()));
                std::mem::replace(&mut status.error, round.as_ref().err().map(ToString::to_string)).is_none()
            };
            let pause = round.unwrap_or_else(|error| job.on_failure(&error, is_first));
            if !pause.is_zero() {
                tokio::select! {
                    () = sleep(pause) => {}
                    () = job.wait_for_wakeup() => {}
                }
            }
        }
    }
}

/// True if this member does the work for an address. A long round checks again between its steps, and a round through
/// several domains checks for each.
pub async fn is_in_charge(runtime_handle: &RuntimeHandle, address: &str) -> bool {
    runtime_handle.is_in_charge_of(address).await
}
