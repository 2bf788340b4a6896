//! The `login` and `idle` commands: repeated logins, and clients that are available and silent.

use std::time::{Duration, Instant};

use crate::link::{ClientError, ClientLink};
use crate::mesh::ContactMesh;
use crate::run::{ClientGroup, LoadRun, stay_connected};
use crate::stats::RunStats;

/// One client that logs in and out, again and again. The clients take the accounts in turn.
pub(crate) struct LoginWorker {
    pub(crate) first: u32,
    /// The number of accounts. At least 1.
    pub(crate) accounts: u64,
    pub(crate) number: u64,
    pub(crate) workers: u64,
    /// The time between two logins of this client. `None`: as fast as possible.
    pub(crate) interval: Option<Duration>,
    pub(crate) no_links: Vec<ClientLink>,
}

impl LoginWorker {
    /// The account for this client's login number `round`.
    fn account(&self, round: u64) -> u32 {
        let index = (self.number + round * self.workers) % self.accounts;
        self.first.saturating_add(u32::try_from(index).unwrap_or(u32::MAX))
    }
}

impl ClientGroup for LoginWorker {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        // The first login derives the keys from the password. Later logins find them in the cache.
        run.log_in(self.account(0), None).await?.close().await;
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let part = self.number as f64 / self.workers as f64;
        let mut due = start + self.interval.map_or(Duration::ZERO, |interval| interval.mul_f64(part));
        for round in 1..=run.share(self.number, self.workers) {
            let mut began = Instant::now();
            if let Some(interval) = self.interval {
                // The latency is measured from the moment when the login was due. Otherwise a slow server would delay
                // later logins and look faster than it is.
                began = due;
                tokio::time::sleep_until(due.into()).await;
                due += interval;
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                break;
            }
            RunStats::add(&run.stats.sent, 1);
            match run.log_in(self.account(round), None).await {
                Ok(mut link) => {
                    run.stats.latency(began.elapsed());
                    RunStats::add(&run.stats.received, 1);
                    let _ = tokio::time::timeout(Duration::from_secs(5), link.close()).await;
                }
                Err(error) => run.stats.record_error(&error),
            }
        }
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.no_links
    }
}

/// A mesh of clients that are available and silent.
pub(crate) struct IdleClients(pub(crate) ContactMesh);

impl ClientGroup for IdleClients {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        self.0.log_in(run).await
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        stay_connected(&mut self.0.links, run).await;
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.0.links
    }
}
