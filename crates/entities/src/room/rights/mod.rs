//! Permissions in a room: affiliations, roles, voice and registration.

mod access;
mod administration;
mod affiliations;
mod membership;
mod privileges;
mod registration;
mod voice;

pub(super) use affiliations::{AffiliationRecord, AffiliationTable};
pub(crate) use privileges::{OccupantRole, RoomAffiliation};
pub(super) use voice::VoiceTable;
