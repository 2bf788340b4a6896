//! The list in the form of MongooseIM, which apps have built in. It adds boxes, muting, and read marks by request.

use super::Chats;
use super::page::{self, Wanted, forwarded};
use super::records::Chat;
use crate::protocol::conversations::Folder;
use crate::stanza::xep_0004_forms::{self as forms, Field, Submitted, boolean};
use crate::stanza::xep_0203_delay::{parse_timestamp, timestamp};
use crate::user::{Answer, Reply, Request, ask};
use stentor_engine::LogId;
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{Condition, IqType, Jid, StanzaError};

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
        || StanzaError::new(Condition::BadRequest).with_text(format!("`{name}` has an invalid value."));
    text.map(|text| read(text.trim()).ok_or_else(invalid)).transpose()
}

fn is_archived(text: &str) -> Option<Folder> {
    boolean(text).map(|is_archived| if is_archived { Folder::Archive } else { Folder::Inbox })
}

fn texts<const N: usize>(
    parent: ElementBuilder,
    namespace: &str,
    texts: [(&str, String); N],
) -> ElementBuilder {
    texts.iter().fold(parent, |parent, (name, text)| parent.open(name, namespace).text(text).close())
}

/// Adds a chat's properties to an element.
fn properties(parent: ElementBuilder, namespace: &str, chat: &Chat, now: u64) -> ElementBuilder {
    texts(
        parent,
        namespace,
        [
            ("read", (chat.unread() == 0).to_string()),
            ("box", chat.folder.name().to_owned()),
            ("archive", (chat.folder == Folder::Archive).to_string()),
            ("mute", chat.muted_until(now).map_or_else(|| "0".to_owned(), timestamp)),
        ],
    )
}

/// Answers a request for the list, or for its form.
pub(super) fn list(chats: &mut Chats<'_>, request: &Request<'_>) -> Answer {
    match (request.kind, request.payload.name()) {
        (IqType::Get, _) => {
            let fields =
                FIELDS.map(|(name, kind, options)| Field { name, kind, options, ..Field::default() });
            Ok(Reply::With(
                ElementBuilder::new("query", NS).child(forms::write("form", NS, fields).root()).build(),
            ))
        }
        (_, "inbox") => page::read(
            wanted(chats, &request.payload)?,
            Box::new(|chats, request, found| {
                let query = request.payload.attribute("queryid").or(request.stanza.id()).unwrap_or_default();
                for (chat, last) in &found.chats {
                    let result = ElementBuilder::new("result", NS).attr("unread", chat.unread().to_string());
                    let result = forwarded(result.attr("queryid", query), last);
                    chats.hand(request, [properties(result, NS, chat, request.now.unix).build()]);
                }
                let unread = || found.chats.iter().map(|(chat, _)| chat.unread());
                let fin = texts(
                    ElementBuilder::new("fin", NS),
                    NS,
                    [
                        ("count", found.chats.len().to_string()),
                        ("unread-messages", unread().sum::<u64>().to_string()),
                        ("active-conversations", unread().filter(|count| *count > 0).count().to_string()),
                    ],
                );
                Ok(Reply::With(fin.child(found.set(chats).root()).build()))
            }),
        ),
        (_, "reset") => with_chat(chats, request, |chats, _, old| {
            chats.put_chat(Some(&old), Some(&read(old.clone(), true)))?;
            Ok(Reply::Done)
        }),
        _ => Err(Condition::FeatureNotImplemented.into()),
    }
}

fn wanted(chats: &Chats<'_>, inbox: &Element) -> Result<Wanted, StanzaError> {
    let form = Submitted::within(inbox.root());
    let is_known = |name: &str| FIELDS.iter().any(|field| field.0 == name);
    if let Some((name, _)) = form.iter().flat_map(Submitted::fields).find(|(name, _)| !is_known(name)) {
        return Err(
            StanzaError::new(Condition::BadRequest).with_text(format!("The form has no field `{name}`."))
        );
    }
    let field = |name| form.as_ref().and_then(|form| form.value(name));
    let start = value("start", field("start"), parse_timestamp)?.map_or(0, |(_, up)| up);
    let end = value("end", field("end"), parse_timestamp)?.map_or(u64::MAX, |(down, _)| down);
    let is_only_unread = value("hidden_read", field("hidden_read"), boolean)? == Some(true);
    let order = value("order", field("order"), |it| matches!(it, "asc" | "desc").then_some(it == "desc"))?;
    let is_all = field("box") == Some("all");
    let folder = value("box", field("box").filter(|_| !is_all), Folder::parse)?;
    let folder = folder.or(value("archive", field("archive"), is_archived)?);
    let mut wanted = Wanted::by_client(chats, inbox, order != Some(false), move |chat| {
        (start..=end).contains(&chat.at)
            && (!is_only_unread || chat.unread() > 0)
            && (is_all || folder.map_or(chat.folder != Folder::Bin, |folder| chat.folder == folder))
    })?;
    // No entry has an id from before its time, so a query for recent changes reads no older chat.
    wanted.range.0 = wanted.range.0.max((start << LogId::SERIAL_BITS).saturating_sub(1));
    Ok(wanted)
}

/// Goes on with the chat that a request names.
fn with_chat(
    chats: &Chats<'_>,
    request: &Request<'_>,
    then: fn(&mut Chats<'_>, &Request<'_>, Chat) -> Answer,
) -> Answer {
    let with = value("jid", request.payload.attribute("jid").or(Some("")), |jid| Jid::parse(jid).ok())?;
    ask(with.iter().map(|with| Chat::query(&chats.chat_with(with))).collect(), move |chats, request, rows| {
        then(chats, request, Chat::all_in(rows.first()).pop().ok_or(Condition::ItemNotFound)?)
    })
}

fn read(chat: Chat, is_read: bool) -> Chat {
    // The place of a room's chat is no entry.
    let last = if chat.address() == &*chat.with { chat.last } else { chat.shown };
    match is_read {
        true => Chat { read: chat.read.max(last), behind: 0, is_flagged: false, ..chat },
        false => Chat { is_flagged: true, ..chat },
    }
}

/// Shows or changes the properties of a chat. All clients hear of a change.
pub(super) fn conversation(chats: &mut Chats<'_>, request: &Request<'_>) -> Answer {
    with_chat(chats, request, |chats, request, old| {
        let (now, mut chat) = (request.now.unix, old.clone());
        let element = |name, chat: &Chat| {
            properties(
                ElementBuilder::new(name, CONVERSATION).attr("jid", chat.address()),
                CONVERSATION,
                chat,
                now,
            )
            .build()
        };
        if request.kind == IqType::Set {
            let text = |name| request.payload.child(name, CONVERSATION).map(Node::text);
            let folder = value("box", text("box").as_deref(), Folder::parse)?;
            let archived = value("archive", text("archive").as_deref(), is_archived)?;
            chat.folder = folder.or(archived).unwrap_or(chat.folder);
            if let Some(seconds) = value("mute", text("mute").as_deref(), |it| it.parse::<u64>().ok())? {
                chat.muted_until = now.saturating_add(seconds.saturating_mul(1_000));
            }
            if let Some(is_read) = value("read", text("read").as_deref(), boolean)? {
                chat = read(chat, is_read);
            }
            chats.put_chat(Some(&old), Some(&chat))?;
            (0..chats.clients().len()).for_each(|client| chats.notify(client, [element("x", &chat)]));
        }
        Ok(Reply::With(element("query", &chat)))
    })
}
