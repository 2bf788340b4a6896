//! The nodes' part of an erasure: the person's items, and the notifications of them that still wait. A removed account
//! has no record of where it has published, so each node is read.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xmpp::{BareJid, Jid};
use tokio::time::sleep;

use super::erase_at;
use crate::item_pages::ItemPages;
use crate::limits::{WALK_ATTEMPTS_MAX, WALK_RETRY_DELAY};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// Retracts the person's items in the nodes of a host, or of all hosts.
pub(super) async fn erase_from_all(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    person: &BareJid,
) -> OperationResult<()> {
    let mut walk = EntityWalk::new(context, WalkTarget::Nodes, scope);
    let mut searched = 0;
    while let Some(page) = walk.next_page().await? {
        try_join_all(page.iter().map(|node| erase_from(context, node, person))).await?;
        searched += page.len();
        caller.report_progress(format!("searched {searched} nodes"));
    }
    Ok(())
}

/// Only a node that has an item or a notification of the person is loaded. Its notifications for other servers are
/// withdrawn. Those for accounts of this server are waited for, and are withdrawn there.
async fn erase_from(context: &AdminContext, node: &EntityKey, person: &BareJid) -> OperationResult<()> {
    let mut recipients = notified_addresses(context, node, person).await?;
    if recipients.is_empty() && !has_items(context, node, person).await? {
        return Ok(());
    }
    for _ in 0..WALK_ATTEMPTS_MAX {
        let hosts = context.hosts();
        let queues: BTreeSet<EntityKey> = recipients.iter().filter_map(|to| hosts.entity_of(to)).collect();
        for queue in queues.iter().filter(|queue| matches!(queue, EntityKey::Domain(_))) {
            erase_at(context, queue, person).await?;
        }
        erase_at(context, node, person).await?;
        recipients = notified_addresses(context, node, person).await?;
        if recipients.is_empty() {
            return Ok(());
        }
        sleep(WALK_RETRY_DELAY).await;
    }
    Err(ControlError::internal(
        "notifications of the person's items are still in transit; repeat the command in a moment",
    ))
}

async fn has_items(context: &AdminContext, node: &EntityKey, person: &BareJid) -> OperationResult<bool> {
    let mut pages = ItemPages::new(context, node);
    while let Some(items) = pages.next_page().await? {
        if items.iter().any(|(_, item)| item.by.as_deref() == Some(person.as_str())) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The recipients of the notifications of the person's items that wait in the log of a node or of an account.
pub(super) async fn notified_addresses(
    context: &AdminContext,
    owner: &EntityKey,
    person: &BareJid,
) -> OperationResult<BTreeSet<Jid>> {
    let results = context.read_with_retry(owner, vec![StoreQuery::LogOpen { limit: ROWS_MAX }]).await?;
    let [QueryResult::Log(rows)] = &results[..] else { return Err(ControlError::failed()) };
    let stanzas = rows.iter().filter_map(|row| Some(LogEntry::from_row(row).ok()?.stanza));
    let own = stanzas.filter(|stanza| NotificationMetadata::is_published_by(stanza, person.as_str()));
    Ok(own.filter_map(|stanza| stanza.to().cloned()).collect())
}
