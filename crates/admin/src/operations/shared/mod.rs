//! The code that several operations share. It defines no operation, and imports none.

pub mod account_batch;
pub(crate) mod account_lookup;
pub(crate) mod account_sheet;
pub(crate) mod account_state;
pub mod archive_entries;
pub(crate) mod authored_messages;
pub(crate) mod former_memberships;
pub(crate) mod group_membership;
pub(crate) mod group_names;
pub(crate) mod imported_people;
pub mod invited_groups;
pub mod invited_people;
pub mod message_lookup;
pub mod mutes;
pub mod room_members;
pub(crate) mod room_owners;
pub mod room_settings;
