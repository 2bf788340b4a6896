//! A second run of an import. It compares the source with what the server knows, and brings the difference.

use crate::{ExportCursor, TransferOwner};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A kind of pieces. A second run replaces a kind as a whole, except for messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferRecordKind {
    /// The last logout.
    Logout,
    /// Contacts and their requests.
    Contacts,
    /// The block list.
    Blocked,
    /// The preferences for the archive.
    Preferences,
    /// Registrations for push notifications.
    Push,
    /// An account's nodes, private storage and vCard. A room's settings and picture. Everything of a node.
    Nodes,
    /// The waiting messages, and the archived ones from [`ImportManifest::since`] on.
    Messages,
    /// The subject of a room.
    Subject,
    /// The members and bans of a room.
    Affiliations,
    /// The ban of an account.
    Disabled,
    /// The last piece: a password, the key of occupant ids, or a group.
    Last,
}

/// What an import has read of an owner. The server stores it from format level 3 on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportManifest {
    /// The owner, as the source spells it.
    pub owner: TransferOwner,
    /// A hash that names the sources. Only a run with the same sources may renew the owner.
    pub origin: u64,
    /// All archived messages before this time have come, in milliseconds since 1970 UTC.
    pub since: u64,
    /// A hash of each kind that the owner has.
    pub digests: BTreeMap<TransferRecordKind, u64>,
    /// A hash of the names, sizes and times of an account's files in the source. While it stays, they are not read again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<u64>,
}

/// An owner that an earlier run has imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedOwner {
    /// What that run has read.
    pub contents: ImportManifest,
    /// Changes with each portion that the owner takes.
    pub revision: String,
    /// True if somebody has used the owner here. Then no import changes it.
    pub is_used: bool,
}

/// The part of a portion that changes an existing owner. It is applied before the pieces.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ReimportDelta {
    /// The [`ImportedOwner::revision`] with which the source was compared.
    pub after: String,
    /// The kinds whose data is deleted. Their new pieces begin in this portion.
    pub replaced: Vec<TransferRecordKind>,
    /// The collection and the name of each record of an account's [`TransferRecordKind::Nodes`]. The server fills it in.
    pub records: Vec<(String, String)>,
    /// The log entries of waiting messages that the old server has delivered meanwhile.
    pub delivered: Vec<u64>,
    /// The log entries of those messages of this portion that are archived here, and have begun to wait. By their ids.
    pub waiting: BTreeMap<String, u64>,
    /// True if the source no longer has the room, the node or the group.
    pub is_removed: bool,
}

/// A question about what earlier runs have brought.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportQuery {
    /// The imported owners of the host that has this domain. The answer is a list of [`ImportedOwner`], and the next cursor.
    Owners(String, ExportCursor),
    /// Which of these ids of messages an owner's archive has. The answer is a list of ids, each with its log entry.
    Archived(TransferOwner, Vec<String>),
    /// The imported messages that wait for an account, behind this log entry. The answer has the same form, and is empty
    /// at the end.
    Waiting(TransferOwner, u64),
}
