//! A page of the list, with the last message of each chat from the archive.

use super::ConversationView;
use super::records::ChatRecord;
use super::recount::{ChangedChats, count_all};
use crate::user::{
    HandlerResponse, HandlerResult, IqRequest, and_then, query_then, respond_with, with_subscriptions,
};
use stentor_engine::{LogId, QueryResult, StoreQuery};
use stentor_entity_core::archive::ArchiveIdCipher;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::protocol::conversations::{ChatSummary, ListChats, ListChatsResponse};
use stentor_entity_core::protocol::subscriptions::RoomDetails;
use stentor_entity_core::room_model::{config_query, parse_config};
use stentor_entity_core::stanza::xep_0059_paging::{self, RsmRequest};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_entity_core::stanza::xep_0297_forwarding::ForwardedMessage;
use stentor_entity_core::stanza::xep_0359_stanza_ids::strip_own;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, MessageType, Stanza, StanzaCondition, StanzaError, ns};

/// The maximum number of chats in a page, and the size in bytes of their messages at which it ends.
const CHATS_MAX: usize = 250;
const BYTES_MAX: usize = 256 * 1024;

/// The chats that a request wants.
pub(super) struct ChatQuery {
    /// Their last messages lie between these entries.
    pub range: (u64, u64),
    /// True if the page is taken from the end of the range.
    is_backward: bool,
    /// True if the response has the opposite order.
    is_reversed: bool,
    max: usize,
    filter: Box<dyn Fn(&ChatRecord) -> bool + Send>,
}

impl ChatQuery {
    /// The page that the `<set/>` in a request's payload names (XEP-0059).
    pub(super) fn from_rsm(
        view: &ConversationView<'_>,
        payload: &Element,
        is_newest_first: bool,
        filter: impl Fn(&ChatRecord) -> bool + Send + 'static,
    ) -> Result<Self, StanzaCondition> {
        let known = |id: &str| view.decode_cursor(id).map(|id| id.0).ok_or(StanzaCondition::ItemNotFound);
        let rsm_request = RsmRequest::parse(payload.child("set", ns::RESULT_SETS), CHATS_MAX, known)?;
        let (low, high) = if is_newest_first {
            (rsm_request.before, rsm_request.after)
        } else {
            (rsm_request.after, rsm_request.before)
        };
        Ok(Self {
            range: (low.unwrap_or(0), high.unwrap_or(LogId::END.0)),
            is_backward: is_newest_first != rsm_request.is_backward,
            is_reversed: rsm_request.is_backward,
            max: rsm_request.max,
            filter: Box::new(filter),
        })
    }
}

/// A chat with all that a page shows of it.
pub(super) struct LoadedChat {
    pub chat: ChatRecord,
    pub entry: LogEntry,
    /// Set for a subscribed room.
    pub details: Option<RoomDetails>,
}

/// Where a page gets the details of a chat.
enum DetailsSource {
    /// The chat is no subscribed room.
    None,
    Subscription(RoomDetails),
    /// The room's configuration has to be read, because the subscription is from before format level 6.
    Config(BareJid),
}

impl DetailsSource {
    fn of(view: &ConversationView<'_>, chat: &ChatRecord) -> Self {
        let subscription = view.all_listeners().subscriptions().get(chat.address());
        let Some(subscription) = subscription.filter(|subscription| !subscription.is_over) else {
            return Self::None;
        };
        match &subscription.details {
            Some(details) => Self::Subscription(details.clone()),
            None => BareJid::parse(&subscription.room).map_or(Self::None, Self::Config),
        }
    }

    fn query(&self) -> Option<StoreQuery> {
        let Self::Config(room) = self else { return None };
        Some(config_query(room.clone()))
    }

    /// The details. It takes the result of its query from `results`.
    fn take(self, results: &mut impl Iterator<Item = QueryResult>) -> Option<RoomDetails> {
        match self {
            Self::None => None,
            Self::Subscription(details) => Some(details),
            Self::Config(_) => parse_config(results.next().as_ref()).as_ref().map(RoomDetails::from),
        }
    }
}

