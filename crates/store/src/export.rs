//! Backup: writes one consistent state of the whole store in the format of [`crate::export_format`]. It includes
//! password hashes and the secret, so the file must be private.

use crate::backend::{StoreError, StoreReader};
use crate::compression::decompress_row;
use crate::export_format::{EndLine, ExportLine, StoreSecret, VERSIONS};
use crate::export_throttle::ThrottledWriter;
use crate::row::{OwnedRow, StoredRow};
use crate::store::Store;
use sha2::{Digest, Sha256};
use std::io::{self, BufWriter, Write};

/// The name of the registry's record with the time for expiry. It says when the server last ran, so an export leaves it
/// out: after a restore, the age of the backup would look like a leap of the clock.
pub const EXPIRY_TIME_RECORD: &str = "expiry-time";

/// The result of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExportSummary {
    /// Records, log entries, removed entries and tails.
    pub rows: u64,
}

/// Why an export is incomplete. It has no last line then, and no import accepts it.
#[derive(Debug, thiserror::Error)]
pub enum StoreExportError {
    /// The output could not be written.
    #[error("the backup could not be written: {0}. Check the destination and its free space")]
    Write(#[from] io::Error),
    /// The store could not be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The format level rose between the first line and the first row.
    #[error("the store's format level was raised as the backup began; make the backup again")]
    LevelRose,
}

impl Store {
    /// Writes one consistent state of the store while it is in use. This blocks, and is throttled during commits.
    /// sled has no snapshots, so commits wait until the export is complete.
    ///
    /// # Errors
    /// See [`StoreExportError`].
    pub fn export(&self, to: &mut dyn Write) -> Result<ExportSummary, StoreExportError> {
        self.with_reader(|reader| {
            export(reader, self.secret(), &mut ThrottledWriter::new(to, self.batches()))
        })
    }
}

/// Writes one consistent state of the store from the given reader, as [`Store::export`] does.
///
/// # Errors
/// See [`StoreExportError`].
pub fn export(
    reader: &dyn StoreReader,
    secret: Option<StoreSecret>,
    to: &mut dyn Write,
) -> Result<ExportSummary, StoreExportError> {
    let mut out = HashingWriter { to: BufWriter::with_capacity(64 * 1024, to), hash: Sha256::new() };
    let format = reader.format();
    let level = format.level()?;
    write_line(&mut out, &ExportLine::StentorExport(VERSIONS.number(level)))?;
    if let Some(secret) = secret {
        write_line(&mut out, &secret.line())?;
    }
    let mut rows = 0;
    let mut failed = None;
    let mut write = |row| {
        // The first row shows that the state is fixed. If the level is unchanged, the state has nothing of a later one.
        if rows == 0 && format.level()? != level {
            return Err(StoreExportError::LevelRose);
        }
        rows += 1;
        Ok(write_line(&mut out, &ExportLine::from(row))?)
    };
    reader.rows(&mut |mut row| {
        if is_expiry_time(&row) {
            return true;
        }
        decompress_row(&mut row);
        failed = write(row).err();
        failed.is_none()
    })?;
    if let Some(error) = failed {
        return Err(error);
    }
    let sha256 = data_encoding::HEXLOWER.encode(&out.hash.clone().finalize());
    write_line(&mut out, &ExportLine::End(EndLine { rows, sha256 }))?;
    out.to.flush()?;
    Ok(ExportSummary { rows })
}

fn is_expiry_time(row: &OwnedRow) -> bool {
    matches!(&row.row, StoredRow::Record { collection, key, .. } if &**collection == "registry" && &**key == EXPIRY_TIME_RECORD)
}

struct HashingWriter<W> {
    to: W,
    hash: Sha256,
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.to.write(bytes)?;
        self.hash.update(bytes.get(..written).unwrap_or(bytes));
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

fn write_line(to: &mut impl Write, line: &ExportLine) -> io::Result<()> {
    let mut text = serde_json::to_vec(line)?;
    text.push(b'\n');
    to.write_all(&text)
}
