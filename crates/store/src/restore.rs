//! Restore: creates a store from an export. The two can have different engines.

use crate::backend::{StoreBackend, StoreError, StoreReader};
use crate::compression;
use crate::directory::{StoreDirectory, StoreDirectoryError};
use crate::export_format::{EndLine, ExportLine, StoreSecret, VERSION_MAX, VERSIONS};
use crate::format::FormatLevelError;
use crate::limits::EXPORT_LINE_BYTES_MAX;
use crate::open::{StorageEngine, StoreConfig, StoreOpenError, open_backend};
use crate::restore_lanes::{self, RestoreBatcher};
use crate::row::OwnedRow;
use sha2::{Digest, Sha256};
use std::fmt;
use std::fs;
use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};
use stentor_engine::FormatLevel;

/// The result of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreSummary {
    /// Records, log entries and tails.
    pub rows: u64,
    /// The secret of the server that wrote the export, if the export has it. The caller stores it.
    pub secret: Option<StoreSecret>,
}

/// Why an import failed. [`import`] leaves no store behind. [`restore`] leaves one that must be deleted.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The directory contains a store or other files.
    #[error("{} is not empty; use an empty directory", .0.display())]
    NotEmpty(PathBuf),
    /// The new store could not replace the existing folder.
    #[error(
        "{} cannot be replaced by a new store: {reason}. Check the permissions of its parent directory, \
         or set another store.path",
        directory.display()
    )]
    Rename {
        /// The folder for the store.
        directory: PathBuf,
        /// The system's error.
        reason: io::Error,
    },
    /// The open store has rows already.
    #[error("the store is not empty; restore into a new store")]
    HasRows,
    /// A store in memory cannot be imported, because it is never saved.
    #[error("a backup cannot be restored into a store in memory; set store.engine to a persistent engine")]
    Memory,
    /// The store could not be opened.
    #[error(transparent)]
    Open(#[from] StoreOpenError),
    /// The input or the directory failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The engine failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store did not take the format level of the export. No row was imported.
    #[error(transparent)]
    Level(#[from] FormatLevelError),
    /// A later version of this program wrote the export. No row was imported.
    #[error(
        "the backup has version {0}, but only 1 to {VERSION_MAX} are supported; use a later version of this program"
    )]
    Newer(u32),
    /// The input does not begin like an export. No row was imported.
    #[error("this is not a backup of Stentor; use a file written by `stentor backup`")]
    NoExport,
    /// A line does not have this format.
    #[error("line {line}: {reason}. The file is damaged; use another copy")]
    Line {
        /// Its number, from 1.
        line: u64,
        /// The reason.
        reason: String,
    },
    /// The export is incomplete.
    #[error("the backup is incomplete: it is truncated after line {0}; use a complete copy")]
    Truncated(u64),
    /// The last line does not match the lines before it.
    #[error("the backup is damaged: its rows do not match its last line; use another copy")]
    Damaged,
}

/// Creates a store from an export. The two can have different engines. The directory must not exist, or be empty. The
/// store appears only when it is complete.
///
/// # Errors
/// Any step of the import failed ([`RestoreError`]). No store exists then. If the export's first line was accepted, no
/// empty store can be created either, until an import succeeds ([`StoreOpenError::UnfinishedRestore`]).
pub fn import(config: &StoreConfig, from: impl BufRead) -> Result<RestoreSummary, RestoreError> {
    if config.engine == StorageEngine::Memory {
        return Err(RestoreError::Memory);
    }
    if !config.is_directory_empty() || config.directory.is_file() {
        return Err(RestoreError::NotEmpty(config.directory.clone()));
    }
    // Checked now, and not after an import of hours: a mount point or a symbolic link cannot be replaced.
    if let Err(reason) = fs::remove_dir(&config.directory)
        && reason.kind() != io::ErrorKind::NotFound
    {
        return Err(RestoreError::Rename { directory: config.directory.clone(), reason });
    }
    let mut reader = ExportLineReader { from, hash: Sha256::new(), line: 0 };
    let level = reader.level()?;
    let draft = config.draft_directory();
    discard(&draft, config)?;
    let summary = import_draft(&draft, config, reader, level);
    if summary.is_err() {
        // The original error matters more than a failure to clean up.
        let _ = fs::remove_dir_all(&draft);
        // The empty draft keeps a server from starting without the data.
        let _ = fs::create_dir(&draft);
    }
    summary
}

