//! The error type of imports and exports.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

/// The reason why a source cannot be read, or an export cannot be written. No message quotes the source, which has
/// passwords and private messages.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// The source is truncated, damaged, or of an unknown kind.
    #[error("{location}: {reason}")]
    Unreadable {
        /// The file or the database.
        location: String,
        /// The problem and its remedy.
        reason: String,
    },
    /// A file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
    /// The temporary file has failed.
    #[error(
        "cannot use the temporary file for sorting the data: {0}. Set TMPDIR to a directory with \
         enough space for all the data"
    )]
    Spool(#[from] rusqlite::Error),
}

impl MigrationError {
    /// A source that cannot be read.
    pub fn unreadable(location: impl Display, reason: impl Display) -> Self {
        Self::Unreadable { location: location.to_string(), reason: reason.to_string() }
    }

    /// Returns a function that wraps an I/O error of this file.
    pub(crate) fn for_file(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::File { path: path.to_owned(), error }
    }
}

pub(crate) type Result<T = (), E = MigrationError> = std::result::Result<T, E>;
