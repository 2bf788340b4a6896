//! Connects the [states of clients in rooms](super::occupant_state) with the account. It turns presence to and from
//! rooms of this server into inputs, and carries out the actions. [`catch_up`](super::catch_up) does the first for
//! messages.

use super::occupant_state::{NamedSession, OccupantAction, OccupantInput, OccupantRecord, OccupantState};
use super::room_stanzas::{is_nick_change, is_temporary_error};
use crate::user::load::epoch_of;
use crate::user::received::{FilterStep, ReceivedStanza};
use crate::user::sessions::Resource;
use crate::user::{AccountFact, User};
use stentor_engine::{Effects, EntityKey, Now, OccupantSession};
use stentor_entity_core::protocol::occupant_session::{OccupantSignal, without_signals};
use stentor_entity_core::stanza::xep_0045_status as status;
use stentor_xmpp::{Jid, PresenceType, Stanza, StanzaKind, ns};

/// The maximum size in bytes of a join request that is kept. The room's own limit is lower.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

impl Resource {
    /// The resource's cursor in this room.
    pub(super) fn occupant_session(&self, room: &str) -> Option<OccupantSession<'_>> {
        self.room_cursors.as_ref()?.get(room)
    }

    /// Compares the id in a room's stanza with that of the resource's occupant session there.
    fn named_session(&self, room: &str, id: u64) -> NamedSession {
        match self.occupant_session(room) {
            Some(current) if id == current.id => NamedSession::Current,
            Some(current) if epoch_of(id) < epoch_of(current.id) => NamedSession::OfPreviousOwner,
            _ => NamedSession::Earlier,
        }
    }
}

impl User {
    /// True for a room of this server, and for an address in it.
    pub(super) fn is_room(&self, address: &Jid) -> bool {
        address.local().is_some() && self.hosts.is_room_service(address.domain())
    }

    /// Handles directed presence of the client at `index`. If it goes to a room, it begins, changes or ends an occupant
    /// session, and is tagged with the id of that session.
    pub(crate) fn tag_occupant_session(
        &mut self,
        now: Now,
        index: usize,
        stanza: &mut Stanza,
        effects: &mut Effects,
    ) {
        let Some(to) = stanza.to().filter(|to| self.is_room(to)).cloned() else {
            // The parser's note is only for the rooms of this server.
            if status::codes(stanza) == [status::NICKNAME_ASSIGNED] {
                stanza.remove(|child| child.is("x", ns::MUC_USER));
            }
            return;
        };
        let room = to.bare();
        if stanza.presence_type() == PresenceType::Unavailable {
            self.apply_occupant_input(now, index, room, OccupantInput::Leave, effects);
        } else if to.is_bare() || stanza.size() > REQUEST_BYTES_MAX {
            // The room refuses it.
            self.update_occupant_address(now, index, room, effects);
        } else if stanza.has_child("x", ns::MUC) {
            self.settle_sent_to_rooms(now, effects);
            self.join_room(now, index, stanza, effects);
        } else {
            self.apply_occupant_input(now, index, room, OccupantInput::Presence(stanza), effects);
            self.add_session_id(index, room, stanza);
        }
    }

    /// Begins an occupant session for a join request, unless the client has too many.
    fn join_room(&mut self, now: Now, index: usize, request: &mut Stanza, effects: &mut Effects) {
        let Some((resource, to)) = self.resources.get_mut(index).zip(request.to().cloned()) else { return };
        let room = to.bare();
        if resource.room_cursors.get_or_insert_default().can_begin(room) {
            let state = OccupantState::Joining(Box::new(request.clone()));
            resource.occupant_records.add(OccupantRecord { address: to.clone(), state });
        }
        self.apply_occupant_input(now, index, room, OccupantInput::Join(request), effects);
        self.add_session_id(index, room, request);
    }

    /// Tags presence to a room with the id of the client's occupant session, if it has one. A join request also gets the
    /// client's position, by which the room sees whether its history would skip messages.
    fn add_session_id(&self, index: usize, room: &str, presence: &mut Stanza) {
        let Some(session) = self.resources.get(index).and_then(|resource| resource.occupant_session(room))
        else {
            return;
        };
        let signal = match session.last {
            Some(after) if presence.has_child("x", ns::MUC) => {
                OccupantSignal::Rejoin { session_id: session.id, after }
            }
            _ => OccupantSignal::Session(session.id),
        };
        signal.add_to(presence);
    }

