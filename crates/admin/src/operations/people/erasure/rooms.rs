//! The rooms' part of an erasure.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::purge::PurgeCommand;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::delivery::{SEEN, SENDERS_MAX};
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xmpp::{BareJid, FullJid};

use super::erase_at;
use crate::inputs::RoomJid;
use crate::limits::{RETRACTIONS_MAX, WALK_PAGE_SIZE};
use crate::log_pages::LogPages;
use crate::operations::messages::rooms::ShowRoom;
use crate::operations::shared::authored_messages::purge_batches;
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, Operation, OperationResult};

/// True if somebody has written under this address in a room after the time `since`, or is in the room under it now. The
/// room keeps no other record of who has had a nickname.
pub(super) async fn has_later_holder(
    context: &AdminContext,
    address: &FullJid,
    since: u64,
) -> OperationResult<bool> {
    let room = address.to_bare();
    match (ShowRoom { room: RoomJid(room.clone()) }).run(context, &Caller::operator()).await {
        Ok(details) if details.nicknames.values().any(|nickname| nickname == address.resource()) => {
            return Ok(true);
        }
        Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let room = EntityKey::Room(room);
    let mut pages = LogPages::new(context, &room, None);
    while let Some(rows) = pages.next_page().await? {
        for entry in rows.iter().filter_map(|row| LogEntry::from_row(row).ok()) {
            if entry.at <= since {
                return Ok(false);
            } else if entry.stanza.from().is_some_and(|from| from.as_str() == address.as_str()) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// The addresses that have sent anything to these rooms, apart from imported messages. `None` if a room may have
/// forgotten some.
pub(super) async fn senders_to(
    context: &AdminContext,
    rooms: &BTreeSet<String>,
) -> OperationResult<Option<BTreeSet<String>>> {
    let mut senders = BTreeSet::new();
    for room in rooms.iter().filter_map(|room| BareJid::parse(room).ok()) {
        // A host that keeps no messages does not use reliable delivery.
        let is_kept = context.hosts().room_service_host(room.domain()).is_some_and(|host| host.keep);
        let query = StoreQuery::Records { collection: SEEN, after: None, limit: ROWS_MAX };
        let results = context.read_with_retry(&EntityKey::Room(room), vec![query]).await?;
        let [QueryResult::Records(records)] = &results[..] else { return Err(ControlError::failed()) };
        // A full list loses a tenth, and an erasure takes single senders out of it.
        if !is_kept || records.len() >= SENDERS_MAX / 2 {
            return Ok(None);
        }
        senders.extend(records.iter().map(|record| record.key.to_string()));
    }
    Ok(Some(senders))
}

/// Replaces the person's messages by tombstones, and announces the last ones, so that apps remove them too.
pub(super) async fn retract_messages(
    context: &AdminContext,
    rooms: &[EntityKey],
    person: &BareJid,
) -> OperationResult<()> {
    let command = PurgeCommand {
        sender: person.to_string(),
        since: 0,
        before: None,
        retractions: RETRACTIONS_MAX,
        is_dry: false,
    };
    for page in rooms.chunks(WALK_PAGE_SIZE) {
        try_join_all(page.iter().map(|room| purge_batches(context, room, command.clone()))).await?;
    }
    Ok(())
}

/// Removes the person's nicknames and address from the tombstones.
pub(super) async fn erase_from(
    context: &AdminContext,
    rooms: &[EntityKey],
    person: &BareJid,
) -> OperationResult<()> {
    for page in rooms.chunks(WALK_PAGE_SIZE) {
        try_join_all(page.iter().map(|room| erase_at(context, room, person))).await?;
    }
    Ok(())
}
