//! A table in any of the formats.

use crate::csv_text::CsvText;
use crate::sheet::SheetCells;
use crate::{TableError, TableRow, archive, ods, xlsx};

/// The first bytes of a ZIP archive, such as an .xlsx or .ods file.
const ZIP_SIGNATURE: &[u8] = b"PK\x03\x04";

/// The first bytes of a compound file (MS-CFB 2.2), such as an .xls file or an encrypted .xlsx file.
const COMPOUND_SIGNATURE: &[u8] = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1";

/// The rows of a table, from the top. Empty rows may be missing.
pub type TableRows<'a> = Box<dyn Iterator<Item = Result<TableRow<'a>, TableError>> + 'a>;

/// A CSV file, or the only filled sheet of a workbook.
pub struct Table(TableContent);

enum TableContent {
    Csv(CsvText),
    Sheet(SheetCells),
}

impl Table {
    /// Reads a file. The country of `domain` helps to guess the encoding of a short CSV file that is not in Unicode.
    ///
    /// # Errors
    /// It is no table, has several, or is above a limit.
    pub fn read(bytes: &[u8], domain: &str) -> Result<Self, TableError> {
        if bytes.starts_with(COMPOUND_SIGNATURE) {
            return Err(xlsx::compound_file_error(bytes));
        }
        if !bytes.starts_with(ZIP_SIGNATURE) {
            return Ok(Self(TableContent::Csv(CsvText::decode(bytes, domain)?)));
        }
        let mut archive = archive::open_bounded(bytes)?;
        let sheet = if ods::is_open_document(&archive) { ods::read(&mut archive) } else { xlsx::read(bytes) };
        Ok(Self(TableContent::Sheet(sheet?)))
    }

    /// The name of the encoding, if it had to be guessed.
    pub fn guessed_encoding(&self) -> Option<&'static str> {
        match &self.0 {
            TableContent::Csv(csv) => csv.guessed_encoding,
            TableContent::Sheet(_) => None,
        }
    }

    /// The ways to read the rows: one for a workbook, and one for each separator of CSV. Only a header that the caller
    /// knows tells which is right.
    pub fn readings(&self) -> Vec<TableRows<'_>> {
        match &self.0 {
            TableContent::Csv(csv) => csv.readings(),
            TableContent::Sheet(sheet) => vec![sheet.rows()],
        }
    }
}