/// The chats of a page.
pub(super) struct LoadedChatPage {
    pub chats: Vec<LoadedChat>,
    has_more: bool,
}

impl LoadedChatPage {
    /// The `<set/>` of the response.
    pub(super) fn result_set(&self, view: &ConversationView<'_>) -> Element {
        let edge = |found: Option<&LoadedChat>| found.map(|found| view.ids().encode(LogId(found.chat.last)));
        xep_0059_paging::set(edge(self.chats.first()).zip(edge(self.chats.last())), None)
    }
}

/// Builds the response from a page.
type PageCallback =
    Box<dyn FnOnce(&mut ConversationView<'_>, &IqRequest<'_>, LoadedChatPage) -> HandlerResult + Send>;

/// Reads a page.
pub(super) fn read_page(chat_query: ChatQuery, page_callback: PageCallback) -> HandlerResult {
    select_chats(chat_query.range, Vec::new(), chat_query, page_callback)
}

/// Finds one chat more than the page takes, in the part of the range that is left.
fn select_chats(
    remaining: (u64, u64),
    mut selected: Vec<ChatRecord>,
    chat_query: ChatQuery,
    page_callback: PageCallback,
) -> HandlerResult {
    let limit = chat_query.max.max(16) + 2;
    query_then(
        vec![ChatRecord::query_between(remaining, chat_query.is_backward, limit as u32)],
        move |view: &mut ConversationView<'_>, _, rows| {
            let mut batch = ChatRecord::from_rows(rows.first());
            let mut batch_end = None;
            if batch.len() == limit {
                batch.truncate(untied_length(&batch, limit - 1));
                batch_end = batch.last().map(|chat| chat.last);
            }
            selected.extend(batch.into_iter().filter(&chat_query.filter));
            let edge = if selected.len() <= chat_query.max { batch_end } else { None };
            match edge {
                Some(edge) if chat_query.is_backward => {
                    select_chats((remaining.0, edge), selected, chat_query, page_callback)
                }
                Some(edge) => select_chats((edge, remaining.1), selected, chat_query, page_callback),
                None => {
                    let chat_query =
                        ChatQuery { max: untied_length(&selected, chat_query.max), ..chat_query };
                    let addresses: Vec<Box<str>> =
                        selected.iter().take(chat_query.max).map(|chat| chat.address().into()).collect();
                    with_subscriptions(view, addresses, |view| {
                        load_messages(view, selected, chat_query, page_callback)
                    })
                }
            }
        },
    )
}

/// The length of a page of at most `max` of these chats that does not end between equal positions, since the next page
/// begins after its last position. Rooms that get a message in the same millisecond can have the same one.
fn untied_length(chats: &[ChatRecord], max: usize) -> usize {
    let Some(next) = chats.get(max) else { return max };
    match chats.iter().take(max).position(|chat| chat.last == next.last) {
        None | Some(0) => max,
        Some(length) => length,
    }
}

/// Reads the messages. If one has left the archive, its chat is counted anew, and the page is read again.
fn load_messages(
    view: &ConversationView<'_>,
    selected: Vec<ChatRecord>,
    chat_query: ChatQuery,
    page_callback: PageCallback,
) -> HandlerResult {
    let mut queries = Vec::new();
    let mut sources = Vec::new();
    for chat in selected.iter().take(chat_query.max) {
        let source = DetailsSource::of(view, chat);
        queries.extend(source.query());
        queries.extend(view.displayed_entry_query(chat));
        sources.push(source);
    }
    query_then(queries, move |view: &mut ConversationView<'_>, request, results| {
        let mut results = results.into_iter();
        let count = selected.len();
        let mut page = Vec::new();
        let mut gone = ChangedChats::new();
        let mut bytes = 0;
        for (chat, source) in selected.into_iter().zip(sources) {
            let details = source.take(&mut results);
            match view.take_entry(&chat, &mut results) {
                None => {
                    gone.insert(chat.with, 0);
                }
                Some(mut entry) if bytes < BYTES_MAX => {
                    bytes += entry.stanza.size() + details.as_ref().map_or(0, |details| details.name.len());
                    strip_own(&mut entry.stanza, view.jid());
                    page.push(LoadedChat { chat, entry, details });
                }
                Some(_) => {}
            }
        }
        if !gone.is_empty() {
            let counted = count_all(view, gone, Box::new(|_| Ok(HandlerResponse::Empty)));
            return and_then(view, request, counted, |_, _, error| {
                error.map_or_else(|| read_page(chat_query, page_callback), Err)
            });
        }
        if chat_query.is_reversed {
            page.reverse();
        }
        page_callback(view, request, LoadedChatPage { has_more: page.len() < count, chats: page })
    })
}

