//! The remote domain as a reader of this server's rooms. A room sends each message once, with the clients here that are
//! to get it. The domain accepts the messages only in order, and reports to the room how far the peer has handled
//! them. The room stores that position. So if this entity is lost, the room sends the rest again from its log.
//!
//! The room also resends from its log if the peer is slow, or unreachable for a short time: the domain accepts no more
//! messages, and requests them when its queue has capacity again.

use super::RemoteDomain;
use super::link::{QueuedStanza, RemoteLink, RemoteLinkState};
use super::outage::OutageKind;
use std::collections::{BTreeMap, HashMap};
use stentor_engine::{Effects, EntityEvent, EntityKey, LogId, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::occupant_session::{
    PendingAdvance, ReaderProgress, RoomLogAdvance, without_signals,
};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza};

/// Rooms whose position is remembered. For others, the position that the room has stored counts.
const ROOMS_MAX: usize = 100_000;

/// The position in each room.
#[derive(Debug, Default)]
pub(super) struct RemoteRoomCursors(HashMap<BareJid, RemoteRoomCursor>);

#[derive(Debug, Default)]
struct RemoteRoomCursor {
    founded: u64,
    /// The last message that was accepted for the peer.
    position: LogId,
    /// True if the room has later messages, which have to be requested.
    is_behind: bool,
}

impl RemoteDomain {
    /// Handles a step in the log of a room. Returns false for other stanzas.
    pub(super) fn handle_advance(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some((advance, room)) = RoomLogAdvance::from_stanza(stanza).zip(stanza.from().map(Jid::to_bare))
        else {
            return false;
        };
        if self.readers.0.len() >= ROOMS_MAX && !self.readers.0.contains_key(&room) {
            self.readers.0.clear();
        }
        let from = self.link_key(stanza);
        let link = from.as_ref().and_then(|from| self.links.get(from));
        // The other half of the queue is for stanzas that cannot be sent again from a log.
        let must_wait = link.is_some_and(|link| {
            link.is_half_full() && !rejects_room_messages(link, now, self.is_component())
        });
        let cursor = self.readers.0.entry(room.clone()).or_default();
        if cursor.founded != advance.founded {
            *cursor = RemoteRoomCursor { founded: advance.founded, ..RemoteRoomCursor::default() };
        }
        cursor.position = cursor.position.max(advance.settled);
        if must_wait {
            // No report is sent, because the room would respond with more messages. The room retries by itself.
            cursor.is_behind |= advance.id > cursor.position || advance.has_more;
            return true;
        }
        let is_next = advance.after <= cursor.position;
        let is_new = advance.id > cursor.position;
        let is_first_gap = !is_next && !cursor.is_behind;
        if is_next {
            cursor.position = cursor.position.max(advance.id);
        }
        let Some((last, others)) = advance.clients.split_last() else {
            cursor.is_behind = !is_next || advance.has_more;
            self.report_if_handled(&room, effects);
            return true;
        };
        cursor.is_behind |= !is_next;
        if is_next && is_new {
            let mut copy = without_signals(stanza);
            for client in others {
                copy.set_to(Some(client.to_jid()));
                self.queue_copy(now, from.as_deref(), copy.clone(), effects);
            }
            // The peer handles stanzas in order, so the last copy stands for all. The progress marker is not sent.
            copy.set_to(Some(last.to_jid()));
            copy.push(&ReaderProgress { handled: advance.id, is_behind: false }.to_element());
            self.queue_copy(now, from.as_deref(), copy, effects);
        } else if is_first_gap {
            self.report_if_handled(&room, effects);
        }
        true
    }

    /// True for a history message that a later log advance delivers. It must not overtake the messages before it.
    pub(super) fn comes_later(&self, stanza: &Stanza) -> bool {
        let position = |room: &Jid| self.readers.0.get(&room.to_bare()).map(|reader| reader.position);
        PendingAdvance::from_stanza(stanza)
            .is_some_and(|advance| stanza.from().and_then(position) < Some(advance.id))
    }

    /// Queues one copy of an accepted message. The queue may exceed its limit by the copies of one message, so that no
    /// occupant is left out.
    fn queue_copy(&mut self, now: Now, from: Option<&str>, copy: Stanza, effects: &mut Effects) {
        let is_component = self.is_component();
        match from
            .and_then(|from| self.links.get_mut(from))
            .filter(|link| !rejects_room_messages(link, now, is_component))
        {
            Some(link) => {
                let item = link.new_item(copy, None, now.unix);
                link.push(item);
            }
            None => self.on_relay(now, copy, effects),
        }
    }

    /// The peer has handled these stanzas. Reports that to the rooms whose messages are among them.
    pub(super) fn report_handled(&self, stanzas: &[Stanza], effects: &mut Effects) {
        let progress_of =
            |stanza: &Stanza| Some((ReaderProgress::from_stanza(stanza)?.handled, stanza.from()?.to_bare()));
        let last: BTreeMap<BareJid, LogId> =
            stanzas.iter().filter_map(progress_of).map(|(id, room)| (room, id)).collect();
        for (room, handled) in last {
            let is_behind = self
                .readers
                .0
                .get(&room)
                .is_some_and(|cursor| cursor.is_behind && cursor.position == handled);
            self.report(room, ReaderProgress { handled, is_behind }, effects);
        }
    }

    /// Reports the position in a room, unless messages of the room still wait for the peer.
    fn report_if_handled(&self, room: &BareJid, effects: &mut Effects) {
        let is_of_room = |queued_stanza: &QueuedStanza| {
            queued_stanza.stanza.from().is_some_and(|from| from.bare() == room.as_str())
                && queued_stanza.stanza.has_child("stanza-id", stentor_xmpp::ns::STANZA_IDS)
        };
        let has_room_messages = |link: &RemoteLink| {
            link.waiting.iter().any(is_of_room)
                || matches!(&link.state, RemoteLinkState::Open(open) if open.in_flight.iter().any(|(_, item)| is_of_room(item)))
        };
        if let Some(reader) = self.readers.0.get(room)
            && !self.links.values().any(has_room_messages)
        {
            let progress = ReaderProgress { handled: reader.position, is_behind: reader.is_behind };
            self.report(room.clone(), progress, effects);
        }
    }

    fn report(&self, room: BareJid, progress: ReaderProgress, effects: &mut Effects) {
        // An error gets no response. If the report is lost, the room retries.
        let report = Stanza::message(MessageType::Error).with_from(&self.domain).with_to(&room);
        effects.send(EntityKey::Room(room), EntityEvent::Relay(report.with(&progress.to_element())));
    }
}

/// True if the messages of rooms are refused, which removes their recipients from the rooms.
fn rejects_room_messages(link: &RemoteLink, now: Now, is_component: bool) -> bool {
    matches!(link.state, RemoteLinkState::Backoff { .. })
        && OutageKind::from_link(link, now, is_component) == OutageKind::Long
}
