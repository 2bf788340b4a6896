//! Who is in the room: entering and leaving, presence, and the list of occupants.

mod admission;
mod changes;
mod clients;
mod crowd;
mod entering;
mod foreign;
mod iq_relay;
mod leaving;
mod lists;
mod presence;
mod presence_resync;
mod renewals;
mod restored;
mod table;
mod unconfirmed;
mod xep_0317_hats;
mod xep_0421_occupant_ids;

pub(crate) use admission::Admission;
pub(super) use changes::Changes;
pub(super) use crowd::Crowd;
pub(super) use foreign::Foreign;
pub(super) use iq_relay::{Passing, is_answer};
pub(super) use lists::{List, Lists, Then};
pub(super) use presence::Notice;
pub(super) use presence_resync::Owed;
pub(super) use renewals::Renewals;
pub(super) use restored::Asked;
pub(super) use table::{Occupant, Occupants};
pub(super) use unconfirmed::Unconfirmed;
pub(super) use xep_0317_hats::{HATS, Hats, NS};
pub(super) use xep_0421_occupant_ids::{Secret, stamp};
