//! Keeps this member's table of domains in step with the catalog, and with the configuration.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use stentor_engine::LogId;
use stentor_entities::{DomainRecord, Domains, Hosts};
use stentor_runtime::{Administration, Derive};
use tokio::sync::{Mutex, Notify, broadcast};

use super::catalog::{self, Changes};
use super::members::Member;
use crate::Answer;
use crate::certificates::CHANGED_NAMES_MAX;

/// Applies the catalog to this member's table of domains, and changes the catalog.
pub struct Keeper {
    pub(super) administration: Administration,
    /// `None` for a single server.
    pub(super) member: Option<Member>,
    known: Mutex<Known>,
    /// The changes of one process take turns, so that they do not refuse each other.
    pub(super) changing: Mutex<()>,
    /// Gets each record after this member has applied it.
    pub applied: broadcast::Sender<DomainRecord>,
    /// Notified when this member has applied changes.
    pub changed: Notify,
    /// Notified when a reload has put its settings in force.
    pub(crate) reloaded: Notify,
    /// Wakes the worker.
    pub(super) work: Notify,
    /// True if other members may not know of a change that this one has made.
    pub(super) is_unannounced: AtomicBool,
}

/// What this member's table has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Known {
    /// The last change of the catalog.
    pub(super) position: LogId,
    /// The catalog's salt at that position.
    salt: u64,
    /// The digest of the hosts and profiles in this member's configuration.
    pub(super) digest: u64,
}

impl Keeper {
    /// For a runtime whose table has this catalog, and a configuration with this digest.
    pub fn new(
        administration: Administration,
        member: Option<Member>,
        catalog: Changes,
        digest: u64,
    ) -> Arc<Self> {
        let known = Known { position: catalog.position, salt: catalog.salt.unwrap_or_default(), digest };
        Arc::new(Self {
            administration,
            member,
            known: Mutex::new(known),
            changing: Mutex::new(()),
            applied: broadcast::Sender::new(CHANGED_NAMES_MAX),
            changed: Notify::new(),
            reloaded: Notify::new(),
            work: Notify::new(),
            is_unannounced: AtomicBool::new(false),
        })
    }

    /// True if all members have agreed on the hosts and profiles of this member's configuration.
    pub(super) fn is_agreed(&self, known: Known) -> bool {
        self.member.as_ref().is_none_or(|member| known.digest ^ known.salt == member.joined_with)
    }

    /// Applies all changes that the store has.
    pub(super) async fn catch_up(&self) -> Answer<Known> {
        let mut known = self.known.lock().await;
        let changes = catalog::read_after(self.administration.store(), known.position).await?;
        let (position, domains, salt) = (changes.position, &changes.domains, changes.salt);
        if position == known.position {
            return Ok(*known);
        }
        let was_agreed = self.is_agreed(*known);
        (known.position, known.salt) = (position, salt.unwrap_or(known.salt));
        let is_agreed = self.is_agreed(*known);
        self.administration.change_domains(|table| {
            let mut closed: Vec<_> = domains.iter().filter_map(|record| table.store(record)).collect();
            changes.apply_rules(table);
            if is_agreed && !was_agreed {
                closed.extend(table.agree());
            }
            closed
        });
        self.changed.notify_one();
        domains.iter().for_each(|record| drop(self.applied.send(record.clone())));
        match (was_agreed, is_agreed) {
            (false, true) => {
                tracing::info!("all members have the same hosts, profiles, webhooks and scripts again")
            }
            (true, false) => {
                tracing::error!(
                    "the other members have changed their hosts, profiles, webhooks or scripts; reload this one"
                )
            }
            _ => {}
        }
        if domains.iter().any(|record| record.state.is_passing()) {
            self.work.notify_one();
        }
        Ok(*known)
    }

    /// Gives the entities a reloaded configuration. Returns a warning if its hosts or profiles wait for other members.
    pub async fn reload(&self, hosts: Hosts, derive: Derive, digest: u64) -> Option<String> {
        let mut known = self.known.lock().await;
        known.digest = digest;
        self.administration.reconfigure(hosts, derive);
        self.reloaded.notify_one();
        if self.is_agreed(*known) {
            self.administration.change_domains(Domains::agree);
            return None;
        }
        drop(known);
        let waits = self.agree().await.err()?;
        self.work.notify_one();
        Some(format!(
            "the members differ in their hosts, profiles, webhooks or scripts, and added and dropped hosts and profiles take \
             effect when all members have them: {waits}"
        ))
    }
}

/// Checks that a configuration fits the stored domains in its table. The error says what to do.
pub fn check_configuration(hosts: &Hosts, table: &Domains) -> Result<(), String> {
    if let Some((profile, count)) = table.missing_profile() {
        return Err(format!(
            "stored domains ({count}) have the profile {profile}, but the configuration has no [[profile]] with this \
             name: add it"
        ));
    }
    let of_hosts = table.listed().flat_map(|served| served.host.names());
    for name in of_hosts.chain(hosts.components.all().map(Into::into)) {
        if let Some(stored) = table.reserved_by(&name) {
            return Err(format!(
                "the configuration has {name}, which belongs to the stored domain {}: take it out of the configuration",
                stored.domain
            ));
        }
    }
    Ok(())
}
