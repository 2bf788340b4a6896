//! The occupant sessions of clients in rooms of this server. Each join request begins an occupant session with a new
//! id. The room names that id in the client's own presence, so the end of an earlier session is never taken for the end
//! of the current one.
//!
//! A session is *joining* while its request is kept in a property of the resource. It is *leaving* once the client has
//! no directed presence in the room. In both states the account retries until the room has responded
//! ([`catch_up`](super::catch_up)).

use crate::user::contacts::bare_presence;
use crate::user::load::epoch_of;
use crate::user::received::{FilterStep, ReceivedStanza};
use crate::user::sessions::Resource;
use crate::user::{AccountFact, User};
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_engine::{Effects, EntityEvent, EntityKey, Now, OccupantSession};
use stentor_entity_core::protocol::occupant_session::{OccupantSignal, PROBE_ID_PREFIX, without_signals};
use stentor_entity_core::stanza::xep_0045_status as status;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, Jid, PresenceType, Stanza, StanzaCondition, StanzaErrorType, StanzaKind, ns};

/// The prefix of the properties with join requests. The room's address follows.
const JOIN_PROPERTY_PREFIX: &str = "enters ";
/// The prefix of the properties with the address that a client is leaving. The room's address follows.
const LEAVE_PROPERTY_PREFIX: &str = "leaves ";
/// The prefix of the properties that mark an incomplete history. The room's address follows.
const HISTORY_PROPERTY_PREFIX: &str = "history ";
/// The prefix of the properties with the position up to which a client has a room's presence. The room's address follows.
const PRESENCE_PROPERTY_PREFIX: &str = "room-presence ";
/// The maximum size in bytes of a join request that is kept. The room's own limit is lower.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

impl Resource {
    /// The resource's occupant session in this room.
    pub(super) fn occupant_session(&self, room: &str) -> Option<OccupantSession<'_>> {
        self.room_cursors.as_ref()?.get(room)
    }

    /// Moves the resource's cursor in this room from one position to the next. Returns false if it is not at `after`.
    pub(super) fn advance_room_cursor(&mut self, room: &str, after: &str, to: &str) -> bool {
        self.room_cursors.as_mut().is_some_and(|room_cursors| room_cursors.advance(room, after, to))
    }

    fn set_room_cursor(&mut self, room: &str, last: Option<&str>) {
        if let Some(room_cursors) = &mut self.room_cursors {
            room_cursors.set_last(room, last);
        }
    }

    /// The resource's address in this room. `None` if it has left.
    pub(crate) fn occupant_jid(&self, room: &str) -> Option<&Jid> {
        self.directed.as_ref()?.iter().find(|to| to.bare() == room)
    }

    /// The resource's request to join this room, if that has no response yet.
    pub(super) fn pending_join(&self, room: &str) -> Option<Stanza> {
        Stanza::parse(self.properties.get(&format!("{JOIN_PROPERTY_PREFIX}{room}"))?).ok()
    }

    fn set_pending_join(&mut self, room: &str, request: Option<&Stanza>) {
        let text = request.map(|request| String::from_utf8_lossy(&request.to_bytes()).into_owned());
        self.properties.set(&format!("{JOIN_PROPERTY_PREFIX}{room}"), text.as_deref());
    }

    /// The address that the resource had in this room when it last asked to leave.
    pub(super) fn leaving_address(&self, room: &str) -> Option<Jid> {
        Jid::parse(self.properties.get(&format!("{LEAVE_PROPERTY_PREFIX}{room}"))?).ok()
    }

    fn set_leaving_address(&mut self, room: &str, address: Option<&Jid>) {
        self.properties.set(&format!("{LEAVE_PROPERTY_PREFIX}{room}"), address.map(Jid::as_str));
    }

    /// Records a request to leave. `address` is the resource's address in the room, if it was not leaving already.
    fn begin_leave(&mut self, room: &str, address: Option<&Jid>) {
        self.set_pending_join(room, None);
        if address.is_some_and(|address| !address.is_bare()) {
            self.set_leaving_address(room, address);
        }
    }

    /// True if the resource has entered this room, and lacks the end of the history.
    pub(super) fn awaits_history(&self, room: &str) -> bool {
        self.properties.get(&format!("{HISTORY_PROPERTY_PREFIX}{room}")).is_some()
    }

    pub(super) fn set_awaits_history(&mut self, room: &str, awaits: bool) {
        self.properties.set(&format!("{HISTORY_PROPERTY_PREFIX}{room}"), awaits.then_some(""));
    }

    /// The position up to which the resource has the presence of this room. If its user is lost, the next one asks for
    /// the later changes, however long the takeover lasts.
    pub(super) fn presence_position(&self, room: &str) -> Option<u64> {
        self.properties.get(&format!("{PRESENCE_PROPERTY_PREFIX}{room}"))?.parse().ok()
    }

    pub(super) fn set_presence_position(&mut self, room: &str, position: Option<u64>) {
        let text = position.map(|position| position.to_string());
        self.properties.set(&format!("{PRESENCE_PROPERTY_PREFIX}{room}"), text.as_deref());
    }

    /// Makes this its only address in the room. Returns whether that is a change.
    fn set_occupant_jid(&mut self, room: &str, address: Option<&Jid>) -> bool {
        let known = self.directed.iter().flat_map(|directed| directed.iter());
        if known.filter(|to| to.bare() == room).eq(address) {
            return false;
        }
        let directed = Arc::make_mut(self.directed.get_or_insert_default());
        directed.retain(|to| to.bare() != room);
        directed.extend(address.cloned());
        true
    }

    /// Forgets an address that its room has refused, unless it is the resource's only one there. Returns whether it did.
    fn forget_refused_address(&mut self, refused: &Jid) -> bool {
        let mut known = self.directed.iter().flat_map(|directed| directed.iter());
        known.any(|to| to.bare() == refused.bare() && to != refused) && self.remove_directed(refused)
    }
}

