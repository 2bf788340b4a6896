//! Finds what a person has written in rooms and nodes, for an export or an erasure. It reads the store, and loads only
//! the rooms that have to compute an occupant id.

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::AUTHORSHIP;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{self, PurgeCommand, PurgeResult};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::transfer::import_state_query;
use stentor_transfer::ExportCursor;
use stentor_xmpp::{BareJid, ns};

use crate::limits::{UNARCHIVED_ENTRIES_MAX, WALK_PAGE_SIZE};
use crate::log_pages::LogPages;
use crate::upgrade::StoreConversion;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// The stage of [`message_page`] for the archived messages that were imported without their authors' addresses. It is
/// beyond the stages for the end of the log.
const UNKNOWN_AUTHORS_STAGE: usize = UNARCHIVED_ENTRIES_MAX + 1;

/// The rooms and nodes of a host, or of all hosts, in which an existing account may have written.
pub(crate) async fn written_in(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    account: &BareJid,
) -> OperationResult<Vec<EntityKey>> {
    if !context.is_converted(StoreConversion::Authors).await?
        || !context.is_converted(StoreConversion::FormerUsers).await?
    {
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
            break;
        }
    }
    for room in rooms_with_unknown_authors(context, scope, account).await? {
        if !entities.contains(&room) {
            entities.push(room);
        }
    }
    Ok(entities)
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
/// is one page of that. In an imported room, [`UNKNOWN_AUTHORS_STAGE`] follows.
pub(crate) async fn message_page(
    context: &AdminContext,
    room: &EntityKey,
    account: &BareJid,
    cursor: &ExportCursor,
) -> OperationResult<(Vec<(LogRow, LogEntry)>, Option<ExportCursor>)> {
    let indexed_author = match cursor.stage {
        0 => Some(account),
        UNKNOWN_AUTHORS_STAGE => Some(room.jid()),
        _ => None,
    };
    let is_indexed = indexed_author.is_some();
    let position = cursor.after.as_deref().and_then(|id| id.parse().ok()).map_or(LogId::END, LogId);
    let contact = indexed_author.map(|author| contact(&author.to_jid()));
    let mut pages = LogPages::new(context, room, contact).starting_at(position);
    let rows = pages.next_page().await?.unwrap_or_default();
    let after = pages.position().map(|id| id.0.to_string());
    let next = match (cursor.stage, after) {
        (0, None) => Some(ExportCursor { stage: 1, after: None }),
        (UNKNOWN_AUTHORS_STAGE, None) => None,
        (stage, after @ Some(_)) if is_indexed => Some(ExportCursor { stage, after }),
        (stage, after @ Some(_)) if stage.saturating_mul(rows.len()) < UNARCHIVED_ENTRIES_MAX => {
            Some(ExportCursor { stage: stage + 1, after })
        }
        _ => {
            let is_imported = context.read_record(room, import_state_query(room)).await?.is_some();
            is_imported.then_some(ExportCursor { stage: UNKNOWN_AUTHORS_STAGE, after: None })
        }
    };
    let mut occupant_id: Option<String> = None;
    let mut messages = Vec::new();
    for row in rows {
        let Ok(entry) = LogEntry::from_row(&row) else { continue };
        let EntryDirection::Groupchat(author) = &entry.direction else { continue };
        if entry.is_archived != is_indexed {
            continue;
        }
        let mut is_own = author == account;
        // Prosody stores no address in a semi-anonymous room, but the occupant id (XEP-0421).
        if author == room.jid()
            && entry.alias.is_some()
            && let Some(element) = entry.stanza.child("occupant-id", ns::OCCUPANT_ID)
        {
            if occupant_id.is_none() {
                occupant_id = context.run_task(room, AdminCommand::OccupantId(account.to_string())).await?;
            }
            is_own = occupant_id.is_some() && element.attribute("id") == occupant_id.as_deref();
        }
        if is_own {
            messages.push((row, entry));
        }
    }
    Ok((messages, next))
}

/// True if an imported room has a message of this person that the index of authors lacks.
async fn has_unindexed_message(
    context: &AdminContext,
    room: &EntityKey,
    person: &BareJid,
) -> OperationResult<bool> {
    // The end of the log matters only if the room was imported without an archive.
    let results =
        context.read_with_retry(room, vec![StoreQuery::LogAfter { after: LogId(0), limit: 1 }]).await?;
    let [QueryResult::Log(oldest)] = &results[..] else { return Err(ControlError::failed()) };
    let Some(oldest) = oldest.first() else { return Ok(false) };
    let is_archived = LogEntry::from_row(oldest).is_ok_and(|entry| entry.is_archived);
    let stage = if is_archived { UNKNOWN_AUTHORS_STAGE } else { 1 };
    let mut next = Some(ExportCursor { stage, after: None });
    while let Some(cursor) = next {
        let (messages, following) = message_page(context, room, person, &cursor).await?;
        if !messages.is_empty() {
            return Ok(true);
        }
        next = following;
    }
    Ok(false)
}

/// The imported rooms that have messages of a person, in the hosts where some messages lack their authors' addresses.
/// No account has a record of those.
async fn rooms_with_unknown_authors(
    context: &AdminContext,
    scope: Option<&str>,
    person: &BareJid,
) -> OperationResult<Vec<EntityKey>> {
    let mut rooms = Vec::new();
    for host in context.hosts_with_unknown_authors().await? {
        if scope.is_some_and(|scope| scope != host) {
            continue;
        }
        let mut walk = EntityWalk::new(context, WalkTarget::Rooms, Some(&host));
        while let Some(page) = walk.next_page().await? {
            for room in context.filter_imported(page).await? {
                if has_unindexed_message(context, &room, person).await? {
                    rooms.push(room);
                }
            }
        }
    }
    Ok(rooms)
}

/// Has an account or a room run all batches of a purge, beginning with this command. Returns their sums.
pub(crate) async fn purge_batches(
    context: &AdminContext,
    owner: &EntityKey,
    mut command: PurgeCommand,
) -> OperationResult<PurgeResult> {
    let mut all = PurgeResult::default();
    loop {
        let Some(batch) =
            context.run_task::<PurgeResult>(owner, AdminCommand::Purge(command.clone())).await?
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
        command.before = all.next;
        command.retractions = command.retractions.saturating_sub(batch.archived);
    }
}

/// True if an account or a room may have data from this sender.
pub(crate) async fn may_have_messages(
    context: &AdminContext,
    owner: &EntityKey,
    sender: &BareJid,
) -> OperationResult<bool> {
    let hosts = context.hosts();
    let mut queries = purge::probe_queries(owner, sender, &hosts);
    if !matches!(owner, EntityKey::Room(_)) {
        let results = context.read_with_retry(owner, queries).await?;
        return Ok(purge::is_sender_known(owner, sender, &hosts, &results)
            && purge::has_rows(&context.read_with_retry(owner, purge::second_probe_queries(sender)).await?));
    }
    queries.push(import_state_query(owner));
    let mut results = context.read_with_retry(owner, queries).await?;
    let is_imported = matches!(results.pop(), Some(QueryResult::Record(Some(_))));
    // No record leads to an imported message that lacks its author's address, or is not archived.
    Ok(purge::is_sender_known(owner, sender, &hosts, &results)
        || is_imported && has_unindexed_message(context, owner, sender).await?)
}
