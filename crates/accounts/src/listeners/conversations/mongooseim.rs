//! The list in the form of MongooseIM, which apps have built in. It adds boxes, muting, and read markers by request.
//! `docs/app-chats.md` lists the requests. All others are refused.

use super::ConversationView;
use super::page::{self, ChatQuery, LoadedChat, add_forwarded};
use super::records::ChatRecord;
use super::room_details::add_details;
use crate::user::{HandlerResponse, HandlerResult, IqRequest, query_then, with_subscriptions};
use stentor_engine::LogId;
use stentor_entity_core::protocol::conversations::ChatFolder;
use stentor_entity_core::stanza::xep_0004_forms::{
    self as forms, FormField, FormOption, SubmittedForm, parse_bool,
};
use stentor_entity_core::stanza::xep_0203_delay::{parse_timestamp, timestamp};
use stentor_entity_core::stanza::xep_0359_stanza_ids::strip_own;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{IqType, Jid, StanzaCondition, StanzaError};

pub(super) const NS: &str = "erlang-solutions.com:xmpp:inbox:0";
pub(super) const CONVERSATION: &str = "erlang-solutions.com:xmpp:inbox:0#conversation";

/// A field of a form: its name, its type and its choices.
type FieldDescription = (&'static str, &'static str, &'static [FormOption<'static>]);

/// The properties of a chat.
const PROPERTIES: [FieldDescription; 4] = [
    ("archive", "boolean", &[]),
    ("read", "boolean", &[]),
    ("mute", "text-single", &[]),
    ("box", "list-single", &[("inbox", "Inbox"), ("archive", "Archive"), ("bin", "Bin")]),
];

/// The fields of a query.
const FIELDS: [FieldDescription; 6] = [
    ("start", "text-single", &[]),
    ("end", "text-single", &[]),
    ("hidden_read", "text-single", &[]),
    ("order", "list-single", &[("asc", "Oldest first"), ("desc", "Newest first")]),
    ("box", "list-single", &[("all", "All"), ("inbox", "Inbox"), ("archive", "Archive"), ("bin", "Bin")]),
    ("archive", "boolean", &[]),
];