/// Removes the files of an interrupted import, unless another process is using them.
fn discard(draft: &Path, config: &StoreConfig) -> Result<(), RestoreError> {
    if draft.exists() {
        let lock = StoreDirectory::open(draft, config.engine.name());
        match lock {
            Err(error @ StoreDirectoryError::InUse(_)) => {
                return Err(StoreOpenError::from(error).into());
            }
            Ok(_) | Err(_) => fs::remove_dir_all(draft)?,
        }
    }
    Ok(())
}

fn import_draft(
    draft: &Path,
    config: &StoreConfig,
    mut reader: ExportLineReader<impl BufRead>,
    level: FormatLevel,
) -> Result<RestoreSummary, RestoreError> {
    let mut backend = open_backend(&StoreConfig { directory: draft.to_owned(), ..config.clone() })?;
    backend.reader().format().set_level(level)?;
    let summary = restore_lanes::write(&mut *backend, |batches| copy_rows(&mut reader, level, batches))?;
    drop(backend);
    fs::rename(draft, &config.directory)?;
    stentor_files::sync_name(&config.directory)?;
    Ok(summary)
}

/// Writes an export into an open, empty store. The store gets the format level of the export, or
/// [`FormatLevel::PREVIOUS`] if that is higher.
///
/// # Errors
/// The store is not empty, the export is invalid, or the engine failed. Except after [`RestoreError::HasRows`], the
/// store has some of the rows.
pub fn restore(backend: &mut dyn StoreBackend, from: impl BufRead) -> Result<RestoreSummary, RestoreError> {
    let prepared = PreparedRestore::new(&*backend.reader(), from)?;
    prepared.write_rows(backend, || Ok(()))
}

/// A restore whose store was empty, and whose export has a valid first line. These checks need only a reader. Opening a
/// shared store for writing locks out the server that uses it, so a refused restore must not get that far.
pub struct PreparedRestore<R> {
    reader: ExportLineReader<R>,
    level: FormatLevel,
}

impl<R: BufRead> PreparedRestore<R> {
    /// Checks the store, and reads the first line of the export. Nothing is changed.
    ///
    /// # Errors
    /// The store is not empty, the first line is invalid, or the engine failed.
    pub fn new(store: &dyn StoreReader, from: R) -> Result<Self, RestoreError> {
        check_empty(store)?;
        let mut reader = ExportLineReader { from, hash: Sha256::new(), line: 0 };
        let level = reader.level()?;
        Ok(Self { reader, level })
    }

    /// Checks the store again, because a server may have written to it until `backend` was opened. Then calls
    /// `before_rows`, and writes the rows.
    ///
    /// # Errors
    /// As for [`restore`], or `before_rows` failed.
    pub fn write(
        self,
        backend: &mut dyn StoreBackend,
        before_rows: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<RestoreSummary, RestoreError> {
        check_empty(&*backend.reader())?;
        self.write_rows(backend, before_rows)
    }

    fn write_rows(
        self,
        backend: &mut dyn StoreBackend,
        before_rows: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<RestoreSummary, RestoreError> {
        let Self { mut reader, level } = self;
        backend.reader().format().set_level(level)?;
        before_rows()?;
        restore_lanes::write(backend, |batches| copy_rows(&mut reader, level, batches))
    }
}

impl<R> fmt::Debug for PreparedRestore<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PreparedRestore").field("level", &self.level).finish_non_exhaustive()
    }
}

fn check_empty(store: &dyn StoreReader) -> Result<(), RestoreError> {
    let mut is_empty = true;
    store.rows(&mut |_| {
        is_empty = false;
        false
    })?;
    if is_empty { Ok(()) } else { Err(RestoreError::HasRows) }
}

