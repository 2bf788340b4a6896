//! The rooms' part of an erasure.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_engine::EntityKey;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_xmpp::BareJid;

use super::erase_at;
use crate::limits::WALK_PAGE_SIZE;
use crate::operations::authored_messages::for_each_message;
use crate::operations::ban::purge_messages;
use crate::{AdminContext, OperationResult};

/// How a person appears in a room. What the room passes on to other accounts does not have the person's own address.
pub(super) struct RoomIdentity {
    /// The id of XEP-0421.
    pub occupant_id: String,
    /// The addresses in the room, `room@service/nickname`, from which the person has written.
    pub addresses: BTreeSet<String>,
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
        let mut addresses = BTreeSet::new();
        for_each_message(context, room, person, |_, message| {
            if let Some(from) = message.stanza.from()
                && !from.is_bare()
            {
                addresses.insert(from.to_string());
            }
            Ok(())
        })
        .await?;
        all.insert(room.jid().to_string(), RoomIdentity { occupant_id, addresses });
    }
    Ok(all)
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
