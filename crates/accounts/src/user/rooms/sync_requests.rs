//! The timers of an account's sync requests to rooms. A request is retried until it has a response. Its content follows from
//! the [client's state](super::occupant_state). The timers belong to the account, since that of a leave outlasts its client.

use super::room_stanzas::{is_overload_error, is_temporary_error};
use stentor_entity_core::state::lazy_box::{ConstEmpty, LazyBox};
use stentor_xmpp::{FullJid, Stanza};

/// Ticks for which the response to a join, a leave or a sync request is awaited at first. Doubles with each retry.
const RETRY_TICKS_INITIAL: u8 = 3;
const RETRY_TICKS_MAX: u8 = 12;
/// Errors of a room that cannot be loaded after which a request is given up. The retries take about half a minute.
const LOAD_FAILURES_MAX: u8 = 5;
/// The maximum number of sync requests of one account. Beyond it, a client finds its gap at the room's next message.
const REQUESTS_MAX: usize = 10_000;

/// A request about the occupant session of one client in one room.
#[derive(Debug)]
pub(super) struct RoomSyncRequest {
    pub client: FullJid,
    pub room: Box<str>,
    /// The client may have missed presence too.
    pub wants_changes: bool,
    /// An out-of-order message has arrived since the request was sent. It may have overtaken the response.
    is_outdated: bool,
    /// The room has not got the leave of this missing client yet, because its session may still attach.
    is_leave_postponed: bool,
    /// Ticks until it is sent. At zero, it is sent as soon as the client has capacity for the response.
    ticks: u8,
    retry_ticks: u8,
    load_failures: u8,
}

#[derive(Debug, Default)]
struct RoomSyncState {
    requests: Vec<RoomSyncRequest>,
}

impl ConstEmpty for RoomSyncState {
    const EMPTY: &'static Self = &Self { requests: Vec::new() };
}

#[derive(Debug, Default)]
pub(super) struct RoomSyncRequests(LazyBox<RoomSyncState>);

impl RoomSyncRequests {
    /// True if no request is pending.
    pub(super) fn is_empty(&self) -> bool {
        self.0.requests.is_empty()
    }

    fn find(&self, client: &str, room: &str) -> Option<usize> {
        self.0.requests.iter().position(|request| *request.room == *room && request.client.as_str() == client)
    }

    fn get(&self, client: &str, room: &str) -> Option<&RoomSyncRequest> {
        self.0.requests.get(self.find(client, room)?)
    }

    /// The pending request for this client and room. A new one is sent after `ticks`.
    fn get_or_insert(&mut self, client: &FullJid, room: &str, ticks: u8) -> Option<&mut RoomSyncRequest> {
        let index = self.find(client.as_str(), room).unwrap_or(self.0.requests.len());
        if index == self.0.requests.len() && index < REQUESTS_MAX {
            let client = client.clone();
            let room = room.into();
            let retry_ticks = RETRY_TICKS_INITIAL;
            self.0.requests.push(RoomSyncRequest {
                client,
                room,
                wants_changes: false,
                is_outdated: false,
                is_leave_postponed: false,
                ticks,
                retry_ticks,
                load_failures: 0,
            });
        }
        self.0.requests.get_mut(index)
    }

    /// The client has asked to join or to leave. A sync request follows if the room's response is not received.
    pub(super) fn await_response(&mut self, client: &FullJid, room: &str) {
        if let Some(request) = self.get_or_insert(client, room, RETRY_TICKS_INITIAL) {
            request.ticks = RETRY_TICKS_INITIAL;
            request.retry_ticks = RETRY_TICKS_INITIAL;
        }
    }

    /// A join, a leave or a sync request was refused, so it is retried at the next tick.
    pub(super) fn retry_soon(&mut self, client: &FullJid, room: &str) {
        if let Some(request) = self.get_or_insert(client, room, 1) {
            request.ticks = request.ticks.min(1);
        }
    }

    /// True if a join, a leave or a sync request is to be retried after this error.
    pub(super) fn allows_retry(&self, client: &FullJid, room: &str, error: &Stanza) -> bool {
        let has_attempts = match self.get(client.as_str(), room) {
            Some(request) => request.load_failures < LOAD_FAILURES_MAX,
            None => self.0.requests.len() < REQUESTS_MAX,
        };
        is_overload_error(error) || is_temporary_error(error) && has_attempts
    }

    /// Counts an error that allows a retry. Only those of a room that cannot be loaded are limited.
    pub(super) fn count_error(&mut self, client: &FullJid, room: &str, error: &Stanza) {
        if !is_overload_error(error)
            && let Some(request) = self.get_or_insert(client, room, RETRY_TICKS_INITIAL)
        {
            request.load_failures += 1;
        }
    }

