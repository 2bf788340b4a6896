//! Who may do what: affiliations, roles, voice and registration.

mod access;
mod administration;
mod affiliations;
mod belonging;
mod privileges;
mod registration;
mod voice;

pub(super) use affiliations::{Affiliated, Affiliations};
pub(crate) use privileges::{Affiliation, Role};
pub(super) use voice::Voices;
