//! Finds what a person has written in rooms, for an export or an erasure. It reads the store, and loads no room.

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::WRITTEN_ROOMS;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_xmpp::BareJid;

use super::ban::may_have_messages;
use crate::limits::{UNARCHIVED_ENTRIES_MAX, WALK_PAGE_SIZE};
use crate::log_pages::LogPages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// The rooms of a host, or of all hosts, in which an existing account may have written.
pub(super) async fn written_rooms(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    account: &BareJid,
) -> OperationResult<Vec<EntityKey>> {
    if !context.are_room_authors_recorded().await? {
        return rooms_of(context, caller, scope, account).await;
    }
    let (owner, hosts) = (EntityKey::User(account.clone()), context.hosts());
    let is_in_scope = |room: &BareJid| match scope {
        Some(host) => hosts.muc_domain(host) == Some(room.domain()),
        None => hosts.is_room_service(room.domain()),
    };
    let mut rooms = Vec::new();
    let mut after = None;
    loop {
        let query = StoreQuery::Records { collection: WRITTEN_ROOMS, after, limit: WALK_PAGE_SIZE as u32 };
        let mut results = context.read_with_retry(&owner, vec![query]).await?;
        let Some(QueryResult::Records(records)) = results.pop() else { return Err(ControlError::failed()) };
        let page = records.iter().filter_map(|record| BareJid::parse(&record.key).ok());
        rooms.extend(page.filter(is_in_scope).map(EntityKey::Room));
        after = records.get(WALK_PAGE_SIZE - 1).map(|last| last.key.clone());
        if after.is_none() {
            return Ok(rooms);
        }
    }
}

/// The rooms of a host, or of all hosts, that may have anything of a person. Each room is probed, as for a ban: a
/// removed account has no records, and an earlier account with its name had others.
pub(super) async fn rooms_of(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    account: &BareJid,
) -> OperationResult<Vec<EntityKey>> {
    let mut walk = EntityWalk::new(context, WalkTarget::Rooms, scope);
    let mut rooms = Vec::new();
    let mut searched = 0;
    while let Some(page) = walk.next_page().await? {
        let probes = try_join_all(page.iter().map(|room| may_have_messages(context, room, account))).await?;
        searched += page.len();
        rooms.extend(page.into_iter().zip(probes).filter_map(|(room, is_known)| is_known.then_some(room)));
        caller.report_progress(format!("searched {searched} rooms"));
    }
    Ok(rooms)
}

/// Calls `visit` with each message of the account in a room. The index of authors has the archived ones. The others
/// are at the end of the log.
pub(super) async fn for_each_message(
    context: &AdminContext,
    room: &EntityKey,
    account: &BareJid,
    mut visit: impl FnMut(&LogRow, LogEntry) -> OperationResult<()> + Send,
) -> OperationResult<()> {
    let passes = [(Some(contact(&account.to_jid())), usize::MAX), (None, UNARCHIVED_ENTRIES_MAX)];
    for (author, entries_max) in passes {
        let is_indexed = author.is_some();
        let mut pages = LogPages::new(context, room, author);
        let mut entries = 0;
        while entries < entries_max
            && let Some(rows) = pages.next_page().await?
        {
            entries += rows.len();
            for row in &rows {
                let Ok(entry) = LogEntry::from_row(row) else { continue };
                let is_own = matches!(&entry.direction, EntryDirection::Groupchat(by) if by == account);
                if is_own && entry.is_archived == is_indexed {
                    visit(row, entry)?;
                }
            }
        }
    }
    Ok(())
}
