//! Brings the list up to date: finds the chats that have changed, and counts each anew. The cursor moves last. A count
//! can be repeated, so a refresh may be cut off anywhere.

use super::ConversationView;
use super::count::{UnreadCounter, synced_marker_id};
use super::records::{ChatRecord, ReadMarker};
use super::rooms::{ReadPosition, chat_address, room_chat_name, room_for_chat};
use super::transfer::ImportedChat;
use crate::user::{HandlerResponse, HandlerResult, query_then, with_subscriptions};
use std::collections::BTreeMap;
use stentor_engine::{LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::SUBSCRIPTIONS;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::node_model::item;
use stentor_xmpp::{StanzaCondition, ns};

/// Rows of one query. The first for a chat has fewer, since a count usually ends at once.
const BATCH_SIZE: u32 = 250;
const FIRST_BATCH_SIZE: u32 = 16;
/// With this many changed chats, the cursor moves before more of the log is read.
const CHANGED_MAX: usize = 10_000;

/// The names of chats that have to be counted. Each has an entry up to which it is read in any case, or zero.
pub(super) type ChangedChats = BTreeMap<Box<str>, u64>;

/// The continuation that runs when the changed chats are counted.
type RefreshCallback = Box<dyn FnOnce(&mut ConversationView<'_>) -> HandlerResult + Send>;

pub(super) fn log_rows(query_result: Option<QueryResult>) -> Vec<LogRow> {
    if let Some(QueryResult::Log(rows)) = query_result { rows } else { Vec::new() }
}

/// Refreshes the list, or builds it.
pub(super) fn begin(view: &mut ConversationView<'_>) -> HandlerResult {
    if !view.status().exists {
        return Err(StanzaCondition::ServiceUnavailable.into());
    }
    view.ensure_summary();
    match view.summary()?.room_recounts {
        0 => find_expired(),
        recounts => recount_rooms(None, recounts),
    }
}

/// Counts the subscribed rooms after this address that are not loaded with the account, since all rooms became due so
/// many times. If that happens again meanwhile, it is left for the next refresh.
fn recount_rooms(after: Option<Box<str>>, recounts: u64) -> HandlerResult {
    query_then(
        vec![StoreQuery::Records { collection: SUBSCRIPTIONS, after, limit: BATCH_SIZE }],
        move |view: &mut ConversationView<'_>, _, rows| {
            let [QueryResult::Records(records)] = &rows[..] else {
                return Err(StanzaCondition::InternalServerError.into());
            };
            let next = records.get(BATCH_SIZE as usize - 1).map(|last| last.key.clone());
            let changed = records.iter().map(|record| (room_chat_name(&record.key), 0)).collect();
            let then: RefreshCallback = Box::new(move |view| {
                if next.is_some() {
                    return recount_rooms(next, recounts);
                }
                let summary = view.summary()?;
                summary.room_recounts = summary.room_recounts.saturating_sub(recounts);
                view.put_summary();
                find_expired()
            });
            count_all(view, changed, then)
        },
    )
}

/// Reads the oldest entry of the log, before which all has expired.
fn find_expired() -> HandlerResult {
    query_then(
        vec![StoreQuery::LogAfter { after: LogId(0), limit: 1 }],
        |view: &mut ConversationView<'_>, _, mut rows| {
            let oldest = log_rows(rows.pop()).first().map_or(view.delivery().tail().next(), |row| row.id);
            drop_expired(view.summary()?.expired, oldest)
        },
    )
}

/// Removes the chats whose last message is older than the log's oldest entry. Rooms have their own logs. A muted
/// chat is counted instead, so that it stays muted if it has newer messages. So are a room's own messages, in whose place
/// the room may be listed. The next refresh goes on where this one ends, or it would read all old rooms each time.
fn drop_expired(after: u64, oldest: LogId) -> HandlerResult {
    query_then(
        vec![ChatRecord::query_between((after, oldest.0), false, BATCH_SIZE)],
        move |view: &mut ConversationView<'_>, _, rows| {
            let old = ChatRecord::from_rows(rows.first());
            for chat in old.iter().filter(|chat| room_for_chat(&chat.with).is_none()) {
                if chat.muted_until(view.now.unix).is_some() || view.has_room_address(&chat.with) {
                    view.summary()?.changed.insert(chat.with.clone());
                } else {
                    view.put_chat(Some(chat), None)?;
                }
            }
            let last = if old.len() == BATCH_SIZE as usize { old.last() } else { None };
            if let Some(last) = last {
                return drop_expired(last.last, oldest);
            }
            let previous = std::mem::replace(&mut view.summary()?.expired, oldest.0.saturating_sub(1));
            if !old.is_empty() || previous != after || previous >= oldest.0 {
                view.put_summary();
            }
            match view.summary()?.prunings {
                0 => scan_log(LogId(view.summary()?.cursor), ChangedChats::new()),
                prunings => recount_unread(0, prunings),
            }
        },
    )
}

