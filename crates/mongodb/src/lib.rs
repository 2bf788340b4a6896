//! The store in MongoDB, with shards or as one replica set. The members of a cluster share it, and a single server can
//! use one too. `docs/decisions/0026-mongodb.md` explains the layout, and why it is safe.
//!
//! - `store.rs`: the handle. `config.rs`: its settings. `setup.rs`: creates the collections. `durability.rs`: finds
//!   deployments that could lose acknowledged writes.
//! - `layout.rs`: the keys and documents. `placement.rs`: which slots are on the same shard.
//! - `lane.rs`: commits a batch in one part for each shard. `shard_writer.rs`: the transaction of a part. `plan.rs`:
//!   the statements for an owner's writes. `heads.rs`: the lanes' cache of owner states.
//! - `register.rs`: leases and the routing table. `cluster.rs`: their document. `fence.rs`: stops the previous owners
//!   of slots. `standalone_lease.rs`: the lease of a server without a cluster.
//! - `reader.rs`, `export.rs`, `sweeper.rs`: the reading side, and erasure. `lookups.rs`: batched reads of many owners.
//! - `connection.rs`: the driver, behind calls that block. `error.rs`: the errors after which a retry makes sense.
//!   `routers.rs`: avoids routers that do not reach the shards.
//!
//! The contract tests of all engines are in the crate `store`.

mod cluster;
mod config;
mod connection;
mod durability;
mod error;
mod export;
mod fence;
mod heads;
mod lane;
mod layout;
mod level;
pub mod limits;
mod lookups;
mod placement;
mod plan;
mod reader;
mod register;
mod routers;
mod setup;
mod shard_writer;
mod standalone_lease;
mod store;
mod sweeper;

pub use config::{MongoConfig, MongoOpenError};
pub use durability::risks;
pub use store::MongoStore;
