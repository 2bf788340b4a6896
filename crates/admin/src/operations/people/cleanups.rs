//! `stentor user cleanups`, and the job that searches all accounts and rooms for bans and erasures.
//!
//! A search stores no position. Each of its steps finds nothing the second time, so after a crash or a takeover it
//! begins again.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::FormatChange;
use stentor_jobs::cleanups::{CleanupTask, PendingCleanup};
use stentor_jobs::{Job, is_in_charge};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::ban::{PurgeMode, RemovedData, SenderPurge};
use super::erasure;
use crate::audit::list_addresses;
use crate::cli::table;
use crate::inputs::DomainInput;
use crate::limits::{
    CLEANUP_INTERVAL, CLEANUP_RETRY_DELAY, CLEANUP_STANDBY_INTERVAL, CLEANUPS_MAX, WALK_PAGE_SIZE,
    WALK_RETRY_DELAY,
};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// The job's name and address.
const JOB: &str = "cleanups";

/// List the bans and erasures that still search all accounts and rooms in the background
///
/// A clean-up that is not listed has ended.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListCleanups {
    /// List only those that search this domain alone
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// The clean-ups that have not ended.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CleanupList {
    /// The oldest comes first.
    pub entries: Vec<CleanupEntry>,
}

/// A clean-up that has not ended.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CleanupEntry {
    /// The id that its ban or erasure has returned.
    pub id: String,
    /// `ban` or `erasure`.
    pub kind: String,
    /// Its addresses, as text. Of a long list, only the first are named.
    pub about: String,
    /// The only domain that it searches. `null` for the whole server.
    pub host: Option<String>,
    /// When it was requested (RFC 3339).
    pub requested: String,
}

impl From<&PendingCleanup> for CleanupEntry {
    fn from(cleanup: &PendingCleanup) -> Self {
        let (kind, about) = match &cleanup.task {
            CleanupTask::Ban { senders, .. } => {
                ("ban", list_addresses(&Vec::from_iter(senders.iter().map(String::as_str))))
            }
            CleanupTask::Erasure { person } => ("erasure", person.clone()),
        };
        let requested = AdminContext::timestamp(cleanup.requested);
        Self { id: cleanup.id.clone(), kind: kind.to_owned(), about, host: cleanup.scope.clone(), requested }
    }
}

impl Operation for ListCleanups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.cleanups", AdminRole::Read, OperationEffect::Reads);
    type Output = CleanupList;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<CleanupList> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        // Concurrent operations can exceed the limit by a few.
        let mut cleanups = context.pending_cleanups(2 * CLEANUPS_MAX).await?;
        cleanups.retain(|cleanup| scope.is_none() || cleanup.scope == scope);
        Ok(CleanupList { entries: cleanups.iter().map(CleanupEntry::from).collect() })
    }

    fn format_output(&self, list: &CleanupList) -> Vec<String> {
        if list.entries.is_empty() {
            return vec!["all clean-ups have ended".to_owned()];
        }
        let row = |entry: &CleanupEntry| {
            vec![entry.id.clone(), entry.requested.clone(), entry.kind.clone(), entry.about.clone()]
        };
        table(&["ID", "REQUESTED", "KIND", "ABOUT"], &list.entries.iter().map(row).collect::<Vec<_>>())
    }
}

/// True if the search of a host, or of all hosts, is left to the job. Otherwise the operation searches by itself: if
/// one page has all accounts and one all rooms, if the upgrade is not finished, or if too many clean-ups wait.
pub(super) async fn can_defer_search(context: &AdminContext, scope: Option<&str>) -> OperationResult<bool> {
    if !context.administration.level().allows(FormatChange::BanCleanups) {
        return Ok(false);
    }
    for target in [WalkTarget::Accounts, WalkTarget::Rooms] {
        let mut walk = EntityWalk::new(context, target, scope);
        let mut count = 0;
        while let Some(page) = walk.next_page().await? {
            count += page.len();
            if count >= WALK_PAGE_SIZE {
                return Ok(context.pending_cleanups(CLEANUPS_MAX).await?.len() < CLEANUPS_MAX);
            }
        }
    }
    Ok(false)
}

impl AdminContext {
    /// Runs the clean-ups of bans and erasures, until the future is dropped.
    pub async fn run_cleanups(self) {
        self.run_job(JOB, Some(JOB), CleanupJob(&self)).await;
    }
}

struct CleanupJob<'a>(&'a AdminContext);

