//! The rules that all engines share, for an engine in another crate.

pub use crate::backend::{group_by_owner, open_runs};
pub use crate::fold::{FoldedRecord, FoldedVersion, FoldedWrites, RecordChange};
pub use crate::owner_index::facts::{ChangedRows, IndexedState, OwnerRows};
