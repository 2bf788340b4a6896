//! The changes of the catalog, and their rules. Each returns when all members know of it.

use std::time::Instant;

use stentor_engine::{CommandReply, LogId};
use stentor_entity_core::catalog::{self, CatalogChange};
use stentor_entity_core::{DomainRecord, DomainState, Hosts, RemovalStep, VirtualHost};
use stentor_xmpp::prepare_domainpart;
use tokio::time::sleep;

use super::CatalogSync;
use super::catalog::read_domains;
use super::members::ClusterMemberSyncState;
use crate::limits::{DOMAIN_CHANGE_TIMEOUT, DOMAIN_RETRY_DELAY, STORED_DOMAINS_MAX};
use crate::{ControlError, ControlResult};

type ClusterMemberSyncStates = Vec<(Box<str>, ClusterMemberSyncState)>;

/// Domains to be added.
pub struct DomainAddition<'a> {
    /// Their names.
    pub domains: &'a [String],
    /// The profile that gives them their settings.
    pub profile: &'a str,
    /// The tenant to which they belong.
    pub tenant: Option<&'a str>,
}

impl CatalogSync {
    /// Adds all of these domains, or none. They open only when every member knows them. So no member takes the domain
    /// of a message for a remote one.
    pub async fn add(&self, addition: DomainAddition<'_>) -> ControlResult<()> {
        if !self.is_agreed(self.catch_up().await?) {
            let message = "the cluster members have different hosts, profiles, webhooks or scripts: give them \
             all the same configuration, and reload each one";
            return Err(ControlError::unavailable(message));
        }
        let sync_states =
            self.update(addition.domains, |hosts, earlier| addition.records(hosts, &earlier)).await?;
        self.open_added(addition.domains, &sync_states).await
    }

    /// Opens the given domains that are in the state `Adding`. All members have confirmed that they know them.
    pub(super) async fn open_added(
        &self,
        domains: &[String],
        sync_states: &ClusterMemberSyncStates,
    ) -> ControlResult<()> {
        if let Some((name, profile)) =
            sync_states.iter().find_map(|(name, state)| Some((name, state.missing_profile.as_ref()?)))
        {
            let message = format!(
                "the cluster member {name} lacks the profile {profile}; new domains open once you \
                 add the profile there and reload"
            );
            return Err(ControlError::unavailable(message));
        }
        self.advance(domains, DomainState::Adding, DomainState::Open).await
    }

    /// Moves the given domains that are in the state `from` to the state `to`.
    pub(super) async fn advance(
        &self,
        domains: &[String],
        from: DomainState,
        to: DomainState,
    ) -> ControlResult<()> {
        let now = crate::JobContext::now();
        let plan = |_: &Hosts, mut records: Vec<DomainRecord>| {
            records.retain(|record| record.state == from);
            for record in &mut records {
                record.state = to;
                record.removed_at = (to == DomainState::Removed).then_some(now).or(record.removed_at);
            }
            Ok(records)
        };
        self.update(domains, plan).await.map(drop)
    }

    /// Closes a stored domain.
    pub async fn close(&self, domain: &str) -> ControlResult<()> {
        self.set_state(domain, |state| {
            matches!(state, DomainState::Open | DomainState::Closed).then_some(DomainState::Closed)
        })
        .await
    }

    /// Opens a closed domain again.
    pub async fn open(&self, domain: &str) -> ControlResult<()> {
        self.set_state(domain, |state| {
            matches!(state, DomainState::Open | DomainState::Closed).then_some(DomainState::Open)
        })
        .await
    }

    /// Closes a stored domain, and begins to erase it. The worker of one member does the rest.
    pub async fn remove(&self, domain: &str) -> ControlResult<()> {
        let next = |state| match state {
            DomainState::Removing(_) => Some(state),
            _ => Some(DomainState::Removing(RemovalStep::Accounts)),
        };
        self.set_state(domain, next).await
    }

    async fn set_state(
        &self,
        domain: &str,
        next: impl Fn(DomainState) -> Option<DomainState>,
    ) -> ControlResult<()> {
        let plan = |hosts: &Hosts, mut records: Vec<DomainRecord>| {
            let Some(mut record) = records.pop().filter(|record| record.state != DomainState::Removed) else {
                return Err(not_stored_error(hosts, domain));
            };
            let Some(state) = next(record.state) else {
                let doing = if record.state == DomainState::Adding { "added" } else { "removed" };
                return Err(ControlError::conflict(format!("{domain} is being {doing}")));
            };
            let is_changed = std::mem::replace(&mut record.state, state) != state;
            Ok(is_changed.then_some(record).into_iter().collect())
        };
        self.update(&[domain.to_owned()], plan).await.map(drop)
    }

