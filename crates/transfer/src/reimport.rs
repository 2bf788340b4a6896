//! A reimport: a second run of an import. It compares the source with the server's state, and imports the difference.

use crate::{ExportCursor, TransferOwner};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A kind of records. A second run replaces a kind as a whole, except for messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferRecordKind {
    /// The last logout.
    Logout,
    /// Contacts and their requests.
    Contacts,
    /// The block list.
    Blocked,
    /// The preferences for the archive, and the boxes and mutes of chats.
    Preferences,
    /// Registrations for push notifications.
    Push,
    /// An account's nodes, private storage and vCard. A room's settings and picture. Everything of a node.
    Nodes,
    /// The offline messages, and the archived ones from [`ImportManifest::since`] on.
    Messages,
    /// The subject of a room.
    Subject,
    /// The members, bans and subscribers of a room.
    Affiliations,
    /// The ban of an account.
    Disabled,
    /// The last record: a password, the key of occupant ids, or a group.
    Last,
}

/// A summary of the data that an import has read for an owner. The server stores it from format level 3 on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportManifest {
    /// The owner, as the source spells it.
    pub owner: TransferOwner,
    /// A hash that identifies the sources. Only a run with the same sources may reimport the owner.
    pub origin: u64,
    /// All archived messages before this time are imported, in milliseconds since 1970 UTC.
    pub since: u64,
    /// A hash of each kind that the owner has.
    pub digests: BTreeMap<TransferRecordKind, u64>,
    /// A hash of the names, sizes and times of an account's files in the source. While it is unchanged, they are not
    /// read again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<u64>,
    /// The offline messages of an account, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline: Option<OfflineDigest>,
}

/// Identifies the offline messages that a run has imported. A server appends to its queue until it delivers all of it.
/// So the next run finds these messages at the start of the queue, or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfflineDigest {
    /// The number of messages.
    pub count: usize,
    /// A hash of the messages, which does not depend on their order.
    pub hash: u64,
}

/// An owner that an earlier run has imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedOwner {
    /// The manifest of that run.
    pub contents: ImportManifest,
    /// Changes with each batch that the owner stores.
    pub revision: String,
    /// True if somebody has used the owner here. Then an import only adds messages.
    pub is_used: bool,
}

/// The part of a batch that changes an existing owner. It is applied before the records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ReimportDelta {
    /// The [`ImportedOwner::revision`] with which the source was compared.
    pub after: String,
    /// The kinds whose data is deleted. Their new records begin in this batch.
    pub replaced: Vec<TransferRecordKind>,
    /// The collection and the name of each stored record of an account's [`TransferRecordKind::Nodes`]. The server
    /// fills it in.
    pub records: Vec<(String, String)>,
    /// The log entries of offline messages that the old server has delivered meanwhile.
    pub delivered: Vec<u64>,
    /// The log entries, by message id, of this batch's messages that are archived here and have become offline
    /// messages.
    pub waiting: BTreeMap<String, u64>,
    /// True if the source no longer has the room, the node or the group.
    pub is_removed: bool,
}

/// A query about the data that earlier runs have imported.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportQuery {
    /// The imported owners of the host that has this domain. The result is a list of [`ImportedOwner`], and the next
    /// cursor.
    Owners(String, ExportCursor),
    /// Looks up these message ids in an owner's archive. The result lists the ids found, each with its log entry.
    Archived(TransferOwner, Vec<String>),
    /// The imported offline messages of an account, after this log entry. The result is a list of ids, each with its
    /// log entry, and is empty at the end.
    Waiting(TransferOwner, u64),
}
