//! The nodes' part of an erasure. A node keeps the items of a publisher who has lost the right to publish, so the
//! service's index of relations does not find them, and each node's items are read.

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::node_model::item::{ITEMS, ItemRecord};
use stentor_xmpp::BareJid;

use super::erase_at;
use crate::limits::ITEM_PAGE_SIZE;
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

/// Only a node that has an item of the person is loaded.
async fn erase_from(context: &AdminContext, node: &EntityKey, person: &BareJid) -> OperationResult<()> {
    let is_own = |record: &StoredRecord| {
        ItemRecord::parse(&record.value).is_some_and(|item| item.by.as_deref() == Some(person.as_str()))
    };
    let mut after = None;
    loop {
        let query = StoreQuery::Records { collection: ITEMS, after, limit: ITEM_PAGE_SIZE };
        let mut results = context.read_with_retry(node, vec![query]).await?;
        let Some(QueryResult::Records(items)) = results.pop() else { return Err(ControlError::failed()) };
        if items.iter().any(is_own) {
            return erase_at(context, node, person).await;
        }
        after = items.get(ITEM_PAGE_SIZE as usize - 1).map(|last| last.key.clone());
        if after.is_none() {
            return Ok(());
        }
    }
}
