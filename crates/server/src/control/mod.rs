//! The local control socket, by which commands such as `stentor user`, `session` and `backup` reach the running
//! server. It is a unix socket that only the server's own user and root may use. Requests and replies are lines of
//! JSON.

mod addresses;
mod archives;
mod client;
mod cluster;
mod devices;
mod domains;
mod error;
mod federation;
mod invitations;
mod line;
mod password;
mod protocol;
mod rooms;
mod server;
#[cfg(test)]
mod tests;

pub use archives::{ArchiveEntry, ArchivePage};
pub use client::{ClientError, ControlClient};
pub use cluster::{ClusterReport, Liveness, Location, MemberEntry, SlotEntry};
pub use devices::{DeviceAction, DeviceEntry, DisabledEntry, PushEntry};
pub use domains::{DomainAction, DomainEntry, DomainOrder, DomainPage};
pub use error::{ControlError, ControlErrorKind};
pub use federation::{
    NameReport, PeerAction, PeerDetails, PeerEntry, PeerLinkEntry, ReachReport, TriedEntry,
};
pub use invitations::{InvitationDetails, InvitationOrder};
pub use line::{PROTOCOL_VERSION, decode_reply, decode_request, encode_reply, encode_request};
pub use password::Password;
pub use protocol::{
    BackupReport, ControlRequest, ControlResponse, ReloadReport, ServerStatus, SessionEntry, SessionPage,
    UploadStatus, UserDetails, UserEntry, UserPage,
};
pub use rooms::{RoomAction, RoomDetails, RoomEntry, RoomMember, RoomPage};
pub use server::{BindError, ControlFuture, ControlHandler, ControlServer};
