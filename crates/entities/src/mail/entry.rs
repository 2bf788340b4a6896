//! A log entry: an XML element that contains the stanza unchanged.
//!
//! `<log:entry v='1' way='out' at='1700000000000' stream='…' count='7'>…</log:entry>` is a message from this user.
//! The entries with `way='out'` are also the outbox. `<log:entry v='1' way='in' at='…' to='any'>…</log:entry>` is a
//! message for this user, with the delivery decision. Other attributes:
//!
//! - `way='own'`: both, a message to oneself.
//! - `way='said' by='…'`: a message in this room, and its author.
//! - `answers='…'`: the entry is the error for the message with this mark, or that message as a listener has changed it.
//! - `archive='1'`: the entry stays after it is settled, and clients may ask for it.
//! - `same='…'`: the entry with this number has the same message, for another client.
//! - `alias='…'`: the id that an imported message had at its old server, percent-encoded.
//! - `watch='1'`: a webhook gets an event if no client acknowledges the message.

use super::Mark;
use bytes::Bytes;
use std::fmt::Display;
use std::io::Write;
use stentor_engine::limits::CONTACT_BYTES_MAX;
use stentor_engine::{Append, LogId, Now, StreamId};
use stentor_upload::escaped;
use stentor_xml::{written_attribute, written_attributes};
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

/// The namespace of stored entries.
const NS: &str = "urn:stentor:log:1";

/// The direction of an entry, with its details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// Sent by this user. If the stream is managed, this has the stream and the number of the stanza in it.
    Out(Option<(StreamId, u64)>),
    /// Received, for these resources.
    In(For),
    /// Both: a message to oneself.
    Own(For, Option<(StreamId, u64)>),
    /// A message in this room, by this person.
    Said(BareJid),
}

/// Which resources a received message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum For {
    /// All that accept messages. If there are none, those that the account has later.
    Any,
    /// The resource in the stanza's `to`. If it no longer exists, all that accept messages, so that no accepted
    /// message is lost (XEP-0198 5: delivery to an alternate resource).
    Named,
    /// Only the resource in the stanza's `to`. It waits until that resource is back.
    Device,
}

/// An entry of the log.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// When it was accepted, milliseconds since 1970 UTC.
    pub at: u64,
    /// The direction: from this user, or for this user.
    pub way: Way,
    /// For an error: the mark of the message that it answers. For a changed message: the mark of the original.
    pub answers: Option<Mark>,
    /// True if the entry stays in the log after it is settled.
    pub is_archived: bool,
    /// The entry that has the same message for another client. Clients get the id of that entry.
    pub same: Option<LogId>,
    /// The id that clients get for an imported message.
    pub alias: Option<Box<str>>,
    /// True if a webhook gets an event in case no client acknowledges the message.
    pub is_watched: bool,
    /// The stanza, with the `from` that the server has set.
    pub stanza: Stanza,
}

/// The entry cannot be read. It is damaged, or a later version wrote it.
#[derive(Debug, thiserror::Error)]
#[error("a log entry cannot be read")]
pub(crate) struct Unreadable;

/// The text by which the archive finds the messages of a contact: the bare address, cut if it is too long.
pub(crate) fn contact(address: &Jid) -> Box<str> {
    let bare = address.to_bare();
    let end = bare.as_str().floor_char_boundary(CONTACT_BYTES_MAX);
    bare.as_str().get(..end).unwrap_or_default().into()
}

fn shown(value: &Option<impl Display>) -> Option<&dyn Display> {
    value.as_ref().map(|value| value as _)
}

fn unescaped(alias: &str) -> Option<Box<str>> {
    percent_encoding::percent_decode_str(alias).decode_utf8().ok().map(Into::into)
}

/// The attributes in the start tag of a stored entry.
#[derive(Default)]
struct Head<'a> {
    v: Option<&'a str>,
    at: Option<&'a str>,
    way: Option<&'a str>,
    archive: Option<&'a str>,
    to: Option<&'a str>,
    by: Option<&'a str>,
    stream: Option<&'a str>,
    count: Option<&'a str>,
    answers: Option<&'a str>,
    same: Option<&'a str>,
    alias: Option<&'a str>,
    watch: Option<&'a str>,
}

impl<'a> Head<'a> {
    fn of(entry: &'a [u8]) -> Self {
        let mut head = Self::default();
        for (name, value) in written_attributes(entry) {
            let field = match name {
                b"v" => &mut head.v,
                b"at" => &mut head.at,
                b"way" => &mut head.way,
                b"archive" => &mut head.archive,
                b"to" => &mut head.to,
                b"by" => &mut head.by,
                b"stream" => &mut head.stream,
                b"count" => &mut head.count,
                b"answers" => &mut head.answers,
                b"same" => &mut head.same,
                b"alias" => &mut head.alias,
                b"watch" => &mut head.watch,
                _ => continue,
            };
            *field = str::from_utf8(value).ok();
        }
        head
    }
}

impl Entry {
    /// An entry with the current time.
    pub(crate) fn new(now: Now, way: Way, stanza: Stanza) -> Self {
        let (is_archived, is_watched) = (false, false);
        Self { at: now.unix, way, answers: None, is_archived, same: None, alias: None, is_watched, stanza }
    }