/// Reads an export as a restore does, and stores nothing.
///
/// # Errors
/// The export is invalid, incomplete or damaged.
pub fn verify(from: impl BufRead) -> Result<RestoreSummary, RestoreError> {
    read_export(from, drop)
}

/// Calls `on_row` with each row of an export. Only the result says whether these rows were intact and complete.
///
/// # Errors
/// The export is invalid, incomplete or damaged.
pub fn read_export(
    from: impl BufRead,
    mut on_row: impl FnMut(OwnedRow),
) -> Result<RestoreSummary, RestoreError> {
    let mut reader = ExportLineReader { from, hash: Sha256::new(), line: 0 };
    reader.level()?;
    read_rows(&mut reader, |row| {
        on_row(row);
        Ok(())
    })
}

/// Adds the rows of the export to the batches, for a store of this level.
fn copy_rows(
    reader: &mut ExportLineReader<impl BufRead>,
    level: FormatLevel,
    batches: &mut RestoreBatcher,
) -> Result<RestoreSummary, RestoreError> {
    read_rows(reader, |mut row| {
        compression::compress_row(level, &mut row);
        batches.push(row)
    })
}

/// Reads the lines after the first one.
fn read_rows(
    reader: &mut ExportLineReader<impl BufRead>,
    mut on_row: impl FnMut(OwnedRow) -> Result<(), StoreError>,
) -> Result<RestoreSummary, RestoreError> {
    let mut secret = None;
    let mut rows = 0;
    loop {
        let Some((line, hash_before)) = reader.next_line()? else {
            return Err(RestoreError::Truncated(reader.line));
        };
        if let ExportLine::End(end) = line {
            if end != (EndLine { rows, sha256: data_encoding::HEXLOWER.encode(&hash_before.finalize()) }) {
                return Err(RestoreError::Damaged);
            }
            break;
        }
        if let (ExportLine::Secret(given), None, 0) = (&line, secret, rows) {
            let invalid = || reader.line_error("the secret is not 32 bytes in base64".to_owned());
            secret = Some(StoreSecret::decode(&given.base64).ok_or_else(invalid)?);
            continue;
        }
        on_row(OwnedRow::try_from(line).map_err(|reason| reader.line_error(reason.to_owned()))?)?;
        rows += 1;
    }
    if reader.next_line()?.is_some() {
        return Err(reader.line_error("there is data after the last line".to_owned()));
    }
    Ok(RestoreSummary { rows, secret })
}

struct ExportLineReader<R> {
    from: R,
    hash: Sha256,
    line: u64,
}

impl<R: BufRead> ExportLineReader<R> {
    /// Reads the first line, and returns the format level for the restored store: that of the export, but at least one at
    /// which a server runs.
    fn level(&mut self) -> Result<FormatLevel, RestoreError> {
        match self.next_line() {
            Ok(Some((ExportLine::StentorExport(version @ 1..=VERSION_MAX), _))) => {
                Ok(VERSIONS.level(version).max(FormatLevel::PREVIOUS))
            }
            Ok(Some((ExportLine::StentorExport(version), _))) if version > VERSION_MAX => {
                Err(RestoreError::Newer(version))
            }
            Ok(_) | Err(RestoreError::Line { .. }) => Err(RestoreError::NoExport),
            Err(error) => Err(error),
        }
    }

    /// The next line, and the hash of all lines before it.
    fn next_line(&mut self) -> Result<Option<(ExportLine, Sha256)>, RestoreError> {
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
                return Err(self.line_error("it is too long".to_owned()));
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
            Err(error) if !is_whole && error.is_eof() => Err(RestoreError::Truncated(self.line)),
            // The parser's own message quotes the line, which may contain secrets.
            Err(error) => {
                Err(self
                    .line_error(format!("column {} does not match the format of a backup", error.column())))
            }
        }
    }

    fn line_error(&self, reason: String) -> RestoreError {
        RestoreError::Line { line: self.line, reason }
    }
}
