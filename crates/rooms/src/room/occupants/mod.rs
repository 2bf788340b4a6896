//! The occupants of a room: entering and leaving, presence, and the list of occupants.

mod admission;
mod changes;
mod clients;
mod ended_sessions;
mod iq_relay;
mod join;
mod join_history;
mod leave;
mod lists;
mod nicknames;
mod presence;
mod presence_resync;
mod probes;
mod remote;
mod table;
mod unconfirmed;
mod unconfirmed_joins;
mod visibility;
mod xep_0317_hats;
mod xep_0421_occupant_ids;

pub(crate) use admission::JoinRequest;
pub(super) use changes::RecentPresenceChanges;
pub(super) use ended_sessions::RecentlyEndedSessions;
pub(super) use iq_relay::{RelayedIqs, is_response};
pub(super) use lists::{AfterListAction, OccupantListTransfer, OccupantListTransfers};
pub(super) use presence::PresenceDetails;
pub(super) use presence_resync::PendingOccupantPresence;
pub(super) use probes::OccupantProbes;
pub(super) use remote::RemoteActivity;
pub(super) use table::{Occupant, OccupantTable};
pub(super) use unconfirmed::UnconfirmedPresence;
pub(super) use visibility::VisibilityUpdate;
pub(super) use xep_0317_hats::{HATS_RECORD, NS, RoomHats};
pub(super) use xep_0421_occupant_ids::{OccupantId, OccupantIdKey, stamp};
