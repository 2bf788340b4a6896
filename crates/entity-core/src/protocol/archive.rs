//! Requests about an account's archive.

use serde::{Deserialize, Serialize};

as_json! { "urn:stentor:archive:1";
    DeleteArchived = "delete" -> DeleteArchivedResponse, DeleteArchivedResponse = "deleted",
}

/// Deletes messages from the archive.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeleteArchived {
    /// The messages.
    pub target: DeletionTarget,
}

/// The messages that are to be deleted.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeletionTarget {
    /// All messages with this address.
    Chat(String),
    /// The message with this id in the archive, and its corrections.
    Message(String),
}

/// The result of a deletion.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeleteArchivedResponse {
    /// The number of deleted messages.
    pub deleted: u64,
}