    /// The client at `index` becomes unavailable, and so leaves all its rooms. The caller tells its session.
    pub(crate) fn leave_local_rooms(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let Some(resource) = self.resources.get(index) else { return };
        for room in resource.occupant_records.rooms().map(str::to_owned).collect::<Vec<_>>() {
            let record =
                self.resources.get_mut(index).and_then(|resource| resource.occupant_records.get_mut(&room));
            for action in record.map(|record| record.apply(OccupantInput::Leave)).unwrap_or_default() {
                self.perform_occupant_action(now, index, &room, action, effects);
            }
        }
    }

    /// Applies an input to the record of the client at `index` in this room. The input's stanza counts as consumed, unless
    /// the transition passes it on, or there is no record.
    pub(super) fn apply_occupant_input(
        &mut self,
        now: Now,
        index: usize,
        room: &str,
        input: OccupantInput<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let Some(resource) = self.resources.get_mut(index) else { return FilterStep::Continue };
        let Some(record) = resource.occupant_records.get_mut(room) else { return FilterStep::Continue };
        let before = record.clone();
        let actions = record.apply(input);
        let is_changed = *record != before || actions.iter().any(changes_cursor);
        let is_moved = resource.update_directed(room);
        let is_passed_on = actions.contains(&OccupantAction::PassOn);
        for action in actions {
            self.perform_occupant_action(now, index, room, action, effects);
        }
        // The snapshot comes last: the session must not take the client for an occupant before it has the presence.
        if is_changed || is_moved {
            self.publish_occupant_state(now, index, is_moved, effects);
        }
        FilterStep::consumed_if(!is_passed_on)
    }

    fn perform_occupant_action(
        &mut self,
        now: Now,
        index: usize,
        room: &str,
        action: OccupantAction<'_>,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let client = &resource.jid;
        let requests = &mut self.rooms.sync_requests;
        match action {
            OccupantAction::Deliver(stanza) => self.pass_to_client(now, &stanza, effects),
            OccupantAction::Reply(stanza) => self.reply(index, &without_signals(&stanza), effects),
            OccupantAction::PassOn => {}
            OccupantAction::Send(stanza) => self.route(stanza, effects),
            OccupantAction::BeginSession => {
                let id = self.next_attachment();
                self.set_session_id(index, room, id);
            }
            OccupantAction::RestoreSession(id) => self.set_session_id(index, room, id),
            OccupantAction::SetPosition(last) => {
                resource.room_cursors.get_or_insert_default().set_last(room, last)
            }
            OccupantAction::End => self.end_occupant_session(now, index, room, effects),
            OccupantAction::RetryJoin(mut request) => {
                requests.expect_outdated_presence(client, room);
                self.join_room(now, index, &mut request, effects);
                self.relay_or_reject(index, request, effects);
            }
            OccupantAction::AwaitResponse => requests.await_response(client, room),
            OccupantAction::RetrySoon(error) => {
                requests.count_error(client, room, error);
                requests.retry_soon(client, room);
            }
            OccupantAction::Admitted { awaits_history } => requests.on_admitted(client, room, awaits_history),
            OccupantAction::HistoryReceived => requests.on_joined(client, room),
            OccupantAction::PageReceived { has_all } => requests.on_response(client, room, has_all),
            OccupantAction::RoomCreated => {
                if let Some(record) = resource.occupant_records.get(room) {
                    resource.in_flight.on_room_created(record.address.to_bare());
                }
            }
        }
    }

    fn set_session_id(&mut self, index: usize, room: &str, id: u64) {
        if let Some(resource) = self.resources.get_mut(index) {
            resource.room_cursors.get_or_insert_default().begin(room, id);
        }
    }

    /// Forgets the record and the cursor of the client at `index` in this room.
    fn end_occupant_session(&mut self, now: Now, index: usize, room: &str, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.occupant_records.remove(room);
        resource.room_cursors.get_or_insert_default().end(room);
        let is_moved = resource.update_directed(room);
        self.rooms.sync_requests.forget(resource.jid.as_str(), room);
        self.publish_occupant_state(now, index, is_moved, effects);
        self.emit(now, AccountFact::OccupantSessionEnded, effects);
    }

    /// Presence that changes no record has made its address a recipient of directed presence. If the client has a record in
    /// that room, only the record's address is one.
    fn update_occupant_address(&mut self, now: Now, index: usize, room: &str, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if resource.occupant_records.contains(room) && resource.update_directed(room) {
            self.publish_occupant_state(now, index, true, effects);
        }
    }

    /// Sends changed records and cursors to the client's session. `is_moved`: an address in a room has changed too.
    fn publish_occupant_state(&mut self, now: Now, index: usize, is_moved: bool, effects: &mut Effects) {
        if let Some(resource) = self.resources.get(index) {
            resource.send_snapshot(effects);
        }
        if is_moved {
            self.record_online(now, index, true, effects);
        }
    }

