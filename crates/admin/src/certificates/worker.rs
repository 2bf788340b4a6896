//! The background work for certificates. Every member follows the keystore. The one that owns the keystore's slot also
//! orders certificates, one at a time, and encrypts keys with a new secret.
//!
//! That member looks at all domains when it takes charge, and after a reload. Then it looks only at those that change.

use std::sync::Arc;
use std::time::Duration;

use stentor_engine::FormatLevel;
use stentor_entities::{DomainRecord, State, keystore};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::Keystore;
use super::limits::{KEYSTORE_PAGE, KEYSTORE_POLL, ORDER_CHECK};
use super::orders::Attempt;
use super::record::now;
use super::schedule::Schedule;
use crate::ControlError;
use crate::limits::DOMAIN_WORK_PAUSE;

/// The member in charge.
struct Worker<'a> {
    keystore: &'a Keystore,
    changed: Receiver<Option<Box<str>>>,
    /// `None` if all domains have to be looked at.
    schedule: Option<Schedule>,
    /// When it looks for keys with an old secret.
    encrypts_at: Instant,
}

impl Keystore {
    /// Runs until the future is dropped. `domains` has the changes of the stored domains.
    pub async fn run(self: Arc<Self>, domains: Receiver<DomainRecord>) {
        tokio::join!(self.follow(domains), self.work());
    }

    /// Without a secret, a member can use no stored certificate, and has nothing to do.
    fn has_secret(&self) -> bool {
        self.settings().secrets.ids().next().is_some()
    }

    async fn follow(&self, mut domains: Receiver<DomainRecord>) {
        let mut due = Instant::now();
        loop {
            let domain = tokio::select! {
                domain = domains.recv() => domain,
                () = sleep_until(due) => {
                    due = Instant::now() + KEYSTORE_POLL;
                    if self.has_secret() && let Err(error) = self.catch_up().await {
                        tracing::warn!(%error, "could not read the stored certificates");
                    }
                    continue;
                }
            };
            // The removal of a domain deletes its certificate.
            if domain.as_ref().map_or(true, |domain| domain.state == State::Removed) {
                due = Instant::now();
            }
            let _ = match domain {
                Ok(domain) => self.changed.send(Some(domain.domain.into())),
                Err(RecvError::Lagged(_)) => self.changed.send(None),
                Err(RecvError::Closed) => return,
            };
        }
    }

    async fn work(&self) {
        let level = self.administration.level().require(FormatLevel::V2, "ordering certificates");
        if let Some(error) = level.err().filter(|_| self.settings().config.acme.directory.is_some()) {
            tracing::warn!(%error, "no certificates are ordered yet");
        }
        self.administration.reached_level(FormatLevel::V2).await;
        let mut changed = self.changed.subscribe();
        loop {
            if !self.has_secret() {
                let _ = changed.recv().await;
            } else if self.is_in_charge().await {
                let changed = self.changed.subscribe();
                Worker { keystore: self, changed, schedule: None, encrypts_at: Instant::now() }.run().await;
            } else {
                sleep(ORDER_CHECK).await;
            }
        }
    }

    async fn is_in_charge(&self) -> bool {
        self.has_secret() && self.administration.is_in_charge_of(keystore::ADDRESS).await
    }

    /// Resolves when this member is no longer in charge.
    async fn relieved(&self) {
        while self.is_in_charge().await {
            sleep(ORDER_CHECK).await;
        }
    }
}

impl Worker<'_> {
    /// Works as long as the member is in charge.
    async fn run(&mut self) {
        let mut has_failed = false;
        while self.keystore.is_in_charge().await {
            let round = self.round().await;
            if let Some(error) = round.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(%error, "could not look after the stored certificates; trying again");
            }
            has_failed = round.is_err();
            sleep(round.unwrap_or(DOMAIN_WORK_PAUSE)).await;
        }
    }

    /// Does the next piece of work. Returns the pause after it.
    async fn round(&mut self) -> Result<Duration, ControlError> {
        self.take_changes();
        let (keystore, settings) = (self.keystore, self.keystore.settings());
        let config = &settings.config.acme;
        if self.schedule.is_none() {
            keystore.catch_up().await?;
            self.schedule = Some(self.look_at_all().await);
        }
        if Instant::now() >= self.encrypts_at {
            self.encrypts_at = Instant::now() + KEYSTORE_POLL;
            keystore.encrypt_again().await?;
        }
        let Some(schedule) = self.schedule.as_mut().filter(|_| keystore.free_at() <= now()) else {
            return Ok(ORDER_CHECK);
        };
        let Some(domain) = schedule.take_due(now()) else { return Ok(ORDER_CHECK) };
        let need =
            keystore.needs(&domain).into_iter().filter(|(_, at)| *at <= now()).map(|(need, _)| need).min();
        let mut result = Ok(());
        if let Some((need, attempt)) = need.zip(Attempt::new(keystore, config, &domain)) {
            result = attempt.run(need, keystore.relieved()).await;
        }
        schedule.add(&domain, keystore.needs(&domain));
        result.map(|()| Duration::ZERO)
    }

    fn take_changes(&mut self) {
        loop {
            match (self.changed.try_recv(), &mut self.schedule) {
                (Ok(Some(name)), Some(schedule)) => schedule.add(&name, self.keystore.needs(&name)),
                (Ok(Some(_)), None) => {}
                (Ok(None) | Err(TryRecvError::Lagged(_)), _) => {
                    (self.schedule, self.encrypts_at) = (None, Instant::now())
                }
                (Err(_), _) => return,
            }
        }
    }

    async fn look_at_all(&self) -> Schedule {
        let (hosts, settings) = (self.keystore.administration.hosts(), self.keystore.settings());
        let has_orders = settings.config.profiles.iter().any(|profile| profile.settings.acme);
        let listed: Vec<_> = hosts.domains.listed().map(|served| Arc::clone(&served.host.domain)).collect();
        let stored = hosts.domains.stored_after("").take_while(|_| has_orders);
        let domains: Vec<_> = listed.into_iter().chain(stored.map(|host| Arc::clone(&host.domain))).collect();
        let mut schedule = Schedule::default();
        for portion in domains.chunks(KEYSTORE_PAGE as usize) {
            portion.iter().for_each(|domain| schedule.add(domain, self.keystore.needs(domain)));
            // This thread also accepts connections.
            yield_now().await;
        }
        schedule
    }
}
