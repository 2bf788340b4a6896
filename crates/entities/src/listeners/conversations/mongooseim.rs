//! The list in the form of MongooseIM, which apps have built in. It adds boxes, muting, and read markers by request.

use super::ConversationView;
use super::page::{self, ChatQuery, add_forwarded};
use super::records::ChatRecord;
use crate::protocol::conversations::ChatFolder;
use crate::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm, parse_bool};
use crate::stanza::xep_0203_delay::{parse_timestamp, timestamp};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, query_then};
use stentor_engine::LogId;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{IqType, Jid, StanzaCondition, StanzaError};

pub(super) const NS: &str = "erlang-solutions.com:xmpp:inbox:0";
pub(super) const CONVERSATION: &str = "erlang-solutions.com:xmpp:inbox:0#conversation";

/// The fields of a query, with their types and choices.
const FIELDS: [(&str, &str, &[&str]); 6] = [
    ("start", "text-single", &[]),
    ("end", "text-single", &[]),
    ("hidden_read", "text-single", &[]),
    ("order", "list-single", &["asc", "desc"]),
    ("box", "list-single", &["all", "inbox", "archive", "bin"]),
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

/// Handles a request for the list, or for its form.
pub(super) fn handle_list(view: &mut ConversationView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    match (request.kind, request.payload.name()) {
        (IqType::Get, _) => {
            let fields =
                FIELDS.map(|(name, kind, options)| FormField { name, kind, options, ..FormField::default() });
            Ok(HandlerResponse::Payload(
                ElementBuilder::new("query", NS).child(forms::write("form", NS, fields).root()).build(),
            ))
        }
        (_, "inbox") => page::read_page(
            parse_query(view, &request.payload)?,
            Box::new(|view, request, found| {
                let query = request.payload.attribute("queryid").or(request.stanza.id()).unwrap_or_default();
                for (chat, last) in &found.chats {
                    let result = ElementBuilder::new("result", NS).attr("unread", chat.unread().to_string());
                    let result = add_forwarded(result.attr("queryid", query), last);
                    view.send_to_requester(request, [properties(result, NS, chat, request.now.unix).build()]);
                }
                let unread = || found.chats.iter().map(|(chat, _)| chat.unread());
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
        ),
        (_, "reset") => with_chat(view, request, |view, _, old| {
            view.put_chat(Some(&old), Some(&read(old.clone(), true)))?;
            Ok(HandlerResponse::Empty)
        }),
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
    view: &ConversationView<'_>,
    request: &IqRequest<'_>,
    then: fn(&mut ConversationView<'_>, &IqRequest<'_>, ChatRecord) -> HandlerResult,
) -> HandlerResult {
    let with = value("jid", request.payload.attribute("jid").or(Some("")), |jid| Jid::parse(jid).ok())?;
    query_then(
        with.iter().map(|with| ChatRecord::query(&view.chat_with(with))).collect(),
        move |view, request, rows| {
            then(
                view,
                request,
                ChatRecord::from_rows(rows.first()).pop().ok_or(StanzaCondition::ItemNotFound)?,
            )
        },
    )
}

fn read(chat: ChatRecord, is_read: bool) -> ChatRecord {
    // For a room's chat, `last` is a sort position and not a log entry.
    let last = if chat.address() == &*chat.with { chat.last } else { chat.shown };
    match is_read {
        true => ChatRecord { read: chat.read.max(last), behind: 0, is_flagged: false, ..chat },
        false => ChatRecord { is_flagged: true, ..chat },
    }
}

/// Shows or changes the properties of a chat. All clients are notified of a change.
pub(super) fn handle_conversation(view: &mut ConversationView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    with_chat(view, request, |view, request, old| {
        let now = request.now.unix;
        let mut chat = old.clone();
        let element = |name, chat: &ChatRecord| {
            properties(
                ElementBuilder::new(name, CONVERSATION).attr("jid", chat.address()),
                CONVERSATION,
                chat,
                now,
            )
            .build()
        };
        if request.kind == IqType::Set {
            let text = |name| request.payload.child(name, CONVERSATION).map(ElementRef::text);
            let folder = value("box", text("box").as_deref(), ChatFolder::parse)?;
            let archived = value("archive", text("archive").as_deref(), parse_archive_flag)?;
            chat.folder = folder.or(archived).unwrap_or(chat.folder);
            if let Some(seconds) =
                value("mute", text("mute").as_deref(), |digits| digits.parse::<u64>().ok())?
            {
                chat.muted_until = now.saturating_add(seconds.saturating_mul(1_000));
            }
            if let Some(is_read) = value("read", text("read").as_deref(), parse_bool)? {
                chat = read(chat, is_read);
            }
            view.put_chat(Some(&old), Some(&chat))?;
            for client in 0..view.clients().len() {
                view.notify(client, [element("x", &chat)]);
            }
        }
        Ok(HandlerResponse::Payload(element("query", &chat)))
    })
}
