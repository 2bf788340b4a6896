//! The configuration of a running server, and its reload.

use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use stentor_admin::backups::BackupScheduler;
use stentor_admin::operations::server::process::LogWarning;
use stentor_admin::operations::server::status::ReloadReport;
use stentor_admin::{CallerQuotas, ControlError, OperationResult, ProcessControl, ServerPhase};
use stentor_config::{Config, ConfigDiff, settings_digest};
use stentor_entity_core::{HostRules, Hosts};
use stentor_jobs::certificates::KeystoreSettings;
use stentor_jobs::domains::check_configuration;
use stentor_jobs::providers::ProviderTable;
use stentor_jobs::webhooks::WebhookEndpoints;
use stentor_net::SessionServices;
use stentor_net::federation::FederationManager;
use stentor_runtime::KeyDeriver;
use stentor_runtime::cluster::ClusterHandle;
use stentor_upload::UploadSigningKey;
use tokio::sync::watch;

use crate::cli::ConfigSource;
use crate::process::{self, LogControl, SystemdState};
use crate::wiring;

/// A running server.
pub(crate) struct RunningServer {
    source: ConfigSource,
    config: Mutex<Arc<Config>>,
    /// The settings of the last reload that need a restart.
    pending_restart: Mutex<Vec<String>>,
    component_secrets: wiring::ComponentSecretFiles,
    logs: LogControl,
    connections: ConnectionServices,
    phase: watch::Sender<ServerPhase>,
    cluster: Option<ClusterHandle>,
}

/// Data that connections use, and that a reload renews.
pub(crate) struct ConnectionServices {
    /// For connections of clients.
    pub(crate) services: Arc<SessionServices>,
    /// For connections with other servers.
    pub(crate) federation: Option<Arc<FederationManager>>,
    /// The domains, certificates, webhooks and providers.
    pub(crate) jobs: stentor_jobs::JobContext,
    /// The rate limits of the API and the console.
    pub(crate) quotas: Arc<CallerQuotas>,
    /// The schedule of backups.
    pub(crate) backups: Arc<BackupScheduler>,
}

impl RunningServer {
    pub(crate) fn new(
        config: Config,
        source: ConfigSource,
        logs: LogControl,
        services: ConnectionServices,
        cluster: Option<ClusterHandle>,
        phase: watch::Sender<ServerPhase>,
    ) -> Self {
        let component_secrets = wiring::ComponentSecretFiles::read(&config);
        let config = Mutex::new(Arc::new(config));
        Self {
            source,
            config,
            pending_restart: Mutex::default(),
            component_secrets,
            logs,
            connections: services,
            phase,
            cluster,
        }
    }

    /// How long sessions may take to end.
    pub(crate) fn drain_timeout(&self) -> Duration {
        Duration::from_secs(self.config().control.drain_seconds)
    }

    pub(crate) fn request_stop(&self, phase: ServerPhase) {
        self.phase.send_replace(phase);
    }

    /// Reads the configuration again and applies what can change at run time.
    async fn reload_config(&self) -> Result<ReloadReport, ControlError> {
        process::notify(SystemdState::Reloading);
        let reloaded = match self.reread_config() {
            Ok((mut report, hosts, derive)) => {
                let digest = settings_digest(&self.config());
                let pending_warning = self.connections.jobs.catalog_sync.reload(hosts, derive, digest).await;
                self.connections.jobs.keystore.request_rescan();
                wiring::warn_of_certificates(&self.config(), &self.connections.jobs.keystore);
                if let Some(warning) = pending_warning {
                    tracing::warn!(
                        warning,
                        "the reload is waiting for other cluster members; the warning \
                        field says what remains to be done"
                    );
                    report.warnings.push(warning);
                }
                Ok(report)
            }
            Err(error) => {
                tracing::error!(
                    %error,
                    "could not reload the configuration; the old one stays active. Correct the error, and \
                     reload again"
                );
                Err(error)
            }
        };
        process::notify(SystemdState::Reloaded);
        reloaded
    }

