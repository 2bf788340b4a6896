//! Keeps this member's table of domains in step with the catalog, and with the configuration.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use stentor_engine::LogId;
use stentor_entity_core::{DomainRecord, DomainTable, Hosts};
use stentor_runtime::{KeyDeriver, RuntimeHandle};
use tokio::sync::{Mutex, Notify, broadcast};

use super::catalog::{self, CatalogChanges};
use super::members::LocalClusterMember;
use crate::ControlResult;
use crate::certificates::CHANGED_NAMES_MAX;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_jobs::domains::keeper";

/// Applies the catalog to this member's table of domains, and changes the catalog.
pub struct CatalogSync {
    pub(super) administration: RuntimeHandle,
    /// `None` for a single server.
    pub(super) member: Option<LocalClusterMember>,
    state: Mutex<CatalogSyncState>,
    /// Serialises the changes of one process, so that they do not conflict with each other.
    pub(super) change_lock: Mutex<()>,
    /// Gets each record after this member has applied it.
    pub applied: broadcast::Sender<DomainRecord>,
    /// Notified when this member has applied changes.
    pub changed: Notify,
    /// Notified when a reload has put its settings in force.
    pub(crate) reloaded: Notify,
    /// Wakes the worker.
    pub(super) worker_wakeup: Notify,
    /// True if other members may not know of a change that this one has made.
    pub(super) is_unannounced: AtomicBool,
}

/// The catalog position and the configuration that this member's table reflects.
#[derive(Clone, Copy, Debug)]
pub(super) struct CatalogSyncState {
    /// The last change of the catalog.
    pub(super) position: LogId,
    /// The catalog's salt at that position.
    salt: u64,
    /// The digest of the hosts and profiles in this member's configuration.
    pub(super) digest: u64,
}

impl CatalogSync {
    /// Creates the synchroniser for a runtime whose table has this catalog, and a configuration with this digest.
    pub fn new(
        runtime_handle: RuntimeHandle,
        membership: Option<LocalClusterMember>,
        catalog: CatalogChanges,
        digest: u64,
    ) -> Arc<Self> {
        let state =
            CatalogSyncState { position: catalog.position, salt: catalog.salt.unwrap_or_default(), digest };
        Arc::new(Self {
            administration: runtime_handle,
            member: membership,
            state: Mutex::new(state),
            change_lock: Mutex::new(()),
            applied: broadcast::Sender::new(CHANGED_NAMES_MAX),
            changed: Notify::new(),
            reloaded: Notify::new(),
            worker_wakeup: Notify::new(),
            is_unannounced: AtomicBool::new(false),
        })
    }

    /// True if all members have agreed on the hosts and profiles of this member's configuration.
    pub(super) fn is_agreed(&self, state: CatalogSyncState) -> bool {
        self.member.as_ref().is_none_or(|member| state.digest ^ state.salt == member.settings_digest)
    }

    /// Applies all changes that the store has.
    pub(super) async fn catch_up(&self) -> ControlResult<CatalogSyncState> {
        let mut state = self.state.lock().await;
        let changes = catalog::read_after(self.administration.store(), state.position).await?;
        let position = changes.position;
        let domains = &changes.domains;
        let salt = changes.salt;
        if position == state.position {
            return Ok(*state);
        }
        let was_agreed = self.is_agreed(*state);
        state.position = position;
        state.salt = salt.unwrap_or(state.salt);
        let is_agreed = self.is_agreed(*state);
        self.administration.change_domains(|table| {
            let mut closed: Vec<_> = domains.iter().filter_map(|record| table.apply_record(record)).collect();
            changes.apply_rules(table);
            if is_agreed && !was_agreed {
                closed.extend(table.commit_reload());
            }
            closed
        });
        self.changed.notify_one();
        for record in domains.iter() {
            drop(self.applied.send(record.clone()));
        }
        match (was_agreed, is_agreed) {
            (false, true) => {
                tracing::info!(target: LOG_TARGET, "all cluster members have the same hosts, profiles, webhooks and scripts again")
            }
            (true, false) => {
                tracing::error!(
                    target: LOG_TARGET, "the other cluster members have changed their hosts, profiles, webhooks or \
                     scripts; update this server's configuration and reload it"
                )
            }
            _ => {}
        }
        if domains.iter().any(|record| record.state.is_transitional()) {
            self.worker_wakeup.notify_one();
        }
        Ok(*state)
    }

    /// Gives the entities a reloaded configuration. Returns a warning if its hosts or profiles wait for other members.
    pub async fn reload(&self, hosts: Hosts, key_deriver: KeyDeriver, digest: u64) -> Option<String> {
        let mut state = self.state.lock().await;
        state.digest = digest;
        self.administration.reconfigure(hosts, key_deriver);
        self.reloaded.notify_one();
        if self.is_agreed(*state) {
            self.administration.change_domains(DomainTable::commit_reload);
            return None;
        }
        drop(state);
        let waits = self.agree_on_config().await.err()?;
        self.worker_wakeup.notify_one();
        Some(format!(
            "the cluster members differ in their hosts, profiles, webhooks or scripts; added and \
             removed hosts and profiles take effect once all cluster members agree: {waits}"
        ))
    }
}

/// Checks that a configuration fits the stored domains in its table. The error says what to do.
pub fn check_configuration(hosts: &Hosts, table: &DomainTable) -> Result<(), String> {
    if let Some((profile, count)) = table.missing_profile() {
        return Err(format!(
            "stored domains ({count}) have the profile {profile}, but the configuration has no [[profile]] with this \
             name: add it"
        ));
    }
    let of_hosts = table.configured().flat_map(|served| table.claimed_domains(served.host));
    for name in of_hosts.chain(hosts.components.domains().map(Into::into)) {
        if let Some(stored) = table.reserved_by(&name) {
            return Err(format!(
                "the configuration has {name}, which belongs to the stored domain {}: remove it \
                 from the configuration",
                stored.domain
            ));
        }
    }
    Ok(())
}