    /// Stores the records that `plan` makes from the current records of these domains. `plan` is called again if
    /// another change comes first, or if the result is unknown.
    async fn update(
        &self,
        domains: &[String],
        plan: impl Fn(&Hosts, Vec<DomainRecord>) -> ControlResult<Vec<DomainRecord>>,
    ) -> ControlResult<ClusterMemberSyncStates> {
        let guard = self.change_lock.lock().await;
        let begun = Instant::now();
        let unannounced = self.announce_guard();
        let mut has_tried = false;
        loop {
            let earlier = read_domains(self.administration.store(), domains).await?;
            if self.catch_up().await?.position == earlier.position {
                let records = match plan(&self.administration.hosts(), earlier.domains) {
                    Ok(records) => records,
                    Err(refusal) if has_tried => return Err(refusal),
                    Err(refusal) => {
                        unannounced.cancel();
                        return Err(refusal);
                    }
                };
                has_tried = true;
                if records.is_empty()
                    || self.commit(CatalogChange::new(records, None), earlier.position).await?
                {
                    break;
                }
            }
            if begun.elapsed() >= DOMAIN_CHANGE_TIMEOUT {
                return Err(ControlError::timed_out("the change was not confirmed in time")
                    .with_hint("`stentor domain list` shows whether it was made"));
            }
            sleep(DOMAIN_RETRY_DELAY).await;
        }
        drop(guard);
        unannounced.announce().await
    }

    /// Stores a change that follows this position, and applies it here. False if it may not have been stored.
    pub(super) async fn commit(&self, change: CatalogChange, after: LogId) -> ControlResult<bool> {
        let reply = self.administration.request(catalog::key(), change.command(after)).await;
        self.catch_up().await?;
        Ok(reply == Some(CommandReply::Done))
    }

    /// Puts this member's hosts and profiles in force, if all members have the same.
    pub(super) async fn agree_on_config(&self) -> ControlResult<()> {
        let Some(member) = &self.member else { return Ok(()) };
        let guard = self.change_lock.lock().await;
        let known = self.catch_up().await?;
        if self.is_agreed(known) {
            return Ok(());
        }
        let sync_states = self.sync_members().await?;
        let others: Vec<_> = sync_states
            .iter()
            .filter(|(_, state)| state.digest != known.digest)
            .map(|(name, _)| &**name)
            .collect();
        if !others.is_empty() {
            return Err(ControlError::conflict(format!(
                "reload {} with the same hosts, profiles, webhooks and scripts",
                others.join(", ")
            )));
        }
        let unannounced = self.announce_guard();
        let change = CatalogChange::new(Vec::new(), Some(known.digest ^ member.settings_digest));
        if !self.commit(change, known.position).await? && !self.is_agreed(self.catch_up().await?) {
            return Err(ControlError::unavailable("the server retries automatically"));
        }
        drop(guard);
        unannounced.announce().await.map(drop)
    }
}

impl DomainAddition<'_> {
    /// The new records. A domain that the same command has begun to add needs none.
    fn records(&self, hosts: &Hosts, earlier: &[DomainRecord]) -> ControlResult<Vec<DomainRecord>> {
        let mut table = hosts.domains.clone();
        let mut records = Vec::new();
        for domain in self.domains {
            let mut record = DomainRecord::new(domain, self.profile, self.tenant);
            let before = earlier.iter().find(|earlier| earlier.domain == *domain);
            record.removed_at = before.and_then(|before| before.removed_at);
            if before == Some(&record) {
                continue;
            }
            for name in table.claimed_domains(&VirtualHost::from_record(&record)) {
                if prepare_domainpart(&name).ok().as_deref() != Some(&*name) {
                    return Err(ControlError::refused(format!(
                        "{domain} cannot be added: {name} is not a valid domain"
                    )));
                }
                let component =
                    hosts.components.contains_key(&name).then(|| format!("{name} is a component"));
                if let Some(why) = component.or_else(|| Some(taken(&name, table.taken_by(&name)?))) {
                    return Err(ControlError::conflict(format!("{domain} cannot be added: {why}")));
                }
            }
            table.apply_record(&record);
            records.push(record);
        }
        if table.stored_count() > STORED_DOMAINS_MAX {
            return Err(ControlError::refused(format!(
                "a server can have at most {STORED_DOMAINS_MAX} stored domains; delete unused ones with \
                 `stentor domain delete`"
            )));
        }
        Ok(records)
    }
}

fn taken(name: &str, by: &VirtualHost) -> String {
    match by.state {
        DomainState::Removing(_) => format!("{} is still being removed", by.domain),
        _ if *by.domain == *name => format!("{name} is already a domain of this server"),
        _ => format!("{name} belongs to {}", by.domain),
    }
}

fn not_stored_error(hosts: &Hosts, domain: &str) -> ControlError {
    if hosts.get(domain).is_some() {
        let message = format!(
            "{domain} is a [[host]] in the configuration file: change it there, and run `stentor \
             reload`"
        );
        return ControlError::refused(message);
    }
    ControlError::not_found(format!("there is no domain {domain}")).with_hint("see `stentor domain list`")
}
