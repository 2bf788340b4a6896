//! A page of the list, with the last message of each chat from the archive.

use super::Chats;
use super::records::Chat;
use super::refresh::{Changed, count_all, log_in};
use crate::mail::entry::Entry;
use crate::protocol::conversations::{ListChats, Listed, ListedChats};
use crate::stanza::xep_0059_paging::{self, Page};
use crate::stanza::xep_0203_delay::timestamp;
use crate::stanza::xep_0297_forwarding::Forwarded;
use crate::user::{Answer, Reply, Request, after, ask, strip_own, with};
use stentor_engine::LogId;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, MessageType, Stanza, StanzaError, ns};

/// The most chats of a page, and the bytes of their messages at which it ends.
const CHATS_MAX: usize = 250;
const BYTES_MAX: usize = 256 * 1024;

/// The chats that a request wants.
pub(super) struct Wanted {
    /// Their last messages lie between these entries.
    pub range: (u64, u64),
    /// True if the page is taken from the end of the range.
    is_backward: bool,
    /// True if the answer has the opposite order.
    is_reversed: bool,
    max: usize,
    filter: Box<dyn Fn(&Chat) -> bool + Send>,
}

impl Wanted {
    /// The page that the `<set/>` in a request's payload names (XEP-0059).
    pub(super) fn by_client(
        chats: &Chats<'_>,
        payload: &Element,
        is_newest_first: bool,
        filter: impl Fn(&Chat) -> bool + Send + 'static,
    ) -> Result<Self, Condition> {
        let known = |id: &str| chats.ids().parse(id).map(|id| id.0).ok_or(Condition::ItemNotFound);
        let page = Page::parse(payload.child("set", ns::RESULT_SETS), CHATS_MAX, known)?;
        let (low, high) = if is_newest_first { (page.before, page.after) } else { (page.after, page.before) };
        Ok(Self {
            range: (low.unwrap_or(0), high.unwrap_or(LogId::END.0)),
            is_backward: is_newest_first != page.is_backward,
            is_reversed: page.is_backward,
            max: page.max,
            filter: Box::new(filter),
        })
    }
}

/// The chats of a page, each with the entry that it shows.
pub(super) struct Found {
    pub chats: Vec<(Chat, Entry)>,
    has_more: bool,
}

impl Found {
    /// The `<set/>` of the answer.
    pub(super) fn set(&self, chats: &Chats<'_>) -> Element {
        let edge = |found: Option<&(Chat, Entry)>| found.map(|(chat, _)| chats.ids().text(LogId(chat.last)));
        xep_0059_paging::set(edge(self.chats.first()).zip(edge(self.chats.last())), None)
    }
}

/// Answers with a page.
type Then = Box<dyn FnOnce(&mut Chats<'_>, &Request<'_>, Found) -> Answer + Send>;

/// Reads a page.
pub(super) fn read(wanted: Wanted, then: Then) -> Answer {
    select(wanted.range, Vec::new(), wanted, then)
}

/// Finds one chat more than the page takes, in the part of the range that is left.
fn select(left: (u64, u64), mut selected: Vec<Chat>, wanted: Wanted, then: Then) -> Answer {
    let limit = wanted.max.max(16) + 1;
    ask(vec![Chat::between(left, wanted.is_backward, limit as u32)], move |chats: &mut Chats<'_>, _, rows| {
        let read = Chat::all_in(rows.first());
        let edge = read.last().map(|chat| chat.last).filter(|_| read.len() == limit);
        selected.extend(read.into_iter().filter(&wanted.filter));
        match edge.filter(|_| selected.len() <= wanted.max) {
            Some(edge) if wanted.is_backward => select((left.0, edge), selected, wanted, then),
            Some(edge) => select((edge, left.1), selected, wanted, then),
            None => fill(chats, selected, wanted, then),
        }
    })
}

