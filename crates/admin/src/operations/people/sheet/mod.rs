//! `stentor sheet`: a spreadsheet as the list of a domain's people.
//!
//! `current.rs` reads the list that the server has. `plan.rs` compares a file with it, without changing anything,
//! `preview.rs` reports the planned changes, and `apply.rs` makes them. A preview and the import that applies it both plan, and
//! the preview's code proves that they came to the same changes.

mod apply;
mod current;
mod export;
mod import;
mod plan;
mod preview;
mod report;
mod rows;

pub use export::{ExportSheet, SheetExport};
pub use import::{DEFAULT_DAYS, ImportSheet};
pub use report::{SheetMove, SheetNewcomer, SheetPerson, SheetRename, SheetReport};
