//! Erases the data of a domain that is being removed: its accounts, rooms, nodes and services, one step after another.
//!
//! A step asks each entity to erase itself, a few at a time. An entity that still has mail to send stays, and the next
//! pass asks it again. The catalog stores the next step when a whole pass has found nothing left. So a restart, or
//! another member, continues there.

use futures_util::{StreamExt, stream};
use stentor_engine::{Command, Key, LogId, Query, Reply, Rows};
use stentor_entities::catalog::ADDRESS;
use stentor_entities::{Host, RemovalStep, State, erasure};
use stentor_runtime::Administration;
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::Keeper;
use super::catalog::{page, read};
use crate::certificates;
use crate::job::is_in_charge;
use crate::limits::{ERASED_PAGE, ERASING_ATTEMPTS_MAX, ERASING_MAX, ERASING_PAUSES};
use crate::{Answer, ControlError};

impl Keeper {
    /// Continues the removal of a host, as far as it can go now. All members must know its state.
    pub(super) async fn erase(&self, host: &Host) -> Answer<()> {
        let (domain, mut state) = (&*host.domain, host.state);
        while let State::Removing(step) = state {
            let (is_done, next) = match step {
                RemovalStep::Accounts => {
                    (self.erase_accounts(domain).await?, State::Removing(RemovalStep::Rooms))
                }
                RemovalStep::Rooms => {
                    (self.erase_listed(host, &host.rooms).await?, State::Removing(RemovalStep::Nodes))
                }
                RemovalStep::Nodes => {
                    (self.erase_listed(host, &host.nodes).await?, State::Removing(RemovalStep::Services))
                }
                RemovalStep::Services => (self.erase_services(host).await?, State::Removed),
            };
            if !is_done {
                break;
            }
            self.advance(&[domain.to_owned()], state, next).await?;
            if next == State::Removed {
                tracing::info!(domain, "removed a domain, and erased its data");
            }
            state = next;
        }
        Ok(())
    }

    async fn erase_accounts(&self, domain: &str) -> Answer<bool> {
        let (mut after, mut is_done) = (None, true);
        while is_in_charge(&self.administration, ADDRESS).await {
            let owners = self.administration.accounts(Some(domain), after, ERASED_PAGE as usize).await;
            let owners = owners.map_err(ControlError::unavailable)?;
            let keys: Vec<_> =
                owners.iter().filter_map(|owner| Key::from_parts(owner.kind, &owner.address)).collect();
            let Some(last) = keys.last() else { return Ok(is_done) };
            after = Some(last.jid().clone());
            is_done &= all(keys.into_iter().map(|key| erase(&self.administration, key))).await;
        }
        Ok(false)
    }

    /// Erases the rooms or the nodes in the directory of a service.
    async fn erase_listed(&self, host: &Host, service: &str) -> Answer<bool> {
        let Ok(service) = BareJid::parse(service) else { return Ok(true) };
        let (mut after, mut is_done) = (None, true);
        while is_in_charge(&self.administration, ADDRESS).await {
            let (store, owner) = (self.administration.store(), Key::Service(service.clone()));
            let records = page(store, owner, erasure::DIRECTORY, after, ERASED_PAGE).await?;
            let Some(last) = records.last() else { return Ok(is_done) };
            after = Some(last.key.clone());
            let keys = records.iter().filter_map(|record| erasure::listed_in(host, &service, &record.key));
            is_done &= all(keys.map(|key| erase(&self.administration, key))).await;
        }
        Ok(false)
    }

    async fn erase_services(&self, host: &Host) -> Answer<bool> {
        // Something that was created just before the domain closed may have reached the disk after its step began.
        Ok(self.erase_accounts(&host.domain).await?
            && self.erase_listed(host, &host.rooms).await?
            && self.erase_listed(host, &host.nodes).await?
            && certificates::erase(&self.administration, &host.domain).await?
            && crate::providers::ldap::erase(&self.administration, &host.domain).await
            && all(erasure::services(host).into_iter().map(|key| erase_service(&self.administration, key)))
                .await)
    }
}

/// Runs this work, a few pieces at a time. Returns true if all did.
async fn all(work: impl Iterator<Item = impl Future<Output = bool>>) -> bool {
    stream::iter(work).buffer_unordered(ERASING_MAX).fold(true, |all, one| async move { all && one }).await
}

/// Erases an entity. False if it has something left.
async fn erase(administration: &Administration, key: Key) -> bool {
    repeat(administration, &key, erasure::all()).await
}

/// The same for a service. Its large collections go first, in portions.
async fn erase_service(administration: &Administration, key: Key) -> bool {
    // Most parts of a publish-subscribe service have nothing, and are not loaded.
    let mut is_used = key.jid().local().is_none();
    loop {
        let pages =
            erasure::LARGE.map(|collection| Query::Records { collection, after: None, limit: ERASED_PAGE });
        let queries = pages.into_iter().chain([Query::Tail]).collect();
        let Ok(rows) = read(administration.store(), key.clone(), queries).await else { return false };
        let portion = erasure::LARGE.into_iter().zip(&rows).find_map(|(collection, rows)| match rows {
            Rows::Records(records) if !records.is_empty() => {
                Some(erasure::portion(collection, &records.iter().map(|it| &*it.key).collect::<Vec<_>>()))
            }
            _ => None,
        });
        is_used |= portion.is_some() || rows.last() != Some(&Rows::Tail(LogId(0)));
        match portion {
            Some(portion) if repeat(administration, &key, portion.clone()).await => {}
            Some(_) => return false,
            None => return !is_used || erase(administration, key).await,
        }
    }
}

/// Repeats a request, with growing pauses in which the entity's mail arrives. Returns true once it is done.
async fn repeat(administration: &Administration, key: &Key, request: Command) -> bool {
    for attempt in 0..ERASING_ATTEMPTS_MAX {
        match administration.ask(key.clone(), request.clone()).await {
            Some(Reply::Done) => return true,
            Some(Reply::Exists) => sleep(ERASING_PAUSES.pause(attempt)).await,
            _ => {
                tracing::debug!(entity = %key.jid(), "an entity of a removed domain could not be erased");
                break;
            }
        }
    }
    false
}
