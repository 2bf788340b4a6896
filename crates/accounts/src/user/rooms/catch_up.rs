//! Gives a client the messages of a room once, and in the order of the room's log. Each message names the one before
//! it. If that is not the last one that the client got, the message is dropped, and the account asks the room for
//! everything after the client's position. The room responds page by page, as fast as the client reads.

use super::self_unavailable;
use super::sync_requests::RoomSyncRequests;
use crate::user::contacts::bare_presence;
use crate::user::received::FilterStep;
use crate::user::sessions::Resource;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use stentor_engine::{Effects, EntityEvent, EntityKey, Now};
use stentor_entity_core::protocol::occupant_session::{OccupantSignal, without_signals};
use stentor_entity_core::stanza::notification_filter::is_room_history;
use stentor_entity_core::stanza::xep_0045_status::SELF_PRESENCE;
use stentor_xmpp::{BareJid, FullJid, Jid, MessageType, PresenceType, Stanza, ns};

/// The id of sync requests to rooms, by which their errors are recognised.
const SYNC_REQUEST_ID: &str = "stay-question";
/// Milliseconds of a tick, in which [`RoomSyncRequests`] counts.
const TICK_INTERVAL: u64 = 1_000;
/// Ticks over which the sync requests of all accounts are spread after the loss of a member.
const JITTER_TICKS: usize = 4;

impl User {
    /// The client at `index` has attached to this user, which replaces a lost one. Asks its rooms what it has missed.
    pub(crate) fn request_missed(&mut self, index: usize) {
        if let Some(resource) = self.resources.get(index) {
            schedule_checks(&mut self.rooms.sync_requests, resource, 0, true);
        }
    }

    /// A member was lost, and may have taken stanzas of rooms with it. `was_previous_owner`: it had this account
    /// before.
    pub(crate) fn recheck_occupant_sessions(&mut self, was_previous_owner: bool) {
        let ticks = 2 + self.jid.as_str().bytes().map(usize::from).sum::<usize>() % JITTER_TICKS;
        for resource in &self.resources {
            schedule_checks(&mut self.rooms.sync_requests, resource, ticks as u8, was_previous_owner);
        }
    }

    /// Called after each event. Sends the sync requests that are due.
    pub(super) fn send_due_sync_requests(&mut self, effects: &mut Effects) {
        if self.rooms.sync_requests.is_empty() || self.reattach.is_some() {
            return;
        }
        let resources = &self.resources;
        let limits = &self.hosts.limits;
        let is_takeover = self.handover_at.is_none();
        self.rooms.sync_requests.send_due(|request| {
            let Ok(room) = BareJid::parse(&request.room) else { return true };
            let resource = resources.iter().find(|resource| resource.jid == request.client);
            let session_id = resource.and_then(|resource| resource.occupant_session(&request.room));
            let mut after = None;
            match resource.filter(|resource| resource.occupant_jid(&request.room).is_some()) {
                None => Self::resend_leave(&request.client, EntityKey::Room(room.clone()), effects),
                Some(resource) if resource.pending_join(&request.room).is_some() => {}
                // A stream that waits to be resumed takes messages too, so that they can wake its client.
                Some(resource)
                    if resource.has_capacity(limits)
                        || resource.session.is_none() && !resource.is_behind(limits) =>
                {
                    after = session_id.and_then(|session_id| session_id.last);
                }
                Some(_) => return false,
            }
            let mut query = Stanza::message(MessageType::Normal).with_from(&request.client).with_to(&room);
            query.set_id(Some(SYNC_REQUEST_ID));
            let session_id = session_id.map_or(0, |session_id| session_id.id);
            let wants_changes = request.wants_changes;
            let presence_position = resource.and_then(|resource| resource.presence_position(&request.room));
            let changes_since = if wants_changes && is_takeover { presence_position } else { None };
            let wants_history = resource.is_some_and(|resource| resource.awaits_history(&request.room));
            OccupantSignal::CatchUp { session_id, after, wants_changes, changes_since, wants_history }
                .add_to(&mut query);
            effects.send(EntityKey::Room(room), EntityEvent::Relay(query));
            true
        });
        if self.rooms.sync_requests.awaits_tick() {
            UserTimer::RoomCatchUp.ensure(TICK_INTERVAL, effects);
        }
    }

