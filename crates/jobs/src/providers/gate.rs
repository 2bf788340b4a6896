//! One provider, with the limits on the number and the time of its calls. So one that hangs holds up no other.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

use stentor_logins::{Ldap, Login, LoginSettings, Person, Provider, Refusal, Standing, Steps, Unavailable};
use stentor_runtime::Rarely;
use tokio::sync::Semaphore;

use crate::limits::PROVIDER_QUESTIONS_MAX;

/// A provider behind its limits.
pub struct Gate {
    /// The provider, for questions that need no limit.
    pub provider: Provider,
    pub(super) recheck: Duration,
    pub(super) calls_max: usize,
    timeout: Duration,
    /// A permit for each call under way.
    calls: Semaphore,
    /// A permit for each of those, and for each that waits.
    questions: Semaphore,
    outages: Mutex<Rarely>,
    /// Why the last call got no answer, if it got none.
    failure: Mutex<Option<String>>,
}

impl Gate {
    pub(super) fn new(provider: Provider, settings: &LoginSettings) -> Self {
        let calls_max = match provider {
            // A token is checked here. Those that wait for a new key share one call, and must not hold up the others.
            Provider::Jwt(_) => PROVIDER_QUESTIONS_MAX,
            _ => settings.calls_max as usize,
        };
        Self {
            provider,
            recheck: Duration::from_secs(settings.recheck_seconds),
            calls_max,
            timeout: settings.timeout(),
            calls: Semaphore::new(calls_max),
            questions: Semaphore::new(PROVIDER_QUESTIONS_MAX),
            outages: Mutex::default(),
            failure: Mutex::default(),
        }
    }

    /// The provider, if it is a directory.
    pub fn ldap(&self) -> Option<&Ldap> {
        match &self.provider {
            Provider::Ldap(ldap) => Some(ldap),
            _ => None,
        }
    }

    pub(super) fn under_way(&self) -> usize {
        PROVIDER_QUESTIONS_MAX - self.questions.available_permits()
    }

    pub(crate) async fn verify(&self, login: Login<'_>, steps: &mut Steps) -> Result<Person, Refusal> {
        // A directory can take a name without a password as an anonymous login, and say yes.
        if login.secret.is_empty() {
            return Err(Refusal::Denied("the password is empty".to_owned()));
        }
        let verdict =
            self.bounded(self.provider.verify(login, steps)).await.unwrap_or_else(|why| Err(why.into()));
        self.note(if let Err(Refusal::Unavailable(why)) = &verdict { Some(why) } else { None });
        verdict
    }

    /// Asks whether a person is still enabled.
    pub async fn standing(
        &self,
        user: &str,
        domain: &str,
        steps: &mut Steps,
    ) -> Result<Standing, Unavailable> {
        let standing = self.bounded(self.provider.standing(user, domain, steps)).await.unwrap_or_else(Err);
        // A provider that knows no standing was not asked.
        if !matches!(standing, Ok(Standing::Unknown)) {
            self.note(standing.as_ref().err());
        }
        standing
    }

    fn note(&self, failure: Option<&Unavailable>) {
        *self.failure.lock() = failure.map(|why| why.0.clone());
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    async fn bounded<T>(&self, call: impl Future<Output = T>) -> Result<T, Unavailable> {
        let full = |_| Unavailable(format!("{PROVIDER_QUESTIONS_MAX} logins wait for the provider already"));
        let _question = self.questions.try_acquire().map_err(full)?;
        let answer = tokio::time::timeout(self.timeout, async {
            let _call = self.calls.acquire().await;
            call.await
        });
        answer.await.map_err(|_| Unavailable(format!("no answer within {} seconds", self.timeout.as_secs())))
    }

    /// Logs an outage, at most once a minute.
    pub(super) fn report(&self, domain: &str, reason: &str) {
        if let Some(unlogged) = self.outages.lock().happened(Instant::now()) {
            tracing::warn!(domain, reason, unlogged, "could not check a login with its provider");
        }
    }
}
