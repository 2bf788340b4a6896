//! The requests and replies of the control socket.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stentor_config::Diff;
use stentor_xmpp::{BareJid, FullJid, Jid};

use super::addresses::{address, optional_address};
use super::archives::ArchivePage;
use super::cluster::{ClusterReport, Location, SlotEntry};
use super::devices::{DeviceAction, DeviceEntry, DisabledEntry, PushEntry};
use super::domains::{DomainAction, DomainOrder, DomainPage};
use super::federation::{NameReport, PeerAction, PeerDetails, PeerEntry, ReachReport};
use super::invitations::{InvitationDetails, InvitationOrder};
use super::password::Password;
use super::rooms::{RoomAction, RoomDetails, RoomPage};
use crate::limits::{CONTROL_LONG, CONTROL_SHORT};

/// A request of a command to the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ControlRequest {
    /// Show the state of the server.
    Status,
    /// Store domains, and serve them.
    DomainAdd(DomainOrder),
    /// A page of the domains.
    DomainList {
        /// Only stored domains after this one: the last one of the previous page.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<String>,
    },
    /// A request about a stored domain.
    Domain {
        /// Its name.
        domain: String,
        /// The action.
        action: DomainAction,
    },
    /// Create an account.
    UserAdd {
        /// Its address, with a localpart.
        #[serde(with = "address")]
        jid: BareJid,
        /// Its password.
        password: Password,
    },
    /// Give an account another password and end its sessions.
    UserPasswd {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
        /// The new password.
        password: Password,
    },
    /// Disable an account. Its sessions and tokens end, and nobody can log in to it.
    UserDisable {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
        /// The reason, which its clients are told.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// Enable a disabled account again.
    UserEnable {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
    },
    /// Remove an account with all that belongs to it.
    UserRemove {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
    },
    /// Put two accounts on each other's rosters, both subscribed.
    UserBefriend {
        /// The first account.
        #[serde(with = "address")]
        jid: BareJid,
        /// The second account.
        #[serde(with = "address")]
        contact: BareJid,
    },
    /// A page of the accounts, in the order of their addresses.
    UserList {
        /// Only those of this domain.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        host: Option<String>,
        /// Only entries after this address: the last one of the previous page.
        #[serde(default, with = "optional_address", skip_serializing_if = "Option::is_none")]
        after: Option<BareJid>,
    },
    /// One account.
    UserShow {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
    },
    /// A page of the bound sessions, in the order of their accounts' addresses and then of their own.
    SessionList {
        /// Only those of this account.
        #[serde(default, with = "optional_address", skip_serializing_if = "Option::is_none")]
        user: Option<BareJid>,
        /// Only entries after this address: the last one of the previous page.
        #[serde(default, with = "optional_address", skip_serializing_if = "Option::is_none")]
        after: Option<FullJid>,
    },
    /// End a session (full address), or all of an account (bare address).
    SessionKick {
        /// The address of the session or the account.
        #[serde(with = "address")]
        jid: Jid,
        /// A text for the client.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<String>,
    },
    /// A page of an account's archive.
    ArchiveRead {
        /// The account.
        #[serde(with = "address")]
        jid: BareJid,
        /// The start of the page, from the previous one.
        after: u64,
    },
    /// Remove messages from an account's archive.
    ArchiveDelete {
        /// The account.
        #[serde(with = "address")]
        jid: BareJid,
        /// Only messages before this time, in the format of XEP-0082.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        before: Option<String>,
    },
    /// A request about the devices of an account.
    Device {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
        /// The action.
        action: DeviceAction,
    },
    /// Create an invitation.
    Invite(InvitationOrder),
    /// A page of a host's rooms, in the order of their addresses.
    RoomList {
        /// The host.
        host: String,
        /// Only entries after this address: the last one of the previous page.
        #[serde(default, with = "optional_address", skip_serializing_if = "Option::is_none")]
        after: Option<BareJid>,
    },
    /// A request about a room.
    Room {
        /// Its address.
        #[serde(with = "address")]
        room: BareJid,
        /// The action.
        action: RoomAction,
    },
    /// Write a consistent copy of the store into a new file on the server's machine.
    Backup {
        /// Its absolute path.
        path: PathBuf,
    },
    /// Send a consistent copy of the store. It follows the reply on this connection, which then ends.
    BackupStream,
    /// The state of the cluster as this member sees it.
    ClusterStatus,
    /// The member that serves an account.
    ClusterLocate {
        /// Its address.
        #[serde(with = "address")]
        jid: BareJid,
    },
    /// The owner of each slot.
    ClusterSlots,
    /// Move this member's accounts to the others, and stop it.
    ClusterDrain,
    /// The connections with other servers.
    PeerList,
    /// Try to connect to another server.
    PeerCheck {
        /// Its domain.
        domain: String,
    },
    /// A request about the connections with another domain.
    Peer {
        /// The domain.
        domain: String,
        /// The action.
        action: PeerAction,
    },
    /// Check how other servers find a served domain.
    DnsCheck {
        /// The domain.
        domain: String,
    },
    /// Read the configuration again.
    Reload,
    /// Stop the server.
    Shutdown {
        /// True if the server's sessions get time to end.
        drain: bool,
    },
}

