//! The account itself: its lifecycle, its devices and their tokens, guests, and invitations.

mod access;
mod closing;
mod devices;
mod disabled;
mod external;
mod former_users;
mod invitation_list;
mod lifecycle;
mod mute;
mod password_reset;
mod removal;
mod removed_names;
mod revoked_sessions;
mod self_deletion;
mod sender_history;
mod trash;
mod xep_0077_registration;
mod xep_0175_guests;
mod xep_0401_invitations;
mod xep_0401_invite_command;
mod xep_0484_clients;

pub(crate) use devices::{LIST_DEVICES, REMOVE_DEVICE};
pub(crate) use former_users::NameHolder;
pub(crate) use invitation_list::{list_invitations, regroup_invitations, revoke_invitations};
pub(crate) use lifecycle::AccountMetadata;
pub(crate) use revoked_sessions::{REVOKED_SESSIONS, RevokedSessions};
pub(crate) use xep_0077_registration::{FEATURE as REGISTRATION, PasswordChange};
pub(crate) use xep_0175_guests::FEATURE as GUESTS;
pub(crate) use xep_0401_invitations::FEATURE as INVITATIONS;
pub(crate) use xep_0401_invite_command::INVITE;
pub(crate) use xep_0484_clients::FEATURE as CLIENTS;
