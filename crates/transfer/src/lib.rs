//! The data of accounts, rooms and nodes as it moves into or out of a server.
//!
//! The readers of other servers' formats produce [`TransferRecord`]s. The entities convert them to their stored
//! records, and back for an export. So neither side knows the formats of the other.

mod batch;
pub mod bookmarks;
mod files;
mod former_users;
mod record;
mod reimport;

pub use batch::{ExportCursor, ExportPage, ImportBatch, ImportProgress, NOT_EXPORTED, TransferOwner};
pub use files::{CHUNK_BYTES, FileRequest, FileResponse};
pub use former_users::{AbsentPerson, AbsentPersonStatus, DormantSubscription};
pub use record::{
    TransferCredentials, TransferFormFields, TransferGroup, TransferKeyPair, TransferMessage,
    TransferNodeItem, TransferRecord, TransferRosterItem, TransferScramKeys,
};
pub use reimport::{
    ImportManifest, ImportQuery, ImportedOwner, OfflineDigest, ReimportDelta, TransferRecordKind,
};
