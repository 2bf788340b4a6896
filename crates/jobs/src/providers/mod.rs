//! The services that check logins in place of the server, for each host or profile that names one.
//!
//! `gate.rs` bounds the calls to one of them. `login.rs` decides a login, and `accounts.rs` stores what follows from
//! it. `recheck.rs` finds people who were disabled there. `ldap/` follows a directory. Nothing on the way
//! of a message comes here.

mod accounts;
mod gate;
pub mod ldap;
mod login;
mod recheck;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use stentor_config::Config;
use stentor_entities::Host;
use stentor_http::Metric;
use stentor_logins::{LoginSettings, Provider};
use stentor_runtime::Administration;
use stentor_xmpp::BareJid;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use crate::{Answer, Context, ControlError};
pub use accounts::{Admission, ExternalState};
pub use gate::Gate;

/// The providers in force, and the counts of their answers.
pub struct Providers {
    administration: Administration,
    table: watch::Sender<Arc<ProviderTable>>,
    /// The number of each [`Outcome`] since the start.
    counts: [AtomicU64; 5],
    ldap_changes: ldap::Changes,
    /// The time of the last listing of loaded accounts, and those of each provider that has not taken them yet.
    listing: Mutex<(Instant, HashMap<Owner, Vec<BareJid>>)>,
}

/// The providers of one configuration.
#[derive(Default)]
pub struct ProviderTable(HashMap<Owner, Arc<Gate>>);

/// The section that names a provider. All domains of a profile share it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Owner {
    Host(String),
    Profile(String),
}

#[derive(Clone, Copy)]
enum Outcome {
    Accepted,
    Denied,
    Unavailable,
    Rechecked,
    RecheckFailed,
}

impl Owner {
    fn of(host: &Host) -> Self {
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
        let hosts = config.hosts.iter().map(|host| (Owner::Host(host.domain.clone()), &host.login));
        let profiles = config.profiles.iter().map(|it| (Owner::Profile(it.name.clone()), &it.settings.login));
        let gate = |(owner, settings): (Owner, &LoginSettings)| {
            let mut settings = settings.clone();
            settings.jwt.is_shared = matches!(owner, Owner::Profile(_));
            let provider = Provider::new(&settings).transpose()?;
            let provider = provider.map_err(|why| format!("the login provider of {}: {why}", owner.name()));
            Some(provider.map(|provider| (owner, Arc::new(Gate::new(provider, &settings)))))
        };
        hosts.chain(profiles).filter_map(gate).collect::<Result<_, _>>().map(Self)
    }
}

impl Providers {
    /// The providers at the start.
    pub fn new(administration: Administration, table: ProviderTable) -> Arc<Self> {
        Arc::new(Self {
            administration,
            table: watch::Sender::new(Arc::new(table)),
            counts: Default::default(),
            ldap_changes: ldap::Changes::default(),
            listing: Mutex::new((Instant::now(), HashMap::new())),
        })
    }

    /// Puts the providers of a reload in force. Calls under way end with the old ones.
    pub fn replace(&self, table: ProviderTable) {
        let before = Arc::clone(&self.table.borrow());
        for (gate, before) in table.0.iter().filter_map(|(owner, gate)| Some((gate, before.0.get(owner)?))) {
            gate.provider.inherit(&before.provider);
        }
        self.table.send_replace(Arc::new(table));
    }

    /// The provider of a domain.
    pub fn of(&self, domain: &str) -> Option<Arc<Gate>> {
        let table = self.table.borrow();
        if table.0.is_empty() {
            return None;
        }
        table.0.get(&Owner::of(self.administration.hosts().domains.host(domain)?.host)).cloned()
    }

    /// The providers whose last call got no answer: the name of their host or profile, and the reason.
    pub fn failures(&self) -> Vec<(String, String)> {
        let table = self.table.borrow();
        let failed = table.0.iter().filter_map(|(owner, gate)| Some((owner.name(), gate.failure()?)));
        let mut failures: Vec<_> = failed.collect();
        failures.sort();
        failures
    }

    fn count(&self, outcome: Outcome) {
        if let Some(count) = self.counts.get(outcome as usize) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// None if no domain has a provider.
    pub fn metrics(&self) -> Vec<Metric> {
        let table = Arc::clone(&self.table.borrow());
        if table.0.is_empty() {
            return Vec::new();
        }
        let count = |it: Outcome| self.counts.get(it as usize).map_or(0, |it| it.load(Ordering::Relaxed));
        let logins = [Outcome::Accepted, Outcome::Denied, Outcome::Unavailable].map(count);
        let logins = ["accepted", "denied", "unavailable"].into_iter().zip(logins);
        let rechecks = [("done", count(Outcome::Rechecked)), ("failed", count(Outcome::RecheckFailed))];
        let calls: usize = table.0.values().map(|gate| gate.under_way()).sum();
        let checked = "Logins that a provider had to check";
        let searches = "Searches for people whom a provider has disabled";
        let waiting = "Calls to login providers that are under way, or wait for their turn";
        let mut metrics = vec![
            Metric::counters("stentor_provider_logins_total", checked, "outcome", logins),
            Metric::counters("stentor_provider_rechecks_total", searches, "outcome", rechecks),
            Metric::gauge("stentor_provider_calls", waiting, calls as f64),
        ];
        metrics.extend(self.ldap_changes.metrics(table.0.values().filter_map(|gate| gate.ldap())));
        metrics
    }
}

impl Context {
    /// Refuses to set a password in a domain that has a provider.
    pub fn expect_no_provider(&self, domain: &str) -> Answer<()> {
        if self.providers.of(domain).is_none() {
            return Ok(());
        }
        Err(ControlError::refused(format!(
            "a provider checks the logins of {domain}, so its accounts have no password here; `stentor user create \
             --no-password` creates one before its first login"
        )))
    }
}
