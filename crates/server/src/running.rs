//! The configuration of a running server, and its reload.

use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use stentor_admin::operations::process::Warning;
use stentor_admin::operations::server::ReloadReport;
use stentor_admin::{Answer, ControlError, Phase, Process, Shares};
use stentor_config::{Config, Diff, settings_digest};
use stentor_entities::{Hosts, Rules};
use stentor_jobs::certificates::Settings;
use stentor_jobs::domains::check_configuration;
use stentor_jobs::providers::ProviderTable;
use stentor_jobs::webhooks::Endpoints;
use stentor_net::Services;
use stentor_net::federation::Federation;
use stentor_runtime::Derive;
use stentor_runtime::cluster::ClusterHandle;
use stentor_upload::SlotKey;
use tokio::sync::watch;

use crate::cli::ConfigSource;
use crate::process::{self, LogControl, State};
use crate::wiring;

/// A running server.
pub(crate) struct Server {
    source: ConfigSource,
    config: Mutex<Arc<Config>>,
    /// The settings of the last reload that need a restart.
    waiting: Mutex<Vec<String>>,
    logs: LogControl,
    connections: Connections,
    phase: watch::Sender<Phase>,
    cluster: Option<ClusterHandle>,
}

/// Data that connections use, and that a reload renews.
pub(crate) struct Connections {
    /// For connections of clients.
    pub(crate) services: Arc<Services>,
    /// For connections with other servers.
    pub(crate) federation: Option<Arc<Federation>>,
    /// The domains, certificates, webhooks and providers.
    pub(crate) jobs: stentor_jobs::Context,
    /// The rates of the API and the console.
    pub(crate) shares: Arc<Shares>,
}

impl Server {
    pub(crate) fn new(
        config: Config,
        source: ConfigSource,
        logs: LogControl,
        connections: Connections,
        cluster: Option<ClusterHandle>,
        phase: watch::Sender<Phase>,
    ) -> Self {
        let config = Mutex::new(Arc::new(config));
        Self { source, config, waiting: Mutex::default(), logs, connections, phase, cluster }
    }

    /// How long sessions may take to end.
    pub(crate) fn drain_time(&self) -> Duration {
        Duration::from_secs(self.config().control.drain_seconds)
    }

