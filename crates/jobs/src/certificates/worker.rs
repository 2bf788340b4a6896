//! The background work for certificates. Every member follows the keystore. The one that owns the keystore's slot also
//! orders certificates, one at a time, and encrypts keys with a new secret.
//!
//! That member looks at all domains when it takes charge, and after a reload. Then it looks only at those that change.

use std::sync::Arc;
use std::time::Duration;

use stentor_entity_core::{DomainRecord, DomainState, keystore};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::Keystore;
use super::limits::{KEYSTORE_PAGE_SIZE, KEYSTORE_POLL_INTERVAL, ORDER_CHECK_INTERVAL};
use super::orders::OrderAttempt;
use super::record::now;
use super::schedule::OrderSchedule;
use crate::job::{Job, is_in_charge};
use crate::limits::DOMAIN_WORK_DELAY;
use crate::{ControlError, ControlResult, JobContext};

/// The job of the member in charge.
struct CertificateWorker<'a> {
    keystore: &'a Keystore,
    changed: Receiver<Option<Box<str>>>,
    /// `None` if all domains have to be looked at.
    schedule: Option<OrderSchedule>,
    /// When it looks for keys with an old secret.
    reencrypt_at: Instant,
}

/// The job of every member: it reads the keystore's changes, and passes changes of domains on to the
/// [`CertificateWorker`].
struct KeystoreFollower<'a> {
    keystore: &'a Keystore,
    domains: Receiver<DomainRecord>,
}

impl JobContext {
    pub(crate) async fn run_certificate_jobs(&self) {
        let keystore = &*self.keystore;
        let domains = self.catalog_sync.applied.subscribe();
        let order = async {
            let changed = keystore.changed.subscribe();
            let reencrypt_at = Instant::now();
            let worker = CertificateWorker { keystore, changed, schedule: None, reencrypt_at };
            self.run_job("certificates", Some(keystore::ADDRESS), worker).await;
        };
        tokio::join!(self.run_job("keystore", None, KeystoreFollower { keystore, domains }), order);
    }
}

impl Keystore {
    /// Without a secret, a member can use no stored certificate, and has nothing to do.
    fn has_secret(&self) -> bool {
        self.settings().secrets.ids().next().is_some()
    }

    /// Resolves when this member is no longer in charge.
    async fn wait_until_not_in_charge(&self) {
        while self.has_secret() && is_in_charge(&self.administration, keystore::ADDRESS).await {
            sleep(ORDER_CHECK_INTERVAL).await;
        }
    }
}

impl Job for KeystoreFollower<'_> {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        if self.keystore.has_secret() {
            self.keystore.catch_up().await?;
        }
        Ok(KEYSTORE_POLL_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::warn!(%error, "could not read the stored certificates; retrying");
        KEYSTORE_POLL_INTERVAL
    }

    /// The removal of a domain deletes its certificate. The channel stays open as long as the jobs run.
    async fn wait_for_wakeup(&mut self) {
        loop {
            let domain = self.domains.recv().await.ok();
            let _ = self.keystore.changed.send(domain.as_ref().map(|record| record.domain.as_str().into()));
            if domain.is_none_or(|domain| domain.state == DomainState::Removed) {
                return;
            }
        }
    }
}

impl Job for CertificateWorker<'_> {
    async fn run_standby(&mut self) -> ControlResult<Duration> {
        self.schedule = None;
        self.reencrypt_at = Instant::now();
        if self.keystore.has_secret() {
            return Ok(ORDER_CHECK_INTERVAL);
        }
        let _ = self.changed.recv().await;
        Ok(Duration::ZERO)
    }

    fn on_failure(&self, error: &ControlError, is_first: bool) -> Duration {
        if is_first {
            tracing::warn!(%error, "could not maintain the stored certificates; retrying");
        }
        DOMAIN_WORK_DELAY
    }

    async fn run_round(&mut self) -> ControlResult<Duration> {
        if !self.keystore.has_secret() {
            return self.run_standby().await;
        }
        self.take_changes();
        let keystore = self.keystore;
        let settings = self.keystore.settings();
        let config = &settings.config.acme;
        if self.schedule.is_none() {
            keystore.catch_up().await?;
            self.schedule = Some(self.scan_all_domains().await);
        }
        if Instant::now() >= self.reencrypt_at {
            self.reencrypt_at = Instant::now() + KEYSTORE_POLL_INTERVAL;
            keystore.reencrypt_keys().await?;
        }
        if keystore.next_order_time() > now() {
            return Ok(ORDER_CHECK_INTERVAL);
        }
        let Some(schedule) = self.schedule.as_mut() else {
            return Ok(ORDER_CHECK_INTERVAL);
        };
        let Some(domain) = schedule.take_due(now()) else { return Ok(ORDER_CHECK_INTERVAL) };
        let need = keystore
            .due_orders(&domain)
            .into_iter()
            .filter(|(_, at)| *at <= now())
            .map(|(need, _)| need)
            .min();
        let mut result = Ok(());
        if let Some((need, attempt)) = need.zip(OrderAttempt::new(keystore, config, &domain)) {
            result = attempt.run(need, keystore.wait_until_not_in_charge()).await;
        }
        schedule.add(&domain, keystore.due_orders(&domain));
        result.map(|()| Duration::ZERO)
    }
}

impl CertificateWorker<'_> {
    fn take_changes(&mut self) {
        loop {
            match (self.changed.try_recv(), &mut self.schedule) {
                (Ok(Some(name)), Some(schedule)) => schedule.add(&name, self.keystore.due_orders(&name)),
                (Ok(Some(_)), None) => {}
                (Ok(None) | Err(TryRecvError::Lagged(_)), _) => {
                    self.schedule = None;
                    self.reencrypt_at = Instant::now();
                }
                (Err(_), _) => return,
            }
        }
    }

    async fn scan_all_domains(&self) -> OrderSchedule {
        let hosts = self.keystore.administration.hosts();
        let settings = self.keystore.settings();
        let has_orders = settings.config.profiles.iter().any(|profile| profile.settings.acme);
        let mut domains: Vec<_> =
            hosts.domains.configured().map(|served| Arc::clone(&served.host.domain)).collect();
        if has_orders {
            domains.extend(hosts.domains.stored_after("").map(|host| Arc::clone(&host.domain)));
        }
        let mut schedule = OrderSchedule::default();
        for batch in domains.chunks(KEYSTORE_PAGE_SIZE as usize) {
            for domain in batch.iter() {
                schedule.add(domain, self.keystore.due_orders(domain));
            }
            // This thread also accepts connections.
            yield_now().await;
        }
        schedule
    }
}
