//! A log entry: an XML element that contains the stanza unchanged.
//!
//! `<log:entry v='1' way='out' at='1700000000000' stream='…' count='7'>…</log:entry>` is a message from this user.
//! The entries with `way='out'` are also the outbox. `<log:entry v='1' way='in' at='…' to='any'>…</log:entry>` is a
//! message for this user, with the delivery decision. Other attributes:
//!
//! - `way='own'`: both, a message to oneself.
//! - `way='said' by='…'`: a message in this room, and its author.
//! - `way='in' by='…'`: a room has passed the message on for this person. From format level 8.
//! - `answers='…'`: the entry is the error for the message with this dedup key, or that message as a listener has
//!   changed it.
//! - `archive='1'`: the entry stays after it is settled, and clients may query it.
//! - `same='…'`: the entry with this number has the same message, for another client.
//! - `alias='…'`: the id that an imported message had at its old server, percent-encoded.
//! - `watch='1'`: a webhook gets an event if no client acknowledges the message.
//! - `read='1'`: an imported message that its recipient had got at the old server.

use super::DedupKey;
use crate::Hosts;
use bytes::Bytes;
use std::fmt::Display;
use std::io::Write;
use stentor_engine::limits::CONTACT_BYTES_MAX;
use stentor_engine::{LogAppend, LogId, LogRow, Now, StreamId};
use stentor_upload::percent_encode;
use stentor_xml::{raw_attribute, raw_attributes};
use stentor_xmpp::{BareJid, Jid, Stanza, ns};

/// The namespace of stored entries.
const NS: &str = "urn:stentor:log:1";

/// The direction of an entry, with its details.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryDirection {
    /// Sent by this user. If the stream is managed, this has the stream and the number of the stanza in it.
    Out(Option<(StreamId, u64)>),
    /// Received, for these resources.
    In(TargetResources),
    /// Both: a message to oneself.
    ToSelf(TargetResources, Option<(StreamId, u64)>),
    /// A message in this room, by this person.
    Groupchat(BareJid),
}

/// Which resources a received message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetResources {
    /// All that accept messages. If there are none, those that the account has later.
    Any,
    /// The resource in the stanza's `to`. If it no longer exists, all that accept messages, so that no accepted
    /// message is lost (XEP-0198 5: delivery to an alternate resource).
    Addressed,
    /// Only the resource in the stanza's `to`. It waits until that resource is back.
    Device,
}

/// An entry of the log.
#[derive(Clone, Debug)]
pub struct LogEntry {
    /// When it was accepted, milliseconds since 1970 UTC.
    pub at: u64,
    /// The direction: from this user, or for this user.
    pub direction: EntryDirection,
    /// For an error: the dedup key of the message that it rejects. For a changed message: that of the original.
    pub original_key: Option<DedupKey>,
    /// True if the entry stays in the log after it is settled.
    pub is_archived: bool,
    /// The entry that has the same message for another client. Clients get the id of that entry.
    pub duplicate_of: Option<LogId>,
    /// The id that clients get for an imported message.
    pub alias: Option<Box<str>>,
    /// True if a webhook gets an event in case no client acknowledges the message.
    pub is_watched: bool,
    /// True for imported history, which is not unread.
    pub is_read: bool,
    /// The author of a private message or an invitation that a room has passed on. The room may be anonymous, so the
    /// account's owner must not learn it.
    pub relayed_author: Option<BareJid>,
    /// The stanza, with the `from` that the server has set.
    pub stanza: Stanza,
}

/// The entry cannot be read. It is damaged, or a later version wrote it.
#[derive(Debug, thiserror::Error)]
#[error("a log entry cannot be read")]
pub struct EntryParseError;

/// The text by which the archive finds the messages of a contact: the bare address, cut if it is too long.
pub fn contact(address: &Jid) -> Box<str> {
    let bare = address.to_bare();
    let end = bare.as_str().floor_char_boundary(CONTACT_BYTES_MAX);
    bare.as_str().get(..end).unwrap_or_default().into()
}

/// True if the messages with this address are a chat apart from those with its bare address. That holds for the
/// occupants of this server's rooms.
pub fn has_own_chat(address: &Jid, hosts: &Hosts) -> bool {
    hosts.is_room_service(address.domain()) && address.as_str().len() <= CONTACT_BYTES_MAX
}

fn as_display(value: &Option<impl Display>) -> Option<&dyn Display> {
    value.as_ref().map(|value| value as _)
}

