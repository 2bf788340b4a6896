//! The registry's records of the searches that bans and erasures have left to the background. `admin` runs them.
//!
//! A record is written before its operation responds, and removed when its search has ended. It is never changed.

use serde::{Deserialize, Serialize};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::registry::{self, RECORDS, RegistryRequest};
use stentor_runtime::RuntimeHandle;
use stentor_xmpp::BareJid;

use crate::members::ClusterMemberAdminRequest;
use crate::registry::short_digest;
use crate::registry::{VERSION, decode, read_store};
use crate::{ControlResult, JobContext};

/// The first word of each record's name.
const PREFIX: &str = "cleanup";

/// A search of all accounts and rooms that has not ended. From format level 8.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingCleanup {
    v: u8,
    /// The id by which an operator recognises it.
    pub id: String,
    /// When it was requested, in milliseconds since 1970 UTC.
    pub requested: u64,
    /// The only host that it searches.
    pub scope: Option<String>,
    /// The data that it removes.
    pub task: CleanupTask,
}

/// The data that a clean-up removes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum CleanupTask {
    /// The messages and contact requests of banned senders.
    Ban {
        /// Their bare addresses, or the domain of another server.
        senders: Vec<String>,
        /// Only messages since this time, in milliseconds since 1970 UTC.
        since: u64,
        /// True if the rooms that only one of them owns are destroyed.
        destroys_rooms: bool,
    },
    /// The traces of a removed account.
    Erasure {
        /// Its address.
        person: String,
    },
}

impl PendingCleanup {
    /// A clean-up that is requested now.
    pub fn new(scope: Option<&str>, task: CleanupTask) -> Self {
        let requested = JobContext::now();
        let id = short_digest(&serde_json::json!([requested, scope, task]).to_string());
        Self { v: VERSION, id, requested, scope: scope.map(str::to_owned), task }
    }

    fn record_name(&self) -> String {
        match &self.task {
            CleanupTask::Ban { .. } => format!("{PREFIX} ban {}", self.id),
            CleanupTask::Erasure { person } => format!("{} {}", erasure_prefix(person), self.id),
        }
    }
}

fn erasure_prefix(person: &str) -> String {
    format!("{PREFIX} {}", short_digest(person))
}

/// Implements [`JobContext::is_being_erased`], also for a login, which has no context.
pub(crate) async fn is_being_erased(runtime_handle: &RuntimeHandle, name: &BareJid) -> ControlResult<bool> {
    let prefix = erasure_prefix(name.as_str());
    let query = StoreQuery::RecordsBetween {
        collection: RECORDS,
        before: Some(format!("{prefix}!").into()),
        after: Some(prefix.into()),
        is_backward: false,
        limit: 1,
    };
    let results = read_store(runtime_handle, registry::key(), vec![query]).await?;
    Ok(matches!(&results[..], [QueryResult::Records(records)] if !records.is_empty()))
}

impl JobContext {
    /// True while a clean-up erases this name. It would take a new account's chats for those of the old one.
    pub async fn is_being_erased(&self, name: &BareJid) -> ControlResult<bool> {
        is_being_erased(&self.administration, name).await
    }

    /// Up to `limit` of the clean-ups that have not ended, the oldest first.
    pub async fn pending_cleanups(&self, limit: usize) -> ControlResult<Vec<PendingCleanup>> {
        let records = self.registry_records(PREFIX, "", limit).await?;
        let mut cleanups: Vec<PendingCleanup> =
            records.iter().filter_map(|record| decode(&record.key, &record.value)).collect();
        cleanups.sort_by_key(|cleanup| cleanup.requested);
        Ok(cleanups)
    }

    /// Stores a clean-up, and wakes the job. A member that misses the request finds the record in its next round.
    pub async fn add_cleanup(&self, cleanup: &PendingCleanup) -> ControlResult<()> {
        let record = (cleanup.record_name(), Some(serde_json::json!(cleanup).to_string()));
        self.update_registry(RegistryRequest::Write(vec![record])).await?;
        self.cleanup_added.notify_one();
        self.administration.request_all_members(ClusterMemberAdminRequest::Cleanups.encode()).await;
        Ok(())
    }

    /// Removes clean-ups that have ended.
    pub async fn remove_cleanups(&self, cleanups: &[PendingCleanup]) -> ControlResult<()> {
        let records = cleanups.iter().map(|cleanup| (cleanup.record_name(), None)).collect();
        self.update_registry(RegistryRequest::Write(records)).await.map(drop)
    }
}
