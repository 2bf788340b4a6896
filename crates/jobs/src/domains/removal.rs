//! Erases the data of a domain that is being removed: its accounts, rooms, nodes and services, one step after another.
//!
//! A step asks each entity to erase itself, a few at a time. An entity that still has reliable messages to send stays,
//! and the next pass retries it. The catalog stores the next step when a whole pass has found nothing left. So a
//! restart, or another member, continues there.

use futures_util::{StreamExt, stream};
use stentor_engine::{CommandReply, EntityCommand, EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::catalog::ADDRESS;
use stentor_entity_core::{DomainState, RemovalStep, VirtualHost, erasure};
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::CatalogSync;
use super::catalog::{page, read};
use crate::job::is_in_charge;
use crate::limits::{CONCURRENT_ERASURES_MAX, ERASE_ATTEMPTS_MAX, ERASE_BACKOFF, ERASE_PAGE_SIZE};
use crate::{ControlError, ControlResult, certificates};

impl CatalogSync {
    /// Continues the removal of a host, as far as it can go now. All members must know its state.
    pub(super) async fn erase(&self, host: &VirtualHost) -> ControlResult<()> {
        let domain = &*host.domain;
        let mut state = host.state;
        while let DomainState::Removing(step) = state {
            let (is_done, next) = match step {
                RemovalStep::Accounts => {
                    (self.erase_accounts(domain).await?, DomainState::Removing(RemovalStep::Rooms))
                }
                RemovalStep::Rooms => (
                    self.erase_directory_entries(host, &host.rooms).await?,
                    DomainState::Removing(RemovalStep::Nodes),
                ),
                RemovalStep::Nodes => {
                    (self.erase_nodes(host).await?, DomainState::Removing(RemovalStep::Services))
                }
                RemovalStep::Services => (self.erase_services(host).await?, DomainState::Removed),
            };
            if !is_done {
                break;
            }
            self.advance(&[domain.to_owned()], state, next).await?;
            if next == DomainState::Removed {
                tracing::info!(domain, "removed a domain, and erased its data");
            }
            state = next;
        }
        Ok(())
    }

    async fn erase_accounts(&self, domain: &str) -> ControlResult<bool> {
        let mut after = None;
        let mut is_done = true;
        while is_in_charge(&self.administration, ADDRESS).await {
            let owners = self.administration.accounts(Some(domain), after, ERASE_PAGE_SIZE as usize).await;
            let owners = owners.map_err(ControlError::unavailable)?;
            let keys: Vec<_> =
                owners.iter().filter_map(|owner| EntityKey::from_parts(owner.kind, &owner.address)).collect();
            let Some(last) = keys.last() else { return Ok(is_done) };
            after = Some(last.jid().clone());
            is_done &= all(keys.into_iter().map(|key| erase(&self.administration, key))).await;
        }
        Ok(false)
    }

    /// Erases the rooms or the nodes in the directory of a service.
    async fn erase_directory_entries(&self, host: &VirtualHost, service: &str) -> ControlResult<bool> {
        let Ok(service) = BareJid::parse(service) else { return Ok(true) };
        let mut after = None;
        let mut is_done = true;
        while is_in_charge(&self.administration, ADDRESS).await {
            let store = self.administration.store();
            let owner = EntityKey::Service(service.clone());
            let records = page(store, owner, erasure::DIRECTORY, after, ERASE_PAGE_SIZE).await?;
            let Some(last) = records.last() else { return Ok(is_done) };
            after = Some(last.key.clone());
            let keys =
                records.iter().filter_map(|record| erasure::listed_entity_key(host, &service, &record.key));
            is_done &= all(keys.map(|key| erase(&self.administration, key))).await;
        }
        Ok(false)
    }

    async fn erase_nodes(&self, host: &VirtualHost) -> ControlResult<bool> {
        let services = self.administration.hosts().domains.node_domains(host);
        let mut is_done = true;
        for service in services {
            is_done &= self.erase_directory_entries(host, &service).await?;
        }
        Ok(is_done)
    }

    async fn erase_services(&self, host: &VirtualHost) -> ControlResult<bool> {
        let service_keys = erasure::service_keys(host, &self.administration.hosts().domains);
        // Something that was created just before the domain closed may have reached the disk after its step began.
        Ok(self.erase_accounts(&host.domain).await?
            && self.erase_directory_entries(host, &host.rooms).await?
            && self.erase_nodes(host).await?
            && certificates::erase(&self.administration, &host.domain).await?
            && crate::providers::ldap::erase(&self.administration, &host.domain).await
            && all(service_keys.into_iter().map(|key| erase_service(&self.administration, key))).await)
    }
}

/// Runs these futures, a few at a time. Returns true if all of them returned true.
async fn all(work: impl Iterator<Item = impl Future<Output = bool>>) -> bool {
    stream::iter(work)
        .buffer_unordered(CONCURRENT_ERASURES_MAX)
        .fold(true, |all, one| async move { all && one })
        .await
}

/// Erases an entity. False if it has something left.
async fn erase(runtime_handle: &RuntimeHandle, key: EntityKey) -> bool {
    retry_until_done(runtime_handle, &key, erasure::erase_all_command()).await
}

/// Erases a service, starting with its large collections, in batches. False if it has something left.
async fn erase_service(runtime_handle: &RuntimeHandle, key: EntityKey) -> bool {
    // Most parts of a publish-subscribe service have nothing, and are not loaded.
    let mut is_used = key.jid().local().is_none();
    loop {
        let pages = erasure::LARGE_COLLECTIONS.map(|collection| StoreQuery::Records {
            collection,
            after: None,
            limit: ERASE_PAGE_SIZE,
        });
        let queries = pages.into_iter().chain([StoreQuery::Tail]).collect();
        let Ok(query_result) = read(runtime_handle.store(), key.clone(), queries).await else { return false };
        let batch = erasure::LARGE_COLLECTIONS.into_iter().zip(&query_result).find_map(
            |(collection, query_result)| match query_result {
                QueryResult::Records(records) if !records.is_empty() => Some(erasure::erase_batch_command(
                    collection,
                    &records.iter().map(|record| &*record.key).collect::<Vec<_>>(),
                )),
                _ => None,
            },
        );
        is_used |= batch.is_some() || query_result.last() != Some(&QueryResult::Tail(LogId(0)));
        match batch {
            Some(batch) if retry_until_done(runtime_handle, &key, batch.clone()).await => {}
            Some(_) => return false,
            None => return !is_used || erase(runtime_handle, key).await,
        }
    }
}

/// Retries a request, with growing pauses in which the entity delivers its reliable messages. True once it is done.
async fn retry_until_done(runtime_handle: &RuntimeHandle, key: &EntityKey, request: EntityCommand) -> bool {
    for attempt in 0..ERASE_ATTEMPTS_MAX {
        match runtime_handle.request(key.clone(), request.clone()).await {
            Some(CommandReply::Done) => return true,
            Some(CommandReply::Exists) => sleep(ERASE_BACKOFF.delay(attempt)).await,
            _ => {
                tracing::debug!(entity = %key.jid(), "an entity of a removed domain could not be erased; \
                    retrying later");
                break;
            }
        }
    }
    false
}
