//! The timers of a room.

use super::{Room, RoomQuery};
use stentor_engine::{Effects, Now};
use stentor_entity_core::delivery::RETRY_TIMER;
use stentor_entity_core::directory::REPORTS_TIMER;

/// The reason for a timer. Its number is the token, and reliable delivery has [`RETRY_TIMER`].
#[derive(Clone, Copy, Debug)]
pub(super) enum RoomTimer {
    /// Ends the time in which clients that want to enter wait for the probe responses of earlier occupants.
    ProbeWait = 1,
    /// Probes earlier occupants again if they have not responded.
    ProbeRetry,
    /// Ends the creator's time to configure the room.
    Unlock,
    /// Removes old entries from the log.
    Expire,
    /// Checks occupants from other servers.
    RemoteCheck,
    /// Retries the pings to clients that are getting a long list.
    Lists,
    /// Shows or hides more occupants.
    Visibility,
    /// Resends presence that some clients did not get.
    PendingPresence,
    /// Notifies accounts that their clients did not get a stanza.
    Missed,
    /// Forgets old changes of the list of occupants.
    Changes,
    /// Polls other servers that have not acknowledged all messages.
    Domains,
    /// Polls other servers that have not acknowledged all presence.
    Receipts,
    /// Retries the joins that wait for the probe response of an earlier occupant.
    BlockedJoins,
    /// Ends the wait of parked joins and queries whose deadline has passed.
    Parked,
    /// Ends the next mute.
    MuteEnd,
}

/// Handles a timer that has run out.
type RoomTimerHandler = fn(&mut Room, Now, &mut Effects);

const HANDLERS: &[(RoomTimer, RoomTimerHandler)] = &[
    (RoomTimer::ProbeWait, Room::end_probe_wait),
    (RoomTimer::ProbeRetry, |room, _, effects| room.retry_probes(effects)),
    (RoomTimer::Unlock, Room::unlock),
    (RoomTimer::Expire, |room, _, effects| {
        room.expiry.on_timer((&mut room.queries, RoomQuery::Expired), effects)
    }),
    (RoomTimer::RemoteCheck, |room, _, effects| room.check_remote_clients(effects)),
    (RoomTimer::Lists, Room::on_list_timer),
    (RoomTimer::Visibility, |room, _, effects| room.update_visibility(effects)),
    (RoomTimer::PendingPresence, |room, now, effects| {
        room.begin_rounds(now, effects);
        room.resend_pending_presence(effects);
    }),
    (RoomTimer::Missed, |room, _, effects| room.notify_missed(effects)),
    (RoomTimer::Changes, Room::expire_changes),
    (RoomTimer::Domains, |room, _, effects| room.poll_domains(effects)),
    (RoomTimer::Receipts, Room::request_receipts),
    (RoomTimer::BlockedJoins, Room::admit_parked_if_ready),
    // Mutes are checked before each event.
    (RoomTimer::MuteEnd, |_, _, _| {}),
    (RoomTimer::Parked, |room, now, effects| {
        room.expire_parked_joins(now, effects);
        room.archive_requests.refuse_expired(&room.hosts, effects);
    }),
];

impl RoomTimer {
    /// See [`Effects::set_timer`].
    pub(super) fn set(self, after: u64, effects: &mut Effects) {
        effects.set_timer(after, self as u64);
    }

    /// See [`Effects::ensure_timer`].
    pub(super) fn ensure(self, after: u64, effects: &mut Effects) {
        effects.ensure_timer(after, self as u64);
    }

    /// Handles the timer with this token.
    pub(super) fn dispatch(room: &mut Room, now: Now, token: u64, effects: &mut Effects) {
        match HANDLERS.iter().find(|(timer, _)| *timer as u64 == token) {
            Some((_, handler)) => handler(room, now, effects),
            None if token == RETRY_TIMER => room.delivery.on_retry_timer(now, effects),
            // Parked responses are checked after each event.
            None if token == REPORTS_TIMER => {}
            None => room.on_listener_timer(now, token, effects),
        }
    }
}