/// Counts the unread chats whose last message is after this entry, since the log was pruned so many times. A pruning
/// that happens meanwhile is left for the next refresh.
fn recount_unread(after: u64, prunings: u64) -> HandlerResult {
    query_then(
        vec![ChatRecord::query_between((after, LogId::END.0), false, BATCH_SIZE)],
        move |view: &mut ConversationView<'_>, _, rows| {
            let chats = ChatRecord::from_rows(rows.first());
            let has_more = chats.len() == BATCH_SIZE as usize && view.summary()?.unread_messages > 0;
            let next = if has_more { chats.last().map(|chat| chat.last) } else { None };
            let unread =
                chats.into_iter().filter(|chat| chat.behind > 0 && room_for_chat(&chat.with).is_none());
            let changed: ChangedChats = unread.map(|chat| (chat.with, 0)).collect();
            count_all(
                view,
                changed,
                Box::new(move |view| {
                    if let Some(next) = next {
                        return recount_unread(next, prunings);
                    }
                    let summary = view.summary()?;
                    summary.prunings = summary.prunings.saturating_sub(prunings);
                    let cursor = LogId(summary.cursor);
                    view.put_summary();
                    scan_log(cursor, ChangedChats::new())
                }),
            )
        },
    )
}

fn scan_log(after: LogId, mut changed: ChangedChats) -> HandlerResult {
    query_then(
        vec![StoreQuery::LogAfter { after, limit: BATCH_SIZE }],
        move |view: &mut ConversationView<'_>, _, mut rows| {
            let rows = log_rows(rows.pop());
            let entries = rows.iter().filter_map(|row| LogEntry::from_row(row).ok());
            let chats = entries.filter(|entry| entry.is_archived).filter_map(|entry| view.chat_of(&entry));
            changed.extend(chats.map(|chat| (chat, 0)));
            let cursor = rows.last().map_or(after, |row| row.id);
            let has_more = rows.len() == BATCH_SIZE as usize;
            if has_more && changed.len() < CHANGED_MAX {
                return scan_log(cursor, changed);
            }
            changed.extend(view.summary()?.marks.iter().map(|marker| (marker.with.clone(), 0)));
            changed.extend(view.summary()?.changed.iter().map(|chat| (chat.clone(), 0)));
            count_all(
                view,
                changed,
                Box::new(move |view| {
                    // An empty list is stored too, so that read markers count from now on.
                    if std::mem::replace(&mut view.summary()?.cursor, cursor.0) != cursor.0 || cursor.0 == 0 {
                        view.put_summary();
                    }
                    if has_more { scan_log(cursor, ChangedChats::new()) } else { Ok(HandlerResponse::Empty) }
                }),
            )
        },
    )
}

/// Counts these chats, one after the other.
pub(super) fn count_all(
    view: &mut ConversationView<'_>,
    mut changed: ChangedChats,
    callback: RefreshCallback,
) -> HandlerResult {
    let Some((with, read)) = changed.pop_first() else { return callback(view) };
    with_subscriptions(view, [chat_address(&with)], move |view| {
        count_chat(view, (with, read), changed, callback)
    })
}

