//! What is said in the room: its log, history and archive, private messages, invitations and moderation.

mod chores;
mod corrections;
mod groupchat;
mod history;
mod invitations;
mod invited_abroad;
mod log;
mod message_relay;
mod moderation;
mod submitted;
mod xep_0313_archive;

pub(super) use chores::Chore;
pub(crate) use groupchat::is_subject;
pub(crate) use history::Said;
pub(super) use history::{Recent, Wanted};
pub(super) use invited_abroad::InvitedAbroad;
pub(super) use log::{LOG_READ, Log};
pub(super) use message_relay::Errands;
pub(super) use moderation::{FASTEN, MODERATE_BEFORE, Retraction};
