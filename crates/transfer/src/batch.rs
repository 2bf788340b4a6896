//! How pieces travel: to an entity in portions, and from the store in pages.

use crate::{ImportManifest, ReimportDelta, TransferRecord};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The entity to which pieces belong. Owners are imported in the order of these variants, so that an account exists when
/// a room tells it of its membership.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferOwner {
    /// An account, by its address.
    Account(String),
    /// A domain of accounts.
    Host(String),
    /// A room, by its address.
    Room(String),
    /// A node of a publish-subscribe service.
    Node {
        /// The domain of the service.
        service: String,
        /// The name of the node.
        name: String,
    },
    /// A group, by its id and its host: `id@host`.
    Group(String),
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

/// Pieces of one owner that follow each other. They are stored together or not at all.
///
/// Settings come before the other pieces of a room or a node, and all pieces of a node follow each other. Messages come
/// oldest first, and before a room's affiliations. Credentials and the key of occupant ids come last.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportBatch {
    /// A hash of all pieces of the owner. An unfinished import with another hash starts again.
    pub source: String,
    /// The number of the owner's pieces before these.
    pub from: u64,
    /// The pieces.
    pub pieces: Vec<TransferRecord>,
    /// True if no portion follows. The account, room or node begins to exist with this one.
    pub is_last: bool,
    /// In the last portion, from format level 3 on: what the owner keeps for a second run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contents: Option<ImportManifest>,
    /// Set in each portion of a second run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<ReimportDelta>,
}

/// An entity's answer to a portion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportProgress {
    /// So many pieces are stored, and the next portion has to begin there.
    Stored(u64),
    /// The last portion is stored now.
    Finished,
    /// It was stored before.
    FinishedBefore,
    /// The owner exists, and was not made from these pieces, or cannot be renewed. Nothing was changed.
    Exists,
}

/// The place at which an export of an owner continues. The default is its beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportCursor {
    /// The number of the kind of data.
    pub stage: usize,
    /// The last record or log entry that was read of it.
    pub after: Option<String>,
}

/// A part of an owner's export.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExportPage {
    /// Pieces, each with a number that orders it among those of its kind.
    pub pieces: Vec<(u64, TransferRecord)>,
    /// The names of stored values that cannot be read.
    pub unreadable: Vec<String>,
    /// `None` after the last page.
    pub next: Option<ExportCursor>,
}
