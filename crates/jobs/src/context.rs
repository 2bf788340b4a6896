//! The running server, as jobs see it.

use std::sync::Arc;

use stentor_entity_core::{DomainState, Hosts};
use stentor_runtime::RuntimeHandle;
use tokio::sync::Notify;

use crate::block_lists::BlockListSources;
use crate::bytestreams::BytestreamProxy;
use crate::certificates::Keystore;
use crate::comparison::ClusterSettingsComparison;
use crate::domains::{CatalogSync, state_name};
use crate::expiry_time::ExpiryTimeKeeper;
use crate::job::JobStatuses;
use crate::providers::ProviderRegistry;
use crate::push::PushApps;
use crate::webhooks::WebhookDispatcher;
use crate::{ControlError, ControlResult};

/// The parts of the server that jobs and operations share. A clone is cheap.
#[derive(Clone)]
pub struct JobContext {
    /// Sends requests to entities, and reads the store.
    pub administration: RuntimeHandle,
    /// Changes the stored domains.
    pub catalog_sync: Arc<CatalogSync>,
    /// The differences between the members of a cluster.
    pub comparison: Arc<ClusterSettingsComparison>,
    /// The stored certificates.
    pub keystore: Arc<Keystore>,
    /// Sends events to their receivers.
    pub webhooks: Arc<WebhookDispatcher>,
    /// The sources of block lists.
    pub block_lists: Arc<BlockListSources>,
    /// The services that check logins.
    pub providers: Arc<ProviderRegistry>,
    /// The apps that get push notifications.
    pub push_apps: Arc<PushApps>,
    /// The proxy for file transfers.
    pub proxy: Arc<BytestreamProxy>,
    /// Advances the time for expiry.
    pub expiry_time_keeper: Arc<ExpiryTimeKeeper>,
    /// The state of each job.
    pub job_statuses: Arc<JobStatuses>,
    /// Wakes the job of the clean-ups.
    pub cleanup_added: Arc<Notify>,
}

impl JobContext {
    /// The table of domains, with the settings of the entities.
    pub fn hosts(&self) -> Arc<Hosts> {
        self.administration.hosts()
    }

    /// Refuses a request about a domain that is not served.
    ///
    /// # Errors
    /// The domain is not served.
    pub fn require_served(&self, domain: &str) -> ControlResult<()> {
        if self.hosts().get(domain).is_some() {
            return Ok(());
        }
        Err(ControlError::not_found(format!("{domain} is not served here"))
            .with_hint("`stentor domain list` shows the served domains"))
    }

    /// Refuses to create something at a served domain whose host is not open.
    pub fn require_open(&self, domain: &str) -> ControlResult<()> {
        let hosts = self.hosts();
        let Some(served) = hosts.domains.find(domain).filter(|served| served.host.state != DomainState::Open)
        else {
            return Ok(());
        };
        let host = &served.host.domain;
        let state = state_name(served.host.state);
        Err(ControlError::refused(format!("{host} is not open: `stentor domain list` shows it as {state}")))
    }

    /// Milliseconds since 1970 UTC.
    pub fn now() -> u64 {
        stentor_files::unix_time().as_millis() as u64
    }

    /// The [time](Hosts::expiry_time) by which stored data expires now.
    pub fn expiry_time(&self) -> u64 {
        self.hosts().expiry_time(Self::now())
    }

    /// Formats milliseconds since 1970 UTC as RFC 3339, to the second.
    pub fn timestamp(milliseconds: u64) -> String {
        let time = jiff::Timestamp::from_second((milliseconds / 1_000) as i64);
        time.map(|time| time.to_string()).unwrap_or_default()
    }
}
