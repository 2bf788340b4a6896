//! CSV in any encoding, with any of the usual separators and line ends.

use std::io::Read as _;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use csv::{ByteRecord, ReaderBuilder};
use encoding_rs::{ISO_8859_2, ISO_8859_7, WINDOWS_1250, WINDOWS_1253};

use crate::limits::ROW_BYTES_MAX;
use crate::{TableError, TableRow, TableRows};

const SEPARATORS: [u8; 4] = *b",;\t|";

/// The text of a CSV file, with Unix line ends.
pub(crate) struct CsvText {
    text: String,
    /// The name of the file's encoding, unless that is Unicode.
    pub(crate) guessed_encoding: Option<&'static str>,
}

impl CsvText {
    pub(crate) fn decode(bytes: &[u8], domain: &str) -> Result<Self, TableError> {
        if let Ok(text) = str::from_utf8(bytes) {
            return Self::new(text, None);
        }
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        detector.feed(bytes, true);
        // The detector panics at a label that is not lower-case ASCII.
        let label =
            domain.rsplit('.').next().filter(|label| label.bytes().all(|byte| byte.is_ascii_lowercase()));
        let guess = detector.guess(label.map(str::as_bytes), Utf8Detection::Deny);
        // Excel saves the code pages of Windows. These ISO encodings differ from them in few letters, such as the Polish ą,
        // so the detector often confuses them.
        let guess = match guess {
            iso if iso == ISO_8859_2 => WINDOWS_1250,
            iso if iso == ISO_8859_7 => WINDOWS_1253,
            other => other,
        };
        // A byte-order mark overrides the guess.
        let (text, encoding, has_errors) = guess.decode(bytes);
        if has_errors {
            return Err(TableError::InvalidText(encoding.name()));
        }
        Self::new(&text, (encoding == guess).then(|| guess.name()))
    }

    fn new(text: &str, guessed_encoding: Option<&'static str>) -> Result<Self, TableError> {
        if text.lines().next().is_some_and(|first| first.contains('\0')) {
            return Err(TableError::Unreadable);
        }
        let text = text.trim_start_matches('\u{feff}').trim_end_matches('\u{1a}');
        Ok(Self { text: text.replace("\r\n", "\n").replace('\r', "\n"), guessed_encoding })
    }

    /// The rows for each separator.
    pub(crate) fn readings(&self) -> Vec<TableRows<'_>> {
        SEPARATORS.into_iter().map(|separator| rows(&self.text, separator)).collect()
    }
}

fn rows(text: &str, separator: u8) -> TableRows<'_> {
    let mut reader = ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes().take(0));
    let mut next_line = 1;
    Box::new(std::iter::from_fn(move || {
        let start = reader.position().byte() as usize;
        let mut record = ByteRecord::new();
        // The reader has no limit of its own, and takes eight bytes for each cell. A character has up to four bytes.
        reader.get_mut().set_limit(ROW_BYTES_MAX as u64 + 4);
        // A reader of bytes in memory that allows any number of cells has no errors.
        reader.read_byte_record(&mut record).ok()?;
        let raw = text.get(start..text.floor_char_boundary(reader.position().byte() as usize))?;
        if raw.is_empty() {
            return None;
        }
        // The reader skips empty lines before a record.
        let line = next_line + raw.bytes().take_while(|byte| *byte == b'\n').count() as u64;
        next_line += raw.matches('\n').count() as u64;
        if raw.len() > ROW_BYTES_MAX {
            return Some(Err(TableError::LongRow(line)));
        }
        let filled = record.iter().enumerate().filter(|(_, cell)| !cell.is_empty());
        let cells = filled.map(|(column, cell)| (column, Ok(String::from_utf8_lossy(cell).into_owned())));
        Some(Ok(TableRow {
            line,
            cells: cells.collect(),
            width: record.len(),
            csv: Some(raw.trim_matches('\n')),
        }))
    }))
}
