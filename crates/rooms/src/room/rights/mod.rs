//! Permissions in a room: access, participants, affiliations, roles, voice, mutes and registration.

mod access;
mod administration;
mod history;
mod membership;
mod mutes;
mod notices;
mod participants;
mod privileges;
mod registration;
mod voice;

pub(crate) use access::{AccessKind, AccessRequest};
pub(super) use mutes::MuteTable;
pub(super) use notices::NoticeStyle;
pub(crate) use participants::{Participant, RoomActor, numbered_nick};
pub(crate) use privileges::{OccupantPrivileges, check_role_change};
pub(super) use voice::VoiceTable;
