//! The last messages of a room, from the end of its log. They are shown to clients that enter (XEP-0045 7.2.13,
//! 7.2.14). They are kept in memory, so that the history ends exactly where live messages begin.

use std::collections::VecDeque;
use stentor_engine::LogId;
use stentor_entity_core::room_model::{HISTORY_MAX, RoomMessage};
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xml::ElementRef;
use stentor_xmpp::{BareJid, Stanza, ns};

/// The limit of bytes of the stored messages. An entering client gets them at once, after the end of the list of
/// occupants, and it may enter many rooms at once. The largest message does not count. Otherwise, one long message would
/// empty the history.
const BYTES_MAX: usize = 96 * 1024;

/// The last messages of a room, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RoomHistory {
    messages: VecDeque<RoomMessage>,
    bytes: usize,
    /// True if an older message did not fit.
    is_full: bool,
}

/// The part of the history that a client asks for when it enters (7.2.14).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryRequest {
    characters: usize,
    stanzas: usize,
    /// Only messages since this time, in milliseconds since 1970 UTC.
    since: u64,
    /// Only messages after this one.
    pub after: LogId,
    /// Only messages up to this one.
    pub until: LogId,
}

impl HistoryRequest {
    /// Reads `<history/>` from the request to enter. Invalid values are ignored.
    pub(crate) fn parse(join: ElementRef<'_>, now: u64) -> Self {
        let history = join.children().find(|child| child.name() == "history");
        let text = |name: &str| history.and_then(|history| history.attribute(name));
        let number = |name: &str| text(name).and_then(|text| text.trim().parse::<u64>().ok());
        let count =
            |name: &str| number(name).map_or(usize::MAX, |n| usize::try_from(n).unwrap_or(usize::MAX));
        let by_age = number("seconds").map_or(0, |seconds| now.saturating_sub(seconds.saturating_mul(1_000)));
        let by_date = text("since")
            .and_then(|since| xep_0203_delay::parse_timestamp(since.trim()))
            .map_or(0, |(since, _)| since);
        Self {
            characters: count("maxchars"),
            stanzas: count("maxstanzas"),
            since: by_age.max(by_date),
            after: LogId(0),
            until: LogId::END,
        }
    }
}

/// All messages that the room shows.
impl Default for HistoryRequest {
    fn default() -> Self {
        Self { characters: usize::MAX, stanzas: usize::MAX, since: 0, after: LogId(0), until: LogId::END }
    }
}

impl RoomHistory {
    /// Adds a message. Returns the ids of the messages that it evicted.
    pub(crate) fn push(&mut self, room_message: RoomMessage) -> Vec<LogId> {
        self.bytes += room_message.stanza.size();
        self.messages.push_back(room_message);
        let mut evicted = Vec::new();
        while self.messages.len() > HISTORY_MAX || !self.has_capacity_for(0) {
            let Some(oldest) = self.messages.pop_front() else { break };
            self.bytes -= oldest.stanza.size();
            self.is_full = true;
            evicted.push(oldest.id);
        }
        evicted
    }

    /// True if the messages stay within [`BYTES_MAX`] together with a further one of this size.
    fn has_capacity_for(&self, size: usize) -> bool {
        let largest = || self.messages.iter().map(|message| message.stanza.size()).fold(size, usize::max);
        self.bytes + size <= BYTES_MAX || self.bytes + size - largest() <= BYTES_MAX
    }

    /// The oldest message that is kept in memory.
    pub(crate) fn oldest(&self) -> Option<LogId> {
        self.messages.front().map(|message| message.id)
    }

    /// Adds a message before all others, if there is room.
    pub(crate) fn push_older(&mut self, room_message: RoomMessage) {
        self.is_full |=
            self.messages.len() >= HISTORY_MAX || !self.has_capacity_for(room_message.stanza.size());
        if !self.is_full {
            self.bytes += room_message.stanza.size();
            self.messages.push_front(room_message);
        }
    }

    /// True if the history has `count` messages, or is full.
    pub(crate) fn has_enough(&self, count: usize) -> bool {
        self.is_full || self.messages.len() >= count
    }