impl User {
    /// True for a room of this server, and for an address in it.
    fn is_room(&self, address: &Jid) -> bool {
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
        let Some(resource) = self.resources.get_mut(index) else { return };
        let room = to.bare();
        let client = resource.jid.clone();
        if stanza.presence_type() == PresenceType::Unavailable {
            if resource.occupant_session(room).is_some() {
                // The caller has removed `to`. An address remains if the client has not named its own.
                let address = resource.occupant_jid(room).unwrap_or(&to).clone();
                resource.begin_leave(room, Some(&address));
                let is_moved = resource.set_occupant_jid(room, None);
                self.sync_room_cursors(now, index, is_moved, effects);
                self.rooms.sync_requests.await_response(&client, room);
            }
        } else if to.is_bare() || stanza.size() > REQUEST_BYTES_MAX {
            // The room refuses it.
        } else if stanza.has_child("x", ns::MUC) {
            self.settle_sent_to_rooms(now, effects);
            self.begin_occupant_session(index, stanza, effects);
        } else if let Some(id) = resource.occupant_session(room).map(|session| session.id) {
            if let Some(join) = resource.pending_join(room).and_then(|request| request.child("x", ns::MUC)) {
                // If the request has to be retried, it shows the client as it is now.
                let mut request = stanza.clone();
                request.push(&join);
                resource.set_pending_join(room, Some(&request));
                resource.send_snapshot(effects);
            }
            OccupantSignal::Session(id).add_to(stanza);
        }
    }

    fn begin_occupant_session(&mut self, index: usize, request: &mut Stanza, effects: &mut Effects) {
        let id = self.next_attachment();
        let Some((resource, to)) = self.resources.get_mut(index).zip(request.to().cloned()) else { return };
        if !resource.room_cursors.get_or_insert_default().begin(to.bare(), id) {
            return;
        }
        if resource.occupant_jid(to.bare()).is_none() {
            resource.set_occupant_jid(to.bare(), Some(&to));
        }
        resource.set_pending_join(to.bare(), Some(request));
        resource.send_snapshot(effects);
        self.rooms.sync_requests.await_response(&resource.jid, to.bare());
        OccupantSignal::Session(id).add_to(request);
    }

    /// Retries the join request of the client at `index` with a new occupant session, since the request or the room's
    /// response was lost.
    pub(super) fn rejoin(&mut self, index: usize, mut request: Stanza, effects: &mut Effects) {
        self.begin_occupant_session(index, &mut request, effects);
        self.relay_or_reject(index, request, effects);
    }

    /// Ends the join request of the client at `index` with the error of a room that cannot be loaded.
    pub(super) fn fail_join(
        &mut self,
        now: Now,
        index: usize,
        room: &str,
        error: &Stanza,
        effects: &mut Effects,
    ) {
        let Some(request) = self.resources.get(index).and_then(|resource| resource.pending_join(room)) else {
            return;
        };
        self.end_occupant_session(now, index, room, effects);
        if let Some(reply) = error.error().and_then(|error| request.error_reply(error)) {
            self.reply(index, &reply.with(&ElementBuilder::new("x", ns::MUC).build()), effects);
        }
    }

