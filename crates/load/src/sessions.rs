//! The `login` and `idle` commands: repeated logins, and clients that are available and silent.

use std::time::{Duration, Instant};

use crate::link::{Link, LinkError};
use crate::mesh::Mesh;
use crate::run::{Group, Run, stay};
use crate::tally::Tally;

/// One client that logs in and out, again and again. The clients take the accounts in turn.
pub(crate) struct Logins {
    pub(crate) first: u32,
    /// The number of accounts. At least 1.
    pub(crate) accounts: u64,
    pub(crate) number: u64,
    pub(crate) workers: u64,
    /// The time between two logins of this client. `None`: as fast as possible.
    pub(crate) interval: Option<Duration>,
    pub(crate) no_links: Vec<Link>,
}

impl Logins {
    /// The account for this client's login number `turn`.
    fn account(&self, turn: u64) -> u32 {
        let place = (self.number + turn * self.workers) % self.accounts;
        self.first.saturating_add(u32::try_from(place).unwrap_or(u32::MAX))
    }
}

impl Group for Logins {
    async fn enter(&mut self, run: &Run) -> Result<(), LinkError> {
        // The first login derives the keys from the password. Later logins find them in the cache.
        run.log_in(self.account(0), None).await?.close().await;
        Ok(())
    }

    async fn work(&mut self, run: &Run) -> Result<(), LinkError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let part = self.number as f64 / self.workers as f64;
        let mut due = start + self.interval.map_or(Duration::ZERO, |interval| interval.mul_f64(part));
        for turn in 1..=run.share(self.number, self.workers) {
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
            Tally::add(&run.tally.sent, 1);
            match run.log_in(self.account(turn), None).await {
                Ok(mut link) => {
                    run.tally.latency(began.elapsed());
                    Tally::add(&run.tally.received, 1);
                    let _ = tokio::time::timeout(Duration::from_secs(5), link.close()).await;
                }
                Err(error) => run.tally.error(&error),
            }
        }
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<Link> {
        &mut self.no_links
    }
}

/// A mesh of clients that are available and silent.
pub(crate) struct Idle(pub(crate) Mesh);

impl Group for Idle {
    async fn enter(&mut self, run: &Run) -> Result<(), LinkError> {
        self.0.enter(run).await
    }

    async fn work(&mut self, run: &Run) -> Result<(), LinkError> {
        stay(&mut self.0.links, run).await;
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<Link> {
        &mut self.0.links
    }
}
