//! `stentor sheet`: a spreadsheet as the list of a domain's people.
//!
//! A preview and the import that applies it both make a `TablePlan`, and the preview's code proves that they came to the
//! same changes.

mod address;
mod export;
mod import;
mod preview;
mod report;

pub use export::{ExportSheet, SheetExport};
pub use import::{DEFAULT_DAYS, ImportSheet};
pub use report::{SheetMove, SheetNewcomer, SheetPerson, SheetRename, SheetReport};