    /// The client at `index` becomes unavailable, and so leaves all its rooms. `directed` has its addresses in them.
    pub(crate) fn leave_local_rooms(&mut self, index: usize, directed: Option<&BTreeSet<Jid>>) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let sessions = resource.room_cursors.iter().flat_map(|room_cursors| room_cursors.iter());
        for room in sessions.map(|session| session.room.to_owned()).collect::<Vec<_>>() {
            resource.begin_leave(&room, directed.into_iter().flatten().find(|to| to.bare() == room));
            self.rooms.sync_requests.await_response(&resource.jid, &room);
        }
    }

    /// Notifies a room again that a client has left.
    pub(super) fn resend_leave(client: &FullJid, room: EntityKey, effects: &mut Effects) {
        let leave = bare_presence(PresenceType::Unavailable, client.to_jid()).with_to(room.jid());
        effects.send(room, EntityEvent::Relay(leave));
    }

    /// Forgets the occupant session of the client at `index` in this room.
    pub(super) fn end_occupant_session(&mut self, now: Now, index: usize, room: &str, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if let Some(room_cursors) = &mut resource.room_cursors {
            room_cursors.end(room);
        }
        resource.set_awaits_history(room, false);
        resource.set_presence_position(room, None);
        resource.set_leaving_address(room, None);
        resource.set_pending_join(room, None);
        let is_moved = resource.set_occupant_jid(room, None);
        self.rooms.sync_requests.forget(resource.jid.as_str(), room);
        self.sync_room_cursors(now, index, is_moved, effects);
        self.emit(now, AccountFact::OccupantSessionEnded, effects);
    }

    /// Sends changed room cursors to the client's session. `is_moved`: an address in a room has changed too.
    fn sync_room_cursors(&mut self, now: Now, index: usize, is_moved: bool, effects: &mut Effects) {
        if let Some(resource) = self.resources.get(index) {
            resource.send_snapshot(effects);
        }
        if is_moved {
            self.record_online(now, index, true, effects);
        }
    }

    /// True if this address is in a room in which the client at `index` has an occupant session.
    fn has_occupant_session(&self, index: usize, address: &Jid) -> bool {
        self.resources.get(index).is_some_and(|resource| resource.occupant_session(address.bare()).is_some())
    }

    /// Consumes the stanzas of a room that concern a client's occupant session. The ones that the client is to get pass
    /// through all steps again, without their [`OccupantSignal`].
    pub(crate) fn handle_occupant_signal(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, .. } = received;
        let from = stanza.from().filter(|from| self.is_room(from));
        let Some((from, to)) = from.zip(stanza.to()).filter(|(_, to)| !to.is_bare()) else {
            return FilterStep::Continue;
        };
        let signal = match stanza.kind() {
            StanzaKind::Iq => return FilterStep::Continue,
            StanzaKind::Message => return self.handle_room_message(now, stanza, effects),
            StanzaKind::Presence => OccupantSignal::parse(stanza),
        };
        let Some(signal) = signal else {
            if self.is_occupant_for_earlier_client(stanza, from) {
                return FilterStep::CONSUMED;
            }
            return self.handle_room_presence(now, stanza, from.bare(), effects);
        };
        match self.addressed_resource(stanza).filter(|index| self.has_occupant_session(*index, from)) {
            Some(index) => self.handle_self_presence(now, index, stanza, signal, effects),
            // It is about an earlier client with this address.
            None if stanza.presence_type() == PresenceType::Unavailable && !is_nick_change(stanza) => {
                self.rooms.sync_requests.forget(to.as_str(), from.bare());
                self.pass_to_client(now, stanza, effects);
            }
            None => {}
        }
        FilterStep::CONSUMED
    }

    /// True if this is an occupant's presence for a resource that has not joined the room. It was sent to an earlier session
    /// with the same full JID. A client whose join is still in flight would add the occupant to its list.
    fn is_occupant_for_earlier_client(&self, presence: &Stanza, from: &Jid) -> bool {
        let room = from.bare();
        let is_outside = |resource: &Resource| {
            resource.occupant_session(room).is_none() && resource.occupant_jid(room).is_none()
        };
        presence.presence_type() == PresenceType::Available
            && !from.is_bare()
            && self
                .addressed_resource(presence)
                .and_then(|index| self.resources.get(index))
                .is_some_and(is_outside)
    }

    /// Handles a room's probe, and an error that names no occupant session.
    fn handle_room_presence(
        &mut self,
        now: Now,
        stanza: &Stanza,
        room: &str,
        effects: &mut Effects,
    ) -> FilterStep {
        if !matches!(stanza.presence_type(), PresenceType::Probe | PresenceType::Error) {
            return FilterStep::Continue;
        }
        let index = self.addressed_resource(stanza);
        let resource = index.and_then(|index| self.resources.get(index));
        let Some((index, resource)) =
            index.zip(resource.filter(|resource| resource.occupant_session(room).is_some()))
        else {
            if stanza.presence_type() == PresenceType::Probe {
                self.flush_to_room(now, stanza, effects);
            }
            // The error is about an earlier stream with this resource. Its client would take it for the refusal of a
            // join request that it has just sent.
            return FilterStep::consumed_if(is_temporary_error(stanza));
        };
        let is_leaving = resource.occupant_jid(room).is_none();
        let has_begun = resource.occupant_session(room).is_some_and(|session| session.last.is_some());
        let is_refused_join = stanza.has_child("x", ns::MUC) && !is_temporary_error(stanza);
        match stanza.presence_type() {
            PresenceType::Probe if !is_leaving => {
                let mut response = bare_presence(PresenceType::Available, resource.jid.to_jid());
                response.set_to(stanza.from().cloned());
                response.set_id(stanza.id());
                self.route(response, effects);
                FilterStep::CONSUMED
            }
            // Earlier presence had no nickname, or was too large. Messages continue until the room has the leave.
            PresenceType::Error if is_leaving && has_begun && is_refused_join => FilterStep::Continue,
            PresenceType::Error if is_leaving || resource.pending_join(room).is_some() => {
                let is_retried = self.rooms.sync_requests.record_error(&resource.jid, room, stanza);
                if is_retried {
                    self.rooms.sync_requests.retry_soon(&resource.jid, room);
                } else if is_leaving || !has_begun {
                    self.end_occupant_session(now, index, room, effects);
                }
                FilterStep::consumed_if(is_retried)
            }
            _ => {
                // One of several attempts to join was refused, and another one has succeeded.
                let is_earlier_join = stanza.has_child("x", ns::MUC);
                // The room repeats its probe.
                let is_probe_response = stanza.id().is_some_and(|id| id.starts_with(PROBE_ID_PREFIX));
                FilterStep::consumed_if(is_temporary_error(stanza) && (is_earlier_join || is_probe_response))
            }
        }
    }

    /// A reloaded room probes a client that is gone. The response can end the room, so the account's messages to the room
    /// have to arrive first.
    fn flush_to_room(&mut self, now: Now, probe: &Stanza, effects: &mut Effects) {
        let Some(room) = probe.from().map(|from| EntityKey::Room(from.to_bare())) else { return };
        if self.delivery.last_unconfirmed(&room).is_some() {
            self.delivery.retry(now, Some(&room), effects);
        }
        self.emit(now, AccountFact::SurvivorsKnown, effects);
    }

    /// Handles the room's presence about the client at `index` itself.
    fn handle_self_presence(
        &mut self,
        now: Now,
        index: usize,
        stanza: &Stanza,
        signal: OccupantSignal<'_>,
        effects: &mut Effects,
    ) {
        let Some((resource, from)) = self.resources.get_mut(index).zip(stanza.from()) else { return };
        let room = from.bare();
        let is_leaving = resource.occupant_jid(room).is_none();
        let pending_join = resource.pending_join(room);
        let is_joining = pending_join.is_some();
        let Some(session_id) = resource.occupant_session(room) else { return };
        let current = session_id.id;
        let has_begun = session_id.last.is_some();
        let is_gone = stanza.presence_type() == PresenceType::Unavailable;
        let is_created = || status::codes(stanza).contains(&status::CREATED);
        let mut is_moved = false;
        match signal {
            // The request of a previous owner was replayed. The client gets only the later response, and so the history
            // once. A new room has no history, and only its first response says that it is new.
            OccupantSignal::Welcome { session_id: id, .. }
                if epoch_of(id) < epoch_of(current)
                    && pending_join.is_some_and(|request| request.id() == stanza.id())
                    && !is_created() =>
            {
                return;
            }
            OccupantSignal::Welcome {
                session_id: id,
                position,
                has_history,
                continues,
                presence_position,
            } => {
                resource.set_presence_position(room, presence_position);
                // If the client is behind, the subject shows the gap, and the missed messages come as its history.
                if !(continues && has_begun) {
                    resource.set_room_cursor(room, Some(position));
                }
                resource.set_awaits_history(room, has_history);
                if id == current && !is_leaving {
                    if is_created() {
                        resource.in_flight.on_room_created(from.to_bare());
                    }
                    resource.set_pending_join(room, None);
                    is_moved = resource.set_occupant_jid(room, Some(from));
                    self.rooms.sync_requests.forget(resource.jid.as_str(), room);
                    if has_history {
                        self.rooms.sync_requests.await_response(&resource.jid, room);
                    }
                }
            }
            OccupantSignal::Rejection { session_id: id, retained } if id == current && is_joining => {
                let (true, Some(retained)) = (has_begun, retained) else {
                    let client = resource.jid.clone();
                    self.end_occupant_session(now, index, room, effects);
                    if retained.is_some() {
                        // The room has missed the end of an earlier occupant session.
                        self.rooms.sync_requests.await_response(&client, room);
                    }
                    return self.pass_rejection(now, index, stanza, effects);
                };
                resource.room_cursors.get_or_insert_default().begin(room, retained);
                resource.set_pending_join(room, None);
                self.pass_rejection(now, index, stanza, effects);
                return self.sync_room_cursors(now, index, false, effects);
            }
            // An occupant's presence was refused, such as a change of its nickname.
            OccupantSignal::Rejection { session_id: id, .. } if id == current && !is_leaving => {
                return self.pass_rejection(now, index, stanza, effects);
            }
            // Earlier presence was refused. The occupant session and its messages continue until the room has the leave.
            OccupantSignal::Rejection { retained: Some(_), .. } if is_leaving && has_begun => {
                return self.reply(index, &without_signals(stanza), effects);
            }
            // The client has missed the start of its occupant session, and joins again.
            OccupantSignal::Session(id) if !has_begun && id == current && is_joining => return,
            OccupantSignal::Session(id) if is_gone && !is_nick_change(stanza) => {
                if id == current || is_leaving {
                    self.pass_to_client(now, stanza, effects);
                    return self.end_occupant_session(now, index, room, effects);
                }
                // The occupant session before the one that the client has requested is over.
                if is_joining {
                    resource.set_room_cursor(room, None);
                }
            }
            OccupantSignal::Session(id) if id == current && !is_gone && !is_leaving => {
                is_moved = resource.set_occupant_jid(room, Some(from));
                if !is_moved {
                    return self.pass_to_client(now, stanza, effects);
                }
            }
            _ => return self.pass_to_client(now, stanza, effects),
        }
        // The session must not take the client for an occupant before it has this presence.
        self.pass_to_client(now, stanza, effects);
        self.sync_room_cursors(now, index, is_moved, effects);
        if is_moved && !is_joining {
            self.emit(now, AccountFact::OccupantRenamed, effects);
        }
    }

    /// Passes on the room's refusal of the current request of the client at `index`. It is final, and is never retried.
    /// A script's refusal can look like a [temporary error](is_temporary_error), which
    /// [`Self::handle_room_presence`] would drop.
    fn pass_rejection(&mut self, now: Now, index: usize, rejection: &Stanza, effects: &mut Effects) {
        if let Some((resource, refused)) = self.resources.get_mut(index).zip(rejection.from())
            && resource.forget_refused_address(refused)
        {
            self.sync_room_cursors(now, index, true, effects);
        }
        if is_temporary_error(rejection) {
            self.reply(index, &without_signals(rejection), effects);
        } else {
            self.pass_to_client(now, rejection, effects);
        }
    }

    /// Handles a room's stanza like any other.
    pub(super) fn pass_to_client(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        self.receive(now, without_signals(stanza), false, effects);
    }
}

/// The presence with these status codes that tells a client, in a room's name, that it no longer has this address there.
pub(crate) fn self_unavailable(address: Jid, client: &FullJid, codes: &[u16]) -> Stanza {
    let x = status::with_codes(status::absent(), codes).build();
    bare_presence(PresenceType::Unavailable, address).with_to(client).with(&x)
}

/// True for the `unavailable` of a nickname that an occupant changes (XEP-0045 7.6).
fn is_nick_change(presence: &Stanza) -> bool {
    stentor_entity_core::stanza::xep_0045_status::codes(presence).contains(&303)
}

/// True for the error with which the server refuses a stanza while a queue is full, or a room moves.
pub(super) fn is_overload_error(error: &Stanza) -> bool {
    error.error().is_some_and(|error| error.condition == StanzaCondition::ResourceConstraint)
}

/// True for an [overload error](is_overload_error), and for the error of a room that could not be loaded.
pub(super) fn is_temporary_error(error: &Stanza) -> bool {
    let is_load_failure = error.error().is_some_and(|error| {
        error.condition == StanzaCondition::InternalServerError && error.kind == StanzaErrorType::Wait
    });
    is_load_failure || is_overload_error(error)
}