    /// Reads and applies the configuration, except for the entities. The caller passes the returned data to them.
    fn reread_config(&self) -> Result<(ReloadReport, Hosts, KeyDeriver), ControlError> {
        let refused = |message: String| ControlError::refused(message);
        let loaded = self.source.load().map_err(|failure| ControlError {
            diagnostics: failure.diagnostics,
            ..refused(failure.message)
        })?;
        // Nothing below leaves the configuration half changed.
        let mut config = self.config.lock();
        let mut changes = Config::diff(&config, &loaded.config);
        self.component_secrets.report_changes(&mut changes);
        let next = config.reloaded(&loaded.config);
        let table = wiring::LiveDomainTable(self.connections.services.runtime.clone());
        let key_settings =
            KeystoreSettings::new(&next, &self.connections.jobs.keystore.table()).map_err(refused)?;
        let certificates = wiring::load_certificates(&next, &table, &self.connections.jobs.keystore);
        let certificates = certificates.map_err(|error| refused(error.to_string()))?;
        let secret = self.connections.services.settings.load().secret().clone();
        let slots = UploadSigningKey::derive(&secret.derive("uploads"));
        let hosts = wiring::hosts(&next, &slots).map_err(|error| refused(error.to_string()))?;
        check_configuration(&hosts, &hosts.domains.clone().reloaded_from(&self.hosts().domains))
            .map_err(refused)?;
        let endpoints = WebhookEndpoints::new(&next).map_err(refused)?;
        let provider_table = ProviderTable::new(&next).map_err(refused)?;
        let push_apps = stentor_jobs::push::PushAppTable::new(&next).map_err(refused)?;
        let peer_tls = self.connections.federation.as_ref().map(|_| wiring::peer_tls(&next, &certificates));
        let peer_tls = peer_tls.transpose().map_err(|error| refused(error.to_string()))?;
        if let (Some(handle), Some(config)) = (&self.cluster, &next.cluster) {
            wiring::reload_member_keys(handle, config).map_err(|error| refused(error.to_string()))?;
        }
        // The filter was checked with the configuration. So this only fails if the log does not exist any more.
        self.logs.set_filter(&next.log.filter).map_err(|error| refused(error.to_string()))?;
        let ConnectionServices { services, federation, jobs, quotas, backups } = &self.connections;
        quotas.set_rate(next.admin.requests_per_second_max);
        self.hosts().upload_space.set_limit(Some(next.web.uploads_bytes_max).filter(|bytes| *bytes > 0));
        jobs.webhooks.reconfigure(endpoints);
        jobs.providers.replace(provider_table);
        jobs.push_apps.replace(push_apps);
        jobs.keystore.reconfigure(key_settings);
        services.certificates.replace(certificates);
        if let (Some(federation), Some(tls)) = (federation, peer_tls) {
            federation.replace_tls(tls);
        }
        self.reload_federation(&next);
        jobs.block_lists.configure(&next.block_lists);
        jobs.comparison.configure(&next);
        services.settings.store(Arc::new(wiring::stream_settings(&next, &table, secret)));
        services.limits.store(Arc::new(wiring::session_limits(&next)));
        services.addresses.set_limits(wiring::address_limits(&next));
        let key_deriver = wiring::derive(&next);
        services.runtime.set_password_length_min(next.auth.password_length_min);
        *config = Arc::new(next);
        backups.on_reload();
        loaded.warnings.log();
        self.log_reload(&changes);
        let pending_restart = changes.needs_restart.iter().map(|change| change.setting.clone());
        *self.pending_restart.lock() = pending_restart.collect();
        Ok((
            ReloadReport { changes, warnings: loaded.warnings.lines(), concerns: Vec::new() },
            hosts,
            key_deriver,
        ))
    }

    /// Applies the federation settings, including the servers that operators have blocked.
    fn reload_federation(&self, config: &Config) {
        let ConnectionServices { services, federation: Some(federation), .. } = &self.connections else {
            return;
        };
        let table = wiring::LiveDomainTable(services.runtime.clone());
        let secret = services.settings.load().secret().dialback();
        let hosts = self.hosts();
        federation.replace_settings(wiring::federation_settings(
            config,
            Arc::new(table),
            hosts.domains.rules(HostRules::ALL),
            secret,
        ));
    }

    /// Applies the catalog's blocked servers after each change, until the future is dropped.
    pub(crate) async fn follow_catalog(self: Arc<Self>) {
        loop {
            self.connections.jobs.catalog_sync.changed.notified().await;
            // The lock keeps a concurrent reload out.
            self.reload_federation(&self.config.lock());
        }
    }

    /// Loads renewed certificates, and warns of those that expire.
    pub(crate) fn check_certificates(&self) {
        wiring::check_certificates(&self.config(), &self.connections, self.cluster.as_ref());
    }

    /// Logs a reload even if nothing has changed. Somebody who has renewed a certificate and sent a signal gets no
    /// other confirmation.
    fn log_reload(&self, changes: &ConfigDiff) {
        for change in &changes.applied {
            tracing::info!(setting = change.setting, old = change.old, new = change.new, "setting changed");
        }
        for change in &changes.needs_restart {
            tracing::warn!(
                setting = change.setting,
                old = change.old,
                new = change.new,
                "setting needs a restart; restart the server to apply it"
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
        self.connections.services.runtime.hosts()
    }
}

impl ProcessControl for RunningServer {
    fn config(&self) -> Arc<Config> {
        Arc::clone(&self.config.lock())
    }

    fn settings_needing_restart(&self) -> Vec<String> {
        self.pending_restart.lock().clone()
    }

    fn warnings(&self) -> Vec<LogWarning> {
        self.logs.recent_warnings.newest_first()
    }

    fn reload(&self) -> Pin<Box<dyn Future<Output = OperationResult<ReloadReport>> + Send + '_>> {
        Box::pin(self.reload_config())
    }
}
