//! Finds what a person has written in rooms and nodes, for an export or an erasure. It reads the store, and loads none.

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::AUTHORSHIP;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{self, PurgeCommand, PurgeResult};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_transfer::ExportCursor;
use stentor_xmpp::BareJid;

use crate::limits::{RETRACTIONS_MAX, UNARCHIVED_ENTRIES_MAX, WALK_PAGE_SIZE};
use crate::log_pages::LogPages;
use crate::upgrade::StoreConversion;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// The rooms and nodes of a host, or of all hosts, in which an existing account may have written.
pub(crate) async fn written_in(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    account: &BareJid,
) -> OperationResult<Vec<EntityKey>> {
    if !context.is_converted(StoreConversion::Authors).await? {
        let mut entities = rooms_of(context, caller, scope, account).await?;
        let mut walk = EntityWalk::new(context, WalkTarget::Nodes, scope);
        while let Some(nodes) = walk.next_page().await? {
            entities.extend(nodes);
        }
        return Ok(entities);
    }
    let (owner, hosts) = (EntityKey::User(account.clone()), context.hosts());
    let entity_in_scope = |address: BareJid| match address.domain() {
        service if scope.is_some_and(|host| hosts.host_of_source(service) != host) => None,
        service if hosts.is_room_service(service) => Some(EntityKey::Room(address)),
        service if hosts.is_pubsub_service(service) => Some(EntityKey::Node(address)),
        _ => None,
    };
    let mut entities = Vec::new();
    let mut after = None;
    loop {
        let query = StoreQuery::Records { collection: AUTHORSHIP, after, limit: WALK_PAGE_SIZE as u32 };
        let mut results = context.read_with_retry(&owner, vec![query]).await?;
        let Some(QueryResult::Records(records)) = results.pop() else { return Err(ControlError::failed()) };
        let page = records.iter().filter_map(|record| BareJid::parse(&record.key).ok());
        entities.extend(page.filter_map(entity_in_scope));
        after = records.get(WALK_PAGE_SIZE - 1).map(|last| last.key.clone());
        if after.is_none() {
            return Ok(entities);
        }
    }
}

/// The rooms of a host, or of all hosts, that may have anything of a person. Each room is probed, as for a ban: a
/// removed account has no records, and an earlier account with its name had others.
pub(crate) async fn rooms_of(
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

/// The messages of the account in one page of a room's log, and the position of the next page.
///
/// The index of authors has the archived messages, which are stage 0. The others are at the end of the log. Each later stage
/// is one page of that.
pub(crate) async fn message_page(
    context: &AdminContext,
    room: &EntityKey,
    account: &BareJid,
    cursor: &ExportCursor,
) -> OperationResult<(Vec<(LogRow, LogEntry)>, Option<ExportCursor>)> {
    let is_indexed = cursor.stage == 0;
    let position = cursor.after.as_deref().and_then(|id| id.parse().ok()).map_or(LogId::END, LogId);
    let mut pages =
        LogPages::new(context, room, is_indexed.then(|| contact(&account.to_jid()))).starting_at(position);
    let rows = pages.next_page().await?.unwrap_or_default();
    let after = pages.position().map(|id| id.0.to_string());
    let next = match after {
        None if is_indexed => Some(ExportCursor { stage: 1, after }),
        Some(_) if is_indexed => Some(ExportCursor { stage: 0, after }),
        Some(_) if cursor.stage.saturating_mul(rows.len()) < UNARCHIVED_ENTRIES_MAX => {
            Some(ExportCursor { stage: cursor.stage + 1, after })
        }
        _ => None,
    };
    let mut messages = Vec::new();
    for row in rows {
        let Ok(entry) = LogEntry::from_row(&row) else { continue };
        let is_own = matches!(&entry.direction, EntryDirection::Groupchat(by) if by == account);
        if is_own && entry.is_archived == is_indexed {
            messages.push((row, entry));
        }
    }
    Ok((messages, next))
}

/// Removes a sender's messages since this time from an account or a room. Only entities that know the sender are loaded.
pub(crate) async fn purge_messages(
    context: &AdminContext,
    owner: &EntityKey,
    sender: &BareJid,
    since: u64,
    is_dry: bool,
) -> OperationResult<PurgeResult> {
    let mut all = PurgeResult::default();
    if !may_have_messages(context, owner, sender).await? {
        return Ok(all);
    }
    loop {
        let retractions = RETRACTIONS_MAX.saturating_sub(all.archived);
        let purge_command =
            PurgeCommand { sender: sender.to_string(), since, before: all.next, retractions, is_dry };
        let Some(batch) = context.run_task::<PurgeResult>(owner, AdminCommand::Purge(purge_command)).await?
        else {
            // The room has ended, so it has no owner any more.
            return Ok(PurgeResult { is_sole_owner: false, ..all });
        };
        let waiting = all.waiting + batch.waiting;
        let archived = all.archived + batch.archived;
        all = PurgeResult { waiting, archived, requests: all.requests + batch.requests, ..batch };
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

pub(crate) async fn may_have_messages(
    context: &AdminContext,
    owner: &EntityKey,
    sender: &BareJid,
) -> OperationResult<bool> {
    let hosts = context.hosts();
    let results = context.read_with_retry(owner, purge::probe_queries(owner, sender, &hosts)).await?;
    Ok(purge::is_sender_known(owner, sender, &hosts, &results)
        && (matches!(owner, EntityKey::Room(_))
            || purge::has_rows(&context.read_with_retry(owner, purge::second_probe_queries(sender)).await?)))
}
