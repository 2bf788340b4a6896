//! Reads and writes the records of administration. Reads go straight to the store, so they see every member's changes
//! at once, and do not wait for a takeover.

use serde::de::DeserializeOwned;
use stentor_engine::{Key, Query, Record, Reply, Rows};
use stentor_entities::registry::{self, Change, RECORDS};

use crate::{Answer, Context, ControlError};

/// The version of the records and of the audit log's entries.
pub const VERSION: u8 = 1;

/// Decodes a stored value. `None`, with a line in the log, if it is damaged or has a newer version.
pub fn decode<T: DeserializeOwned>(name: &str, value: &[u8]) -> Option<T> {
    let value = serde_json::from_slice::<serde_json::Value>(value).ok();
    let known = value.filter(|value| value.get("v").is_some_and(|version| version == VERSION));
    let decoded = known.and_then(|value| serde_json::from_value(value).ok());
    if decoded.is_none() {
        tracing::error!(record = name, "a record of administration is damaged, or has a newer version");
    }
    decoded
}

impl Context {
    /// The store's answers about an entity. None of them is [`Rows::Failed`].
    ///
    /// # Errors
    /// The store has not answered.
    pub async fn read(&self, owner: Key, queries: Vec<Query>) -> Answer<Vec<Rows>> {
        let rows = self.administration.read(owner, queries).await;
        if rows.is_empty() || rows.iter().any(|rows| matches!(rows, Rows::Failed(_))) {
            return Err(ControlError::unavailable("the store did not answer; try again"));
        }
        Ok(rows)
    }

    /// A record of the registry.
    pub async fn record<T: DeserializeOwned>(&self, name: &str) -> Answer<Option<T>> {
        let query = Query::Record { collection: RECORDS, key: name.into() };
        match self.read(registry::key(), vec![query]).await?.pop() {
            Some(Rows::Record(Some(record))) => Ok(decode(name, &record.value)),
            _ => Ok(None),
        }
    }

    /// The records whose names are `prefix`, a space, and something greater than `after`.
    pub async fn records(&self, prefix: &str, after: &str, limit: usize) -> Answer<Vec<Record>> {
        let (after, before) = (Some(format!("{prefix} {after}").into()), Some(format!("{prefix}!").into()));
        let query = Query::RecordsBetween {
            collection: RECORDS,
            after,
            before,
            is_backward: false,
            limit: limit as u32,
        };
        match self.read(registry::key(), vec![query]).await?.pop() {
            Some(Rows::Records(records)) => Ok(records),
            _ => Ok(Vec::new()),
        }
    }

    /// Changes the registry. The answer comes when the change is on disk.
    pub async fn register(&self, change: Change) -> Answer<Reply> {
        match self.administration.ask(registry::key(), change.command()).await {
            None | Some(Reply::Failed) => {
                Err(ControlError::unavailable("the store did not confirm a write; try again"))
            }
            Some(reply) => Ok(reply),
        }
    }

    /// The time before which everything about a domain belongs to a removed one with the same name. Another tenant may
    /// have had it.
    pub async fn start_of(&self, domain: Option<&str>) -> Answer<u64> {
        let Some(domain) = domain else { return Ok(0) };
        Ok(crate::domains::last_removal(&self.administration, domain)
            .await?
            .map_or(0, |at| at.saturating_add(1)))
    }

    /// True if rights for `domain` that were given at this time are still for the same domain.
    pub async fn has_kept(&self, domain: Option<&str>, since: u64) -> Answer<bool> {
        let is_served = domain.is_none_or(|domain| self.hosts().domains.host(domain).is_some());
        Ok(is_served && self.start_of(domain).await? <= since)
    }
}
