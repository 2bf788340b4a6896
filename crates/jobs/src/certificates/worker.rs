//! The background work for certificates. Every member follows the keystore. The one that owns the keystore's slot also
//! orders certificates, one at a time, and encrypts keys with a new secret.
//!
//! That member looks at all domains when it takes charge, and after a reload. Then it looks only at those that change.

use std::sync::Arc;
use std::time::Duration;

use stentor_engine::FormatLevel;
use stentor_entities::{DomainRecord, State, keystore};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::Keystore;
use super::limits::{KEYSTORE_PAGE, KEYSTORE_POLL, ORDER_CHECK};
use super::orders::Attempt;
use super::record::now;
use super::schedule::Schedule;
use crate::job::{Job, is_in_charge};
use crate::limits::DOMAIN_WORK_PAUSE;
use crate::{Answer, Context, ControlError};

/// The job of the member in charge.
struct Worker<'a> {
    keystore: &'a Keystore,
    changed: Receiver<Option<Box<str>>>,
    /// `None` if all domains have to be looked at.
    schedule: Option<Schedule>,
    /// When it looks for keys with an old secret.
    encrypts_at: Instant,
}

/// The job of every member: it reads the keystore's changes, and passes those of domains on to the [`Worker`].
struct Follower<'a> {
    keystore: &'a Keystore,
    domains: Receiver<DomainRecord>,
}

impl Context {
    pub(crate) async fn keep_certificates(&self) {
        let (keystore, domains) = (&*self.keystore, self.keeper.applied.subscribe());
        let level = self.administration.level().require(FormatLevel::V2, "ordering certificates");
        if let Some(error) = level.err().filter(|_| keystore.settings().config.acme.directory.is_some()) {
            tracing::warn!(%error, "no certificates are ordered yet");
        }
        let order = async {
            self.administration.reached_level(FormatLevel::V2).await;
            let (changed, encrypts_at) = (keystore.changed.subscribe(), Instant::now());
            let worker = Worker { keystore, changed, schedule: None, encrypts_at };
            self.run("certificates", Some(keystore::ADDRESS), worker).await;
        };
        tokio::join!(self.run("keystore", None, Follower { keystore, domains }), order);
    }
}

impl Keystore {
    /// Without a secret, a member can use no stored certificate, and has nothing to do.
    fn has_secret(&self) -> bool {
        self.settings().secrets.ids().next().is_some()
    }

    /// Resolves when this member is no longer in charge.
    async fn relieved(&self) {
        while self.has_secret() && is_in_charge(&self.administration, keystore::ADDRESS).await {
            sleep(ORDER_CHECK).await;
        }
    }
}

impl Job for Follower<'_> {
    async fn round(&mut self) -> Answer<Duration> {
        if self.keystore.has_secret() {
            self.keystore.catch_up().await?;
        }
        Ok(KEYSTORE_POLL)
    }

    fn failed(&self, error: &ControlError, _: bool) -> Duration {
        tracing::warn!(%error, "could not read the stored certificates");
        KEYSTORE_POLL
    }

    /// The removal of a domain deletes its certificate. The channel stays open as long as the jobs run.
    async fn woken(&mut self) {
        loop {
            let domain = self.domains.recv().await.ok();
            let _ = self.keystore.changed.send(domain.as_ref().map(|it| it.domain.as_str().into()));
            if domain.is_none_or(|domain| domain.state == State::Removed) {
                return;
            }
        }
    }
}

impl Job for Worker<'_> {
    async fn stand_by(&mut self) -> Answer<Duration> {
        (self.schedule, self.encrypts_at) = (None, Instant::now());
        if self.keystore.has_secret() {
            return Ok(ORDER_CHECK);
        }
        let _ = self.changed.recv().await;
        Ok(Duration::ZERO)
    }

    fn failed(&self, error: &ControlError, is_first: bool) -> Duration {
        if is_first {
            tracing::warn!(%error, "could not look after the stored certificates; trying again");
        }
        DOMAIN_WORK_PAUSE
    }

    async fn round(&mut self) -> Answer<Duration> {
        if !self.keystore.has_secret() {
            return self.stand_by().await;
        }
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
}

impl Worker<'_> {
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
