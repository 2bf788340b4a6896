//! The messages of a room: its log, history and archive, private messages, invitations and moderation.

mod admin_tasks;
mod authors;
mod clearing;
mod corrections;
mod erasure;
mod groupchat;
mod history;
mod invitations;
mod log;
mod message_relay;
mod moderation;
mod remote_relays;
mod submitted;
mod xep_0313_archive;

pub(super) use admin_tasks::RoomAdminTask;
pub(super) use clearing::PendingClearing;
pub(super) use history::{HistoryRequest, RoomHistory};
pub(super) use log::{LOAD_BATCH_SIZE, RoomLogState};
pub(super) use message_relay::RelayedMessages;
pub(super) use moderation::{FASTEN_NS, LEGACY_MODERATE_NS, PendingRetraction};
pub(super) use remote_relays::RemoteRelays;
pub(crate) use xep_0313_archive::ARCHIVE_QUEUE_LIMITS;