    /// The error for the message with this mark. It goes to the client that sent the message.
    pub(crate) fn answering(now: Now, error: Stanza, mark: Option<Mark>) -> Self {
        Self { answers: mark, ..Self::new(now, Way::In(For::Named), error) }
    }

    /// The contact by which the entry is found: the other person, or the author in a room.
    fn contact(&self) -> Option<Box<str>> {
        match &self.way {
            Way::Out(_) | Way::Own(..) => self.stanza.to().map(contact),
            Way::In(_) => self.stanza.from().map(contact),
            Way::Said(person) => Some(contact(&person.to_jid())),
        }
    }

    /// As it is appended to the log.
    pub(crate) fn append(&self, id: LogId) -> Append {
        let contact = self.is_archived.then(|| self.contact()).flatten();
        Append { id, contact, value: self.to_bytes() }
    }

    /// As it is stored.
    pub(crate) fn to_bytes(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.stanza.size() + 224);
        let (way, whom, counted) = match &self.way {
            Way::Out(counted) => ("out", None, *counted),
            Way::In(whom) => ("in", Some(*whom), None),
            Way::Own(whom, counted) => ("own", Some(*whom), *counted),
            Way::Said(_) => ("said", None, None),
        };
        let mut push = |parts: &[&str]| parts.iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
        push(&["<log:entry xmlns:log='", NS, "' xmlns='", ns::CLIENT, "' v='1'"]);
        // No value has a character that would have to be escaped, and a bare JID neither (RFC 7622 3.3.1).
        let mut attribute = |name: &str, value: Option<&dyn Display>| {
            let Some(value) = value else { return };
            [" ", name, "='"].iter().for_each(|part| out.extend_from_slice(part.as_bytes()));
            let _ = write!(out, "{value}");
            out.push(b'\'');
        };
        let whom = whom.map(|whom| match whom {
            For::Any => "any",
            For::Named => "named",
            For::Device => "device",
        });
        attribute("at", Some(&self.at));
        attribute("way", Some(&way));
        attribute("archive", self.is_archived.then_some(&"1"));
        attribute("to", shown(&whom));
        attribute("by", if let Way::Said(person) = &self.way { Some(person) } else { None });
        attribute("stream", shown(&counted.map(|(stream, _)| stream)));
        attribute("count", shown(&counted.map(|(_, count)| count)));
        attribute("answers", shown(&self.answers));
        attribute("same", shown(&self.same.map(|id| id.0)));
        attribute("alias", shown(&self.alias.as_deref().map(escaped)));
        attribute("watch", self.is_watched.then_some(&"1"));
        out.push(b'>');
        self.stanza.write_to(&mut out);
        out.extend_from_slice(b"</log:entry>");
        out.into()
    }

    /// The version of a stored entry, whatever else it has.
    pub(crate) fn version(bytes: &[u8]) -> Option<u64> {
        written_attribute(bytes, "v")?.parse().ok()
    }

    /// When a stored entry was accepted, in milliseconds since 1970 UTC. Zero if it cannot be read.
    pub(crate) fn time(bytes: &[u8]) -> u64 {
        written_attribute(bytes, "at").and_then(|at| at.parse().ok()).unwrap_or_default()
    }

    /// The alias of a stored entry, if it has one.
    pub(crate) fn alias(bytes: &[u8]) -> Option<Box<str>> {
        unescaped(written_attribute(bytes, "alias")?)
    }

    /// Reads what `to_bytes` wrote.
    ///
    /// # Errors
    /// The bytes are no entry, or have an unknown version.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Unreadable> {
        let text = str::from_utf8(bytes).map_err(|_| Unreadable)?;
        let (_, rest) = text.split_once('>').ok_or(Unreadable)?;
        let inner = rest.strip_suffix("</log:entry>").ok_or(Unreadable)?;
        let head = Head::of(bytes);
        if head.v != Some("1") {
            return Err(Unreadable);
        }
        let at = head.at.and_then(|at| at.parse().ok()).ok_or(Unreadable)?;
        let stream = head.stream.and_then(StreamId::parse);
        let counted = stream.zip(head.count.and_then(|count| count.parse().ok()));
        let whom = match head.to {
            Some("any") => Ok(For::Any),
            Some("named") => Ok(For::Named),
            Some("device") => Ok(For::Device),
            _ => Err(Unreadable),
        };
        let way = match head.way {
            Some("out") => Way::Out(counted),
            Some("in") => Way::In(whom?),
            Some("own") => Way::Own(whom?, counted),
            Some("said") => Way::Said(head.by.and_then(|by| BareJid::parse(by).ok()).ok_or(Unreadable)?),
            _ => return Err(Unreadable),
        };
        let (answers, is_archived) = (head.answers.and_then(Mark::parse), head.archive == Some("1"));
        let same = head.same.and_then(|id| id.parse().ok()).map(LogId);
        let (alias, is_watched) = (head.alias.and_then(unescaped), head.watch == Some("1"));
        let stanza = Stanza::parse(inner).map_err(|_| Unreadable)?;
        Ok(Self { at, way, answers, is_archived, same, alias, is_watched, stanza })
    }
}

impl Way {
    /// The stream in which this user's client sent it, and its number there.
    pub(crate) fn counted(&self) -> Option<(StreamId, u64)> {
        match self {
            Self::Out(counted) | Self::Own(_, counted) => *counted,
            Self::In(_) | Self::Said(_) => None,
        }
    }
}