impl ControlRequest {
    /// How long the server may take for this request.
    pub fn time_limit(&self) -> Duration {
        match self {
            Self::Backup { .. }
            | Self::Shutdown { .. }
            | Self::DomainAdd(_)
            | Self::Domain { .. }
            | Self::UserRemove { .. }
            | Self::ArchiveDelete { .. }
            | Self::PeerCheck { .. }
            | Self::Peer { .. }
            | Self::DnsCheck { .. } => CONTROL_LONG,
            Self::Status
            | Self::BackupStream
            | Self::UserAdd { .. }
            | Self::UserPasswd { .. }
            | Self::UserDisable { .. }
            | Self::UserEnable { .. }
            | Self::UserBefriend { .. }
            | Self::DomainList { .. }
            | Self::UserList { .. }
            | Self::UserShow { .. }
            | Self::SessionList { .. }
            | Self::SessionKick { .. }
            | Self::ArchiveRead { .. }
            | Self::Device { .. }
            | Self::Invite(_)
            | Self::RoomList { .. }
            | Self::Room { .. }
            | Self::ClusterStatus
            | Self::ClusterLocate { .. }
            | Self::ClusterSlots
            | Self::ClusterDrain
            | Self::PeerList
            | Self::Reload => CONTROL_SHORT,
        }
    }
}

/// An answer of the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ControlResponse {
    /// The request was carried out, and the answer has no content.
    Done,
    /// To `Status`.
    Status(ServerStatus),
    /// To `DomainAdd`: warnings about their certificates.
    DomainsAdded(Vec<String>),
    /// To `DomainList`.
    Domains(DomainPage),
    /// To `UserList`.
    Users(UserPage),
    /// To `UserShow`.
    User(UserDetails),
    /// To `SessionList`.
    Sessions(SessionPage),
    /// To `SessionKick`: how many sessions were ended.
    Kicked(u64),
    /// To `ArchiveRead`.
    Archive(ArchivePage),
    /// To `ArchiveDelete`: how many messages were deleted.
    Deleted(u64),
    /// To `Device`, of [`DeviceAction::List`].
    Devices(Vec<DeviceEntry>),
    /// To `Device`, of [`DeviceAction::Pushes`].
    Pushes(Vec<PushEntry>),
    /// To `Invite`.
    Invitation(InvitationDetails),
    /// To `RoomList`.
    Rooms(RoomPage),
    /// To `Room`, if the room is to be shown.
    Room(RoomDetails),
    /// To `Backup`.
    BackedUp(BackupReport),
    /// To `Reload`.
    Reloaded(ReloadReport),
    /// To `ClusterStatus`.
    Cluster(ClusterReport),
    /// To `ClusterLocate`.
    Location(Location),
    /// To `ClusterSlots`, by their numbers.
    Slots(Vec<SlotEntry>),
    /// To `PeerList`, the oldest first.
    Peers(Vec<PeerEntry>),
    /// To `PeerCheck`.
    Reached(ReachReport),
    /// To `Peer`.
    Peer(PeerDetails),
    /// To `DnsCheck`: the domain, and those of its services.
    Found(Vec<NameReport>),
}

