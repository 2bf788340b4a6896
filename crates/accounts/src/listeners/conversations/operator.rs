//! An operator or a backend marks a chat as read, or mutes it. The list is up to date when these handlers run.

use super::ConversationView;
use super::mongooseim::{load_chat, notify_clients, read};
use super::records::ChatRecord;
use super::recount::{ChangedChats, count_all};
use super::refresh::log_rows;
use crate::user::{HandlerResult, query_then, respond_with};
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::archive::aliases;
use stentor_entity_core::protocol::conversations::{ChatStatus, MuteChat, ReadChat};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xmpp::{Jid, StanzaCondition, StanzaError};

/// The end of a mute that lasts for ever: the start of the year 9999, which every client can still parse.
const FOREVER: u64 = 253_370_764_800_000;

fn parse_address(with: &str) -> Result<Jid, StanzaCondition> {
    Jid::parse(with).map_err(|_| StanzaCondition::JidMalformed)
}

fn unknown_id() -> StanzaError {
    StanzaError::new(StanzaCondition::ItemNotFound).with_text("The chat has no message with this id.")
}

/// Marks a chat as read. One without messages is read already.
pub(super) fn handle_read(
    view: &mut ConversationView<'_>,
    ReadChat { with, up_to }: ReadChat,
) -> HandlerResult {
    let with = parse_address(&with)?;
    load_chat(view, &with.clone(), move |view, _, chat| {
        let name = view.chat_with(&with);
        view.record_backend_use();
        if up_to.is_none() {
            view.skip_all_messages(&name);
            // The list may show the room's own messages, such as a mention, in the place of its log.
            if let Some(listed) = chat.as_ref().filter(|listed| listed.with != name) {
                view.skip_all_messages(&listed.with);
            }
        }
        match (chat, up_to) {
            // The list gives this id for a room without a message. What has arrived since stays unread.
            (Some(chat), Some(id)) if id.is_empty() => {
                respond(chat.unread(), chat.muted_until, view.now.unix)
            }
            (Some(chat), Some(id)) => find_position(view, chat, &id),
            (Some(chat), None) => change(view, &chat, &read(chat.clone(), true)),
            (None, Some(id)) if !id.is_empty() => Err(unknown_id()),
            (None, _) => respond(0, view.muted.end_of(&name), view.now.unix),
        }
    })
}

/// Finds the entry with this archive id, and marks the chat as read up to there.
fn find_position(view: &mut ConversationView<'_>, chat: ChatRecord, id: &str) -> HandlerResult {
    if let Some(position) = view.archive_ids(&chat.with).decode(id) {
        return check_position(view, chat, position);
    }
    if !aliases::is_valid(id) {
        return Err(unknown_id());
    }
    let mut query = aliases::query(vec![id.into()]);
    if let Some((room, _)) = view.room_log(&chat.with) {
        query = StoreQuery::ForOwner(EntityKey::Room(room), Box::new(query));
    }
    query_then(vec![query], move |view: &mut ConversationView<'_>, _, results| {
        let [QueryResult::Records(records)] = &results[..] else { return Err(unknown_id()) };
        check_position(view, chat, records.first().and_then(aliases::parse_entry_id).ok_or_else(unknown_id)?)
    })
}

/// Refuses an entry of another chat. All direct chats share one log, and a room's chat has a log of its own.
fn check_position(view: &mut ConversationView<'_>, chat: ChatRecord, position: LogId) -> HandlerResult {
    if view.room_log(&chat.with).is_some() {
        return read_up_to(view, &chat, position);
    }
    let query = view.older_entries_query(&chat.with, position.next(), 1);
    query_then(vec![query], move |view: &mut ConversationView<'_>, _, mut results| {
        if log_rows(results.pop()).first().is_none_or(|row| row.id != position) {
            return Err(unknown_id());
        }
        read_up_to(view, &chat, position)
    })
}

fn read_up_to(view: &mut ConversationView<'_>, chat: &ChatRecord, position: LogId) -> HandlerResult {
    view.put_chat(Some(chat), Some(&ChatRecord { is_flagged: false, ..chat.clone() }))?;
    let name = chat.with.clone();
    view.skip_read_messages(&name, position);
    count_all(view, ChangedChats::from([(name.clone(), position.0)]), Box::new(|_| report_counted(name)))
}

/// Tells the account's clients of a chat that was just counted, and responds.
fn report_counted(name: Box<str>) -> HandlerResult {
    query_then(vec![ChatRecord::query([name])], |view: &mut ConversationView<'_>, _, results| {
        let chat = ChatRecord::from_rows(results.first()).pop().ok_or_else(unknown_id)?;
        notify_clients(view, &chat);
        respond(chat.unread(), chat.muted_until, view.now.unix)
    })
}

/// Mutes a chat, or ends its mute. A chat without messages has no record, and takes its mute when it gets one.
pub(super) fn handle_mute(
    view: &mut ConversationView<'_>,
    MuteChat { with, seconds }: MuteChat,
) -> HandlerResult {
    let with = parse_address(&with)?;
    load_chat(view, &with.clone(), move |view, _, chat| {
        let name = view.chat_with(&with);
        let now = view.now.unix;
        let end = seconds.map_or(FOREVER, |seconds| now.saturating_add(seconds.saturating_mul(1_000)));
        let muted_until = if end > now { end.min(FOREVER) } else { 0 };
        let muted_name = chat.as_ref().map_or(&name, |chat| &chat.with).clone();
        if muted_until > 0 {
            view.check_mute_limit(&muted_name)?;
        }
        // A room's address names two chats, and the other one may have been muted before it had a message.
        for other in view.same_address_chat(&name).into_iter().chain([name]) {
            if other != muted_name {
                view.record_mute(&other, None);
            }
        }
        if let Some(chat) = chat {
            return change(view, &chat, &ChatRecord { muted_until, ..chat.clone() });
        }
        view.record_mute(&muted_name, (muted_until > 0).then_some(muted_until));
        respond(0, muted_until, now)
    })
}

/// Stores a changed chat, tells the account's clients, and responds.
fn change(view: &mut ConversationView<'_>, old: &ChatRecord, new: &ChatRecord) -> HandlerResult {
    view.put_chat(Some(old), Some(new))?;
    notify_clients(view, new);
    respond(new.unread(), new.muted_until, view.now.unix)
}

fn respond(unread: u64, muted_until: u64, now: u64) -> HandlerResult {
    respond_with(&ChatStatus { unread, muted_until: (muted_until > now).then(|| timestamp(muted_until)) })
}
