//! The running server, as jobs see it.

use std::sync::Arc;

use stentor_entities::{Hosts, State};
use stentor_runtime::Administration;

use crate::block_lists::BlockLists;
use crate::bytestreams::Proxy;
use crate::certificates::Keystore;
use crate::domains::{Keeper, state_name};
use crate::job::Statuses;
use crate::providers::Providers;
use crate::push::PushApps;
use crate::webhooks::Webhooks;
use crate::{Answer, ControlError};

/// The parts of the server that jobs and operations share. A clone is cheap.
#[derive(Clone)]
pub struct Context {
    /// Asks entities, and reads the store.
    pub administration: Administration,
    /// Changes the stored domains.
    pub keeper: Arc<Keeper>,
    /// The stored certificates.
    pub keystore: Arc<Keystore>,
    /// Sends events to their receivers.
    pub webhooks: Arc<Webhooks>,
    /// The sources of block lists.
    pub block_lists: Arc<BlockLists>,
    /// The services that check logins.
    pub providers: Arc<Providers>,
    /// The apps that get push notifications.
    pub push_apps: Arc<PushApps>,
    /// The proxy for file transfers.
    pub proxy: Arc<Proxy>,
    /// The state of each job.
    pub statuses: Arc<Statuses>,
}

impl Context {
    /// The table of domains, with the settings of the entities.
    pub fn hosts(&self) -> Arc<Hosts> {
        self.administration.hosts()
    }

    /// Refuses a request about a domain that is not served.
    ///
    /// # Errors
    /// It is not.
    pub fn expect_served(&self, domain: &str) -> Answer<()> {
        if self.hosts().get(domain).is_some() {
            return Ok(());
        }
        let message =
            format!("{domain} is not served here; `stentor domain list` shows the domains that are");
        Err(ControlError::not_found(message))
    }

    /// Refuses to create something at a served domain whose host is not open.
    pub fn expect_open(&self, domain: &str) -> Answer<()> {
        let hosts = self.hosts();
        let Some(served) = hosts.domains.find(domain).filter(|it| it.host.state != State::Open) else {
            return Ok(());
        };
        let (host, state) = (&served.host.domain, state_name(served.host.state));
        Err(ControlError::refused(format!("{host} is not open: `stentor domain list` shows it as {state}")))
    }

    /// Milliseconds since 1970 UTC.
    pub fn now() -> u64 {
        stentor_files::unix_time().as_millis() as u64
    }

    /// Such a time in the format of RFC 3339, to the second.
    pub fn timestamp(milliseconds: u64) -> String {
        let time = jiff::Timestamp::from_second((milliseconds / 1_000) as i64);
        time.map(|time| time.to_string()).unwrap_or_default()
    }
}
