//! External login providers, which check logins in place of the server for each host or profile that names one.
//!
//! `limited.rs` limits the calls to a provider. `login.rs` decides a login, and `accounts.rs` stores the resulting
//! account state. `recheck.rs` finds users that the provider has disabled. `ldap/` synchronizes with a directory.
//! Message delivery never calls this module.

mod accounts;
pub mod ldap;
mod limited;
mod login;
mod recheck;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use stentor_config::Config;
use stentor_entity_core::VirtualHost;
use stentor_http::Metric;
use stentor_logins::{LoginProvider, LoginSettings};
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use crate::health::{AlertSubject, HealthCheck, HealthScope};
use crate::{ControlError, ControlResult, JobContext};
pub use accounts::{AdmissionOutcome, ExternalAccountState};
pub use limited::LimitedProvider;

/// Reports the providers whose last call got no response.
pub(crate) const HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        let alert = |(owner, reason): (String, String)| {
            AlertSubject::Provider.urgent(format!("The login provider of {owner} does not respond: {reason}"))
        };
        Box::pin(std::future::ready(Ok(context.providers.failures().into_iter().map(alert).collect())))
    },
};

/// The active login providers, and counters of their outcomes.
pub struct ProviderRegistry {
    administration: RuntimeHandle,
    table: watch::Sender<Arc<ProviderTable>>,
    /// The number of each [`ProviderOutcome`] since the start.
    counts: [AtomicU64; 5],
    ldap_changes: ldap::LdapSyncCounters,
    /// When the loaded accounts were last listed, and the listed accounts that each provider has not taken yet.
    listing: Mutex<(Instant, HashMap<ProviderScope, Vec<BareJid>>)>,
}

/// The providers of one configuration.
#[derive(Default)]
pub struct ProviderTable(HashMap<ProviderScope, Arc<LimitedProvider>>);

/// The section that names a provider. All domains of a profile share it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProviderScope {
    Host(String),
    Profile(String),
}

#[derive(Clone, Copy)]
enum ProviderOutcome {
    Accepted,
    Denied,
    Unavailable,
    Rechecked,
    RecheckFailed,
}

impl ProviderScope {
    fn from_host(host: &VirtualHost) -> Self {
        host.profile_name()
            .map_or_else(|| Self::Host(host.domain.to_string()), |name| Self::Profile(name.to_owned()))
    }

    fn name(&self) -> String {
        match self {
            Self::Host(domain) => domain.clone(),
            Self::Profile(name) => format!("profile {name}"),
        }
    }
}

impl ProviderTable {
    /// Reads the files that the providers need. It connects to nothing.
    ///
    /// # Errors
    /// A provider cannot be built from its settings.
    pub fn new(config: &Config) -> Result<Self, String> {
        let hosts = config.hosts.iter().map(|host| (ProviderScope::Host(host.domain.clone()), &host.login));
        let profiles = config
            .profiles
            .iter()
            .map(|profile| (ProviderScope::Profile(profile.name.clone()), &profile.settings.login));
        let build_provider = |(provider_scope, settings): (ProviderScope, &LoginSettings)| {
            let mut settings = settings.clone();
            settings.jwt.is_shared = matches!(provider_scope, ProviderScope::Profile(_));
            let provider = LoginProvider::new(&settings).transpose()?;
            let provider =
                provider.map_err(|why| format!("the login provider of {}: {why}", provider_scope.name()));
            Some(
                provider
                    .map(|provider| (provider_scope, Arc::new(LimitedProvider::new(provider, &settings)))),
            )
        };
        hosts.chain(profiles).filter_map(build_provider).collect::<Result<_, _>>().map(Self)
    }
}

impl ProviderRegistry {
    /// Creates the registry with the providers of the initial configuration.
    pub fn new(runtime_handle: RuntimeHandle, table: ProviderTable) -> Arc<Self> {
        Arc::new(Self {
            administration: runtime_handle,
            table: watch::Sender::new(Arc::new(table)),
            counts: Default::default(),
            ldap_changes: ldap::LdapSyncCounters::default(),
            listing: Mutex::new((Instant::now(), HashMap::new())),
        })
    }

    /// Activates the providers of a reloaded configuration. Calls in flight finish with the old providers.
    pub fn replace(&self, table: ProviderTable) {
        let before = Arc::clone(&self.table.borrow());
        for (limited, before) in
            table.0.iter().filter_map(|(owner, limited)| Some((limited, before.0.get(owner)?)))
        {
            limited.provider.inherit(&before.provider);
        }
        self.table.send_replace(Arc::new(table));
    }

    /// The provider of a domain.
    pub fn for_domain(&self, domain: &str) -> Option<Arc<LimitedProvider>> {
        let table = self.table.borrow();
        if table.0.is_empty() {
            return None;
        }
        table
            .0
            .get(&ProviderScope::from_host(self.administration.hosts().domains.host(domain)?.host))
            .cloned()
    }

    /// The providers whose last call got no response: the name of their host or profile, and the reason.
    pub fn failures(&self) -> Vec<(String, String)> {
        let table = self.table.borrow();
        let failed =
            table.0.iter().filter_map(|(owner, limited)| Some((owner.name(), limited.last_failure()?)));
        let mut failures: Vec<_> = failed.collect();
        failures.sort();
        failures
    }

    fn record_outcome(&self, outcome: ProviderOutcome) {
        if let Some(count) = self.counts.get(outcome as usize) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the provider metrics, or an empty list if no domain has a provider.
    pub fn metrics(&self) -> Vec<Metric> {
        let table = Arc::clone(&self.table.borrow());
        if table.0.is_empty() {
            return Vec::new();
        }
        let count = |outcome: ProviderOutcome| {
            self.counts.get(outcome as usize).map_or(0, |counter| counter.load(Ordering::Relaxed))
        };
        let logins =
            [ProviderOutcome::Accepted, ProviderOutcome::Denied, ProviderOutcome::Unavailable].map(count);
        let logins = ["accepted", "denied", "unavailable"].into_iter().zip(logins);
        let rechecks =
            [("done", count(ProviderOutcome::Rechecked)), ("failed", count(ProviderOutcome::RecheckFailed))];
        let calls: usize = table.0.values().map(|limited| limited.in_flight()).sum();
        let checked = "Logins that were checked by a login provider";
        let searches = "Checks for users that a login provider has disabled";
        let waiting = "Requests to login providers that are in flight or queued";
        let mut metrics = vec![
            Metric::counters("stentor_provider_logins_total", checked, "outcome", logins),
            Metric::counters("stentor_provider_rechecks_total", searches, "outcome", rechecks),
            Metric::gauge("stentor_provider_calls", waiting, calls as f64),
        ];
        metrics.extend(self.ldap_changes.metrics(table.0.values().filter_map(|limited| limited.ldap())));
        metrics
    }
}

impl JobContext {
    /// Refuses to set a password in a domain that has a provider.
    pub fn require_no_provider(&self, domain: &str) -> ControlResult<()> {
        if self.providers.for_domain(domain).is_none() {
            return Ok(());
        }
        Err(ControlError::refused(format!(
            "a provider checks the logins of {domain}, so its accounts have no password here; to \
             create an account before its first login, run `stentor user create --no-password`"
        )))
    }
}