    pub(crate) fn end(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    /// Reads the configuration again and applies what can change at run time.
    async fn apply_file(&self) -> Result<ReloadReport, ControlError> {
        process::notify(State::Reloading);
        let reloaded = match self.read_again() {
            Ok((mut report, hosts, derive)) => {
                let digest = settings_digest(&self.config());
                let waits = self.connections.jobs.keeper.reload(hosts, derive, digest).await;
                wiring::warn_of_level(&self.hosts());
                self.connections.jobs.keystore.look_again();
                wiring::warn_of_certificates(&self.config(), &self.connections.jobs.keystore);
                if let Some(warning) = waits {
                    tracing::warn!(warning, "the reload waits for other members");
                    report.warnings.push(warning);
                }
                Ok(report)
            }
            Err(error) => {
                tracing::error!(%error, "could not reload the configuration; the old one stays in force");
                Err(error)
            }
        };
        process::notify(State::Reloaded);
        reloaded
    }

    /// Reads and applies the configuration, except for the entities. The caller passes the returned data to them.
    fn read_again(&self) -> Result<(ReloadReport, Hosts, Derive), ControlError> {
        let refused = |message: String| ControlError::refused(message);
        let loaded = self
            .source
            .load()
            .map_err(|failure| ControlError { mistakes: failure.mistakes, ..refused(failure.message) })?;
        // Nothing below leaves the configuration half changed.
        let mut config = self.config.lock();
        let changes = Config::diff(&config, &loaded.config);
        let next = config.reloaded(&loaded.config);
        let table = wiring::Table(self.connections.services.administration.clone());
        let key_settings = Settings::new(&next, &self.connections.jobs.keystore.table()).map_err(refused)?;
        let certificates = wiring::load_certificates(&next, &table, &self.connections.jobs.keystore);
        let certificates = certificates.map_err(|error| refused(error.to_string()))?;
        let secret = self.connections.services.settings.load().secret().clone();
        let slots = SlotKey::derive(&secret.derive("uploads"));
        let hosts = wiring::hosts(&next, &slots).map_err(|error| refused(error.to_string()))?;
        check_configuration(&hosts, &hosts.domains.clone().instead_of(&self.hosts().domains))
            .map_err(refused)?;
        let endpoints = Endpoints::new(&next).map_err(refused)?;
        let provider_table = ProviderTable::new(&next).map_err(refused)?;
        let push_apps = stentor_jobs::push::AppTable::new(&next).map_err(refused)?;
        let peer_tls = self.connections.federation.as_ref().map(|_| wiring::peer_tls(&next, &certificates));
        let peer_tls = peer_tls.transpose().map_err(|error| refused(error.to_string()))?;
        if let (Some(handle), Some(config)) = (&self.cluster, &next.cluster) {
            wiring::renew_member(handle, config).map_err(|error| refused(error.to_string()))?;
        }
        // The filter was checked with the configuration. So this only fails if the log does not exist any more.
        self.logs.set_filter(&next.log.filter).map_err(|error| refused(error.to_string()))?;
        let Connections { services, federation, jobs, shares } = &self.connections;
        shares.set_rate(next.admin.requests_per_second_max);
        self.hosts().upload_space.set_limit(Some(next.web.uploads_bytes_max).filter(|bytes| *bytes > 0));
        jobs.webhooks.reconfigure(endpoints);
        jobs.providers.replace(provider_table);
        jobs.push_apps.replace(push_apps);
        jobs.keystore.reconfigure(key_settings);
        services.certificates.replace(certificates);
        if let (Some(federation), Some(tls)) = (federation, peer_tls) {
            federation.tls.store(Arc::new(tls));
        }
        self.renew_federation(&next);
        jobs.block_lists.configure(&next.block_lists);
        services.settings.store(Arc::new(wiring::stream_settings(&next, &table, secret)));
        services.limits.store(Arc::new(wiring::session_limits(&next)));
        services.addresses.set_limits(wiring::address_limits(&next));
        let derive = wiring::derive(&next);
        services.administration.set_password_length_min(next.auth.password_length_min);
        *config = Arc::new(next);
        loaded.warnings.log();
        self.log_reload(&changes);
        let waiting = changes.needs_restart.iter().map(|change| change.setting.clone());
        *self.waiting.lock() = waiting.collect();
        Ok((ReloadReport { changes, warnings: loaded.warnings.lines(), concerns: Vec::new() }, hosts, derive))
    }

    /// Puts the settings for other servers in force, with the servers that operators have blocked.
    fn renew_federation(&self, config: &Config) {
        let Connections { services, federation: Some(federation), .. } = &self.connections else { return };
        let (table, secret) =
            (wiring::Table(services.administration.clone()), services.settings.load().secret().dialback());
        let hosts = self.hosts();
        federation.replace_settings(wiring::federation_settings(
            config,
            Arc::new(table),
            hosts.domains.rules(Rules::ALL),
            secret,
        ));
    }

    /// Puts the blocks of the catalog in force after each change, until the future is dropped.
    pub(crate) async fn follow_catalog(self: Arc<Self>) {
        loop {
            self.connections.jobs.keeper.changed.notified().await;
            // A reload must not come between.
            self.renew_federation(&self.config.lock());
        }
    }

    /// Loads renewed certificates, and warns of those that expire.
    pub(crate) fn check_certificates(&self) {
        wiring::check_certificates(&self.config(), &self.connections);
    }

    /// Logs a reload even if nothing has changed. Somebody who has renewed a certificate and sent a signal gets no
    /// other confirmation.
    fn log_reload(&self, changes: &Diff) {
        for change in &changes.applied {
            tracing::info!(setting = change.setting, old = change.old, new = change.new, "setting changed");
        }
        for change in &changes.needs_restart {
            tracing::warn!(
                setting = change.setting,
                old = change.old,
                new = change.new,
                "setting needs a restart"
            );
        }
        let waiting: Vec<_> = changes.needs_restart.iter().map(|change| change.setting.as_str()).collect();
        let needs_restart = (!waiting.is_empty()).then(|| waiting.join(", "));
        if self.cluster.is_some() {
            tracing::info!(needs_restart, "reloaded the configuration, the certificates and the gossip keys");
        } else {
            tracing::info!(needs_restart, "reloaded the configuration and the certificates");
        }
    }

    fn hosts(&self) -> Arc<Hosts> {
        self.connections.services.administration.hosts()
    }
}

impl Process for Server {
    fn config(&self) -> Arc<Config> {
        Arc::clone(&self.config.lock())
    }

    fn waiting(&self) -> Vec<String> {
        self.waiting.lock().clone()
    }

    fn warnings(&self) -> Vec<Warning> {
        self.logs.recent.newest_first()
    }

    fn reload(&self) -> Pin<Box<dyn Future<Output = Answer<ReloadReport>> + Send + '_>> {
        Box::pin(self.apply_file())
    }
}
