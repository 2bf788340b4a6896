//! The transport of transfer records: to an entity in batches, and from the store in pages.

use crate::{ImportManifest, ReimportDelta, TransferRecord};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The entity to which records belong. Owners are imported in the order of these variants, so that an account exists
/// when a room notifies it of its membership, and a roster has the contacts of its groups when a node checks it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferOwner {
    /// An account, by its address.
    Account(String),
    /// A domain of accounts.
    Host(String),
    /// A room, by its address.
    Room(String),
    /// A group, by its id and its host: `id@host`.
    Group(String),
    /// A node of a publish-subscribe service.
    Node {
        /// The domain of the service.
        service: String,
        /// The name of the node.
        name: String,
    },
}

impl TransferOwner {
    /// The domain in its address.
    pub fn domain(&self) -> &str {
        match self {
            Self::Account(jid) | Self::Room(jid) | Self::Group(jid) => jid.rsplit('@').next().unwrap_or(jid),
            Self::Host(domain) | Self::Node { service: domain, .. } => domain,
        }
    }
}

impl fmt::Display for TransferOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(address) | Self::Host(address) | Self::Room(address) | Self::Group(address) => {
                f.write_str(address)
            }
            Self::Node { service, name } => write!(f, "{name} at {service}"),
        }
    }
}

/// Consecutive records of one owner. They are stored together or not at all.
///
/// Settings come before the other records of a room or a node, and all records of a node are consecutive. Messages
/// come oldest first, and before a room's affiliations. Credentials and the key of occupant ids come last.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportBatch {
    /// A hash of all records of the owner. An unfinished import with another hash starts again.
    pub source: String,
    /// The number of the owner's records before this batch.
    pub from: u64,
    /// The records of this batch.
    pub pieces: Vec<TransferRecord>,
    /// True if no batch follows. The account, room or node begins to exist with this one.
    pub is_last: bool,
    /// In the last batch, from format level 3 on: the manifest that the owner keeps for a reimport.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<ImportManifest>,
    /// Set in each batch of a reimport.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<ReimportDelta>,
}

/// An entity's response to an import batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportProgress {
    /// This many records are stored, and the next batch has to begin there.
    Stored(u64),
    /// The last batch is stored now.
    Finished,
    /// The last batch was already stored before.
    FinishedBefore,
    /// The owner exists, and was not created from these records, or cannot be reimported. Nothing was changed.
    Exists,
    /// The owner is a person who was erased here. Nothing was changed.
    Erased,
}

/// The position at which an export of an owner continues. The default is its beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportCursor {
    /// The number of the kind of data.
    pub stage: usize,
    /// The last record or log entry that was read of it.
    pub after: Option<String>,
}

/// The kinds of data that no export contains, as a phrase for reports.
pub const NOT_EXPORTED: &str = "login tokens, invitations, admin roles, last logouts, unread counts, contacts that \
                                come only from a group, data of scripts, abuse reports, hats, voice grants, or a \
                                domain's welcome message, bans and defaults for rooms";

/// A part of an owner's export.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExportPage {
    /// Records, each with a number that orders it among those of its kind.
    pub pieces: Vec<(u64, TransferRecord)>,
    /// The names of stored values that cannot be read.
    pub unreadable: Vec<String>,
    /// The kind, in the plural, of each stored value that an export cannot hold.
    #[serde(default)]
    pub omitted: Vec<String>,
    /// On the last page of a person's account: the rooms and nodes in which the person may have written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub written_in: Vec<TransferOwner>,
    /// `None` after the last page.
    pub next: Option<ExportCursor>,
}
