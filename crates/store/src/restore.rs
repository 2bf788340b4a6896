//! Restore: creates a store from an export. The two can have different engines.

use crate::backend::{Backend, Fault};
use crate::directory::{Directory, DirectoryError};
use crate::export_format::{End, Line, Secret, VERSION_MAX, VERSIONS};
use crate::format::LevelError;
use crate::limits::EXPORT_LINE_BYTES_MAX;
use crate::restore_lanes::{self, Portions};
use crate::row::OwnedRow;
use crate::store::{Config, Engine, OpenError, open_backend};
use sha2::{Digest, Sha256};
use std::fs;
use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};

/// The result of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Imported {
    /// Records, log entries and tails.
    pub rows: u64,
    /// The secret of the server that wrote the export, if the export has it. The caller stores it.
    pub secret: Option<Secret>,
}

/// Why an import failed. [`import`] leaves no store behind. [`restore`] leaves one that must be deleted.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The directory contains a store or other files.
    #[error("{} is not empty", .0.display())]
    NotEmpty(PathBuf),
    /// The new store could not replace the existing folder.
    #[error("{} cannot be replaced by a new store: {reason}", directory.display())]
    Place {
        /// The folder for the store.
        directory: PathBuf,
        /// The system's error.
        reason: io::Error,
    },
    /// The open store has rows already.
    #[error("the store is not empty")]
    HasRows,
    /// A store in memory cannot be imported, because it is never saved.
    #[error("nothing can be imported into the engine memory")]
    Memory,
    /// The store could not be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The input or the directory failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The engine failed.
    #[error(transparent)]
    Store(#[from] Fault),
    /// The store did not take the format level of the export. No row was imported.
    #[error(transparent)]
    Level(#[from] LevelError),
    /// A later version of this program wrote the export. No row was imported.
    #[error(
        "the export has version {0}, where 1 to {VERSION_MAX} are known; use a later version of this program"
    )]
    Newer(u32),
    /// The input does not begin like an export. No row was imported.
    #[error("this is no export")]
    NoExport,
    /// A line does not have this format.
    #[error("line {line}: {reason}")]
    Line {
        /// Its number, from 1.
        line: u64,
        /// The reason.
        reason: String,
    },
    /// The export is incomplete.
    #[error("the export is incomplete: it ends after line {0}, without its last line")]
    Truncated(u64),
    /// The last line does not match the lines before it.
    #[error("the export is damaged: its rows do not match its last line")]
    Damaged,
}

/// Creates a store from an export. The two can have different engines. The directory must not exist, or be empty. The
/// store appears only when it is complete.
///
/// # Errors
/// See [`ImportError`]. No store exists then.
pub fn import(config: &Config, from: impl BufRead) -> Result<Imported, ImportError> {
    if config.engine == Engine::Memory {
        return Err(ImportError::Memory);
    }
    let is_taken = fs::read_dir(&config.directory).is_ok_and(|mut files| files.next().is_some());
    if is_taken || config.directory.is_file() {
        return Err(ImportError::NotEmpty(config.directory.clone()));
    }
    let mut name = config.directory.clone().into_os_string();
    name.push(".importing");
    let draft = PathBuf::from(name);
    discard(&draft, config)?;
    // Checked now, and not after an import of hours: a mount point or a symbolic link cannot be replaced.
    if let Err(reason) = fs::remove_dir(&config.directory)
        && reason.kind() != io::ErrorKind::NotFound
    {
        return Err(ImportError::Place { directory: config.directory.clone(), reason });
    }
    let imported = import_draft(&draft, config, from);
    if imported.is_err() {
        // The first error matters more than one of this call.
        let _ = fs::remove_dir_all(&draft);
    }
    imported
}

/// Removes the files of an interrupted import, unless another process is using them.
fn discard(draft: &Path, config: &Config) -> Result<(), ImportError> {
    if draft.exists() {
        let lock = Directory::open(draft, config.engine.name());
        match lock {
            Err(error @ DirectoryError::InUse(_)) => {
                return Err(OpenError::from(error).into());
            }
            Ok(_) | Err(_) => fs::remove_dir_all(draft)?,
        }
    }
    Ok(())
}

