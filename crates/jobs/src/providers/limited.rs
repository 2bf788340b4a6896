//! A login provider with a concurrency limit and a timeout, so that a hanging provider does not block the others.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

use stentor_logins::{
    LdapProvider, LoginCredentials, LoginProvider, LoginSettings, LoginTrace, ProviderIdentity,
    ProviderLoginError, ProviderUnavailableError, ProviderUserStatus,
};
use stentor_runtime::LogThrottle;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::ldap::NewcomerListing;
use crate::limits::PROVIDER_REQUESTS_MAX;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_jobs::providers::gate";

/// A provider behind its limits.
pub struct LimitedProvider {
    /// The inner provider, for calls that need no limit.
    pub provider: LoginProvider,
    pub(super) recheck_interval: Duration,
    pub(super) calls_max: usize,
    timeout: Duration,
    /// One permit for each call in flight.
    call_permits: Semaphore,
    /// One permit for each call that is in flight or queued.
    queue_permits: Semaphore,
    outage_log: Mutex<LogThrottle>,
    /// The reason why the last call got no response. `None` if it got one.
    last_failure: Mutex<Option<String>>,
    /// It is locked during a listing, so that first logins cause only one at a time.
    pub(super) newcomer_listing: tokio::sync::Mutex<Option<NewcomerListing>>,
}

impl LimitedProvider {
    pub(super) fn new(provider: LoginProvider, settings: &LoginSettings) -> Self {
        let calls_max = match provider {
            // Tokens are verified locally. Logins that wait for a new key share one call, and must not block others.
            LoginProvider::Jwt(_) => PROVIDER_REQUESTS_MAX,
            _ => settings.calls_max as usize,
        };
        Self {
            provider,
            recheck_interval: Duration::from_secs(settings.recheck_seconds),
            calls_max,
            timeout: settings.timeout(),
            call_permits: Semaphore::new(calls_max),
            queue_permits: Semaphore::new(PROVIDER_REQUESTS_MAX),
            outage_log: Mutex::default(),
            last_failure: Mutex::default(),
            newcomer_listing: tokio::sync::Mutex::default(),
        }
    }

    /// The provider, if it is a directory.
    pub fn ldap(&self) -> Option<&LdapProvider> {
        match &self.provider {
            LoginProvider::Ldap(ldap) => Some(ldap),
            _ => None,
        }
    }

    pub(super) fn in_flight(&self) -> usize {
        PROVIDER_REQUESTS_MAX - self.queue_permits.available_permits()
    }

    pub(crate) async fn verify(
        &self,
        login: LoginCredentials<'_>,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderIdentity, ProviderLoginError> {
        // A directory may accept a name without a password as an anonymous bind.
        if login.secret.is_empty() {
            return Err(ProviderLoginError::Denied("the password is empty".to_owned()));
        }
        let verdict = self
            .with_limits(self.provider.verify(login, login_trace))
            .await
            .unwrap_or_else(|why| Err(why.into()));
        self.record_result(if let Err(ProviderLoginError::Unavailable(why)) = &verdict {
            Some(why)
        } else {
            None
        });
        verdict
    }

    /// Queries whether a user is still enabled.
    pub async fn account_status(
        &self,
        user: &str,
        domain: &str,
        login_trace: &mut LoginTrace,
    ) -> Result<ProviderUserStatus, ProviderUnavailableError> {
        let status =
            self.with_limits(self.provider.user_status(user, domain, login_trace)).await.unwrap_or_else(Err);
        // `Unknown` means that the provider cannot report a status, and was not called.
        if !matches!(status, Ok(ProviderUserStatus::Unknown)) {
            self.record_result(status.as_ref().err());
        }
        status
    }

    fn record_result(&self, last_failure: Option<&ProviderUnavailableError>) {
        *self.last_failure.lock() = last_failure.map(|why| why.0.clone());
    }

    pub(super) fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().clone()
    }

    /// Takes a place among the calls that are in flight or queued.
    pub(super) fn enter_queue(&self) -> Result<SemaphorePermit<'_>, ProviderUnavailableError> {
        self.queue_permits.try_acquire().map_err(|_| {
            ProviderUnavailableError(format!(
                "{PROVIDER_REQUESTS_MAX} logins are already waiting for the provider"
            ))
        })
    }

    async fn with_limits<T>(&self, call: impl Future<Output = T>) -> Result<T, ProviderUnavailableError> {
        let _queue_permit = self.enter_queue()?;
        let response = tokio::time::timeout(self.timeout, async {
            let _call = self.call_permits.acquire().await;
            call.await
        });
        response.await.map_err(|_| {
            ProviderUnavailableError(format!("no response within {} seconds", self.timeout.as_secs()))
        })
    }

    /// Logs an outage, at most once a minute.
    pub(super) fn log_outage(&self, domain: &str, reason: &str) {
        if let Some(unlogged) = self.outage_log.lock().check(Instant::now()) {
            tracing::warn!(
                target: LOG_TARGET, domain, reason, unlogged,
                "could not check a login with its provider; run `stentor check login` to find the failing \
                 step"
            );
        }
    }
}
