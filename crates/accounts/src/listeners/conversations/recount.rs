//! Counts the changed chats anew, and stores them. Several chats share each query and each write. One at a time, the
//! refresh would fall behind a backend that creates rooms, and the names of the waiting chats are all in one record.

use super::ConversationView;
use super::count::{UnreadCounter, synced_marker_id};
use super::records::{ChatRecord, ReadMarker};
use super::refresh::{BATCH_SIZE, log_rows};
use super::rooms::{ReadPosition, chat_address, room_for_chat};
use super::transfer::ImportedChat;
use crate::user::{HandlerResult, query_then, with_subscriptions};
use std::collections::BTreeMap;
use stentor_engine::{LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::node_model::item;
use stentor_xmpp::{BareJid, StanzaCondition, ns};

/// Chats that are counted together.
const CHATS_MAX: usize = 32;
/// Rows of the first query for a chat. A count usually ends within them.
const FIRST_BATCH_SIZE: u32 = 16;

/// The names of chats that have to be counted. Each has an entry up to which it is read in any case, or zero.
pub(super) type ChangedChats = BTreeMap<Box<str>, u64>;

/// The continuation that runs when the changed chats are counted.
pub(super) type RefreshCallback = Box<dyn FnOnce(&mut ConversationView<'_>) -> HandlerResult + Send>;

/// Counts these chats.
pub(super) fn count_all(
    view: &mut ConversationView<'_>,
    mut changed: ChangedChats,
    callback: RefreshCallback,
) -> HandlerResult {
    let chats = take_group(&mut changed);
    if chats.is_empty() {
        return callback(view);
    }
    let addresses: Vec<_> = chats.keys().map(|with| chat_address(with)).collect();
    with_subscriptions(view, addresses, move |view| count_group(view, chats, changed, callback))
}

/// Takes the next chats that can be counted together. Those with the same bare address depend on each other's records.
fn take_group(changed: &mut ChangedChats) -> ChangedChats {
    let mut by_address = BTreeMap::new();
    for with in changed.keys().take(CHATS_MAX) {
        by_address.entry(with.split('/').next()).or_insert_with(|| with.clone());
    }
    let names: Vec<_> = by_address.into_values().collect();
    names.iter().filter_map(|with| changed.remove_entry(with)).collect()
}

/// Counts a group of chats, and then the other changed ones.
fn count_group(
    view: &mut ConversationView<'_>,
    chats: ChangedChats,
    mut changed: ChangedChats,
    callback: RefreshCallback,
) -> HandlerResult {
    let mut queries = Vec::new();
    let mut requests = Vec::new();
    for (with, read) in chats {
        let request = UnreadCountQuery::new(view, with, read)?;
        let own = request.queries(view);
        requests.push((request, own.len()));
        queries.extend(own);
    }
    query_then(queries, move |view: &mut ConversationView<'_>, _, results| {
        let mut results = results.into_iter();
        let mut unfinished = Vec::new();
        for (request, queries) in requests {
            let mut own: Vec<_> = results.by_ref().take(queries).collect();
            let rows = log_rows(own.pop());
            let mut count = ChatCount::new(view, request, &own);
            match count.process(view, &rows, FIRST_BATCH_SIZE) {
                Some(before) => unfinished.push((count, before)),
                None => count.store(view, &mut changed)?,
            }
        }
        view.put_summary();
        continue_counts(view, unfinished, changed, callback)
    })
}

/// Goes on with the counts that need the entries before an id, one after the other.
fn continue_counts(
    view: &mut ConversationView<'_>,
    mut unfinished: Vec<(ChatCount, LogId)>,
    mut changed: ChangedChats,
    callback: RefreshCallback,
) -> HandlerResult {
    let Some((mut count, before)) = unfinished.pop() else { return count_all(view, changed, callback) };
    query_then(
        vec![view.older_entries_query(&count.request.with, before, BATCH_SIZE)],
        move |view: &mut ConversationView<'_>, _, mut results| {
            if let Some(before) = count.process(view, &log_rows(results.pop()), BATCH_SIZE) {
                unfinished.push((count, before));
            } else {
                count.store(view, &mut changed)?;
                view.put_summary();
            }
            continue_counts(view, unfinished, changed, callback)
        },
    )
}

