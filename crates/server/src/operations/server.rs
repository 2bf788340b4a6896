//! A running server for its operator: requests on the control socket, and reloads.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use stentor_config::{Config, Diff, settings_digest};
use stentor_entities::Hosts;
use stentor_net::Services;
use stentor_net::federation::Federation;
use stentor_runtime::Derive;
use stentor_runtime::cluster::ClusterHandle;
use stentor_store::Store;
use stentor_upload::SlotKey;
use tokio::sync::watch;

use super::users::Operator;
use super::{cluster, invitations, s2s};
use crate::cli::ConfigSource;
use crate::control::{
    ControlError, ControlErrorKind, ControlFuture, ControlHandler, ControlRequest, ControlResponse,
    ReloadReport, ServerStatus,
};
use crate::domains::check_configuration;
use crate::process::{self, LogControl, State};
use crate::wiring;

/// The phases in the life of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Running,
    /// New sessions are refused. Existing ones get time to end.
    Draining,
    Ending,
}

/// A running server, which handles the requests of operators.
pub(crate) struct Server {
    started: Instant,
    source: ConfigSource,
    config: Mutex<Config>,
    logs: LogControl,
    operator: Operator,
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
}

impl Server {
    pub(crate) fn new(
        config: Config,
        source: ConfigSource,
        logs: LogControl,
        operator: Operator,
        connections: Connections,
        cluster: Option<ClusterHandle>,
        phase: watch::Sender<Phase>,
    ) -> Self {
        let config = Mutex::new(config);
        let started = Instant::now();
        Self { started, source, config, logs, operator, connections, phase, cluster }
    }

    /// How long sessions may take to end.
    pub(crate) fn drain_time(&self) -> Duration {
        let config = self.config.lock().unwrap_or_else(PoisonError::into_inner);
        Duration::from_secs(config.control.drain_seconds)
    }