impl ConversationView<'_> {
    /// The position that the edge of an earlier page names. An account that has only rooms has no key for its ids yet.
    fn decode_cursor(&self, cursor: &str) -> Option<LogId> {
        self.ids().decode(cursor).or_else(|| ArchiveIdCipher::default().for_reader().decode(cursor))
    }

    /// The id that the archive has for the message that a chat shows. It is empty without a message.
    pub(super) fn archive_id(&self, LoadedChat { chat, entry, .. }: &LoadedChat) -> String {
        if !chat.has_message() {
            return String::new();
        }
        entry
            .alias
            .as_deref()
            .map_or_else(|| self.archive_ids(&chat.with).encode(LogId(chat.shown)), str::to_owned)
    }

    /// Sends a message with these elements to the requesting client.
    pub(super) fn send_to_requester(
        &mut self,
        request: &IqRequest<'_>,
        elements: impl IntoIterator<Item = Element>,
    ) {
        if let Some(client) = request.origin.client() {
            self.notify(client, elements);
        }
    }

    /// Sends a message with these elements to the client with this index.
    pub(super) fn notify(&mut self, client: usize, elements: impl IntoIterator<Item = Element>) {
        let mut message = Stanza::message(MessageType::Normal);
        message.set_from(Some(self.jid().to_jid()));
        message.set_to(self.clients().get(client).map(|client| client.jid.clone().into()));
        for element in elements {
            message.push(&element);
        }
        self.deliver(client, &message);
    }
}

/// Adds an entry's message to an element.
pub(super) fn add_forwarded(parent: ElementBuilder, entry: &LogEntry) -> ElementBuilder {
    match ForwardedMessage::new(&entry.stanza, Some(entry.at)).element() {
        Some(forwarded) => parent.child(forwarded.root()),
        None => parent,
    }
}

/// Handles the API's request for a page of chats.
pub(super) fn handle_api_request(view: &mut ConversationView<'_>, list: &ListChats) -> HandlerResult {
    let unknown = || {
        StanzaError::new(StanzaCondition::BadRequest)
            .with_text("`after` must be the `next` value of an earlier page")
    };
    let before =
        list.after.as_ref().map_or(Ok(LogId::END), |id| view.decode_cursor(id).ok_or_else(unknown))?;
    let is_only_unread = list.is_only_unread;
    let chat_query = ChatQuery {
        range: (0, before.0),
        is_backward: true,
        is_reversed: false,
        max: list.limit.map_or(CHATS_MAX, usize::from).clamp(1, CHATS_MAX),
        filter: Box::new(move |chat| !is_only_unread || chat.unread() > 0),
    };
    read_page(
        chat_query,
        Box::new(|view, request, found| {
            let name = |id: u64| view.ids().encode(LogId(id));
            let chat_summary = |found @ LoadedChat { chat, entry, details }: &LoadedChat| ChatSummary {
                with: chat.address().to_owned(),
                unread: chat.unread(),
                read: (chat.read > 0).then(|| view.archive_ids(&chat.with).encode(LogId(chat.read))),
                folder: chat.folder,
                muted_until: chat.muted_until(request.now.unix).map(timestamp),
                id: view.archive_id(found),
                time: timestamp(chat.at),
                stanza: String::from_utf8_lossy(&entry.stanza.to_bytes()).into_owned(),
                room: details.clone(),
            };
            let next =
                if found.has_more { found.chats.last().map(|found| name(found.chat.last)) } else { None };
            respond_with(&ListChatsResponse { chats: found.chats.iter().map(chat_summary).collect(), next })
        }),
    )
}