fn import_draft(draft: &Path, config: &Config, from: impl BufRead) -> Result<Imported, ImportError> {
    let mut lines = Lines { from, hash: Sha256::new(), line: 0 };
    // The engine creates its files for the level that it finds.
    let level = lines.level()?;
    Directory::open(draft, config.engine.name()).map_err(OpenError::from)?.format().set_level(level)?;
    let mut backend = open_backend(&Config { directory: draft.to_owned(), ..config.clone() })?;
    let summary = restore_lanes::write(&mut *backend, |portions| read_rows(&mut lines, portions))?;
    drop(backend);
    fs::rename(draft, &config.directory)?;
    stentor_files::sync_name(&config.directory)?;
    Ok(summary)
}

/// Writes an export into an open, empty store. The store gets the format level of the export.
///
/// # Errors
/// See [`ImportError`]. Except after [`ImportError::HasRows`], the store has some of the rows.
pub fn restore(backend: &mut dyn Backend, from: impl BufRead) -> Result<Imported, ImportError> {
    let mut is_empty = true;
    backend.reader().rows(&mut |_| {
        is_empty = false;
        false
    })?;
    if !is_empty {
        return Err(ImportError::HasRows);
    }
    let mut lines = Lines { from, hash: Sha256::new(), line: 0 };
    backend.reader().format().set_level(lines.level()?)?;
    restore_lanes::write(backend, |portions| read_rows(&mut lines, portions))
}

/// Reads the lines behind the first one.
fn read_rows(lines: &mut Lines<impl BufRead>, portions: &mut Portions) -> Result<Imported, ImportError> {
    let (mut secret, mut rows) = (None, 0);
    loop {
        let Some((line, hash_before)) = lines.next()? else { return Err(ImportError::Truncated(lines.line)) };
        if let Line::End(end) = line {
            if end != (End { rows, sha256: data_encoding::HEXLOWER.encode(&hash_before.finalize()) }) {
                return Err(ImportError::Damaged);
            }
            break;
        }
        if let (Line::Secret(given), None, 0) = (&line, secret, rows) {
            let invalid = || lines.fault("the secret is not 32 bytes in base64".to_owned());
            secret = Some(Secret::decode(&given.base64).ok_or_else(invalid)?);
            continue;
        }
        let row = OwnedRow::try_from(line).map_err(|reason| lines.fault(reason.to_owned()))?;
        portions.add(row)?;
        rows += 1;
    }
    if lines.next()?.is_some() {
        return Err(lines.fault("something stands after the end".to_owned()));
    }
    Ok(Imported { rows, secret })
}

struct Lines<R> {
    from: R,
    hash: Sha256,
    line: u64,
}

impl<R: BufRead> Lines<R> {
    /// Reads the first line, which names the format level.
    fn level(&mut self) -> Result<stentor_engine::FormatLevel, ImportError> {
        match self.next() {
            Ok(Some((Line::StentorExport(version @ 1..=VERSION_MAX), _))) => Ok(VERSIONS.level(version)),
            Ok(Some((Line::StentorExport(version), _))) if version > VERSION_MAX => {
                Err(ImportError::Newer(version))
            }
            Ok(_) | Err(ImportError::Line { .. }) => Err(ImportError::NoExport),
            Err(error) => Err(error),
        }
    }

    /// The next line, and the hash of all lines before it.
    fn next(&mut self) -> Result<Option<(Line, Sha256)>, ImportError> {
        let mut read = Vec::new();
        let (text, is_whole) = loop {
            read.clear();
            let length = (&mut self.from).take(EXPORT_LINE_BYTES_MAX as u64).read_until(b'\n', &mut read)?;
            if length == 0 {
                return Ok(None);
            }
            self.line += 1;
            let is_whole = read.last() == Some(&b'\n');
            if !is_whole && length == EXPORT_LINE_BYTES_MAX {
                return Err(self.fault("it is too long".to_owned()));
            }
            let text = read.trim_ascii();
            if !text.is_empty() && !text.starts_with(b"#") && !text.starts_with(b"//") {
                break (text, is_whole);
            }
        };
        let before = self.hash.clone();
        self.hash.update(text);
        self.hash.update(b"\n");
        match serde_json::from_slice(text) {
            Ok(line) => Ok(Some((line, before))),
            Err(error) if !is_whole && error.is_eof() => Err(ImportError::Truncated(self.line)),
            // The parser's own message quotes the line, which may contain secrets.
            Err(error) => Err(self.fault(format!("column {} is not as in an export", error.column()))),
        }
    }

    fn fault(&self, reason: String) -> ImportError {
        ImportError::Line { line: self.line, reason }
    }
}