    /// True if it has the message with this id in the log.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        self.messages.binary_search_by_key(&id, |message| message.id).is_ok()
    }

    /// The id of the message that clients know by this name. An imported message keeps the name of its old server.
    pub(crate) fn find_by_name(&self, name: &str) -> Option<LogId> {
        let has_name = |stanza: &Stanza| {
            let mut ids = stanza.children().filter(|child| child.is("stanza-id", ns::STANZA_IDS));
            ids.any(|child| stanza.element(child).attribute("id") == Some(name))
        };
        self.messages.iter().find(|message| has_name(&message.stanza)).map(|message| message.id)
    }

    /// The messages from this id on, oldest first.
    pub(crate) fn since(&self, first: LogId) -> impl Iterator<Item = &RoomMessage> {
        self.messages.iter().filter(move |message| message.id >= first)
    }

    /// True if messages from this id on may have been evicted.
    pub(crate) fn has_evicted_since(&self, first: LogId) -> bool {
        self.is_full && self.messages.front().is_some_and(|oldest| oldest.after >= first)
    }

    /// Removes a message that was retracted, or has left the log.
    pub(crate) fn remove(&mut self, id: LogId) {
        if let Some(index) = self.messages.iter().position(|message| message.id == id)
            && let Some(message) = self.messages.remove(index)
        {
            self.bytes -= message.stanza.size();
        }
    }

    /// The messages that a client asks for, at most `most`, oldest first. The room stamps them with their times.
    pub(crate) fn select(&self, request: HistoryRequest, most: usize, room: &BareJid) -> Vec<RoomMessage> {
        let mut left = request.characters;
        let mut chosen = Vec::new();
        let newest_first = self.messages.iter().rev().skip_while(|message| message.id > request.until);
        for message in newest_first.take(most.min(request.stanzas)) {
            let stanza = message.with_delay(room);
            if message.at < request.since || message.id <= request.after {
                break;
            }
            let Some(rest) = left.checked_sub(stanza.size()) else { break };
            left = rest;
            chosen.push(RoomMessage { stanza, ..*message });
        }
        chosen.reverse();
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_xml::Element;

    const NOW: u64 = 1_700_000_100_000;

    fn room() -> BareJid {
        BareJid::parse("coven@rooms.a").expect("an address")
    }

    /// Ten messages, ten seconds apart. The last one has the current time.
    fn recent() -> RoomHistory {
        let mut room_history = RoomHistory::default();
        for number in 1..=10 {
            let text = format!("<message type='groupchat'><body>{number}</body></message>");
            let stanza = Stanza::parse(&text).expect("a stanza");
            room_history.push(RoomMessage {
                id: LogId(number),
                after: LogId(0),
                at: NOW - (10 - number) * 10_000,
                stanza,
            });
        }
        room_history
    }

    #[test]
    fn client_chooses_length_of_history() {
        let check = |history: &str, first: u64| {
            let join = format!("<x xmlns='http://jabber.org/protocol/muc'>{history}</x>");
            let join = Element::parse(&join, "").expect("XML");
            let got = recent().select(HistoryRequest::parse(join.root(), NOW), 8, &room());
            let bodies: Vec<String> =
                got.iter().filter_map(|message| message.stanza.child_text("body")).collect();
            let expected: Vec<String> = (first..=10).map(|number| number.to_string()).collect();
            assert_eq!(bodies, expected, "{history}");
        };
        check("", 3);
        check("<history/>", 3);
        check("<history maxstanzas='2'/>", 9);
        check("<history maxstanzas='0'/>", 11);
        check("<history maxchars='0'/>", 11);
        check("<history maxchars='400'/>", 9);
        check("<history seconds='25'/>", 8);
        check("<history since='2023-11-14T22:14:31Z'/>", 8);
        check("<history since='1970-01-01T00:00:00Z'/>", 3);
        check("<history seconds='25' maxstanzas='1'/>", 10);
        check("<history maxstanzas='many'/>", 3);
    }

    #[test]
    fn largest_message_does_not_count_for_the_limit() {
        let cases: [(&[usize], usize); 5] =
            [(&[24; 10], 4), (&[1, 1, 200], 3), (&[1, 200, 1], 3), (&[1, 200, 1, 200], 2), (&[200, 200], 1)];
        for (kibibytes, kept) in cases {
            let room_message = |(number, size): (usize, &usize)| {
                let text = format!("<message><body>{}</body></message>", "x".repeat(size * 1024));
                let stanza = Stanza::parse(&text).expect("a stanza");
                RoomMessage { id: LogId(number as u64), after: LogId(0), at: 0, stanza }
            };
            let mut live = RoomHistory::default();
            let mut loaded = RoomHistory::default();
            for indexed_size in kibibytes.iter().enumerate() {
                drop(live.push(room_message(indexed_size)));
            }
            for indexed_size in kibibytes.iter().enumerate().rev() {
                loaded.push_older(room_message(indexed_size));
            }
            assert_eq!((live.messages.len(), loaded.messages.len()), (kept, kept), "{kibibytes:?}");
        }
    }
}
