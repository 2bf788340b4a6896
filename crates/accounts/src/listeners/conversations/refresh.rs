//! Brings the list up to date: finds the chats that have changed, and has each [counted anew](super::recount).
//! The cursor moves last. A count can be repeated, so a refresh may be cut off anywhere.

use super::ConversationView;
use super::records::ChatRecord;
use super::recount::{ChangedChats, RefreshCallback, count_all};
use super::rooms::{room_chat_name, room_for_chat};
use crate::user::{HandlerResponse, HandlerResult, query_then};
use stentor_engine::{LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::SUBSCRIPTIONS;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_xmpp::StanzaCondition;

/// Rows of one query.
pub(super) const BATCH_SIZE: u32 = 250;
/// With this many changed chats, the cursor moves before more of the log is read.
const CHANGED_MAX: usize = 10_000;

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
