//! A client's occupant sessions, each with the last message that the client received in that room. Both the client's
//! user and its session keep them, so the replacement of a lost user knows where to continue in each room. A client's
//! *cursor* in a room to which its account subscribes is kept in the same way.
//!
//! They are kept as the text that user and session exchange: one line each, sorted by room. Both share the text until
//! one changes it, so the cost of a handover does not depend on the number of rooms.

use crate::ResourceProperties;
use core::cmp::Ordering;
use core::ops::Range;
use memchr::{memchr, memchr_iter, memrchr, memrchr_iter};
use std::sync::Arc;

/// Occupant sessions and cursors of one client. It can be in a third as many rooms, and subscribe to as many. An
/// occupant session lasts until its room has confirmed the end.
const CURSORS_MAX: usize = 3_000;
/// The suffix of a cursor's name, after the room's address.
const SUBSCRIPTION_SUFFIX: char = '/';
/// The longest id that is remembered. Those of this server's rooms are shorter.
const ID_MAX: usize = 64;
/// The name of the resource property in which user and session exchange the cursors.
const PROPERTY_NAME: &str = "stays";

/// A client's positions in rooms, as text. Each line has the fields of an [`OccupantSession`], separated by spaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoomCursors(Arc<String>);

/// A client's time in one room, from its request to enter until the room has confirmed the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OccupantSession<'a> {
    /// The room's address.
    pub room: &'a str,
    /// A number that no other occupant session of the account has.
    pub id: u64,
    /// The room's id for the last message that the client received, or for the position at which the occupant session
    /// began. `None` until the room has admitted the client.
    pub last: Option<&'a str>,
}

impl<'a> OccupantSession<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.splitn(3, ' ');
        Some(Self { room: fields.next()?, id: fields.next()?.parse().ok()?, last: fields.next() })
    }
}

impl RoomCursors {
    /// Removes the cursors from the properties, and returns them. `None` if the client has no occupant session.
    pub fn take_from(properties: &mut ResourceProperties) -> Option<Self> {
        properties.take(PROPERTY_NAME).map(Self)
    }

    /// Writes the cursors into the properties.
    pub fn store_in(&self, properties: &mut ResourceProperties) {
        if !self.0.is_empty() {
            properties.set_shared(PROPERTY_NAME, Arc::clone(&self.0));
        }
    }

    /// The name under which the cursor in this room is kept, in place of a room's address.
    pub fn cursor_name(room: &str) -> String {
        format!("{room}{SUBSCRIPTION_SUFFIX}")
    }

    /// The room and the id of a room's message, as an occupant or a subscriber gets it.
    pub fn position_in(stanza: &[u8]) -> Option<(&[u8], &str)> {
        parse_room_message(stanza).or_else(|| parse_wrapped_message(stanza))
    }

    /// Records a stanza for the client, if it is a message of a room in which it has an occupant session or a cursor.
    pub fn record_stanza(&mut self, stanza: &[u8]) {
        let of_occupant = parse_room_message(stanza).map(|(room, id)| (self.position_range(room), id));
        let of_cursor = || {
            let (room, id) = parse_wrapped_message(stanza)?;
            Some((self.position_range(&[room, &[SUBSCRIPTION_SUFFIX as u8]].concat()), id))
        };
        if let Some((Some(last), id)) = of_occupant.or_else(of_cursor).filter(|(_, id)| is_position(id)) {
            self.replace(last, id);
        }
    }

    /// Advances the occupant session in this room to the position `to`. Returns false if it is not at `after`.
    pub fn advance(&mut self, room: &str, after: &str, to: &str) -> bool {
        let Some(last) = self.position_range(room.as_bytes()) else { return false };
        if self.0.get(last.clone()) != Some(after) || !is_position(to) {
            return false;
        }
        self.replace(last, to);
        true
    }