/// A chat's state in memory when its records are queried.
struct UnreadCountQuery {
    with: Box<str>,
    /// The chat is read up to this entry in any case.
    read: u64,
    /// A later read marker may name a message that the query does not find yet.
    markers: Vec<ReadMarker>,
    sibling_name: Option<Box<str>>,
    /// The subscribed room, and the end of its log.
    room: Option<(BareJid, u64)>,
}

impl UnreadCountQuery {
    fn new(view: &mut ConversationView<'_>, with: Box<str>, read: u64) -> Result<Self, StanzaCondition> {
        let markers = view.summary()?.marks.iter().filter(|marker| marker.with == with).cloned().collect();
        let sibling_name = view.same_address_chat(&with);
        let room = view.room_log(&with).map(|(room, log)| (room, log.last));
        Ok(Self { with, read, markers, sibling_name, room })
    }

    /// The queries for the chat's records, and lastly the one for its newest entries.
    fn queries(&self, view: &ConversationView<'_>) -> Vec<StoreQuery> {
        let with = &self.with;
        let mut queries = vec![
            ChatRecord::query([with.clone()].into_iter().chain(self.sibling_name.clone())),
            item::query(ns::DISPLAYED, room_for_chat(with).unwrap_or(with)),
            ImportedChat::query(with),
        ];
        queries.extend(view.read_position_query(with));
        queries.push(view.older_entries_query(with, LogId::END, FIRST_BATCH_SIZE));
        queries
    }
}

/// The running count of a chat, with its stored records.
struct ChatCount {
    request: UnreadCountQuery,
    old: Option<ChatRecord>,
    sibling: Option<ChatRecord>,
    imported: Option<ImportedChat>,
    unread_counter: UnreadCounter,
}

impl ChatCount {
    /// `records` are the results of [`UnreadCountQuery::queries`], without the last.
    fn new(view: &ConversationView<'_>, request: UnreadCountQuery, records: &[QueryResult]) -> Self {
        let UnreadCountQuery { with, read, markers, .. } = &request;
        let (mut own, mut siblings): (Vec<_>, Vec<_>) =
            ChatRecord::from_rows(records.first()).into_iter().partition(|chat| chat.with == *with);
        let old = own.pop();
        let published = item::parse_item(records.get(1)).and_then(|item| synced_marker_id(&item.payload()?));
        let imported = ImportedChat::from_rows(records.get(2));
        let closed = ReadPosition::from_rows(records.get(3)).map_or(0, |position| position.read);
        let mut chat = old.clone().unwrap_or_else(|| ChatRecord {
            with: with.clone(),
            muted_until: view.muted.end_of(with),
            ..ChatRecord::default()
        });
        chat.is_flagged &= markers.is_empty();
        chat.read = chat.read.max(*read).max(closed);
        let ids = markers.iter().map(|read_marker| read_marker.id.to_string()).chain(published).collect();
        let marker_search_end = if markers.is_empty() { None } else { view.first_skippable(with) };
        let unread_counter = UnreadCounter::new(view, chat, ids, LogId(closed), marker_search_end);
        Self { request, old, sibling: siblings.pop(), imported, unread_counter }
    }

    /// Processes the rows of a query with this limit. If the count needs older ones, returns the last row's id.
    fn process(&mut self, view: &ConversationView<'_>, rows: &[LogRow], limit: u32) -> Option<LogId> {
        let is_done =
            rows.iter().any(|row| self.unread_counter.process_row(view, row)) || rows.len() < limit as usize;
        if is_done { None } else { rows.last().map(|row| row.id) }
    }

    /// Stores the chat, and adds those to `changed` that have to be counted because of it. The caller stores the
    /// summary.
    fn store(
        self,
        view: &mut ConversationView<'_>,
        changed: &mut ChangedChats,
    ) -> Result<(), StanzaCondition> {
        let Self { request, old, sibling, imported, mut unread_counter } = self;
        let UnreadCountQuery { with: name, markers, sibling_name, room, .. } = request;
        let read = old.as_ref().map_or(0, |old| old.read);
        changed.extend(unread_counter.take_split_chats().into_iter().map(|chat| (chat, read)));
        if let Some(marked) = unread_counter.newest_marked() {
            view.skip_read_messages(&name, marked);
        }
        let counted = unread_counter.finish(room.as_ref().map(|(room, _)| room));
        let has_lost_messages = old.as_ref().is_some_and(ChatRecord::has_message) && !counted.has_message();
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
        view.replace_chat(old.as_ref(), new.as_ref())
    }
}
