//! The timers of a room.

use super::{Due, Room};
use crate::mail::REPEAT;
use stentor_engine::{Effects, Now};

/// The reason for a timer. Its number is the token, and the mail has [`REPEAT`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Timer {
    /// Ends the time in which clients that want to enter wait for answers of earlier occupants.
    Settled = 1,
    /// Asks earlier occupants again if they have not answered.
    AskAgain,
    /// Ends the creator's time to configure the room.
    Unlock,
    /// Removes old entries from the log.
    Expire,
    /// Checks occupants from other servers.
    Foreign,
    /// Repeats the pings to clients that are getting a long list.
    Lists,
    /// Shows or hides more occupants.
    Crowd,
    /// Repeats presence that some clients did not get.
    Owed,
    /// Tells accounts that their clients did not get a stanza.
    Missed,
    /// Forgets old changes of the list of occupants.
    Changes,
    /// Asks other servers that have not acknowledged all messages.
    Domains,
    /// Asks other servers that have not acknowledged all presence.
    Receipts,
}

/// Handles a timer that has run out.
type Handler = fn(&mut Room, Now, &mut Effects);

const HANDLERS: &[(Timer, Handler)] = &[
    (Timer::Settled, Room::settled),
    (Timer::AskAgain, |room, _, effects| room.ask_again(effects)),
    (Timer::Unlock, Room::unlock),
    (Timer::Expire, |room, _, effects| room.expiry.go_on((&mut room.questions, Due::Expired), effects)),
    (Timer::Foreign, |room, _, effects| room.look_at_foreign(effects)),
    (Timer::Lists, Room::look_at_lists),
    (Timer::Crowd, |room, _, effects| room.crowd_goes_on(effects)),
    (Timer::Owed, |room, now, effects| {
        room.begin_rounds(now, effects);
        room.show_owed(effects);
    }),
    (Timer::Missed, |room, _, effects| room.remind_missed(effects)),
    (Timer::Changes, Room::forget_changes),
    (Timer::Domains, |room, _, effects| room.ask_domains(effects)),
    (Timer::Receipts, |room, _, effects| room.ask_for_receipts(effects)),
];

impl Timer {
    /// Starts the timer. It runs out after so many milliseconds.
    pub(super) fn set(self, after: u64, effects: &mut Effects) {
        effects.timer(after, self as u64);
    }

    /// Handles the timer with this token.
    pub(super) fn run_out(room: &mut Room, now: Now, token: u64, effects: &mut Effects) {
        match HANDLERS.iter().find(|(timer, _)| *timer as u64 == token) {
            Some((_, handler)) => handler(room, now, effects),
            None if token == REPEAT => room.mail.repeat_due(now, effects),
            None => room.wake_listener(now, token, effects),
        }
    }
}