    /// All occupant sessions.
    pub fn iter(&self) -> impl Iterator<Item = OccupantSession<'_>> {
        self.0
            .lines()
            .filter_map(OccupantSession::parse)
            .filter(|session| !session.room.ends_with(SUBSCRIPTION_SUFFIX))
    }

    /// The rooms in which the client has an occupant session or a cursor. A room with both comes twice.
    pub fn rooms(&self) -> impl Iterator<Item = &str> {
        self.0
            .lines()
            .filter_map(OccupantSession::parse)
            .map(|line| line.room.trim_end_matches(SUBSCRIPTION_SUFFIX))
    }

    /// The occupant session in this room.
    pub fn get(&self, room: &str) -> Option<OccupantSession<'_>> {
        OccupantSession::parse(self.0.get(self.find_line(room.as_bytes()).ok()?)?)
    }

    /// True if the client has an occupant session in this room, or has capacity for one.
    pub fn can_begin(&self, room: &str) -> bool {
        self.find_line(room.as_bytes()).is_ok() || memchr_iter(b'\n', self.0.as_bytes()).count() < CURSORS_MAX
    }

    /// Begins an occupant session. It replaces an earlier one in the room, whose messages still count until the room
    /// has responded. Returns false if there are too many occupant sessions.
    pub fn begin(&mut self, room: &str, id: u64) -> bool {
        if !self.can_begin(room) {
            return false;
        }
        let earlier = self.get(room);
        let line = line(OccupantSession { room, id, last: earlier.and_then(|session| session.last) });
        self.replace_line(room, &line);
        true
    }

    /// Sets the position of the occupant session in this room, if there is one.
    pub fn set_last(&mut self, room: &str, last: Option<&str>) {
        if let Some(session) = self.get(room) {
            let line = line(OccupantSession { last: last.filter(|last| is_position(last)), ..session });
            self.replace_line(room, &line);
        }
    }

    /// Removes the occupant session in this room.
    pub fn end(&mut self, room: &str) {
        self.replace_line(room, "");
    }

    /// Replaces the room's line, including its newline.
    fn replace_line(&mut self, room: &str, line: &str) {
        let with_end = |old: Range<usize>| old.start..self.0.len().min(old.end + 1);
        let range = self.find_line(room.as_bytes()).map_or_else(|at| at..at, with_end);
        self.replace(range, line);
    }

    fn replace(&mut self, range: Range<usize>, text: &str) {
        if self.0.get(range.clone()) != Some(text) {
            let all = Arc::make_mut(&mut self.0);
            // Most clients are in few rooms.
            all.reserve_exact(text.len().saturating_sub(range.len()));
            all.replace_range(range, text);
        }
    }

    /// The byte range of the position field in the room's line.
    fn position_range(&self, room: &[u8]) -> Option<Range<usize>> {
        let line = self.find_line(room).ok()?;
        let id = line.start + room.len() + 1;
        let digits = self.0.as_bytes().get(id..line.end)?.iter().position(|byte| *byte == b' ')?;
        Some(id + digits + 1..line.end)
    }

    /// The byte range of the room's line, without its newline. The error is the offset at which to insert a new line.
    fn find_line(&self, room: &[u8]) -> Result<Range<usize>, usize> {
        let text = |range: Range<usize>| self.0.as_bytes().get(range).unwrap_or_default();
        let mut low = 0;
        let mut high = self.0.len();
        while low < high {
            let middle = low.midpoint(high);
            let start = memrchr(b'\n', text(low..middle)).map_or(low, |at| low + at + 1);
            let end = || memchr(b'\n', text(middle..high)).map_or(high, |at| middle + at);
            // The space behind a name sorts before all characters of addresses. So a name's end needs no search.
            let (name, behind) = text(start..high).split_at(room.len().min(high - start));
            match name.cmp(room).then(behind.first().cmp(&Some(&b' '))) {
                Ordering::Less => low = high.min(end() + 1),
                Ordering::Equal => return Ok(start..end()),
                Ordering::Greater => high = start,
            }
        }
        Err(low)
    }
}

fn line(OccupantSession { room, id, last }: OccupantSession<'_>) -> String {
    last.map_or_else(|| format!("{room} {id}\n"), |last| format!("{room} {id} {last}\n"))
}

/// True for a message's id that fits into a line.
fn is_position(id: &str) -> bool {
    id.len() <= ID_MAX && memchr(b'\n', id.as_bytes()).is_none()
}

/// The room's address in a message of a room, and the id that the room gave it. The room adds its id behind all others,
/// and the stanza was written by this server, so its form is known.
fn parse_room_message(stanza: &[u8]) -> Option<(&[u8], &str)> {
    let (_, header) = value(stanza, b"<message to='")?;
    let (from, header) = value(header, b" from='")?;
    header.strip_prefix(b" type='groupchat'")?;
    // An id inside another element was written by the message's author. Behind the room's id, no element ends.
    let children = stanza.strip_suffix(b"</message>")?;
    let tags = memrchr_iter(b'<', children).filter_map(|at| children.get(at..));
    let tag = tags.take_while(|tag| !tag.starts_with(b"</")).find(|tag| tag.starts_with(b"<stanza-id"))?;
    let (room, tag) = value(tag, b"<stanza-id xmlns='urn:xmpp:sid:0' by='")?;
    let (id, _) = value(tag, b" id='")?;
    from.strip_prefix(room).filter(|nick| matches!(nick, [] | [b'/', ..]))?;
    Some((room, str::from_utf8(id).ok()?))
}

/// The room's address and the message's id in a message that is wrapped for a subscriber (MucSub). Only the room
/// sends from its bare address.
fn parse_wrapped_message(stanza: &[u8]) -> Option<(&[u8], &str)> {
    const EVENT: &[u8] =
        b"><event xmlns='http://jabber.org/protocol/pubsub#event'><items node='urn:xmpp:mucsub:";
    let (_, header) = value(stanza, b"<message to='")?;
    let (room, header) = value(header, b" from='")?;
    let (id, rest) = value(header, b" id='")?;
    rest.starts_with(EVENT).then_some((room, str::from_utf8(id).ok()?))
}

/// The value of the attribute with which `text` starts, and the text behind it.
fn value<'a, const N: usize>(text: &'a [u8], start: &[u8; N]) -> Option<(&'a [u8], &'a [u8])> {
    let text = text.strip_prefix(start)?;
    let (value, rest) = text.split_at_checked(memchr(b'\'', text)?)?;
    Some((value, rest.get(1..)?))
}
