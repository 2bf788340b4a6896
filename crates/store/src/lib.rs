//! Records and logs with group commit, on several engines.
//!
//! # How to use it
//!
//! ```no_run
//! # use std::sync::Arc;
//! # use stentor_engine::{EntityKey, StoreQuery, WriteSet};
//! # use stentor_store::{CommitListener, CommitResult, QueryRequest, StorageEngine, Store, StoreConfig};
//! # struct Mailbox;
//! # impl CommitListener for Mailbox {
//! #     fn on_committed(&self, results: Vec<CommitResult>) {}
//! #     fn on_capacity(&self) {}
//! # }
//! # fn example(key: EntityKey, set: WriteSet) -> Result<(), Box<dyn std::error::Error>> {
//! let store = Store::open(&StoreConfig::new(StorageEngine::Fjall, "/var/lib/stentor/store"))?;
//! let arbiter = 0;
//! store.register(arbiter, Arc::new(Mailbox));
//! if let Err((refused, set)) = store.write(arbiter, set) { /* keep it until `on_capacity` */ }
//! let reply = Box::new(|rows| { /* post to the entity */ });
//! let request = QueryRequest { arbiter, owner: key, queries: vec![StoreQuery::Tail], reply };
//! if let Err((refused, request)) = store.query(request) { /* keep it until `on_capacity` */ }
//! store.close();
//! # Ok(())
//! # }
//! ```
//!
//! - The writer forms the batches. A batch has all sets that arrived during the last commit, or during
//!   [`StoreBackend::batch_delay`]. [Extra lanes](StoreBackend::extra_lanes) are used when the first one is not enough.
//!   [`CommitListener::on_committed`] is called once for each batch and arbiter. Every set that [`Store::write`] has
//!   accepted gets exactly one [`CommitResult`], in the order of its owner's tickets.
//! - A refused owner stays refused until it writes its ticket 1 again. Its entity may have sent further sets before
//!   it learned of the refusal. They get the same error, because they must not be committed without the refused one.
//! - After a failure, nothing is committed or read until the store is closed and opened again
//!   ([`Store::failure`]). After a [`stentor_engine::CommitError::Store`], check for a failure, and end the process
//!   if there is one.
//! - Only [`Store::open`], [`Store::close`], [`Store::export`], [`Store::release_memory`], the checks and [`import`]
//!   block the calling thread. Do not call them on an arbiter.
//! - A [`QueryRequest`] sees everything that was reported as committed before. Results are only shortened by the
//!   query's own `limit`. If there are fewer rows, there are no more.
//!
//! `ordered/layout.rs` describes the layout of rows. An [`export`](Store::export) does not depend on it.
//!
//! [`Store`] and [`restore()`] compress the entries that have a stanza (`compression/`). Queries
//! and exports return them as they were written. A [`StoreBackend`] and a [`StoreReader`] see the compressed bytes.
//!
//! # Guarantees
//!
//! One conformance suite tests every engine.
//!
//! - A batch is durable before it is reported. An entity's writes are applied together or not at all.
//! - PostgreSQL or MongoDB also keeps the leases and the routing table of a cluster. It applies each batch once, and no
//!   batch of a removed member (`docs/decisions/0012-postgresql.md`).
//! - Damage in fjall's files loses only the rows of the damaged block (`ordered/salvage.rs`).
//! - The cost of an operation never depends on what else is stored. Each list of owners is a range of index entries
//!   (`IndexEntry`), which change in the owner's commit (`docs/decisions/0024-marks-of-owners.md`).
//! - An erased log is hidden at once, and deleted in batches. So SQL reads a log through `log_of()`, or applies its floor.
//!
//! The stores and backups of each release are kept as test data in `crates/store/tests/golden/`.

mod account_changes;
mod backend;
mod check;
mod commits;
mod compression;
mod directory;
mod export;
mod export_format;
mod export_throttle;
mod fold;
mod format;
pub mod limits;
mod memory;
mod open;
#[cfg(any(feature = "fjall", feature = "sled"))]
mod ordered;
mod outage;
mod owner_index;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(any(feature = "fjall", feature = "sled", feature = "postgres"))]
mod progress;
mod queue;
mod readers;
mod register;
mod restore;
mod restore_lanes;
mod row;
pub mod rules;
mod simulated_disk;
mod standalone_lease;
mod store;
mod sweeper;
mod writer;

pub use account_changes::AccountChangePage;
pub use backend::{
    BatchLimits, LogSweeper, RejectedOwner, StoreBackend, StoreError, StoreFailure, StoreMemory, StoreReader,
    reject_orphans,
};
pub use commits::{CommitListener, CommitResult};
pub use compression::fuzz_entry;
pub use directory::{StoreDirectoryError, has_lost_rows, is_used_directory, recorded_damage};
pub use export::{EXPIRY_TIME_RECORD, ExportSummary, StoreExportError, export};
pub use export_format::StoreSecret;
pub use format::{FormatLevelError, StoreFormat, check_members, raise_old_store};
pub use memory::{MemoryBackend, MemoryStore};
pub use open::{StorageEngine, StoreConfig, StoreOpenError, open_backend};
pub use outage::OutageLogger;
pub use owner_index::skeleton::digest as skeleton_digest;
pub use owner_index::{IndexEntry, OwnerList, PreloadReason};
pub use readers::ReadStrategy;
pub use register::{ClusterRegister, LaneId, LeaseRenewer, SharedStore, remove_stopped_members};
pub use restore::{PreparedRestore, RestoreError, RestoreSummary, import, read_export, restore, verify};
pub use row::{OwnedRow, RowOwner, StoredRow};
pub use simulated_disk::SimulatedDisk;
pub use standalone_lease::{StandaloneLease, StandaloneLeaseState, remove_stopped_standalone};
pub use store::{QueryRequest, Store, WriteCork};