fn unescape(alias: &str) -> Option<Box<str>> {
    percent_encoding::percent_decode_str(alias).decode_utf8().ok().map(Into::into)
}

fn text(value: Option<&[u8]>) -> Option<&str> {
    str::from_utf8(value?).ok()
}

/// The stanza between the tags of a stored entry.
fn parse_stanza(entry: &[u8]) -> Option<Stanza> {
    let (_, rest) = str::from_utf8(entry).ok()?.split_once('>')?;
    Stanza::parse(rest.strip_suffix("</log:entry>")?).ok()
}

/// The attributes in the start tag of a stored entry.
#[derive(Default)]
struct EntryHeader<'a> {
    v: Option<&'a [u8]>,
    at: Option<&'a [u8]>,
    way: Option<&'a [u8]>,
    archive: Option<&'a [u8]>,
    to: Option<&'a [u8]>,
    by: Option<&'a [u8]>,
    stream: Option<&'a [u8]>,
    count: Option<&'a [u8]>,
    answers: Option<&'a [u8]>,
    same: Option<&'a [u8]>,
    alias: Option<&'a [u8]>,
    watch: Option<&'a [u8]>,
    read: Option<&'a [u8]>,
}

impl<'a> EntryHeader<'a> {
    fn parse(entry: &'a [u8]) -> Self {
        let mut head = Self::default();
        for (name, value) in raw_attributes(entry) {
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
                b"read" => &mut head.read,
                _ => continue,
            };
            *field = Some(value);
        }
        head
    }
}

impl LogEntry {
    /// An entry with the current time.
    pub fn new(now: Now, direction: EntryDirection, stanza: Stanza) -> Self {
        let is_archived = false;
        let is_watched = false;
        Self {
            at: now.unix,
            direction,
            original_key: None,
            is_archived,
            duplicate_of: None,
            alias: None,
            is_watched,
            is_read: false,
            relayed_author: None,
            stanza,
        }
    }

    /// The error for the message with this dedup key. It is sent to the client that sent the message.
    pub fn error_reply(now: Now, error: Stanza, dedup_key: Option<DedupKey>) -> Self {
        Self {
            original_key: dedup_key,
            ..Self::new(now, EntryDirection::In(TargetResources::Addressed), error)
        }
    }

    /// The other side of an account's message: its sender if it was received, or else its recipient.
    pub fn peer(&self) -> Option<&Jid> {
        if matches!(self.direction, EntryDirection::In(_)) { self.stanza.from() } else { self.stanza.to() }
    }

    /// True if an account's message belongs to the chat with this address. A bare address includes its resources, except
    /// those that have [their own chats](has_own_chat).
    pub fn is_in_chat(&self, with: &Jid, hosts: &Hosts) -> bool {
        self.peer()
            .is_some_and(|peer| peer == with || peer.bare() == with.as_str() && !has_own_chat(peer, hosts))
    }

    /// The contact by which the entry is found: the other person, or the author in a room.
    fn contact(&self) -> Option<Box<str>> {
        match &self.direction {
            EntryDirection::Groupchat(person) => Some(contact(&person.to_jid())),
            _ => self.peer().map(contact),
        }
    }

    /// The write that appends this entry to the log.
    pub fn to_append(&self, id: LogId) -> LogAppend {
        let contact = self.is_archived.then(|| self.contact()).flatten();
        LogAppend { id, contact, value: self.to_bytes() }
    }