impl Job for CleanupJob<'_> {
    async fn run_round(&mut self) -> OperationResult<Duration> {
        tokio::select! {
            result = self.run_all() => result,
            () = self.wait_until_replaced() => Ok(CLEANUP_STANDBY_INTERVAL),
        }
    }

    async fn run_standby(&mut self) -> OperationResult<Duration> {
        Ok(CLEANUP_STANDBY_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::warn!(%error, "could not finish the clean-up of a ban or an erasure; retrying later");
        CLEANUP_RETRY_DELAY
    }

    async fn wait_for_wakeup(&mut self) {
        self.0.cleanup_added.notified().await;
    }
}

impl CleanupJob<'_> {
    /// Resolves when another member is in charge.
    async fn wait_until_replaced(&self) {
        loop {
            sleep(WALK_RETRY_DELAY).await;
            if !is_in_charge(&self.0.administration, JOB).await {
                return;
            }
        }
    }

    /// Runs the clean-ups that wait. Bans with the same options share one search. A search that fails stays for the next
    /// round, and does not hold up the others.
    async fn run_all(&self) -> OperationResult<Duration> {
        let mut bans: BTreeMap<(Option<String>, bool), Vec<PendingCleanup>> = BTreeMap::new();
        let mut erasures = Vec::new();
        for cleanup in self.0.pending_cleanups(2 * CLEANUPS_MAX).await? {
            match cleanup.task {
                CleanupTask::Ban { destroys_rooms, .. } => {
                    bans.entry((cleanup.scope.clone(), destroys_rooms)).or_default().push(cleanup);
                }
                CleanupTask::Erasure { .. } => erasures.push(cleanup),
            }
        }
        let caller = Caller::new(CallerIdentity::Server, AdminRole::Administer, None);
        let mut outcome = Ok(CLEANUP_INTERVAL);
        for ((scope, destroys_rooms), cleanups) in bans {
            let purge = SenderPurge {
                context: self.0,
                caller: &caller,
                scope: scope.as_deref(),
                mode: PurgeMode::Cleanup,
            };
            outcome = run_bans(&purge, destroys_rooms, &cleanups).await.and(outcome);
        }
        for cleanup in erasures {
            outcome = self.run_erasure(&caller, cleanup).await.and(outcome);
        }
        outcome
    }

    async fn run_erasure(&self, caller: &Caller, cleanup: PendingCleanup) -> OperationResult<()> {
        let CleanupTask::Erasure { person } = &cleanup.task else { return Ok(()) };
        let person = BareJid::parse(person).map_err(ControlError::internal)?;
        let id = cleanup.id.as_str();
        let mut is_erased = false;
        if self.0.creation_time(&person).await?.is_none() {
            is_erased = tokio::select! {
                taken = self.wait_for_account(&person) => taken.map(|()| false)?,
                erased = erasure::erase_traces(self.0, caller, cleanup.scope.as_deref(), &person) => erased.map(|()| true)?,
            };
        }
        if is_erased {
            tracing::info!(id, "finished the clean-up of an erasure");
        } else {
            tracing::warn!(id, account = %person, "stopped an erasure, because its name has an account again");
        }
        self.0.remove_cleanups(&[cleanup]).await
    }

    /// Resolves when a name has an account. A registration or an import can give it one during its erasure.
    async fn wait_for_account(&self, name: &BareJid) -> OperationResult<()> {
        while self.0.creation_time(name).await?.is_none() {
            sleep(WALK_RETRY_DELAY).await;
        }
        Ok(())
    }
}

/// Runs one search for the senders of all these bans.
async fn run_bans(
    purge: &SenderPurge<'_>,
    destroys_rooms: bool,
    cleanups: &[PendingCleanup],
) -> OperationResult<()> {
    let mut since_by_sender = BTreeMap::new();
    for cleanup in cleanups {
        let CleanupTask::Ban { senders, since, .. } = &cleanup.task else { continue };
        for sender in senders.iter().filter_map(|sender| BareJid::parse(sender).ok()) {
            let earliest = since_by_sender.entry(sender).or_insert(*since);
            *earliest = u64::min(*earliest, *since);
        }
    }
    let mut removed = RemovedData::default();
    let owned = purge.search(&since_by_sender, &mut removed).await?;
    if destroys_rooms {
        purge.destroy_rooms(&owned, &mut removed).await?;
    }
    if removed.failed > 0 {
        return Err(ControlError::internal(format!(
            "accounts and rooms that did not respond: {}",
            removed.failed
        )));
    }
    purge.context.remove_cleanups(cleanups).await?;
    tracing::info!(
        ids = Vec::from_iter(cleanups.iter().map(|cleanup| cleanup.id.as_str())).join(" "),
        messages = removed.waiting + removed.archived,
        room_messages = removed.room_messages,
        requests = removed.requests,
        owned_rooms = removed.own_rooms.join(" "),
        "finished the clean-up of a ban"
    );
    Ok(())
}
