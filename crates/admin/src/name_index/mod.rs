//! The index that finds accounts by any part of their names or addresses.
//!
//! The first search creates it, so a server whose administrators never search does not pay for it. It is derived data
//! in the registry, and a search checks each result against the account itself.
//!
//! | record | content |
//! |---|---|
//! | `name-index` | when the whole index was last checked |
//! | `name-of ACCOUNT` | the account's address and its indexed text |
//! | `name-term SCOPE TERM ACCOUNT` | the same, once for the account's domain and once for the whole server |

mod maintenance;
mod terms;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::profile::ProfileSummary;
use stentor_entity_core::registry::{self, RECORDS, RegistryRequest};
use stentor_xmpp::BareJid;
use tokio::time::timeout;

use crate::limits::{NAME_CANDIDATES_MAX, NAME_INDEX_BUILD_WAIT};
use crate::registry::{VERSION, decode};
use crate::tokens::digest;
use crate::{AdminContext, OperationResult};
pub use maintenance::NameIndexQueue;
pub(crate) use terms::NameQuery;
use terms::indexed_text;

const STATE_RECORD: &str = "name-index";
const ENTRY_PREFIX: &str = "name-of";
/// Grows when the indexed text of an account changes, so that an older index is checked at once.
const TERMS_REVISION: u8 = 1;

#[derive(Serialize, Deserialize)]
struct NameIndexState {
    v: u8,
    /// When the last check of all accounts ended, in milliseconds since 1970 UTC. `None` before the index is built.
    checked_at: Option<u64>,
    /// The [`TERMS_REVISION`] of the last check.
    #[serde(default)]
    revision: u8,
}

#[derive(Serialize, Deserialize)]
struct NameIndexEntry {
    v: u8,
    jid: String,
    text: String,
}

/// The accounts that a search has found.
pub(crate) struct NameMatches {
    /// Each with its names, in the order of their addresses.
    pub accounts: Vec<(BareJid, ProfileSummary)>,
    /// True if further accounts may match.
    pub is_truncated: bool,
    /// True if the index is still being built.
    pub is_indexing: bool,
}

/// An address or a domain as part of a record's name. The text itself may be too long for that.
fn short_digest(text: &str) -> String {
    format!("{:.20}", digest(text))
}

/// The beginning of the names of the term records of a domain, or of the whole server.
fn term_prefix(domain: Option<&str>) -> String {
    format!("name-term {}", domain.map_or_else(|| "*".to_owned(), short_digest))
}

impl AdminContext {
    /// Reads an account's names and picture from the store. `None` if there is no such account.
    pub async fn profile_summary(&self, account: &BareJid) -> OperationResult<Option<ProfileSummary>> {
        let results = self.read(EntityKey::User(account.clone()), ProfileSummary::queries()).await?;
        Ok(ProfileSummary::read(results))
    }

    /// True if a search for this text finds the account. It reads the account itself, and needs no index.
    pub(crate) async fn is_found_by(&self, account: &BareJid, text: &str) -> OperationResult<bool> {
        let profile = self.profile_summary(account).await?;
        Ok(profile.is_some_and(|profile| NameQuery::new(text).finds(account, &profile)))
    }

    /// Finds at most `limit` accounts of a domain, or of all domains.
    pub(crate) async fn search_names(
        &self,
        text: &str,
        domain: Option<&str>,
        limit: usize,
    ) -> OperationResult<NameMatches> {
        let is_indexing = !self.ensure_name_index().await?;
        let query = NameQuery::new(text);
        let mut is_truncated = false;
        let mut candidates = BTreeMap::new();
        for term in query.term_prefixes() {
            let entries = self.term_entries(domain, term).await?;
            is_truncated |= entries.len() == NAME_CANDIDATES_MAX;
            for entry in entries {
                if let Ok(account) = BareJid::parse(&entry.jid)
                    && query.matches(&account, &entry.text)
                {
                    candidates.insert(entry.jid, account);
                }
            }
        }
        is_truncated |= candidates.len() > limit;
        let mut accounts = Vec::new();
        for account in candidates.into_values().take(limit) {
            match self.profile_summary(&account).await? {
                Some(profile) if query.matches(&account, &indexed_text(&account, &profile)) => {
                    accounts.push((account, profile))
                }
                _ => self.name_index.push(account),
            }
        }
        Ok(NameMatches { accounts, is_truncated, is_indexing })
    }

    async fn term_entries(&self, domain: Option<&str>, term: &str) -> OperationResult<Vec<NameIndexEntry>> {
        let prefix = format!("{} {term}", term_prefix(domain));
        let query = StoreQuery::RecordsBetween {
            collection: RECORDS,
            before: Some(format!("{prefix}{}", char::MAX).into()),
            after: Some(prefix.into()),
            is_backward: false,
            limit: NAME_CANDIDATES_MAX as u32,
        };
        let Some(QueryResult::Records(records)) = self.read(registry::key(), vec![query]).await?.pop() else {
            return Ok(Vec::new());
        };
        Ok(records.iter().filter_map(|record| decode(&record.key, &record.value)).collect())
    }

    /// Starts to build the index if there is none, and waits a moment for that. Returns true if it is built.
    async fn ensure_name_index(&self) -> OperationResult<bool> {
        let built = self.name_index.checked.notified();
        match self.registry_record::<NameIndexState>(STATE_RECORD).await? {
            Some(NameIndexState { checked_at: Some(_), revision: TERMS_REVISION, .. }) => return Ok(true),
            Some(_) => {}
            None => self.store_name_index_state(None).await?,
        }
        self.name_index.wakeup.notify_one();
        Ok(timeout(NAME_INDEX_BUILD_WAIT, built).await.is_ok())
    }

    async fn store_name_index_state(&self, checked_at: Option<u64>) -> OperationResult<()> {
        let state = serde_json::json!(NameIndexState { v: VERSION, checked_at, revision: TERMS_REVISION })
            .to_string();
        self.update_registry(RegistryRequest::Write(vec![(STATE_RECORD.to_owned(), Some(state))]))
            .await
            .map(drop)
    }
}
