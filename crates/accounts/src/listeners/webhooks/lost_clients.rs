//! The events for room messages that were in flight to a client when a crash ended its stream.
//!
//! The room counted the client as present, and the account knew only in memory what it had not acknowledged. So the
//! account stores the positions of its clients from time to time. If it is loaded and a client is gone, it asks the room
//! for the later messages, and emits their events. The client may have received some of them.
//!
//! The request has to reach the room before the news that the client is gone, which ends a temporary room. For a room
//! of another server, the account itself has the messages (`user/rooms/journal.rs`).

use super::account::AccountWebhooksView;
use crate::user::Resource;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{EntityKey, RoomCursors};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::operators::{MissedMessages, MissedMessagesRequest};
use stentor_entity_core::room_model::is_subject;
use stentor_entity_core::stanza::notification_filter::is_room_history;
use stentor_entity_core::state::stored;
use stentor_xmpp::{FullJid, Jid, MessageType, Stanza, StanzaKind};

/// The name of the record, in the collection `state`.
pub(super) const POSITIONS_RECORD: &str = "room-positions";
/// Milliseconds between updates of the record. Each costs a write if a client has got messages since the last one.
const UPDATE_INTERVAL: u64 = 30_000;

/// The stored positions of an account's clients in rooms.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct RoomPositions {
    v: u8,
    all: Vec<RoomPosition>,
    /// True if they are those of the previous entity, and were not compared with the clients yet.
    #[serde(skip)]
    is_recovered: bool,
    /// True if one of the occupant sessions may have ended in this event.
    #[serde(skip)]
    has_ended_session: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RoomPosition {
    /// The client's address in the room.
    occupant: String,
    /// The id of its occupant session.
    session: u64,
    /// The first message that it has not acknowledged if `is_inclusive`, and otherwise the last one that it got.
    id: String,
    is_inclusive: bool,
}

impl RoomPositions {
    /// Restores the record.
    pub(super) fn recover(value: &[u8]) -> Self {
        Self { is_recovered: true, ..stored::decode(value).unwrap_or_default() }
    }
}

/// The positions of a client in its rooms.
fn positions_of(client: &Resource) -> Vec<RoomPosition> {
    let mut first_unacknowledged = BTreeMap::new();
    // The messages for a stream without a connection have had their events.
    if client.session.is_some() {
        for pending in client.management.iter().flat_map(|management| management.queue.iter()) {
            let is_live =
                || Stanza::from_bytes(&pending.bytes).is_some_and(|message| !is_room_history(&message));
            if let Some((room, id)) = RoomCursors::position_in(&pending.bytes)
                && !first_unacknowledged.contains_key(room)
                && is_live()
            {
                first_unacknowledged.insert(room, id);
            }
        }
    }
    let sessions = client.room_cursors.iter().flat_map(RoomCursors::iter);
    let positions = sessions.filter_map(|session| {
        let unacknowledged = first_unacknowledged.get(session.room.as_bytes()).copied();
        Some(RoomPosition {
            occupant: client.occupant_jid(session.room)?.to_string(),
            session: session.id,
            id: unacknowledged.or(session.last)?.to_owned(),
            is_inclusive: unacknowledged.is_some(),
        })
    });
    positions.collect()
}

impl AccountWebhooksView<'_> {
    /// Starts to store positions if this stanza ends the response to a join request, or is a first live message.
    pub(super) fn track_room_message(&mut self, stanza: &Stanza) {
        let is_from_room =
            stanza.kind() == StanzaKind::Message && stanza.message_type() == MessageType::Groupchat;
        if is_from_room
            && (is_subject(stanza) || !self.out.is_timer_set(0) && !is_room_history(stanza))
            && stanza.from().is_some_and(|from| self.hosts().is_room_service(from.domain()))
        {
            self.store_positions();
        }
    }

    /// Stores the positions of all clients if they have changed, and schedules the next update.
    pub(super) fn store_positions(&mut self) {
        if self.positions.is_recovered {
            return;
        }
        let mut all = Vec::new();
        if self.watches_occupants() {
            all.extend(self.clients().iter().flat_map(positions_of));
        }
        if all.is_empty() && self.positions.all.is_empty() {
            return;
        }
        let (listener, _, out) = self.split();
        let positions = &mut listener.positions;
        if all != positions.all {
            positions.v = 1;
            positions.all = all;
            if positions.all.is_empty() {
                out.delete(STATE, POSITIONS_RECORD);
                return;
            }
            out.put(STATE, POSITIONS_RECORD, stored::encode(positions));
        }
        out.ensure_timer(UPDATE_INTERVAL, 0);
        out.stay_loaded_for(0);
    }

    /// Notes that a client may be in fewer rooms now.
    pub(super) fn on_session_ended(&mut self) {
        if !self.positions.all.is_empty() {
            self.positions.has_ended_session = true;
        }
    }

    /// Removes the positions of ended occupant sessions at once. After a crash, such a position would reveal what was
    /// written since the client left.
    pub(super) fn drop_ended_positions(&mut self) {
        if self.positions.has_ended_session {
            self.positions.has_ended_session = false;
            self.store_positions();
        }
    }

    /// Asks the rooms for the messages that lost clients may have missed. Call it when all sessions have attached.
    pub(super) fn request_missed_messages(&mut self) {
        if !self.positions.is_recovered {
            return;
        }
        let requests: Vec<_> =
            self.positions.all.iter().filter_map(|position| self.missed_request(position)).collect();
        self.post(requests);
        self.positions.is_recovered = false;
        self.store_positions();
    }

    /// The request for the messages after a position. `None` if its client, or another connected one, is in the room.
    fn missed_request(&self, position: &RoomPosition) -> Option<(EntityKey, Stanza)> {
        let occupant = FullJid::parse(&position.occupant).ok()?;
        let room = occupant.to_bare();
        let gets_messages = |client: &Resource| {
            let session = client.room_cursors.as_ref().and_then(|cursors| cursors.get(room.as_str()));
            session.is_some_and(|session| session.id == position.session || client.session.is_some())
        };
        if self.clients().iter().any(gets_messages) {
            return None;
        }
        let nick = occupant.resource().to_owned();
        let request =
            MissedMessagesRequest { nick, id: position.id.clone(), is_inclusive: position.is_inclusive };
        let stanza = request.to_message(self.jid(), &room);
        Some((EntityKey::Room(room), stanza))
    }

    /// Emits the events for the messages that a room has returned. Returns false for other stanzas.
    pub(super) fn handle_missed_messages(&mut self, stanza: &Stanza) -> bool {
        if !stanza.from().is_some_and(Jid::is_bare) {
            return false;
        }
        let Some(missed) = MissedMessages::from_stanza(stanza) else { return false };
        for message in missed.all.iter().filter_map(|xml| Stanza::parse(xml).ok()) {
            if self.status().check_active().is_ok() && !self.is_from_blocked(&message) {
                self.emit_occupant_events(&message);
            }
        }
        true
    }
}
