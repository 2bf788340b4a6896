//! The errors of a whole file.

use crate::limits::{ROW_BYTES_MAX, UNPACKED_BYTES_MAX};

/// The reason why a file cannot be read as a table. No message quotes a cell, which may hold a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TableError {
    /// The file is of another kind, or incomplete.
    #[error("the file is damaged, or is no spreadsheet: save it as .xlsx, .ods or CSV")]
    Unreadable,
    /// The text has bytes that its encoding lacks.
    #[error("the file is not valid {0}: save it as .xlsx, .ods or \"CSV UTF-8\"")]
    InvalidText(&'static str),
    /// The file has the binary format of Office up to 2003, whose number formats are not available.
    #[error("the file has the old format .xls: save it as .xlsx")]
    OldFormat,
    /// The workbook is encrypted.
    #[error("the workbook is protected by a password: save a copy without one")]
    Encrypted,
    /// The workbook is above [`UNPACKED_BYTES_MAX`].
    #[error("the workbook is larger than {} MiB when unpacked: save its list as CSV", UNPACKED_BYTES_MAX >> 20)]
    UnpackedTooLarge,
    /// The cells would take too much memory.
    #[error("the workbook has too many filled or merged cells: delete those that are not needed")]
    TooManyCells,
    /// The styles would take too much memory.
    #[error("the workbook has too many styles or sheets: save its list as CSV")]
    TooManyStyles,
    /// No visible sheet has a filled cell.
    #[error("the workbook is empty, or its list is on a hidden sheet")]
    NoSheet,
    /// Several visible sheets have filled cells. These are the names of the first two.
    #[error(
        "the workbook has several filled sheets, such as \"{0:.40}\" and \"{1:.40}\": put the whole list on one \
         sheet, and hide or delete the others"
    )]
    SeveralSheets(String, String),
    /// The row at this line is above [`ROW_BYTES_MAX`].
    #[error(
        "the row at line {0} has more than {ROW_BYTES_MAX} bytes, or a quote that is not closed: correct that row"
    )]
    LongRow(u64),
}

/// Replaces a library's error, which may quote the file, and names nothing that a user can correct.
pub(crate) fn unreadable(_: impl std::error::Error) -> TableError {
    TableError::Unreadable
}
