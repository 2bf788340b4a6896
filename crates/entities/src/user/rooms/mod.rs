//! The user's side of rooms (MUC): memberships, missed messages, and rooms of other servers.

mod catch_up;
mod list_pacing;
mod memberships;
mod xep_0410_remote_rooms;

pub(crate) use catch_up::Gaps;
pub(crate) use list_pacing::Asked;
pub(crate) use memberships::{Memberships, ROOMS};
pub(crate) use xep_0410_remote_rooms::Seats;
