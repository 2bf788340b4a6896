//! Domains that change while the server runs. The catalog in the store has them, and each member follows it.
//!
//! - `catalog.rs` reads the catalog, and `sync.rs` applies it to this member's table.
//! - `changes.rs` adds, closes, opens and removes domains. `members.rs` waits until all members know of a change.
//! - `rules.rs` changes the defaults for rooms and the banned addresses, which the catalog has too.
//! - `worker.rs` finishes what a command has only begun. `removal.rs` erases the data of a domain.

mod catalog;
mod changes;
mod members;
mod removal;
mod rules;
mod sync;
mod worker;

pub(crate) use catalog::page;
pub use catalog::{CatalogChanges, last_removal, read, read_all, salt, state_name};
pub use changes::DomainAddition;
pub use members::LocalClusterMember;
pub use sync::{CatalogSync, check_configuration};
