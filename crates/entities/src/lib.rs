//! All kinds of entity together. The program, the simulator and the scenarios pass [`KINDS`] to their settings, and so
//! choose the entity of each key. [`DryRun`] imports into entities that exist only in memory.
//!
//! No other crate of the server depends on this one, so none is compiled again when an entity's behaviour changes.

mod dry_run;
mod kinds;

pub use dry_run::DryRun;
pub use kinds::KINDS;
