//! The user's side of rooms (MUC): stays, missed messages, and rooms of other servers.

mod asks;
mod catch_up;
mod journal;
mod list_pacing;
mod stays;
mod xep_0410_remote_rooms;

use super::feature::Feature;
use super::timer::Timer;
use crate::seldom::Seldom;
use asks::Asks;
use list_pacing::Pings;
use xep_0410_remote_rooms::Seats;

pub(crate) use journal::JOURNAL;
pub(crate) use xep_0410_remote_rooms::FEATURE as SELF_PING;

/// The user's part in XEP-0045. The rest is in [`crate::room`].
pub(crate) const MUC: Feature = Feature {
    on_timer: |user, _, timer, _| {
        if timer == Timer::RoomCatchUp {
            user.rooms.asks.tick();
        }
    },
    is_idle: |user| user.rooms.asks.is_empty(),
    ..Feature::named("XEP-0045", "Multi-User Chat", "1.35.5")
};

/// The rooms of a user.
#[derive(Debug, Default)]
pub(crate) struct Rooms {
    /// Messages of rooms of other servers that clients have not acknowledged.
    journals: Seldom<journal::Journals>,
    /// Clients in rooms of other servers.
    seats: Seldom<Seats>,
    /// Questions to rooms about the stays of clients.
    asks: Asks,
    /// Questions of rooms to the account's clients.
    pings: Pings,
}
