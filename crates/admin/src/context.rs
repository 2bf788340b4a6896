//! The running server, as operations see it.

use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use stentor_config::{Config, RegistrationPolicy};
use stentor_logins::LoginProviderKind;
use stentor_net::SessionServices;
use stentor_net::federation::FederationManager;
use stentor_runtime::cluster::ClusterHandle;
use tokio::sync::watch;

use crate::inputs::DomainInput;
use crate::operations::server::process::LogWarning;
use crate::operations::server::status::ReloadReport;
use crate::{Caller, ControlError, OperationResult};

/// The phases in the life of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerPhase {
    /// It serves clients.
    Running,
    /// New sessions are refused. Existing ones get time to end.
    Draining,
    /// It ends at once.
    Ending,
}

/// The controls that only the main program can provide, because it has built the server's parts.
pub trait ProcessControl: Send + Sync {
    /// The configuration in force.
    fn config(&self) -> Arc<Config>;

    /// The names of the settings that the last reload has found changed, and that need a restart.
    fn settings_needing_restart(&self) -> Vec<String>;

    /// The last warnings and errors of the log, the newest first.
    fn warnings(&self) -> Vec<LogWarning>;

    /// Reads the configuration again, and applies what can change at run time.
    fn reload(&self) -> Pin<Box<dyn Future<Output = OperationResult<ReloadReport>> + Send + '_>>;
}

/// The parts of the running server. A clone is cheap.
#[derive(Clone)]
pub struct AdminContext {
    /// The parts that operations share with the jobs. Their fields and methods count as its own.
    pub jobs: stentor_jobs::JobContext,
    /// The services that client connections use: certificates, credentials, limits.
    pub services: Arc<SessionServices>,
    /// `None` if the server does not connect to others.
    pub federation: Option<Arc<FederationManager>>,
    /// `None` for a single server.
    pub cluster: Option<ClusterHandle>,
    /// The uploaded files. `None` without a web port.
    pub files: Option<stentor_http::UploadAdmin>,
    /// The configuration, and its reload.
    pub process: Arc<dyn ProcessControl>,
    /// Records the last minutes, for the overview.
    pub monitor: Arc<crate::monitor::HealthMonitor>,
    /// The state of the scheduled backups.
    pub backups: Arc<crate::backups::BackupScheduler>,
    /// Records revocations, so that a restore can keep them.
    pub revocations: Arc<crate::revocations::RevocationRecorder>,
    /// The accounts whose names must be indexed again.
    pub name_index: Arc<crate::NameIndexQueue>,
    /// Wakes the task that indexes the audit log.
    pub audit_index_wakeup: Arc<tokio::sync::Notify>,
    /// The routine calls that have an entry in the audit log today.
    pub audited_calls: Arc<crate::AuditedCalls>,
    /// The accounts as this member has last counted them.
    pub census: Arc<tokio::sync::Mutex<crate::AccountCensus>>,
    /// Held during a conversion that `cluster upgrade finish` can start too, so that this member runs it once.
    pub conversion_lock: Arc<tokio::sync::Mutex<()>>,
    /// The rate limits and permits of callers from the network.
    pub quotas: Arc<crate::CallerQuotas>,
    /// Changing the phase stops the server.
    pub phase: watch::Sender<ServerPhase>,
    /// When the server began to run.
    pub started: Instant,
}

impl AdminContext {
    /// The configuration in force.
    pub fn config(&self) -> Arc<Config> {
        self.process.config()
    }

    /// The domain of the first host in the configuration.
    pub fn first_host(&self) -> String {
        self.config().hosts.first().map(|host| host.domain.clone()).unwrap_or_default()
    }

    /// The host to which a domain belongs: itself, or that of its rooms, nodes or component.
    pub fn host_of(&self, domain: &str) -> Option<String> {
        let hosts = self.hosts();
        let component = || hosts.components.get(domain).map(|component| component.host.to_string());
        hosts.domains.find(domain).map(|served| served.host.domain.to_string()).or_else(component)
    }

    /// True if the users of a domain may invite people who then create an account.
    pub fn can_users_invite(&self, domain: &str) -> bool {
        let host =
            self.hosts().domains.host(domain).and_then(|served| self.config().host_config(served.host));
        host.is_some_and(|host| {
            host.users_invite && host.registration != RegistrationPolicy::Off && !host.login.has_provider()
        })
    }

    /// The days for which a deletion can be undone. Zero if the settings do not allow that.
    pub fn undo_delete_days(&self) -> u64 {
        self.config().admin.undo_delete_days
    }

    /// True if a host or a profile in the settings has an LDAP directory.
    pub fn has_ldap(&self) -> bool {
        let config = self.config();
        let profiles = config.profiles.iter().map(|profile| &profile.settings);
        config.hosts.iter().chain(profiles).any(|host| host.login.provider == LoginProviderKind::Ldap)
    }

    /// This server as a member.
    ///
    /// # Errors
    /// It is no member of a cluster.
    pub fn cluster(&self) -> OperationResult<&ClusterHandle> {
        let message = "this server is not a member of a cluster: its configuration has no [cluster] section";
        self.cluster.as_ref().ok_or_else(|| ControlError::not_configured(message))
    }

    /// The connections with other servers.
    ///
    /// # Errors
    /// The configuration turns them off.
    pub fn federation(&self) -> OperationResult<&FederationManager> {
        let message =
            "federation is disabled on this server; set federation.enabled = true, and restart the server";
        self.federation.as_deref().ok_or_else(|| ControlError::not_configured(message))
    }

    /// The only host that an operation may visit: the one that it names, or the caller's. `None` for all.
    pub(crate) fn scope(
        &self,
        host: Option<&DomainInput>,
        caller: &Caller,
    ) -> OperationResult<Option<String>> {
        let host = host.map(|host| host.0.clone()).or_else(|| caller.domain.clone());
        if let Some(host) = &host {
            self.require_served(host)?;
        }
        Ok(host)
    }

    /// Milliseconds since 1970 UTC.
    pub fn now() -> u64 {
        stentor_jobs::JobContext::now()
    }

    /// Formats milliseconds since 1970 UTC as in RFC 3339, to the second.
    pub fn timestamp(milliseconds: u64) -> String {
        stentor_jobs::JobContext::timestamp(milliseconds)
    }
}

impl Deref for AdminContext {
    type Target = stentor_jobs::JobContext;

    fn deref(&self) -> &Self::Target {
        &self.jobs
    }
}
