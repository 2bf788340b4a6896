//! Reads the rows of a table, as spreadsheet programs save it: CSV, .xlsx and .ods. The caller gives the columns a meaning.
//!
//! A cell has the text that the sheet shows. If the file does not determine that text, the cell has a [`CellDefect`]
//! instead, which matters only if the caller uses its column. Memory is bounded for any input ([`limits`]).

mod archive;
mod csv_text;
mod error;
pub mod limits;
mod ods;
mod row;
mod sheet;
mod table;
mod xlsx;

pub use error::TableError;
pub use row::{CellDefect, TableCell, TableRow, column_name};
pub use table::{Table, TableRows};