    /// Serialises the entry for the store.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.stanza.size() + 224);
        let (direction, targets, stream_position) = match &self.direction {
            EntryDirection::Out(stream_position) => ("out", None, *stream_position),
            EntryDirection::In(targets) => ("in", Some(*targets), None),
            EntryDirection::ToSelf(targets, stream_position) => ("own", Some(*targets), *stream_position),
            EntryDirection::Groupchat(_) => ("said", None, None),
        };
        for part in ["<log:entry xmlns:log='", NS, "' xmlns='", ns::CLIENT, "' v='1'"] {
            out.extend_from_slice(part.as_bytes());
        }
        // No value has a character that would have to be escaped, and a bare JID neither (RFC 7622 3.3.1).
        let mut attribute = |name: &str, value: Option<&dyn Display>| {
            let Some(value) = value else { return };
            for part in [" ", name, "='"].iter() {
                out.extend_from_slice(part.as_bytes());
            }
            let _ = write!(out, "{value}");
            out.push(b'\'');
        };
        let targets = targets.map(|targets| match targets {
            TargetResources::Any => "any",
            TargetResources::Addressed => "named",
            TargetResources::Device => "device",
        });
        attribute("at", Some(&self.at));
        attribute("way", Some(&direction));
        attribute("archive", self.is_archived.then_some(&"1"));
        attribute("to", as_display(&targets));
        let author = match &self.direction {
            EntryDirection::Groupchat(person) => Some(person),
            _ => self.relayed_author.as_ref(),
        };
        attribute("by", as_display(&author));
        attribute("stream", as_display(&stream_position.map(|(stream, _)| stream)));
        attribute("count", as_display(&stream_position.map(|(_, count)| count)));
        attribute("answers", as_display(&self.original_key));
        attribute("same", as_display(&self.duplicate_of.map(|id| id.0)));
        attribute("alias", as_display(&self.alias.as_deref().map(percent_encode)));
        attribute("watch", self.is_watched.then_some(&"1"));
        attribute("read", self.is_read.then_some(&"1"));
        out.push(b'>');
        self.stanza.write_to(&mut out);
        out.extend_from_slice(b"</log:entry>");
        out.into()
    }

    /// The version of a stored entry, whatever else it has.
    pub(crate) fn version(bytes: &[u8]) -> Option<u64> {
        raw_attribute(bytes, "v")?.parse().ok()
    }

    /// When a stored entry was accepted, in milliseconds since 1970 UTC. Zero if it cannot be read.
    pub(crate) fn time(bytes: &[u8]) -> u64 {
        raw_attribute(bytes, "at").and_then(|at| at.parse().ok()).unwrap_or_default()
    }

    /// The alias of a stored entry, if it has one.
    pub(crate) fn alias(bytes: &[u8]) -> Option<Box<str>> {
        unescape(raw_attribute(bytes, "alias")?)
    }

    /// Reads a row of the log.
    ///
    /// # Errors
    /// The row is no entry, or has an unknown version.
    pub fn from_row(row: &LogRow) -> Result<Self, EntryParseError> {
        Self::parse(&row.value, row.stanza.clone())
    }

    /// Parses the format that `to_bytes` writes. `stanza` is the one in it, if that was parsed before.
    pub(crate) fn parse(bytes: &[u8], stanza: Option<Stanza>) -> Result<Self, EntryParseError> {
        let entry_header = EntryHeader::parse(bytes);
        if entry_header.v != Some(b"1") {
            return Err(EntryParseError);
        }
        let at = text(entry_header.at).and_then(|at| at.parse().ok()).ok_or(EntryParseError)?;
        let stream = text(entry_header.stream).and_then(StreamId::parse);
        let stream_position = stream.zip(text(entry_header.count).and_then(|count| count.parse().ok()));
        let targets = match entry_header.to {
            Some(b"any") => Ok(TargetResources::Any),
            Some(b"named") => Ok(TargetResources::Addressed),
            Some(b"device") => Ok(TargetResources::Device),
            _ => Err(EntryParseError),
        };
        let mut author = text(entry_header.by).and_then(|by| BareJid::parse(by).ok());
        let direction = match entry_header.way {
            Some(b"out") => EntryDirection::Out(stream_position),
            Some(b"in") => EntryDirection::In(targets?),
            Some(b"own") => EntryDirection::ToSelf(targets?, stream_position),
            Some(b"said") => EntryDirection::Groupchat(author.take().ok_or(EntryParseError)?),
            _ => return Err(EntryParseError),
        };
        let original_key = text(entry_header.answers).and_then(DedupKey::parse);
        let is_archived = entry_header.archive == Some(b"1");
        let duplicate_of = text(entry_header.same).and_then(|id| id.parse().ok()).map(LogId);
        let alias = text(entry_header.alias).and_then(unescape);
        let is_watched = entry_header.watch == Some(b"1");
        let is_read = entry_header.read == Some(b"1");
        let stanza = stanza.or_else(|| parse_stanza(bytes)).ok_or(EntryParseError)?;
        Ok(Self {
            at,
            direction,
            original_key,
            is_archived,
            duplicate_of,
            alias,
            is_watched,
            is_read,
            relayed_author: author,
            stanza,
        })
    }
}

impl EntryDirection {
    /// The stream in which this user's client sent it, and its number there.
    pub fn stream_position(&self) -> Option<(StreamId, u64)> {
        match self {
            Self::Out(stream_position) | Self::ToSelf(_, stream_position) => *stream_position,
            Self::In(_) | Self::Groupchat(_) => None,
        }
    }
}
