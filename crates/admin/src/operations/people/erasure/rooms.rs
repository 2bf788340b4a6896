//! The rooms' part of an erasure.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use stentor_engine::EntityKey;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_transfer::ExportCursor;
use stentor_xmpp::{BareJid, FullJid};

use super::erase_at;
use crate::inputs::RoomJid;
use crate::limits::WALK_PAGE_SIZE;
use crate::log_pages::LogPages;
use crate::operations::messages::rooms::ShowRoom;
use crate::operations::shared::authored_messages::{message_page, purge_messages};
use crate::{AdminContext, Caller, ControlErrorKind, Operation, OperationResult};

/// How a person appears in a room. What the room passes on to other accounts does not have the person's own address.
pub(super) struct RoomIdentity {
    /// The id of XEP-0421.
    pub occupant_id: String,
    /// The addresses in the room, `room@service/nickname`, from which the person has written, each with the time of its
    /// last message.
    pub addresses: BTreeMap<String, u64>,
}

/// A person's identities, by the address of the room.
pub(super) type RoomIdentities = BTreeMap<String, RoomIdentity>;

/// The person's identity in each of these rooms that still exists.
pub(super) async fn identities(
    context: &AdminContext,
    rooms: &[EntityKey],
    person: &BareJid,
) -> OperationResult<RoomIdentities> {
    let mut all = RoomIdentities::new();
    for room in rooms {
        let command = AdminCommand::OccupantId(person.to_string());
        let Some(occupant_id) = context.run_task(room, command).await? else { continue };
        let mut addresses = BTreeMap::new();
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let (messages, following) = message_page(context, room, person, &cursor).await?;
            for (_, message) in messages {
                if let Some(from) = message.stanza.from()
                    && !from.is_bare()
                {
                    let last = addresses.entry(from.to_string()).or_insert(message.at);
                    *last = message.at.max(*last);
                }
            }
            next = following;
        }
        all.insert(room.jid().to_string(), RoomIdentity { occupant_id, addresses });
    }
    Ok(all)
}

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

/// Replaces the person's messages by tombstones, and announces the last ones, so that apps remove them too.
pub(super) async fn retract_messages(
    context: &AdminContext,
    rooms: &[EntityKey],
    person: &BareJid,
) -> OperationResult<()> {
    for page in rooms.chunks(WALK_PAGE_SIZE) {
        try_join_all(page.iter().map(|room| purge_messages(context, room, person, 0, false))).await?;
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
