//! The list of deleted accounts that can still be restored, and the job that erases them when their time is over.
//!
//! The registry has each entry twice, as `trash SCOPE ERASE_AT ACCOUNT`: for the whole server, and for the account's domain.
//! So the job reads only the entries that are due. The account's own record decides whether it is deleted. The entry is
//! written before that record and removed after it, so a crash can leave an entry too many, but never one too few.

use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::{DISABLED, DisabledRecord, PendingDeletion};
use stentor_entity_core::protocol::accounts::EraseTrashedAccount;
use stentor_entity_core::registry::{self, RECORDS, RegistryRequest};
use stentor_xmpp::BareJid;

use crate::job::Job;
use crate::limits::{CONCURRENT_TRASH_ERASURES_MAX, TRASH_INTERVAL};
use crate::registry::{VERSION, decode, short_digest};
use crate::{ControlError, ControlErrorKind, ControlResult, JobContext};

/// A deleted account in the registry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TrashEntry {
    v: u8,
    /// The account's address.
    pub jid: String,
    /// [`PendingDeletion::erase_at`] of the deletion to which the entry belongs.
    pub erase_at: u64,
    /// The groups that the account has left by its deletion. Only a deletion below format level 6 has any.
    pub groups: Vec<FormerGroupMembership>,
}

/// A deleted account's place in a group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FormerGroupMembership {
    /// The group's id.
    pub id: String,
    /// The version that created the group. A later group with the same id is another one.
    pub created: Option<u64>,
    /// The name under which the other members saw the account.
    pub name: Option<String>,
}

impl TrashEntry {
    /// The entry of an account.
    pub fn new(account: &BareJid, erase_at: u64) -> Self {
        Self { v: VERSION, jid: account.to_string(), erase_at, groups: Vec::new() }
    }

    /// The entry's position in its lists.
    pub fn position(&self) -> String {
        format!("{:020} {}", self.erase_at, short_digest(&self.jid))
    }

    /// The names of its records: in the list of the whole server, and in that of its domain.
    fn record_names(&self) -> [String; 2] {
        let domain = self.jid.split_once('@').map_or("", |(_, domain)| domain);
        [None, Some(domain)].map(|scope| format!("{} {}", list_name(scope), self.position()))
    }
}

fn list_name(domain: Option<&str>) -> String {
    format!("trash {}", domain.map_or_else(|| "*".to_owned(), short_digest))
}

impl JobContext {
    /// Reads from the store whether an account is deleted and not yet erased.
    pub async fn pending_deletion(&self, account: &BareJid) -> ControlResult<Option<PendingDeletion>> {
        Ok(self.disabled_record(account).await?.and_then(|disabled| disabled.deletion))
    }

    /// Reads from the store why an account is disabled. `None` if it is not.
    pub async fn disabled_record(&self, account: &BareJid) -> ControlResult<Option<DisabledRecord>> {
        let query = StoreQuery::Record { collection: STATE, key: DISABLED.into() };
        let results = self.read(EntityKey::User(account.clone()), vec![query]).await?;
        let [QueryResult::Record(Some(record))] = &results[..] else { return Ok(None) };
        Ok(Some(DisabledRecord::recover(&record.value)))
    }

    /// The entry of an account's deletion. It has no groups if its record is lost.
    pub async fn trash_entry(&self, account: &BareJid, erase_at: u64) -> ControlResult<TrashEntry> {
        let entry = TrashEntry::new(account, erase_at);
        let [name, _] = entry.record_names();
        Ok(self.registry_record(&name).await?.unwrap_or(entry))
    }

    /// Stores an entry.
    pub async fn put_trash_entry(&self, entry: &TrashEntry) -> ControlResult<()> {
        let value = serde_json::json!(entry).to_string();
        let records = entry.record_names().map(|name| (name, Some(value.clone())));
        self.update_registry(RegistryRequest::Write(records.into())).await.map(drop)
    }

    /// Removes an entry.
    pub async fn remove_trash_entry(&self, entry: &TrashEntry) -> ControlResult<()> {
        let records = entry.record_names().map(|name| (name, None));
        self.update_registry(RegistryRequest::Write(records.into())).await.map(drop)
    }

    /// Up to `limit` entries of a domain or of the whole server, from the last before a position backwards. Also returns the
    /// position at which further ones may follow.
    pub async fn trash_entries(
        &self,
        domain: Option<&str>,
        before: Option<&str>,
        limit: usize,
    ) -> ControlResult<(Vec<TrashEntry>, Option<String>)> {
        let prefix = format!("{} ", list_name(domain));
        let query = StoreQuery::RecordsBetween {
            collection: RECORDS,
            after: Some(prefix.as_str().into()),
            before: Some(format!("{prefix}{}", before.unwrap_or("~")).into()),
            is_backward: true,
            limit: limit as u32,
        };
        let Some(QueryResult::Records(records)) = self.read(registry::key(), vec![query]).await?.pop() else {
            return Err(ControlError::failed());
        };
        let last = if records.len() == limit { records.last() } else { None };
        let next = last.and_then(|record| record.key.strip_prefix(&prefix)).map(str::to_owned);
        Ok((records.iter().filter_map(|record| decode(&record.key, &record.value)).collect(), next))
    }

    pub(crate) async fn empty_trash(&self) {
        self.run_job("trash", Some("trash"), TrashJob(self)).await;
    }

    /// Erases the account of an entry that is due, and then removes the entry.
    async fn erase_trashed(&self, entry: &TrashEntry) -> ControlResult<()> {
        let account = BareJid::parse(&entry.jid).map_err(ControlError::internal)?;
        if self.require_served(account.domain()).is_ok() {
            match self.send_request(&account, EraseTrashedAccount { erase_at: entry.erase_at }).await {
                Ok(()) => tracing::info!(%account, "erased a deleted account"),
                Err(error) if error.kind == ControlErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        // A domain that the configuration has dropped keeps its accounts, and may return.
        if self.pending_deletion(&account).await?.is_some_and(|deletion| deletion.erase_at == entry.erase_at)
        {
            return Ok(());
        }
        self.remove_trash_entry(entry).await
    }
}

struct TrashJob<'a>(&'a JobContext);

impl Job for TrashJob<'_> {
    /// An account that fails stays for the next round, and does not hold up the others.
    async fn run_round(&mut self) -> ControlResult<Duration> {
        let mut outcome = Ok(TRASH_INTERVAL);
        let mut position = Some(format!("{:020}", self.0.expiry_time()));
        while let Some(before) = position {
            let (due, next) =
                self.0.trash_entries(None, Some(&before), CONCURRENT_TRASH_ERASURES_MAX).await?;
            for result in join_all(due.iter().map(|entry| self.0.erase_trashed(entry))).await {
                if let Err(error) = result {
                    outcome = Err(error);
                }
            }
            position = next;
        }
        outcome
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        Ok(TRASH_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::warn!(%error, "could not erase a deleted account; retrying later");
        TRASH_INTERVAL
    }
}