    /// The client may get presence that was meant for an earlier occupant session, and lack the changes that followed it.
    /// So the next session asks for the recent changes, unless the room confirms the end of the earlier one first.
    pub(super) fn expect_outdated_presence(&mut self, client: &FullJid, room: &str) {
        if let Some(request) = self.get_or_insert(client, room, RETRY_TICKS_INITIAL) {
            request.wants_changes = true;
        }
    }

    /// Sends the leave of a missing client only after `ticks`, and only if it is still missing then.
    pub(super) fn postpone_leave(&mut self, client: &FullJid, room: &str, ticks: u8) {
        if let Some(request) = self.get_or_insert(client, room, ticks) {
            request.ticks = ticks;
            request.is_leave_postponed = true;
        }
    }

    /// True if this room has not got the leave of this missing client yet.
    pub(super) fn is_leave_postponed(&self, client: &str, room: &str) -> bool {
        self.get(client, room).is_some_and(|request| request.is_leave_postponed)
    }

    /// True if any leave is postponed.
    pub(super) fn has_postponed_leaves(&self) -> bool {
        self.0.requests.iter().any(|request| request.is_leave_postponed)
    }

    /// The room has admitted the client. A sync request follows if the history is not received, or if the client needs
    /// the recent changes of presence.
    pub(super) fn on_admitted(&mut self, client: &FullJid, room: &str, awaits_history: bool) {
        let wants_changes = self.get(client.as_str(), room).is_some_and(|request| request.wants_changes);
        self.forget(client.as_str(), room);
        if wants_changes {
            self.schedule_check(client, room, 1, true);
        } else if awaits_history {
            self.await_response(client, room);
        }
    }

    /// The client has got the whole response to its join request. Nothing is requested, unless it has missed more.
    pub(super) fn on_joined(&mut self, client: &FullJid, room: &str) {
        let request = self.get(client.as_str(), room);
        if request.is_some_and(|request| !request.is_outdated) {
            self.forget(client.as_str(), room);
        }
    }

    /// True if a room still has to send this client the presence that it may have missed.
    pub(super) fn awaits_changes(&self, client: &FullJid) -> bool {
        self.0.requests.iter().any(|request| request.wants_changes && request.client == *client)
    }

    /// The client has missed a message, or got one twice.
    pub(super) fn on_gap(&mut self, client: &FullJid, room: &str) {
        if let Some(request) = self.get_or_insert(client, room, 0) {
            request.is_outdated = true;
        }
    }

    /// The client may have missed anything. A sync request is sent after at most `ticks`.
    pub(super) fn schedule_check(&mut self, client: &FullJid, room: &str, ticks: u8, wants_changes: bool) {
        if let Some(request) = self.get_or_insert(client, room, ticks) {
            request.ticks = request.ticks.min(ticks);
            request.is_outdated = true;
            request.wants_changes |= wants_changes;
        }
    }

    /// The room has responded. Unless the client has everything now, the next request is due.
    pub(super) fn on_response(&mut self, client: &FullJid, room: &str, has_all: bool) {
        match self.get_or_insert(client, room, 0) {
            Some(request) if !has_all || request.is_outdated => {
                request.ticks = 0;
                request.retry_ticks = RETRY_TICKS_INITIAL;
                request.wants_changes &= request.is_outdated;
            }
            _ => self.forget(client.as_str(), room),
        }
    }

    /// Removes the pending request for this client and room.
    pub(super) fn forget(&mut self, client: &str, room: &str) {
        if let Some(index) = self.find(client, room) {
            self.0.requests.swap_remove(index);
        }
    }

    /// Calls `send` for each request that is due. `send` returns whether it has sent the request.
    pub(super) fn send_due(&mut self, mut send: impl FnMut(&RoomSyncRequest) -> bool) {
        for request in self.0.requests.iter_mut().filter(|request| request.ticks == 0) {
            if send(request) {
                request.ticks = request.retry_ticks;
                request.retry_ticks = RETRY_TICKS_MAX.min(request.retry_ticks * 2);
                request.is_outdated = false;
                request.is_leave_postponed = false;
            }
        }
    }

    /// True if a request waits for a tick.
    pub(super) fn awaits_tick(&self) -> bool {
        self.0.requests.iter().any(|request| request.ticks > 0)
    }

    /// Called when the timer fires. Counts down the ticks of all requests.
    pub(super) fn tick(&mut self) {
        if self.is_empty() {
            *self = Self::default();
            return;
        }
        for request in self.0.requests.iter_mut() {
            request.ticks = request.ticks.saturating_sub(1);
        }
    }
}
