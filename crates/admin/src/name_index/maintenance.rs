//! Keeps the index of names up to date: at once for the accounts that report a change, and daily for all.
//!
//! Each step compares the index with the accounts, and writes only the difference. So several members may run it at once.

use std::collections::{BTreeMap, HashSet};

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::{BareJid, is_guest};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::terms::{indexed_text, terms};
use super::{
    ENTRY_PREFIX, NameIndexEntry, NameIndexState, STATE_RECORD, TERMS_REVISION, short_digest, term_prefix,
};
use crate::limits::{
    NAME_INDEX_BATCH_SIZE, NAME_INDEX_CHECK_INTERVAL, NAME_INDEX_DELAY, NAME_INDEX_POLL_INTERVAL,
    NAME_QUEUE_MAX, WALK_PAGE_SIZE, WALK_RETRY_DELAY,
};
use crate::registry::{VERSION, decode};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, OperationResult};

/// The accounts of this member whose names must be indexed again.
#[derive(Debug, Default)]
pub struct NameIndexQueue {
    pending: Mutex<PendingAccounts>,
    /// Wakes the task that maintains the index.
    pub(super) wakeup: Notify,
    /// Notified when this member has checked all accounts.
    pub(super) checked: Notify,
}

#[derive(Debug, Default)]
struct PendingAccounts {
    accounts: HashSet<BareJid>,
    /// True if some were dropped, so that all accounts must be checked.
    is_incomplete: bool,
}

impl NameIndexQueue {
    pub(crate) fn push(&self, account: BareJid) {
        let mut pending = self.pending.lock();
        if pending.accounts.len() < NAME_QUEUE_MAX {
            pending.accounts.insert(account);
        } else {
            pending.is_incomplete = true;
        }
        self.wakeup.notify_one();
    }

    fn take(&self) -> PendingAccounts {
        std::mem::take(&mut *self.pending.lock())
    }
}

/// The names of all records of an account that has this indexed text.
fn record_names(account: &BareJid, text: &str) -> Vec<String> {
    let id = short_digest(account.as_str());
    let mut names = vec![format!("{ENTRY_PREFIX} {id}")];
    for prefix in [None, Some(account.domain())].map(term_prefix) {
        names.extend(terms(text).into_iter().map(|term| format!("{prefix} {term} {id}")));
    }
    names
}

impl AdminContext {
    /// Maintains the index of names, until the future is dropped.
    pub async fn maintain_name_index(self) {
        // True after a failure, which may have lost changes.
        let mut needs_check = false;
        loop {
            let pause = if needs_check { WALK_RETRY_DELAY } else { NAME_INDEX_POLL_INTERVAL };
            // A round is due after the wakeup and after the timeout alike.
            let _ = timeout(pause, self.name_index.wakeup.notified()).await;
            let result = self.update_name_index(needs_check).await;
            if let Err(error) = &result
                && !needs_check
            {
                tracing::warn!(%error, "could not update the name index; retrying");
            }
            needs_check = result.is_err();
            sleep(NAME_INDEX_DELAY).await;
        }
    }

    async fn update_name_index(&self, needs_check: bool) -> OperationResult<()> {
        let PendingAccounts { accounts, is_incomplete } = self.name_index.take();
        let Some(state) = self.registry_record::<NameIndexState>(STATE_RECORD).await? else { return Ok(()) };
        self.index_accounts(&Vec::from_iter(accounts)).await?;
        let interval = NAME_INDEX_CHECK_INTERVAL.as_millis() as u64;
        let is_due = state.checked_at.is_none_or(|checked_at| checked_at + interval < Self::now());
        if is_due || state.revision != TERMS_REVISION || is_incomplete || needs_check {
            self.index_all_accounts().await?;
            if state.checked_at.is_some() {
                self.check_index_entries().await?;
            }
            self.store_name_index_state(Some(Self::now())).await?;
            self.name_index.checked.notify_waiters();
        }
        Ok(())
    }

    async fn index_all_accounts(&self) -> OperationResult<()> {
        let mut walk = EntityWalk::new(self, WalkTarget::Accounts, None);
        while let Some(page) = walk.next_page().await? {
            let accounts: Vec<BareJid> = page.iter().map(|key| key.jid().clone()).collect();
            self.index_accounts(&accounts).await?;
        }
        Ok(())
    }

    /// Indexes each account that the index has. That deletes the records of those that no longer exist.
    async fn check_index_entries(&self) -> OperationResult<()> {
        let mut after = String::new();
        loop {
            let records = self.registry_records(ENTRY_PREFIX, &after, WALK_PAGE_SIZE).await?;
            let Some((_, last)) = records.last().and_then(|record| record.key.split_once(' ')) else {
                return Ok(());
            };
            after = last.to_owned();
            let entries =
                records.iter().filter_map(|record| decode::<NameIndexEntry>(&record.key, &record.value));
            let accounts: Vec<BareJid> =
                entries.filter_map(|entry| BareJid::parse(&entry.jid).ok()).collect();
            self.index_accounts(&accounts).await?;
            sleep(NAME_INDEX_DELAY).await;
        }
    }

    async fn index_accounts(&self, accounts: &[BareJid]) -> OperationResult<()> {
        for batch in accounts.chunks(NAME_INDEX_BATCH_SIZE) {
            let changes = try_join_all(batch.iter().map(|account| self.index_changes(account))).await?;
            let changes: Vec<_> = changes.into_iter().flatten().collect();
            if !changes.is_empty() {
                self.update_registry(RegistryRequest::Write(changes)).await?;
            }
        }
        Ok(())
    }

    /// The records to write or delete, so that the index has the account's present names.
    async fn index_changes(&self, account: &BareJid) -> OperationResult<BTreeMap<String, Option<String>>> {
        let entry_name = format!("{ENTRY_PREFIX} {}", short_digest(account.as_str()));
        let old = self.registry_record::<NameIndexEntry>(&entry_name).await?.map(|entry| entry.text);
        let profile = if is_guest(account) { None } else { self.profile_summary(account).await? };
        let new = profile.map(|profile| indexed_text(account, &profile));
        let mut changes = BTreeMap::new();
        if old == new {
            return Ok(changes);
        }
        if let Some(text) = old {
            changes.extend(record_names(account, &text).into_iter().map(|name| (name, None)));
        }
        if let Some(text) = new {
            let names = record_names(account, &text);
            let value =
                serde_json::json!(NameIndexEntry { v: VERSION, jid: account.to_string(), text }).to_string();
            changes.extend(names.into_iter().map(|name| (name, Some(value.clone()))));
        }
        Ok(changes)
    }
}