/// Counts one chat, and then the other changed ones.
fn count_chat(
    view: &mut ConversationView<'_>,
    (with, read): (Box<str>, u64),
    mut changed: ChangedChats,
    callback: RefreshCallback,
) -> HandlerResult {
    // A later read marker may name a message that this query does not find yet.
    let markers: Vec<ReadMarker> =
        view.summary()?.marks.iter().filter(|marker| marker.with == with).cloned().collect();
    let displayed = item::query(ns::DISPLAYED, room_for_chat(&with).unwrap_or(&with));
    let sibling_name = view.same_address_chat(&with);
    let mut queries =
        vec![ChatRecord::query([with.clone()].into_iter().chain(sibling_name.clone())), displayed];
    queries.push(ImportedChat::query(&with));
    queries.extend(view.read_position_query(&with));
    queries.push(view.older_entries_query(&with, LogId::END, FIRST_BATCH_SIZE));
    let room = view.room_log(&with).map(|(room, log)| (room, log.last));
    query_then(queries, move |view: &mut ConversationView<'_>, _, mut rows| {
        let (mut own, mut siblings): (Vec<_>, Vec<_>) =
            ChatRecord::from_rows(rows.first()).into_iter().partition(|chat| chat.with == with);
        let old = own.pop();
        let sibling = siblings.pop();
        let published = item::parse_item(rows.get(1)).and_then(|item| synced_marker_id(&item.payload()?));
        let imported = ImportedChat::from_rows(rows.get(2));
        let muted_until = view.muted.end_of(&with);
        let mut chat = old.clone().unwrap_or_else(|| ChatRecord {
            with: with.clone(),
            muted_until,
            ..ChatRecord::default()
        });
        chat.is_flagged &= markers.is_empty();
        chat.read = chat.read.max(read);
        let closed = ReadPosition::from_rows(rows.get(3)).map_or(0, |position| position.read);
        chat.read = chat.read.max(closed);
        let ids = markers.iter().map(|read_marker| read_marker.id.to_string()).chain(published).collect();
        let unread_counter = UnreadCounter::new(view, chat, ids, LogId(closed));
        let name = with.clone();
        continue_count(
            view,
            with,
            unread_counter,
            (log_rows(rows.pop()), FIRST_BATCH_SIZE),
            Box::new(move |view, mut unread_counter| {
                let read = old.as_ref().map_or(0, |old| old.read);
                changed.extend(unread_counter.take_split_chats().into_iter().map(|chat| (chat, read)));
                let counted = unread_counter.finish(room.as_ref().map(|(room, _)| room));
                let has_lost_messages =
                    old.as_ref().is_some_and(ChatRecord::has_message) && !counted.has_message();
                let mut new = match sibling {
                    _ if counted.has_message() => Some(counted),
                    Some(_) => None,
                    None => view.without_message(counted),
                };
                match (room_for_chat(&name), sibling, sibling_name) {
                    // The chat of the room's log takes the place of the room's own messages.
                    (None, Some(sibling), _) if sibling.has_message() => {
                        new = None;
                        view.record_mute(&name, None);
                    }
                    // They take the place of that chat while it has no message, until they are gone.
                    (None, Some(sibling), _) if new.is_some() => {
                        changed.entry(sibling.with).or_default();
                    }
                    (None, None, Some(sibling_name)) if has_lost_messages => {
                        changed.entry(sibling_name).or_default();
                    }
                    (Some(_), Some(sibling), _) => {
                        if let Some(new) = &mut new {
                            new.muted_until = new.muted_until.max(sibling.muted_until);
                        }
                        changed.entry(sibling.with).or_default();
                    }
                    // They return when that chat loses its messages. Those that it has hidden are not new.
                    (Some(_), None, Some(sibling_name)) if has_lost_messages => {
                        changed.insert(sibling_name, view.summary()?.cursor);
                    }
                    // They can be muted without being listed. Only the room's chat can end that from now on.
                    (Some(_), None, Some(sibling_name)) => {
                        if let Some(new) = &mut new {
                            new.muted_until = new.muted_until.max(view.muted.end_of(&sibling_name));
                            view.record_mute(&sibling_name, None);
                        }
                    }
                    _ => {}
                }
                if let (Some(_), Some(old), None) = (&room, &old, &new) {
                    view.keep_read_position(old);
                }
                // The mute of a room ends with the subscription.
                if room_for_chat(&name).is_some() && room.is_none() && imported.is_none() {
                    view.record_mute(&name, None);
                }
                if let (Some(imported), Some(new)) = (imported, &mut new) {
                    view.apply_imported(&imported, new);
                    new.is_flagged &= markers.is_empty();
                }
                // A room that has changed during the count is counted again.
                if view.room_log(&name).map(|(room, log)| (room, log.last)) == room {
                    view.summary()?.changed.remove(&name);
                }
                view.summary()?.marks.retain(|read_marker| !markers.contains(read_marker));
                view.put_chat(old.as_ref(), new.as_ref())?;
                count_all(view, changed, callback)
            }),
        )
    })
}

type CountCallback = Box<dyn FnOnce(&mut ConversationView<'_>, UnreadCounter) -> HandlerResult + Send>;

fn continue_count(
    view: &mut ConversationView<'_>,
    with: Box<str>,
    mut unread_counter: UnreadCounter,
    (rows, limit): (Vec<LogRow>, u32),
    then: CountCallback,
) -> HandlerResult {
    let is_done = rows.iter().any(|row| unread_counter.process_row(view, row)) || rows.len() < limit as usize;
    if is_done {
        return then(view, unread_counter);
    }
    let Some(last) = rows.last() else { return then(view, unread_counter) };
    query_then(
        vec![view.older_entries_query(&with, last.id, BATCH_SIZE)],
        |view: &mut ConversationView<'_>, _, mut rows| {
            continue_count(view, with, unread_counter, (log_rows(rows.pop()), BATCH_SIZE), then)
        },
    )
}
