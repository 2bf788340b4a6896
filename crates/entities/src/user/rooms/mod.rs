//! The user's side of rooms (MUC): memberships, missed messages, and rooms of other servers.

mod catch_up;
mod journal;
mod list_pacing;
mod memberships;
mod xep_0410_remote_rooms;

use super::feature::Feature;
use super::timer::Timer;
use crate::seldom::Seldom;
use catch_up::Gaps;
use list_pacing::Pings;
use memberships::{Memberships, ROOMS};
use xep_0410_remote_rooms::Seats;

pub(crate) use journal::JOURNAL;
pub(crate) use xep_0410_remote_rooms::FEATURE as SELF_PING;

/// The user's part in XEP-0045. The rest is in [`crate::room`].
pub(crate) const MUC: Feature = Feature {
    records: &[(ROOMS, |user, record| user.rooms.memberships = Memberships::recover(record))],
    on_timer: |user, now, timer, effects| {
        if timer == Timer::RoomCatchUp {
            user.stop_waiting_for_missed(now, effects);
        }
    },
    on_removed: super::User::leave_rooms,
    ..Feature::named("XEP-0045", "Multi-User Chat", "1.35.5")
};

/// The rooms of a user.
#[derive(Debug, Default)]
pub(crate) struct Rooms {
    /// Messages of rooms of other servers that clients have not acknowledged.
    journals: Seldom<journal::Journals>,
    /// Rooms of this server to which the account belongs.
    memberships: Memberships,
    /// Clients in rooms of other servers.
    seats: Seldom<Seats>,
    /// Questions to rooms for messages that clients missed.
    gaps: Seldom<Gaps>,
    /// Questions of rooms to the account's clients.
    pings: Pings,
}
