//! The running server, as operations see it.

use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use stentor_config::{Config, Registration};
use stentor_net::Services;
use stentor_net::federation::Federation;
use stentor_runtime::cluster::ClusterHandle;
use tokio::sync::watch;

use crate::inputs::Domain;
use crate::operations::process::Warning;
use crate::operations::server::ReloadReport;
use crate::{Answer, Caller, ControlError};

/// The phases in the life of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It serves clients.
    Running,
    /// New sessions are refused. Existing ones get time to end.
    Draining,
    /// It ends at once.
    Ending,
}

/// What only the program can do, because it has built the server's parts.
pub trait Process: Send + Sync {
    /// The configuration in force.
    fn config(&self) -> Arc<Config>;

    /// The names of the settings that the last reload has found changed, and that need a restart.
    fn waiting(&self) -> Vec<String>;

    /// The last warnings and errors of the log, the newest first.
    fn warnings(&self) -> Vec<Warning>;

    /// Reads the configuration again, and applies what can change at run time.
    fn reload(&self) -> Pin<Box<dyn Future<Output = Answer<ReloadReport>> + Send + '_>>;
}

/// The parts of the running server. A clone is cheap.
#[derive(Clone)]
pub struct Context {
    /// The parts that operations share with the jobs. Their fields and methods count as its own.
    pub jobs: stentor_jobs::Context,
    /// What the connections of clients use: certificates, credentials, limits.
    pub services: Arc<Services>,
    /// `None` if the server does not connect to others.
    pub federation: Option<Arc<Federation>>,
    /// `None` for a single server.
    pub cluster: Option<ClusterHandle>,
    /// The uploaded files. `None` without a web port.
    pub files: Option<stentor_http::Files>,
    /// The configuration, and its reload.
    pub process: Arc<dyn Process>,
    /// Records the last minutes, for the overview.
    pub monitor: Arc<crate::monitor::Monitor>,
    /// The rates and places of callers from the network.
    pub shares: Arc<crate::Shares>,
    /// A change of it stops the server.
    pub phase: watch::Sender<Phase>,
    /// When the server began to run.
    pub started: Instant,
}

impl Context {
    /// The format level in force.
    pub fn level(&self) -> u16 {
        self.administration.level().number()
    }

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
    pub fn do_users_invite(&self, domain: &str) -> bool {
        let host =
            self.hosts().domains.host(domain).and_then(|served| self.config().settings_of(served.host));
        host.is_some_and(|it| {
            it.users_invite && it.registration != Registration::Off && !it.login.has_provider()
        })
    }

    /// This server as a member.
    ///
    /// # Errors
    /// It is no member of a cluster.
    pub fn cluster(&self) -> Answer<&ClusterHandle> {
        let message = "this server is not a member of a cluster: its configuration has no [cluster]";
        self.cluster.as_ref().ok_or_else(|| ControlError::not_configured(message))
    }

    /// The connections with other servers.
    ///
    /// # Errors
    /// The configuration turns them off.
    pub fn federation(&self) -> Answer<&Federation> {
        let message = "this server does not connect to others: federation.enabled is false";
        self.federation.as_deref().ok_or_else(|| ControlError::not_configured(message))
    }

    /// The only host that an operation may visit: the one that it names, or the caller's. `None` for all.
    pub(crate) fn scope(&self, host: Option<&Domain>, caller: &Caller) -> Answer<Option<String>> {
        let host = host.map(|host| host.0.clone()).or_else(|| caller.domain.clone());
        host.iter().try_for_each(|host| self.expect_served(host))?;
        Ok(host)
    }

    /// Milliseconds since 1970 UTC.
    pub fn now() -> u64 {
        stentor_jobs::Context::now()
    }

    /// Such a time in the format of RFC 3339, to the second.
    pub fn timestamp(milliseconds: u64) -> String {
        stentor_jobs::Context::timestamp(milliseconds)
    }
}

impl Deref for Context {
    type Target = stentor_jobs::Context;

    fn deref(&self) -> &Self::Target {
        &self.jobs
    }
}