    /// Handles a message from a room, or from an address in it.
    pub(super) fn handle_room_message(
        &mut self,
        now: Now,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> FilterStep {
        let room = stanza.from().map_or("", Jid::bare);
        let signal = OccupantSignal::parse(stanza);
        if stanza.is_error() && stanza.id() == Some(SYNC_REQUEST_ID) {
            self.on_sync_error(now, stanza, room, effects);
            return FilterStep::CONSUMED;
        }
        let index = self.addressed_resource(stanza);
        let resource = index.and_then(|index| self.resources.get_mut(index));
        let Some((index, resource)) = index.zip(resource) else {
            return self.handle_without_session(now, stanza, room, effects);
        };
        if let Some(OccupantSignal::Message { after, id }) = signal
            && resource.advance_room_cursor(room, after, id.unwrap_or(after))
        {
            // `awaits_history` allocates, so it is not called for a live message.
            let is_caught_up = id.is_some() && is_room_history(stanza) && !resource.awaits_history(room);
            self.receive_unwrapped(now, without_signals(stanza), effects);
            if is_caught_up {
                self.report_as_live(now, stanza, effects);
            }
            return FilterStep::CONSUMED;
        }
        if let Some(OccupantSignal::HistoryEnd { after, id }) = signal
            && resource.awaits_history(room)
            && resource.advance_room_cursor(room, after, id.unwrap_or(after))
        {
            self.finish_history(now, index, stanza, id.is_some(), effects);
            return FilterStep::CONSUMED;
        }
        let Some(session_id) = resource.occupant_session(room) else {
            return self.handle_without_session(now, stanza, room, effects);
        };
        match signal {
            // The client has missed the start of its occupant session. It gets the subject when it has rejoined.
            None => {
                let is_groupchat = stanza.message_type() == MessageType::Groupchat;
                return FilterStep::consumed_if(session_id.last.is_none() && is_groupchat);
            }
            Some(OccupantSignal::LastPosition(last)) if last.is_some() && last == session_id.last => {}
            Some(
                OccupantSignal::Message { .. }
                | OccupantSignal::HistoryEnd { .. }
                | OccupantSignal::LastPosition(_),
            ) => self.rooms.sync_requests.on_gap(&resource.jid, room),
            Some(OccupantSignal::Page { session_id: signal_id, after, id, has_more })
                if signal_id == session_id.id =>
            {
                let is_whole = resource.advance_room_cursor(room, after, id);
                let is_in = resource.occupant_jid(room).is_some() && resource.pending_join(room).is_none();
                if is_in {
                    let has_all = is_whole && !has_more && !resource.awaits_history(room);
                    self.rooms.sync_requests.on_response(&resource.jid, room, has_all);
                }
            }
            // After a takeover, the position stays until the room has repeated the changes since then.
            Some(OccupantSignal::PresencePosition(position))
                if !self.rooms.sync_requests.awaits_changes(&resource.jid) =>
            {
                resource.set_presence_position(room, Some(position));
                resource.send_snapshot(effects);
            }
            Some(OccupantSignal::NotJoined(signal_id)) if signal_id == session_id.id => {
                self.on_not_joined(now, index, stanza, room, effects)
            }
            Some(_) => {}
        }
        FilterStep::CONSUMED
    }

    /// Handles the error for a sync request. If the request is given up, the room's next message shows a gap.
    fn on_sync_error(&mut self, now: Now, error: &Stanza, room: &str, effects: &mut Effects) {
        let Some(client) = error.to().and_then(Jid::to_full) else { return };
        if self.rooms.sync_requests.record_error(&client, room, error) {
            return;
        }
        self.rooms.sync_requests.forget(client.as_str(), room);
        if let Some(index) = self.addressed_resource(error) {
            self.fail_join(now, index, room, error, effects);
        }
    }

    /// Passes the subject that ends the history to the client at `index`. With `is_join_response`, no page follows.
    fn finish_history(
        &mut self,
        now: Now,
        index: usize,
        subject: &Stanza,
        is_join_response: bool,
        effects: &mut Effects,
    ) {
        let room = subject.from().map_or("", Jid::bare);
        self.pass_to_client(now, subject, effects);
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.set_awaits_history(room, false);
        resource.send_snapshot(effects);
        let is_in = resource.occupant_jid(room).is_some() && resource.pending_join(room).is_none();
        if is_join_response && is_in {
            self.rooms.sync_requests.on_joined(&resource.jid, room);
        }
    }

    /// A room's history wakes nobody. But a message that arrives by catching up is new, although the room marks it so.
    fn report_as_live(&mut self, now: Now, message: &Stanza, effects: &mut Effects) {
        let mut live = without_signals(message);
        live.remove(|child| child.is("delay", ns::DELAY));
        self.report_transient(now, &live, effects);
    }

    /// Handles a room's message for a client that has no occupant session in the room, or does not exist.
    fn handle_without_session(
        &mut self,
        now: Now,
        stanza: &Stanza,
        room: &str,
        effects: &mut Effects,
    ) -> FilterStep {
        let resource = self.addressed_resource(stanza).and_then(|index| self.resources.get(index));
        let Some((signal, client)) = OccupantSignal::parse(stanza).zip(stanza.to().and_then(Jid::to_full))
        else {
            return FilterStep::Continue;
        };
        match (signal, resource.map(|resource| resource.occupant_jid(room).is_some())) {
            // The error removes the client from the room.
            (OccupantSignal::Message { .. }, None) => {
                self.emit(now, AccountFact::Undeliverable { message: stanza, room }, effects);
                self.pass_to_client(now, stanza, effects);
            }
            // The client joined before a restart, with a version of the server that had no occupant sessions.
            (OccupantSignal::Message { .. }, Some(true)) => self.pass_to_client(now, stanza, effects),
            (OccupantSignal::Message { .. } | OccupantSignal::LastPosition(Some(_)), None | Some(false)) => {
                self.rooms.sync_requests.on_gap(&client, room);
            }
            (OccupantSignal::NotJoined(_), _) => self.rooms.sync_requests.forget(client.as_str(), room),
            _ => {}
        }
        FilterStep::CONSUMED
    }

    /// Handles a room's response that it does not know the occupant session of the client at `index`. The response has
    /// the elements for a presence that says so.
    fn on_not_joined(
        &mut self,
        now: Now,
        index: usize,
        response: &Stanza,
        room: &str,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get(index) else { return };
        if let Some(request) = resource.pending_join(room) {
            return self.rejoin(index, request, effects);
        }
        // Without the elements, this responds to a request from the time when the client was joining.
        let is_removal = response.has_child("x", ns::MUC_USER);
        let has_begun = resource.occupant_session(room).is_some_and(|session| session.last.is_some());
        match resource.occupant_jid(room) {
            Some(address) if is_removal => {
                let removal = removal_presence(address, &resource.jid, response);
                self.pass_to_client(now, &removal, effects);
            }
            Some(_) if has_begun => return,
            // The room's response to the leave was lost. Without one, a client keeps its list of occupants.
            None if has_begun => {
                if let Some(address) = resource.leaving_address(room) {
                    let response = self_unavailable(address, &resource.jid, &[SELF_PRESENCE]);
                    self.pass_to_client(now, &response, effects);
                }
            }
            _ => {}
        }
        self.end_occupant_session(now, index, room, effects);
    }
}

fn schedule_checks(requests: &mut RoomSyncRequests, resource: &Resource, ticks: u8, wants_changes: bool) {
    for cursor in resource.room_cursors.iter().flat_map(|room_cursors| room_cursors.iter()) {
        requests.schedule_check(&resource.jid, cursor.room, ticks, wants_changes);
    }
}

/// The presence that notifies a client that it is not in a room, with the elements of the room's response.
fn removal_presence(address: &Jid, client: &FullJid, response: &Stanza) -> Stanza {
    let mut removal_presence =
        bare_presence(PresenceType::Unavailable, address.clone()).with_to(client.to_jid());
    for child in response.children() {
        removal_presence.push(&response.element(child));
    }
    removal_presence
}
