//! Removes what banned senders have sent from one room or account.

use std::collections::{BTreeMap, BTreeSet};

use stentor_engine::{EntityKey, QueryResult};
use stentor_entity_core::account_model::DisableCause;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::delivery::id_timestamp;
use stentor_xmpp::{BareJid, Jid};

use super::RemovedData;
use crate::inputs::RoomJid;
use crate::limits::RETRACTIONS_MAX;
use crate::log_pages::LogPages;
use crate::operations::messages::rooms::DestroyRoom;
use crate::operations::people::ban_list::rules_name;
use crate::operations::shared::authored_messages::{may_have_messages, purge_batches};
use crate::walk::record_failure;
use crate::{AdminContext, Caller, ControlErrorKind, Operation, OperationResult};

/// Banned addresses or domains, each with the time from which its messages are removed.
pub(in crate::operations) type BannedSenders = BTreeMap<BareJid, u64>;

/// The occasion of a purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operations) enum PurgeMode {
    /// It only counts.
    DryRun,
    /// The ban waits for it.
    InCall,
    /// The ban has responded, and may have been lifted since.
    Cleanup,
}

/// The removal of what banned senders have sent.
pub(in crate::operations) struct SenderPurge<'a> {
    pub context: &'a AdminContext,
    pub caller: &'a Caller,
    /// The only host that it changes.
    pub scope: Option<&'a str>,
    pub mode: PurgeMode,
}

impl SenderPurge<'_> {
    /// Those of these addresses of which a room or an account may have something. It is not loaded for this.
    pub(super) async fn probe(
        &self,
        place: &EntityKey,
        senders: BannedSenders,
    ) -> OperationResult<BannedSenders> {
        let mut found = BannedSenders::new();
        for (sender, since) in senders {
            if may_have_messages(self.context, place, &sender).await? {
                found.insert(sender, since);
            }
        }
        Ok(found)
    }

    /// True if the ban of a sender was lifted after the ban had responded. Its new messages must stay.
    pub(super) async fn is_lifted(&self, sender: &BareJid) -> OperationResult<bool> {
        let hosts = self.context.hosts();
        if self.mode != PurgeMode::Cleanup || hosts.is_banned_by(rules_name(self.scope), sender.as_str()) {
            return Ok(false);
        } else if sender.local().is_none() || hosts.get(sender.domain()).is_none() {
            return Ok(true);
        }
        let disabled = self.context.disabled_record(sender).await?;
        let is_banned = disabled.is_some_and(|record| record.has_cause(DisableCause::Banned));
        Ok(!is_banned && self.context.creation_time(sender).await?.is_some())
    }

    /// Removes the messages and contact requests of these senders from a room or an account.
    pub(super) async fn purge_place(
        &self,
        place: &EntityKey,
        senders: &BannedSenders,
    ) -> OperationResult<PurgeResult> {
        let mut all = PurgeResult::default();
        for (sender, since) in senders {
            if self.is_lifted(sender).await? {
                continue;
            }
            let command = PurgeCommand {
                sender: sender.to_string(),
                since: *since,
                before: None,
                retractions: RETRACTIONS_MAX.saturating_sub(all.archived),
                is_dry: self.mode == PurgeMode::DryRun,
            };
            let purged = purge_batches(self.context, place, command).await?;
            all.waiting += purged.waiting;
            all.archived += purged.archived;
            all.requests += purged.requests;
            all.is_sole_owner |= purged.is_sole_owner;
        }
        Ok(all)
    }

    /// Destroys the rooms that only banned senders own.
    pub(in crate::operations) async fn destroy_rooms(
        &self,
        rooms: &[BareJid],
        removed: &mut RemovedData,
    ) -> OperationResult<()> {
        for room in rooms {
            let destroy = DestroyRoom { room: RoomJid(room.clone()), reason: None };
            // A temporary room has ended when the spammer left.
            if let Err(error) = destroy.run(self.context, self.caller).await
                && error.kind != ControlErrorKind::NotFound
            {
                record_failure(&mut removed.failed, &EntityKey::Room(room.clone()), &error)?;
            }
        }
        Ok(())
    }
}

/// The bare addresses that the records in these results have as their names.
pub(super) fn record_keys(results: &[QueryResult]) -> BTreeSet<BareJid> {
    let mut addresses = BTreeSet::new();
    for result in results {
        let QueryResult::Records(records) = result else { continue };
        addresses.extend(records.iter().filter_map(|record| Some(Jid::parse(&record.key).ok()?.into_bare())));
    }
    addresses
}

/// Calls `visit` with each entry of a log since this time.
pub(super) async fn visit_log(
    context: &AdminContext,
    owner: &EntityKey,
    since: u64,
    mut visit: impl FnMut(LogEntry) + Send,
) -> OperationResult<()> {
    let mut pages = LogPages::new(context, owner, None);
    while let Some(rows) = pages.next_page().await? {
        for row in rows {
            if id_timestamp(row.id) < since {
                return Ok(());
            }
            if let Ok(entry) = LogEntry::from_row(&row) {
                visit(entry);
            }
        }
    }
    Ok(())
}