    pub(crate) fn end(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    /// Reads the configuration again and applies what can change at run time.
    pub(crate) async fn reload(&self) -> Result<ReloadReport, ControlError> {
        process::notify(State::Reloading);
        let reloaded = match self.read_again() {
            Ok((mut report, hosts, derive)) => {
                let digest = settings_digest(&self.config());
                if let Some(warning) = self.operator.keeper.reload(hosts, derive, digest).await {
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
        let refused = |message: String| ControlError::new(ControlErrorKind::Refused, message);
        let loaded = self
            .source
            .load()
            .map_err(|failure| ControlError { mistakes: failure.mistakes, ..refused(failure.message) })?;
        // Nothing below leaves the configuration half changed.
        let mut config = self.config.lock().unwrap_or_else(PoisonError::into_inner);
        let changes = Config::diff(&config, &loaded.config);
        let next = config.reloaded(&loaded.config);
        let table = wiring::Table(self.connections.services.administration.clone());
        let certificates = wiring::load_certificates(&next, &table);
        let certificates = certificates.map_err(|error| refused(error.to_string()))?;
        let secret = self.connections.services.settings.load().secret().clone();
        let slots = SlotKey::derive(&secret.derive("uploads"));
        let hosts = wiring::hosts(&next, &slots).map_err(|error| refused(error.to_string()))?;
        check_configuration(&hosts, &hosts.domains.clone().instead_of(&self.hosts().domains))
            .map_err(refused)?;
        let peer_tls = self.connections.federation.as_ref().map(|_| wiring::peer_tls(&next, &certificates));
        let peer_tls = peer_tls.transpose().map_err(|error| refused(error.to_string()))?;
        if let (Some(handle), Some(config)) = (&self.cluster, &next.cluster) {
            wiring::renew_member(handle, config).map_err(|error| refused(error.to_string()))?;
        }
        // The filter was checked with the configuration. So this only fails if the log does not exist any more.
        self.logs.set_filter(&next.log.filter).map_err(|error| refused(error.to_string()))?;
        let Connections { services, federation } = &self.connections;
        services.certificates.replace(certificates);
        if let (Some(federation), Some(tls)) = (federation, peer_tls) {
            federation.tls.store(Arc::new(tls));
            federation.replace_settings(wiring::federation_settings(
                &next,
                Arc::new(table.clone()),
                secret.dialback(),
            ));
        }
        services.settings.store(Arc::new(wiring::stream_settings(&next, &table, secret)));
        services.limits.store(Arc::new(wiring::session_limits(&next)));
        services.addresses.set_limits(wiring::address_limits(&next));
        let derive = wiring::derive(&next);
        *config = next;
        loaded.warnings.log();
        self.log_reload(&changes);
        Ok((ReloadReport { changes, warnings: loaded.warnings.lines() }, hosts, derive))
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

    fn config(&self) -> MutexGuard<'_, Config> {
        self.config.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hosts(&self) -> Arc<Hosts> {
        self.connections.services.administration.hosts()
    }

    fn first_host(&self) -> String {
        self.config().hosts.first().map(|host| host.domain.clone()).unwrap_or_default()
    }

    fn cluster(&self) -> Result<&ClusterHandle, ControlError> {
        self.cluster.as_ref().ok_or_else(|| {
            let message = "this server is not a member of a cluster: its configuration has no [cluster]";
            ControlError::new(ControlErrorKind::Unavailable, message)
        })
    }

    fn federation(&self) -> Result<&Federation, ControlError> {
        self.connections.federation.as_deref().ok_or_else(|| {
            let message = "this server does not connect to others: federation.enabled is false";
            ControlError::new(ControlErrorKind::Unavailable, message)
        })
    }

    async fn status(&self) -> ServerStatus {
        let sessions = self.operator.count_sessions().await;
        let config = self.config.lock().unwrap_or_else(PoisonError::into_inner);
        ServerStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            process: std::process::id(),
            uptime_seconds: self.started.elapsed().as_secs(),
            hosts: config.hosts.iter().map(|host| host.domain.clone()).collect(),
            stored_domains: self.hosts().domains.stored_count() as u64,
            services: services(&config),
            is_draining: *self.phase.borrow() != Phase::Running,
            sessions: Some(sessions),
            uploads: wiring::upload_status(&self.connections.services.administration),
        }
    }
}

/// The domains of this server that are no hosts.
fn services(config: &Config) -> Vec<String> {
    let of_hosts = config.hosts.iter().flat_map(|host| [host.rooms_at(), host.pubsub_at()]).flatten();
    let components = config.components.secrets.keys().chain(config.components.names.values().flatten());
    of_hosts.chain(components.cloned()).collect()
}

impl ControlHandler for Server {
    fn store(&self) -> Option<Store> {
        Some(self.connections.services.administration.store().clone())
    }

    fn handle(&self, request: ControlRequest) -> ControlFuture<'_> {
        Box::pin(async move {
            match request {
                ControlRequest::Status => Ok(ControlResponse::Status(self.status().await)),
                ControlRequest::DomainAdd(order) => {
                    let profile = self.config().profile(&order.profile).cloned();
                    self.operator.add_domains(order, profile).await
                }
                ControlRequest::DomainList { after } => Ok(self.operator.domains(after.as_deref())),
                ControlRequest::Domain { domain, action } => self.operator.domain(&domain, action).await,
                ControlRequest::ClusterStatus => cluster::report(self.cluster()?).await,
                ControlRequest::ClusterLocate { jid } => {
                    let cluster = self.cluster()?;
                    Ok(cluster::locate(cluster, jid.clone(), &self.operator.key_of(&jid)?))
                }
                ControlRequest::ClusterSlots => Ok(cluster::slots(self.cluster()?)),
                ControlRequest::ClusterDrain => {
                    self.cluster()?;
                    self.end(Phase::Draining);
                    Ok(ControlResponse::Done)
                }
                ControlRequest::PeerList => {
                    Ok(ControlResponse::Peers(wiring::peer_connections(self.federation()?)))
                }
                ControlRequest::PeerCheck { domain } => {
                    let from = self.first_host();
                    let report = wiring::check_peer(self.federation()?, &from, &domain).await;
                    Ok(ControlResponse::Reached(report))
                }
                ControlRequest::Peer { domain, action } => {
                    s2s::refuse_own(&self.hosts(), &domain)?;
                    let administration = &self.connections.services.administration;
                    let from = self.first_host();
                    s2s::act(self.federation()?, administration, &from, &domain, action).await
                }
                ControlRequest::DnsCheck { domain } => {
                    let names = s2s::names(&self.hosts(), &domain)?;
                    s2s::find(self.federation()?, &domain, names).await
                }
                ControlRequest::Reload => self.reload().await.map(ControlResponse::Reloaded),
                ControlRequest::Shutdown { drain } => {
                    self.end(if drain { Phase::Draining } else { Phase::Ending });
                    Ok(ControlResponse::Done)
                }
                ControlRequest::Backup { path } => self.operator.backup(path).await,
                ControlRequest::BackupStream => Ok(ControlResponse::Done),
                ControlRequest::ArchiveRead { jid, after } => self.operator.archive(jid, after).await,
                ControlRequest::ArchiveDelete { jid, before } => {
                    self.operator.delete_archive(jid, before.as_deref()).await
                }
                ControlRequest::RoomList { host, after } => self.operator.rooms(&host, after).await,
                ControlRequest::Room { room, action } => self.operator.room(room, action).await,
                ControlRequest::UserAdd { jid, password } => self.operator.add(jid, password).await,
                ControlRequest::UserPasswd { jid, password } => {
                    self.operator.change_password(jid, password).await
                }
                ControlRequest::UserDisable { jid, reason } => self.operator.disable(jid, reason).await,
                ControlRequest::UserEnable { jid } => self.operator.enable(jid).await,
                ControlRequest::UserRemove { jid } => self.operator.remove(jid).await,
                ControlRequest::UserBefriend { jid, contact } => self.operator.befriend(jid, contact).await,
                ControlRequest::UserList { host, after } => self.operator.list(host, after).await,
                ControlRequest::UserShow { jid } => self.operator.show(jid).await,
                ControlRequest::SessionList { user, after } => self.operator.sessions(user, after).await,
                ControlRequest::SessionKick { jid, reason } => self.operator.kick(jid, reason).await,
                ControlRequest::Invite(order) => {
                    let venue = {
                        let config = self.config.lock().unwrap_or_else(PoisonError::into_inner);
                        invitations::venue(&config, &self.hosts(), &order)?
                    };
                    invitations::make(&self.connections.services.administration, venue, order).await
                }
                ControlRequest::Device { jid, action } => self.operator.devices(jid, action).await,
            }
        })
    }
}
