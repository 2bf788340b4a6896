//! Why a source cannot be read, or an export cannot be written.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

/// See the module. No message quotes the source, which has passwords and private messages.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// The source is cut, damaged, or of an unknown kind.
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
        /// The system's answer.
        error: io::Error,
    },
    /// The temporary file has failed.
    #[error(
        "the temporary file in which the data is sorted: {0}. TMPDIR names its folder, which needs room for the data"
    )]
    Spool(#[from] rusqlite::Error),
}

impl MigrationError {
    /// A source that cannot be read.
    pub fn unreadable(location: impl Display, reason: impl Display) -> Self {
        Self::Unreadable { location: location.to_string(), reason: reason.to_string() }
    }

    /// Turns the system's answer about a file into an error.
    pub(crate) fn for_file(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::File { path: path.to_owned(), error }
    }
}

pub(crate) type Result<T = (), E = MigrationError> = std::result::Result<T, E>;
