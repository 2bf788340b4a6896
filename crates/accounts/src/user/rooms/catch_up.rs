//! Gives a client the messages of a room once, and in the order of the room's log. Each message names the one before
//! it. If that is not the last one that the client got, the message is dropped, and the account asks the room for
//! everything after the client's position. The room responds page by page, as fast as the client reads.

use super::occupant_state::{OccupantInput, OccupantQuery};
use super::sync_requests::RoomSyncRequests;
use crate::user::contacts::bare_presence;
use crate::user::received::FilterStep;
use crate::user::sessions::Resource;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use std::collections::BTreeSet;
use stentor_engine::limits::TAKEOVER_ATTACH_TIMEOUT;
use stentor_engine::{Effects, EntityEvent, EntityKey, Now};
use stentor_entity_core::protocol::occupant_session::{OccupantSignal, without_signals};
use stentor_entity_core::stanza::notification_filter::is_room_history;
use stentor_xmpp::{BareJid, FullJid, Jid, MessageType, PresenceType, Stanza, ns};

/// The id of sync requests to rooms, by which their errors are recognised.
const SYNC_REQUEST_ID: &str = "stay-question";
/// Milliseconds of a tick, in which [`RoomSyncRequests`] counts.
const TICK_INTERVAL: u64 = 1_000;
/// Ticks over which the sync requests of all accounts are spread after the loss of a member.
const JITTER_TICKS: usize = 4;
/// Ticks for which a client stays in its rooms if a takeover has missed the member that may have its session.
const LATE_SESSION_TICKS: u8 = (TAKEOVER_ATTACH_TIMEOUT / TICK_INTERVAL) as u8 + 1;

impl Resource {
    /// Moves the resource's cursor in this room from one position to the next. Returns false if it is not at `after`.
    fn advance_room_cursor(&mut self, room: &str, after: &str, to: &str) -> bool {
        self.room_cursors.as_mut().is_some_and(|room_cursors| room_cursors.advance(room, after, to))
    }

