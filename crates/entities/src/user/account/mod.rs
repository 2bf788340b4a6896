//! The account itself: its lifecycle, its devices and their tokens, guests, and invitations.

mod access;
mod closing;
mod devices;
mod disabled;
mod external;
mod invitation_list;
mod invitation_records;
mod lifecycle;
mod password_change;
mod password_reset;
mod removal;
mod removed_names;
mod revoked_sessions;
mod sender_history;
mod xep_0077_registration;
mod xep_0175_guests;
mod xep_0401_invitations;
mod xep_0401_invite_command;
mod xep_0484_clients;

pub(crate) use devices::{LIST_DEVICES, REMOVE_DEVICE};
pub(crate) use disabled::DisabledRecord;
pub use disabled::{DISABLED, is_suspension};
pub use external::{EXTERNAL, ExternalIdentity};
pub(crate) use invitation_list::{list_invitations, revoke_invitations};
pub use invitation_records::{
    invitation_id, invitation_probe, reserved_lookalikes_query, reserved_name_query, reserved_names,
};
pub(crate) use lifecycle::AccountMetadata;
pub use lifecycle::CREDENTIALS;
pub use password_change::{PASSWORD_WAS_RESET, is_new_password};
pub(crate) use removed_names::REMOVED;
pub use removed_names::{is_name_reserved, query as removed_name};
pub(crate) use revoked_sessions::{REVOKED_SESSIONS, RevokedSessions};
pub(crate) use xep_0077_registration::{FEATURE as REGISTRATION, PasswordChange};
pub(crate) use xep_0175_guests::FEATURE as GUESTS;
pub use xep_0175_guests::GUEST_CREDENTIALS;
pub(crate) use xep_0401_invitations::FEATURE as INVITATIONS;
pub(crate) use xep_0401_invite_command::INVITE;
pub use xep_0401_invite_command::invitation_uri;
pub(crate) use xep_0484_clients::FEATURE as CLIENTS;
