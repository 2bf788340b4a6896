//! All kinds of entity together.

mod dry_run;
mod kinds;

pub use dry_run::DryRun;
pub use kinds::KINDS;