/// The state of the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerStatus {
    /// The program's version.
    pub version: String,
    /// Its process.
    pub process: u32,
    /// Seconds since its start.
    pub uptime_seconds: u64,
    /// The domains of the hosts in the configuration.
    pub hosts: Vec<String>,
    /// The number of stored domains.
    #[serde(default)]
    pub stored_domains: u64,
    /// The other domains in the configuration: those of rooms, nodes and components.
    #[serde(default)]
    pub services: Vec<String>,
    /// True if the server is about to stop.
    pub is_draining: bool,
    /// The number of bound sessions. `None` if the build or the state of the server has no sessions.
    pub sessions: Option<u64>,
    /// The space for uploaded files. `None` if no host allows uploads.
    pub uploads: Option<UploadStatus>,
}

/// The space for uploaded files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadStatus {
    /// The size of all files.
    pub used_bytes: u64,
    /// The space for further files. `None` if nothing limits it.
    pub free_bytes: Option<u64>,
}

/// A page of accounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserPage {
    /// At most [`CONTROL_PAGE_ENTRIES_MAX`](crate::limits::CONTROL_PAGE_ENTRIES_MAX).
    pub entries: Vec<UserEntry>,
    /// True if there are more accounts after these.
    pub has_more: bool,
}

/// An account in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserEntry {
    /// Its address.
    #[serde(with = "address")]
    pub jid: BareJid,
    /// Its bound sessions. Zero if they are not known.
    pub sessions: u64,
    /// True if the member that serves it did not answer. Only then is the key written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sessions_unknown: bool,
    /// True if it is disabled.
    #[serde(default)]
    pub is_disabled: bool,
    /// Seconds since its last login or logout. Zero while it has a session. `None` if neither is on record.
    #[serde(default)]
    pub seen_seconds: Option<u64>,
}

/// One account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserDetails {
    /// Its address.
    #[serde(with = "address")]
    pub jid: BareJid,
    /// Set if the account is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<DisabledEntry>,
    /// The SASL mechanisms for which it has credentials.
    pub mechanisms: Vec<String>,
    /// Contacts on its roster.
    pub contacts: u64,
    /// Messages that wait for it.
    pub offline_messages: u64,
    /// Its bound sessions.
    pub sessions: Vec<SessionEntry>,
}

/// A page of sessions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionPage {
    /// At most [`CONTROL_PAGE_ENTRIES_MAX`](crate::limits::CONTROL_PAGE_ENTRIES_MAX).
    pub entries: Vec<SessionEntry>,
    /// True if there are more accounts after these.
    pub has_more: bool,
}

/// A bound session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionEntry {
    /// Its address.
    #[serde(with = "address")]
    pub jid: FullJid,
    /// The priority of its presence. `None` before the first presence.
    pub priority: Option<i8>,
    /// The client's address. `None` while the session waits to be resumed.
    pub peer: Option<String>,
    /// Seconds since it was bound.
    pub age_seconds: u64,
}

/// A backup that was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupReport {
    /// Its path.
    pub path: PathBuf,
    /// Rows in it.
    pub rows: u64,
    /// Its size.
    pub bytes: u64,
}

/// The result of a reload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReloadReport {
    /// The settings that changed.
    pub changes: Diff,
    /// Warnings about the configuration, one on each line.
    pub warnings: Vec<String>,
}