/// Reads the messages. If one has left the archive, its chat is counted anew, and the page is read again.
fn fill(chats: &Chats<'_>, selected: Vec<Chat>, wanted: Wanted, then: Then) -> Answer {
    let queries = selected.iter().take(wanted.max).map(|chat| chats.shown(chat)).collect();
    ask(queries, move |chats: &mut Chats<'_>, request, rows| {
        let (count, mut found, mut gone, mut bytes) = (selected.len(), Vec::new(), Changed::new(), 0);
        for (chat, rows) in selected.into_iter().zip(rows) {
            match log_in(Some(rows)).pop().and_then(|row| chats.entry_of(&chat, &row)) {
                None => _ = gone.insert(chat.with),
                Some(mut entry) if bytes < BYTES_MAX => {
                    bytes += entry.stanza.size();
                    strip_own(&mut entry.stanza, chats.jid());
                    found.push((chat, entry));
                }
                Some(_) => {}
            }
        }
        if !gone.is_empty() {
            let counted = count_all(chats, gone, Box::new(|_| Ok(Reply::Done)));
            return after(chats, request, counted, |_, _, error| {
                error.map_or_else(|| read(wanted, then), Err)
            });
        }
        if wanted.is_reversed {
            found.reverse();
        }
        then(chats, request, Found { has_more: found.len() < count, chats: found })
    })
}

impl Chats<'_> {
    /// The id that the archive has for the message that a chat shows.
    pub(super) fn archive_id(&self, (chat, entry): &(Chat, Entry)) -> String {
        entry.alias.as_deref().map_or_else(|| self.ids_of(&chat.with).text(LogId(chat.shown)), str::to_owned)
    }

    /// Sends the client that has asked a message with these elements.
    pub(super) fn hand(&mut self, request: &Request<'_>, elements: impl IntoIterator<Item = Element>) {
        if let Some(client) = request.origin.client() {
            self.notify(client, elements);
        }
    }

    /// The same for any client.
    pub(super) fn notify(&mut self, client: usize, elements: impl IntoIterator<Item = Element>) {
        let mut message = Stanza::message(MessageType::Normal);
        message.set_from(Some(self.jid().to_jid()));
        message.set_to(self.clients().get(client).map(|client| client.jid.clone().into()));
        elements.into_iter().for_each(|element| message.push(&element));
        self.deliver(client, &message);
    }
}

/// Adds an entry's message to an element.
pub(super) fn forwarded(parent: ElementBuilder, entry: &Entry) -> ElementBuilder {
    let forwarded = Forwarded::of(&entry.stanza, Some(entry.at)).element();
    forwarded.iter().fold(parent, |parent, forwarded| parent.child(forwarded.root()))
}

/// Answers the API.
pub(super) fn for_operator(chats: &mut Chats<'_>, list: &ListChats) -> Answer {
    let unknown =
        || StanzaError::new(Condition::BadRequest).with_text("`after` must be `next` of an earlier page");
    let before =
        list.after.as_ref().map_or(Ok(LogId::END), |id| chats.ids().parse(id).ok_or_else(unknown))?;
    let is_only_unread = list.is_only_unread;
    let wanted = Wanted {
        range: (0, before.0),
        is_backward: true,
        is_reversed: false,
        max: list.limit.map_or(CHATS_MAX, usize::from).clamp(1, CHATS_MAX),
        filter: Box::new(move |chat| !is_only_unread || chat.unread() > 0),
    };
    read(
        wanted,
        Box::new(|chats, request, found| {
            let name = |id: u64| chats.ids().text(LogId(id));
            let listed = |found @ (chat, entry): &(Chat, Entry)| Listed {
                with: chat.address().to_owned(),
                unread: chat.unread(),
                read: (chat.read > 0).then(|| chats.ids_of(&chat.with).text(LogId(chat.read))),
                folder: chat.folder,
                muted_until: chat.muted_until(request.now.unix).map(timestamp),
                id: chats.archive_id(found),
                time: timestamp(chat.at),
                stanza: String::from_utf8_lossy(&entry.stanza.to_bytes()).into_owned(),
            };
            let next = found.chats.last().filter(|_| found.has_more).map(|(chat, _)| name(chat.last));
            with(&ListedChats { chats: found.chats.iter().map(listed).collect(), next })
        }),
    )
}
