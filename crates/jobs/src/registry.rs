//! Reads and writes the records of administration. Reads go straight to the store, so they see every member's changes
//! at once, and do not wait for a takeover.

use data_encoding::HEXLOWER;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use stentor_engine::{CommandReply, EntityKey, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::registry::{self, RECORDS, RegistryRequest};
use stentor_runtime::RuntimeHandle;

use crate::{ControlError, ControlResult, JobContext};

/// The version of the records and of the audit log's entries.
pub const VERSION: u8 = 1;

/// An address or a domain as part of a record's name. The text itself may be too long for that.
pub fn short_digest(text: &str) -> String {
    format!("{:.20}", HEXLOWER.encode(&Sha256::digest(text)))
}

/// Decodes a stored value. `None`, with a line in the log, if it is damaged or has a newer version.
pub fn decode<T: DeserializeOwned>(name: &str, value: &[u8]) -> Option<T> {
    let value = serde_json::from_slice::<serde_json::Value>(value).ok();
    let known = value.filter(|value| value.get("v").is_some_and(|version| version == VERSION));
    let decoded = known.and_then(|value| serde_json::from_value(value).ok());
    if decoded.is_none() {
        tracing::error!(
            record = name,
            "an administration record is damaged, or was written by a newer version of Stentor; upgrade \
             this server, or restore a backup"
        );
    }
    decoded
}

/// Implements [`JobContext::read`], also for a login, which has no context.
pub(crate) async fn read_store(
    runtime_handle: &RuntimeHandle,
    owner: EntityKey,
    queries: Vec<StoreQuery>,
) -> ControlResult<Vec<QueryResult>> {
    let results = runtime_handle.read(owner, queries).await;
    if results.is_empty() || results.iter().any(|result| matches!(result, QueryResult::Failed(_))) {
        return Err(ControlError::unavailable("the store did not respond; try again"));
    }
    Ok(results)
}

impl JobContext {
    /// Runs store queries about an entity. None of the returned results is [`QueryResult::Failed`].
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn read(&self, owner: EntityKey, queries: Vec<StoreQuery>) -> ControlResult<Vec<QueryResult>> {
        read_store(&self.administration, owner, queries).await
    }

    /// A record of the registry.
    pub async fn registry_record<T: DeserializeOwned>(&self, name: &str) -> ControlResult<Option<T>> {
        let query = StoreQuery::Record { collection: RECORDS, key: name.into() };
        match self.read(registry::key(), vec![query]).await?.pop() {
            Some(QueryResult::Record(Some(record))) => Ok(decode(name, &record.value)),
            _ => Ok(None),
        }
    }

    /// The records whose names are `prefix`, a space, and something greater than `after`.
    pub async fn registry_records(
        &self,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> ControlResult<Vec<StoredRecord>> {
        let after = Some(format!("{prefix} {after}").into());
        let before = Some(format!("{prefix}!").into());
        let query = StoreQuery::RecordsBetween {
            collection: RECORDS,
            after,
            before,
            is_backward: false,
            limit: limit as u32,
        };
        match self.read(registry::key(), vec![query]).await?.pop() {
            Some(QueryResult::Records(records)) => Ok(records),
            _ => Ok(Vec::new()),
        }
    }

    /// Changes the registry. Returns when the change is on disk.
    pub async fn update_registry(&self, request: RegistryRequest) -> ControlResult<CommandReply> {
        match self.administration.request(registry::key(), request.command()).await {
            None | Some(CommandReply::Failed) => {
                Err(ControlError::unavailable("the store did not confirm a write; try again"))
            }
            Some(reply) => Ok(reply),
        }
    }

    /// True if `domain` was removed at or after `time`. `None` stands for the whole server, which is never removed.
    pub fn is_domain_removed_since(&self, domain: Option<&str>, time: u64) -> bool {
        domain.is_some_and(|domain| self.hosts().domains.is_removed_since(domain, time))
    }

    /// True if the domain to which rights are limited is served. `None` stands for the whole server.
    pub fn is_scope_served(&self, domain: Option<&str>) -> bool {
        domain.is_none_or(|domain| self.hosts().domains.host(domain).is_some())
    }
}