/// Reads the text of a field or an element, if there is one.
fn value<T>(
    name: &str,
    text: Option<&str>,
    read: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, StanzaError> {
    let invalid =
        || StanzaError::new(StanzaCondition::BadRequest).with_text(format!("`{name}` has an invalid value."));
    text.map(|text| read(text.trim()).ok_or_else(invalid)).transpose()
}

fn parse_archive_flag(text: &str) -> Option<ChatFolder> {
    parse_bool(text).map(|is_archived| if is_archived { ChatFolder::Archive } else { ChatFolder::Inbox })
}

fn add_text_children<const N: usize>(
    parent: ElementBuilder,
    namespace: &str,
    children: [(&str, String); N],
) -> ElementBuilder {
    children.iter().fold(parent, |parent, (name, text)| parent.open(name, namespace).text(text).close())
}

/// Adds a chat's properties to an element.
fn properties(parent: ElementBuilder, namespace: &str, chat: &ChatRecord, now: u64) -> ElementBuilder {
    add_text_children(
        parent,
        namespace,
        [
            ("read", (chat.unread() == 0).to_string()),
            ("box", chat.folder.name().to_owned()),
            ("archive", (chat.folder == ChatFolder::Archive).to_string()),
            ("mute", chat.muted_until(now).map_or_else(|| "0".to_owned(), timestamp)),
        ],
    )
}

/// The response with an empty form.
fn form_response(namespace: &str, fields: &[FieldDescription]) -> HandlerResult {
    let fields =
        fields.iter().map(|&(name, kind, options)| FormField { name, kind, options, ..FormField::default() });
    let form = forms::write("form", NS, fields);
    Ok(HandlerResponse::Payload(ElementBuilder::new("query", namespace).child(form.root()).build()))
}

/// Handles a request for the list, or for its form.
pub(super) fn handle_list(view: &mut ConversationView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    match (request.kind, request.payload.name()) {
        (IqType::Get, "query" | "inbox") => form_response(NS, &FIELDS),
        (IqType::Set, "inbox") => {
            let chat_query = parse_query(view, &request.payload)?;
            view.record_interest(request);
            page::read_page(
                chat_query,
                Box::new(|view, request, found| {
                    let query =
                        request.payload.attribute("queryid").or(request.stanza.id()).unwrap_or_default();
                    for LoadedChat { chat, entry: last, details } in &found.chats {
                        let result =
                            ElementBuilder::new("result", NS).attr("unread", chat.unread().to_string());
                        let result = add_forwarded(result.attr("queryid", query), last);
                        let result = properties(result, NS, chat, request.now.unix);
                        view.send_to_requester(
                            request,
                            [add_details(result, chat.address(), details.as_ref()).build()],
                        );
                    }
                    let unread = || found.chats.iter().map(|found| found.chat.unread());
                    let fin = add_text_children(
                        ElementBuilder::new("fin", NS),
                        NS,
                        [
                            ("count", found.chats.len().to_string()),
                            ("unread-messages", unread().sum::<u64>().to_string()),
                            ("active-conversations", unread().filter(|count| *count > 0).count().to_string()),
                        ],
                    );
                    Ok(HandlerResponse::Payload(fin.child(found.result_set(view).root()).build()))
                }),
            )
        }
        (IqType::Set, "reset") => with_chat(view, request, reset),
        // The list sums up the archive, so a chat that only left the list would return.
        (IqType::Set, "empty-bin") => Err(StanzaError::new(StanzaCondition::FeatureNotImplemented)
            .with_text("The bin cannot be emptied. Delete each of its chats from the archive instead.")),
        _ => Err(StanzaCondition::FeatureNotImplemented.into()),
    }
}

fn parse_query(view: &ConversationView<'_>, inbox: &Element) -> Result<ChatQuery, StanzaError> {
    let form = SubmittedForm::find_in(inbox.root());
    let is_known = |name: &str| FIELDS.iter().any(|field| field.0 == name);
    if let Some((name, _)) = form.iter().flat_map(SubmittedForm::fields).find(|(name, _)| !is_known(name)) {
        return Err(StanzaError::new(StanzaCondition::BadRequest)
            .with_text(format!("The form has no field `{name}`.")));
    }
    let field = |name| form.as_ref().and_then(|form| form.value(name));
    let start = value("start", field("start"), parse_timestamp)?.map_or(0, |(_, up)| up);
    let end = value("end", field("end"), parse_timestamp)?.map_or(u64::MAX, |(down, _)| down);
    let is_only_unread = value("hidden_read", field("hidden_read"), parse_bool)? == Some(true);
    let order =
        value("order", field("order"), |text| matches!(text, "asc" | "desc").then_some(text == "desc"))?;
    let is_all = field("box") == Some("all");
    let folder = if is_all { None } else { value("box", field("box"), ChatFolder::parse)? };
    let folder = folder.or(value("archive", field("archive"), parse_archive_flag)?);
    let mut chat_query = ChatQuery::from_rsm(view, inbox, order != Some(false), move |chat| {
        (start..=end).contains(&chat.at)
            && (!is_only_unread || chat.unread() > 0)
            && (is_all || folder.map_or(chat.folder != ChatFolder::Bin, |folder| chat.folder == folder))
    })?;
    // No entry has an id from before its time, so a query for recent changes reads no older chat.
    chat_query.range.0 = chat_query.range.0.max((start << LogId::SERIAL_BITS).saturating_sub(1));
    Ok(chat_query)
}

/// Loads the chat that a request names, and continues with `then`.
fn with_chat(
    view: &mut ConversationView<'_>,
    request: &IqRequest<'_>,
    then: fn(&mut ConversationView<'_>, &IqRequest<'_>, ChatRecord) -> HandlerResult,
) -> HandlerResult {
    let with = value("jid", request.payload.attribute("jid").or(Some("")), |jid| Jid::parse(jid).ok())?;
    load_chat(view, &with.ok_or(StanzaCondition::BadRequest)?, move |view, request, chat| {
        then(view, request, chat.ok_or(StanzaCondition::ItemNotFound)?)
    })
}

/// Loads the chat with this address, and continues with `then`. A chat that is not listed has no record.
pub(super) fn load_chat(
    view: &mut ConversationView<'_>,
    with: &Jid,
    then: impl FnOnce(&mut ConversationView<'_>, &IqRequest<'_>, Option<ChatRecord>) -> HandlerResult
    + Send
    + 'static,
) -> HandlerResult {
    let with = with.clone();
    with_subscriptions(view, [with.as_str().into()], move |view| {
        let name = view.chat_with(&with);
        let names = view.same_address_chat(&name).into_iter().chain([name]);
        query_then(vec![ChatRecord::query(names)], move |view, request, rows| {
            then(view, request, ChatRecord::from_rows(rows.first()).pop())
        })
    })
}

/// The chat with all of its messages read, or else marked as unread.
pub(super) fn read(chat: ChatRecord, is_read: bool) -> ChatRecord {
    // For a room's chat, `last` is a sort position and not a log entry.
    let last = if chat.address() == &*chat.with { chat.last } else { chat.shown };
    match is_read {
        true => ChatRecord { read: chat.read.max(last), behind: 0, is_flagged: false, ..chat },
        false => ChatRecord { is_flagged: true, ..chat },
    }
}

/// Handles a request about one chat, or for the form of its properties.
pub(super) fn handle_conversation(view: &mut ConversationView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    match (request.kind, request.payload.name()) {
        (IqType::Get, "query") if request.payload.attribute("jid").is_none() => {
            form_response(CONVERSATION, &PROPERTIES)
        }
        (IqType::Get, "query") => with_chat(view, request, show),
        (IqType::Set, "query") => with_chat(view, request, change),
        (IqType::Set, "reset") => with_chat(view, request, reset),
        _ => Err(StanzaCondition::FeatureNotImplemented.into()),
    }
}

/// Begins an element about a chat.
fn chat_element(name: &str, chat: &ChatRecord) -> ElementBuilder {
    ElementBuilder::new(name, CONVERSATION).attr("jid", chat.address())
}

/// The response that ends with a chat's properties.
fn properties_response(query: ElementBuilder, request: &IqRequest<'_>, chat: &ChatRecord) -> HandlerResult {
    Ok(HandlerResponse::Payload(properties(query, CONVERSATION, chat, request.now.unix).build()))
}

/// Marks a chat as read.
fn reset(view: &mut ConversationView<'_>, _: &IqRequest<'_>, old: ChatRecord) -> HandlerResult {
    view.put_chat(Some(&old), Some(&read(old.clone(), true)))?;
    view.skip_all_messages(&old.with);
    Ok(HandlerResponse::Empty)
}

/// Responds with the properties of a chat. With `complete`, its last message comes before them.
fn show(view: &mut ConversationView<'_>, request: &IqRequest<'_>, chat: ChatRecord) -> HandlerResult {
    if value("complete", request.payload.attribute("complete"), parse_bool)? != Some(true) {
        return properties_response(chat_element("query", &chat), request, &chat);
    }
    query_then(
        view.displayed_entry_query(&chat).into_iter().collect(),
        move |view: &mut ConversationView<'_>, request, results| {
            let mut entry =
                view.take_entry(&chat, &mut results.into_iter()).ok_or(StanzaCondition::ItemNotFound)?;
            strip_own(&mut entry.stanza, view.jid());
            properties_response(add_forwarded(chat_element("query", &chat), &entry), request, &chat)
        },
    )
}

