//! The limits of this crate, with their reasons.

/// Bytes of one row. In CSV, this also limits the columns, of which a spreadsheet has up to 16,384.
pub const ROW_BYTES_MAX: usize = 64 << 10;

/// Bytes of all parts of a workbook, once unpacked. LibreOffice writes 70 MiB for 20,000 rows of 30 columns.
pub const UNPACKED_BYTES_MAX: u64 = 128 << 20;

/// Memory for the filled cells of a workbook: about a million. Repeated and merged cells, and shared strings, take far
/// more here than in the file.
pub(crate) const CELLS_BYTES_MAX: usize = 128 << 20;

/// Memory of a filled cell, without its text.
pub(crate) const CELL_BYTES: usize = 100;

/// Memory for the styles and the list of sheets of an .xlsx file. Excel allows 65,490 styles.
pub(crate) const STYLES_BYTES_MAX: usize = 128 << 20;

/// Memory of a style, without its texts.
pub(crate) const STYLE_BYTES: usize = 512;

/// The first whole number with more than the 15 digits that spreadsheets keep. They replace further digits by zeros.
pub(crate) const INEXACT_NUMBER_MIN: f64 = 1e15;
