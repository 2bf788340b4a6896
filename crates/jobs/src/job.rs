//! The trait of jobs, and the one loop that runs each of them.

use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_http::Files;
use stentor_runtime::Administration;
use tokio::time::sleep;

use crate::{Answer, Context, ControlError};

/// Work that is done in rounds. Two members can be in charge for a while, so a round must be safe to repeat.
pub(crate) trait Job {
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

/// The statuses of a member's jobs. The loop of each job owns its status.
#[derive(Default)]
pub struct Statuses(Mutex<Vec<Weak<Mutex<Status>>>>);

impl Statuses {
    /// The status of each job that runs.
    pub fn all(&self) -> Vec<Status> {
        self.0.lock().iter().filter_map(Weak::upgrade).map(|status| status.lock().clone()).collect()
    }
}

impl Context {
    /// Runs all jobs, until the future is dropped. `files` are the uploads, if there are any.
    pub async fn run_jobs(self, files: Option<Files>) {
        tokio::join!(
            self.keep_certificates(),
            self.keep_domains(),
            self.send_webhooks(),
            self.follow_block_lists(),
            self.recheck_logins(),
            self.expire_messages(),
            self.clean_uploads(files),
        );
    }

    /// Runs one job. The member that owns the address is in charge. Without an address, each member does its own part.
    pub(crate) async fn run(&self, name: &str, address: Option<&str>, mut job: impl Job) {
        let status = Arc::new(Mutex::new(Status { name: name.to_owned(), ..Status::default() }));
        self.statuses.0.lock().retain(|status| status.strong_count() > 0);
        self.statuses.0.lock().push(Arc::downgrade(&status));
        loop {
            let is_in_charge = match address {
                Some(address) => is_in_charge(&self.administration, address).await,
                None => true,
            };
            status.lock().is_in_charge = is_in_charge;
            let round = if is_in_charge { job.round().await } else { job.stand_by().await };
            let is_first = {
                let mut status = status.lock();
                status.ended = Some(Self::timestamp(Self::now()));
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