/// Changes the properties of a chat, and notifies all clients.
fn change(view: &mut ConversationView<'_>, request: &IqRequest<'_>, old: ChatRecord) -> HandlerResult {
    let is_known = |child: &ElementRef<'_>| PROPERTIES.iter().any(|(name, ..)| child.is(name, CONVERSATION));
    if let Some(unknown) = request.payload.children().find(|child| !is_known(child)) {
        let text = format!("A chat has no property `{}`.", unknown.name());
        return Err(StanzaError::new(StanzaCondition::BadRequest).with_text(text));
    }
    let now = request.now.unix;
    let mut chat = old.clone();
    let text = |name| request.payload.child(name, CONVERSATION).map(ElementRef::text);
    let folder = value("box", text("box").as_deref(), ChatFolder::parse)?;
    let archived = value("archive", text("archive").as_deref(), parse_archive_flag)?;
    chat.folder = folder.or(archived).unwrap_or(chat.folder);
    if let Some(seconds) = value("mute", text("mute").as_deref(), |digits| digits.parse::<u64>().ok())? {
        if seconds > 0 {
            view.check_mute_limit(&chat.with)?;
        }
        chat.muted_until = now.saturating_add(seconds.saturating_mul(1_000));
    }
    if let Some(is_read) = value("read", text("read").as_deref(), parse_bool)? {
        chat = read(chat, is_read);
        if is_read {
            view.skip_all_messages(&chat.with);
        }
    }
    view.put_chat(Some(&old), Some(&chat))?;
    notify_clients(view, &chat);
    properties_response(chat_element("query", &chat), request, &chat)
}

/// Sends the properties of a changed chat to all clients.
pub(super) fn notify_clients(view: &mut ConversationView<'_>, chat: &ChatRecord) {
    let notification = properties(chat_element("x", chat), CONVERSATION, chat, view.now.unix).build();
    for client in 0..view.clients().len() {
        view.notify(client, [notification.clone()]);
    }
}