    /// True if the resource was admitted to this room, and lacks the end of the history.
    fn awaits_history(&self, room: &str) -> bool {
        let progress = self.occupant_records.get(room).and_then(|record| record.state.progress());
        progress.is_some_and(|progress| progress.awaits_history)
    }
}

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

    /// A client has not attached after a takeover, and its leave is about to be sent to these addresses. It is retried for
    /// rooms of this server, whose presence may still be in flight when the client logs in again. If its session may only
    /// be late, these rooms are removed from `directed`, and get the leave when that session would have timed out.
    pub(crate) fn schedule_leaves_of_lost(&mut self, client: &FullJid, directed: &mut BTreeSet<Jid>) {
        if !self.hosts.is_clustered {
            return;
        }
        directed.retain(|to| {
            if !self.is_room(to) {
                return true;
            }
            let requests = &mut self.rooms.sync_requests;
            requests.expect_outdated_presence(client, to.bare());
            if self.online.may_attach_late {
                requests.postpone_leave(client, to.bare(), LATE_SESSION_TICKS);
            }
            !requests.is_leave_postponed(client.as_str(), to.bare())
        });
    }

    /// True if a room still waits for the leave of a client whose session may only be late.
    pub(crate) fn has_postponed_leaves(&self) -> bool {
        self.rooms.sync_requests.has_postponed_leaves()
    }

    /// True if a room's stanza is for a client whose session may only be late. An error would remove it from the room.
    pub(super) fn is_for_late_session(&self, stanza: &Stanza, room: &str) -> bool {
        self.addressed_resource(stanza).is_none()
            && stanza.to().is_some_and(|to| self.rooms.sync_requests.is_leave_postponed(to.as_str(), room))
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
            let session = resource.and_then(|resource| resource.occupant_session(&request.room));
            let record = resource.and_then(|resource| resource.occupant_records.get(&request.room));
            let query = match record {
                Some(record) => record.state.due_query(),
                // The client joined before a restart, with a version of the server that had no occupant sessions.
                None if resource.is_some_and(|resource| resource.occupant_jid(&request.room).is_some()) => {
                    OccupantQuery::MissedMessages
                }
                None => OccupantQuery::LeaveStatus,
            };
            // A stream that waits to be resumed takes messages too, so that they can wake its client.
            let takes_messages = |resource: &Resource| {
                resource.has_capacity(limits) || resource.session.is_none() && !resource.is_behind(limits)
            };
            let mut after = None;
            match query {
                OccupantQuery::JoinStatus => {}
                OccupantQuery::LeaveStatus => resend_leave(&request.client, &room, effects),
                OccupantQuery::MissedMessages if resource.is_some_and(takes_messages) => {
                    after = session.and_then(|session| session.last);
                }
                OccupantQuery::MissedMessages => return false,
            }
            let mut query = Stanza::message(MessageType::Normal).with_from(&request.client).with_to(&room);
            query.set_id(Some(SYNC_REQUEST_ID));
            let session_id = session.map_or(0, |session| session.id);
            let progress = record.and_then(|record| record.state.progress()).unwrap_or_default();
            let wants_changes = request.wants_changes;
            let changes_since = if wants_changes && is_takeover { progress.presence_position } else { None };
            let wants_history = progress.awaits_history;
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
            let is_caught_up = id.is_some() && is_room_history(stanza) && !resource.awaits_history(room);
            self.receive_unwrapped(now, without_signals(stanza), effects);
            if is_caught_up {
                self.report_as_live(now, stanza, effects);
            }
            return FilterStep::CONSUMED;
        }
        let Some(session) = resource.occupant_session(room) else {
            return self.handle_without_session(now, stanza, room, effects);
        };
        let current = session.id;
        let requests = &mut self.rooms.sync_requests;
        let input = match signal {
            None if stanza.message_type() == MessageType::Groupchat => OccupantInput::UnorderedMessage,
            None => return FilterStep::Continue,
            Some(OccupantSignal::LastPosition(last)) if last.is_some() && last == session.last => {
                return FilterStep::CONSUMED;
            }
            Some(OccupantSignal::HistoryEnd { after, id }) if resource.awaits_history(room) => {
                if !resource.advance_room_cursor(room, after, id.unwrap_or(after)) {
                    requests.on_gap(&resource.jid, room);
                    return FilterStep::CONSUMED;
                }
                OccupantInput::HistoryEnd { subject: stanza, is_join_response: id.is_some() }
            }
            Some(
                OccupantSignal::Message { .. }
                | OccupantSignal::HistoryEnd { .. }
                | OccupantSignal::LastPosition(_),
            ) => {
                requests.on_gap(&resource.jid, room);
                return FilterStep::CONSUMED;
            }
            Some(OccupantSignal::Page { session_id, after, id, has_more }) if session_id == current => {
                let is_whole = resource.advance_room_cursor(room, after, id);
                OccupantInput::Page { is_last: is_whole && !has_more }
            }
            // After a takeover, the position stays until the room has repeated the changes since then.
            Some(OccupantSignal::PresencePosition(position)) if !requests.awaits_changes(&resource.jid) => {
                OccupantInput::PresencePosition(position)
            }
            Some(OccupantSignal::NotJoined(session_id)) if session_id == current => {
                OccupantInput::NotJoined(stanza)
            }
            Some(_) => return FilterStep::CONSUMED,
        };
        self.apply_occupant_input(now, index, room, input, effects)
    }

    /// Handles the error for a sync request.
    fn on_sync_error(&mut self, now: Now, error: &Stanza, room: &str, effects: &mut Effects) {
        let Some(client) = error.to().and_then(Jid::to_full) else { return };
        if self.rooms.sync_requests.allows_retry(&client, room, error) {
            return self.rooms.sync_requests.count_error(&client, room, error);
        }
        self.rooms.sync_requests.forget(client.as_str(), room);
        if let Some(index) = self.addressed_resource(error) {
            self.apply_occupant_input(now, index, room, OccupantInput::SyncFailure(error), effects);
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
        let is_late = self.is_for_late_session(stanza, room);
        let resource = self.addressed_resource(stanza).and_then(|index| self.resources.get(index));
        let Some((signal, client)) = OccupantSignal::parse(stanza).zip(stanza.to().and_then(Jid::to_full))
        else {
            return FilterStep::consumed_if(is_late && stanza.message_type() == MessageType::Groupchat);
        };
        match (signal, resource.map(|resource| resource.occupant_jid(room).is_some())) {
            (OccupantSignal::Message { .. }, None) => {
                self.emit(now, AccountFact::Undeliverable { message: stanza, room }, effects);
                if !is_late {
                    // The error removes the client from the room.
                    self.pass_to_client(now, stanza, effects);
                }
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
}

fn schedule_checks(requests: &mut RoomSyncRequests, resource: &Resource, ticks: u8, wants_changes: bool) {
    for room in resource.occupant_records.rooms() {
        requests.schedule_check(&resource.jid, room, ticks, wants_changes);
    }
}

/// Notifies a room again that a client has left.
fn resend_leave(client: &FullJid, room: &BareJid, effects: &mut Effects) {
    let leave = bare_presence(PresenceType::Unavailable, client.to_jid()).with_to(room);
    effects.send(EntityKey::Room(room.clone()), EntityEvent::Relay(leave));
}
