//! The life of an account: registration, invitations, guests, removal, and its domain.

mod account;
mod domains;
mod guests;
mod invitations;
mod invited;
mod limits;
mod registration;
mod removal;
pub(crate) mod removed_names;
mod stored;
