//! Finds the rooms that would have no owner without some accounts.

use std::collections::{BTreeSet, HashSet};

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, QueryResult};
use stentor_entity_core::protocol::accounts::ListAccountRooms;
use stentor_entity_core::room_model::affiliation_query;
use stentor_jobs::room_owners::is_owner;
use stentor_xmpp::BareJid;

use crate::inputs::AccountJid;
use crate::limits::CONCURRENT_ACCOUNT_CHANGES_MAX;
use crate::{AdminContext, Caller, ControlErrorKind, OperationResult};

/// The warnings for the deletion of these accounts. An account that does not respond can still be deleted.
pub(crate) async fn warnings(
    context: &AdminContext,
    caller: &Caller,
    accounts: &[AccountJid],
) -> Vec<String> {
    match find(context, caller, accounts).await {
        Ok(rooms) => rooms
            .iter()
            .map(|room| format!("the room {room} has lost its only owner; give it another"))
            .collect(),
        Err(error) => vec![format!("it is not known whether a room has lost its only owner: {error}")],
    }
}

pub(crate) async fn find(
    context: &AdminContext,
    caller: &Caller,
    accounts: &[AccountJid],
) -> OperationResult<Vec<String>> {
    let mut owned = BTreeSet::new();
    for batch in accounts.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
        let rooms = try_join_all(batch.iter().map(|account| rooms_owned_by(context, account))).await?;
        owned.extend(rooms.into_iter().flatten());
    }
    let leaving: HashSet<&str> = accounts.iter().map(|account| account.as_str()).collect();
    let mut rooms = Vec::new();
    for room in owned {
        // A limited caller must not learn of another tenant's rooms.
        let is_visible = caller.domain.is_none() || context.host_of(room.domain()) == caller.domain;
        if is_visible
            && context.room_owners(&room).await?.iter().all(|owner| leaving.contains(owner.as_str()))
        {
            rooms.push(room.to_string());
        }
    }
    Ok(rooms)
}

async fn rooms_owned_by(context: &AdminContext, account: &BareJid) -> OperationResult<Vec<BareJid>> {
    let mut owned = Vec::new();
    let mut after = None;
    loop {
        let page = match context.send_request(account, ListAccountRooms { after }).await {
            Err(error) if error.kind == ControlErrorKind::NotFound => return Ok(owned),
            page => page?,
        };
        for address in page.addresses {
            let Ok(room) = BareJid::parse(&address) else { continue };
            let results =
                context.read(EntityKey::Room(room.clone()), vec![affiliation_query(account)]).await?;
            if matches!(&results[..], [QueryResult::Record(Some(record))] if is_owner(record)) {
                owned.push(room);
            }
        }
        after = page.next;
        if after.is_none() {
            return Ok(owned);
        }
    }
}
