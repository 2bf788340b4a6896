//! The user's side of rooms (MUC): occupant sessions, missed messages, and rooms of other servers.

mod catch_up;
mod journal;
mod list_pacing;
mod notices;
mod occupant_records;
mod occupant_sessions;
mod occupant_state;
mod room_stanzas;
mod sync_requests;
mod withdrawal;
mod xep_0410_remote_rooms;

use super::feature::ProtocolFeature;
use super::timer::UserTimer;
use list_pacing::PendingRoomPings;
use stentor_entity_core::state::lazy_box::LazyBox;
use sync_requests::RoomSyncRequests;
use xep_0410_remote_rooms::RemoteOccupants;

pub(crate) use journal::JOURNAL;
pub(crate) use occupant_records::OccupantRecords;
pub(crate) use room_stanzas::self_unavailable;
pub(crate) use xep_0410_remote_rooms::FEATURE as SELF_PING;

/// The user's part in XEP-0045. The rest is in the crate `rooms`.
pub(crate) const MUC: ProtocolFeature = ProtocolFeature {
    on_timer: |user, _, timer, _| {
        if timer == UserTimer::RoomCatchUp {
            user.rooms.sync_requests.tick();
        }
    },
    is_idle: |user| user.rooms.sync_requests.is_empty(),
    ..ProtocolFeature::named("XEP-0045", "Multi-User Chat", "1.35.5")
};

/// The rooms of a user.
#[derive(Debug, Default)]
pub(crate) struct UserRoomState {
    /// Messages of rooms of other servers that clients have not acknowledged.
    journals: LazyBox<journal::GroupchatJournals>,
    /// Clients in rooms of other servers.
    remote_occupants: LazyBox<RemoteOccupants>,
    /// Requests to rooms about the occupant sessions of clients.
    sync_requests: RoomSyncRequests,
    /// Pings of rooms to the account's clients.
    pings: PendingRoomPings,
}