    /// Consumes the stanzas of a room that concern a client's occupant session. The ones that the client is to get pass
    /// through all steps again, without their [`OccupantSignal`].
    pub(crate) fn handle_occupant_signal(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, .. } = received;
        let Some(from) = stanza.from().filter(|from| self.is_room(from)) else { return FilterStep::Continue };
        if stanza.to().is_none_or(Jid::is_bare) {
            return FilterStep::Continue;
        }
        match stanza.kind() {
            StanzaKind::Iq => FilterStep::Continue,
            StanzaKind::Message => self.handle_room_message(now, stanza, effects),
            StanzaKind::Presence => self.handle_room_presence(now, stanza, from, effects),
        }
    }

    /// Handles presence from a room, or from an address in it.
    fn handle_room_presence(
        &mut self,
        now: Now,
        stanza: &Stanza,
        from: &Jid,
        effects: &mut Effects,
    ) -> FilterStep {
        let room = from.bare();
        let index = self.addressed_resource(stanza);
        let resource = index.and_then(|index| self.resources.get(index));
        let Some((index, resource)) =
            index.zip(resource.filter(|resource| resource.occupant_records.contains(room)))
        else {
            return self.handle_presence_without_record(now, stanza, from, effects);
        };
        let session = |id| resource.named_session(room, id);
        let input = match (OccupantSignal::parse(stanza), stanza.presence_type()) {
            (Some(OccupantSignal::Welcome(welcome)), _) => {
                OccupantInput::Welcome(stanza, session(welcome.session_id), welcome)
            }
            (Some(OccupantSignal::Rejection { session_id, retained }), _) => {
                OccupantInput::Refusal { error: stanza, session: session(session_id), retained }
            }
            (Some(OccupantSignal::Session(id)), _) => OccupantInput::SelfPresence(stanza, session(id)),
            // The other signals belong to messages.
            (Some(_), _) => return FilterStep::CONSUMED,
            (None, PresenceType::Probe) => OccupantInput::Probe(stanza),
            (None, PresenceType::Error) => {
                let allows_retry = self.rooms.sync_requests.allows_retry(&resource.jid, room, stanza);
                OccupantInput::Bounce { error: stanza, allows_retry }
            }
            (None, _) => return FilterStep::Continue,
        };
        self.apply_occupant_input(now, index, room, input, effects)
    }

    /// Handles a room's presence for a client that has no record in the room, or does not exist. It is about an earlier
    /// client with the same full JID.
    fn handle_presence_without_record(
        &mut self,
        now: Now,
        stanza: &Stanza,
        from: &Jid,
        effects: &mut Effects,
    ) -> FilterStep {
        let room = from.bare();
        if OccupantSignal::parse(stanza).is_some() {
            if stanza.presence_type() == PresenceType::Unavailable && !is_nick_change(stanza) {
                self.rooms.sync_requests.forget(stanza.to().map_or("", Jid::as_str), room);
                self.pass_to_client(now, stanza, effects);
            }
            return FilterStep::CONSUMED;
        }
        match stanza.presence_type() {
            // A client whose join is still in flight would add the occupant to its list.
            PresenceType::Available if !from.is_bare() => {
                let resource = self.addressed_resource(stanza).and_then(|index| self.resources.get(index));
                FilterStep::consumed_if(
                    resource.is_some_and(|resource| resource.occupant_jid(room).is_none()),
                )
            }
            // The room repeats its probe.
            PresenceType::Probe if self.is_for_late_session(stanza, room) => FilterStep::CONSUMED,
            PresenceType::Probe => {
                self.flush_to_room(now, from, effects);
                FilterStep::Continue
            }
            // The client would take the error for the refusal of a join request that it has just sent.
            PresenceType::Error => FilterStep::consumed_if(is_temporary_error(stanza)),
            _ => FilterStep::Continue,
        }
    }

    /// A reloaded room probes a client that is gone. The response can end the room, so the account's messages to the room
    /// have to arrive first.
    fn flush_to_room(&mut self, now: Now, from: &Jid, effects: &mut Effects) {
        let room = EntityKey::Room(from.to_bare());
        if self.delivery.last_unconfirmed(&room).is_some() {
            self.delivery.retry(now, Some(&room), effects);
        }
        self.emit(now, AccountFact::SurvivorsKnown, effects);
    }

    /// Handles a room's stanza like any other.
    pub(super) fn pass_to_client(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        self.receive(now, without_signals(stanza), false, effects);
    }
}

/// True for an action that changes the client's cursor, and leaves the snapshot to its caller.
fn changes_cursor(action: &OccupantAction<'_>) -> bool {
    matches!(
        action,
        OccupantAction::BeginSession | OccupantAction::RestoreSession(_) | OccupantAction::SetPosition(_)
    )
}
