//! The ZIP archive around a workbook, and the limits that are checked before any part is parsed into memory.

use std::io::{self, BufRead, BufReader, Cursor, Read as _};

use quick_xml::Reader;
use quick_xml::events::Event;
use zip::ZipArchive;

use crate::TableError;
use crate::error::unreadable;
use crate::limits::{CELL_BYTES, CELLS_BYTES_MAX, STYLE_BYTES, STYLES_BYTES_MAX, UNPACKED_BYTES_MAX};

/// A workbook's archive, within the limits.
pub(crate) type WorkbookArchive<'a> = ZipArchive<Cursor<&'a [u8]>>;

/// Opens an archive, and unpacks each part once, because the sizes that it declares may be false.
pub(crate) fn open_bounded(bytes: &[u8]) -> Result<WorkbookArchive<'_>, TableError> {
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(unreadable)?;
    let mut bytes_left = UNPACKED_BYTES_MAX + 1;
    let mut memory = XlsxMemory::default();
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(unreadable)?;
        if part.size() >= bytes_left {
            return Err(TableError::UnpackedTooLarge);
        }
        let mut part = BufReader::new(part.take(bytes_left));
        memory.add_part(&mut part);
        io::copy(&mut part, &mut io::sink()).map_err(unreadable)?;
        bytes_left = part.get_ref().limit();
        if bytes_left == 0 {
            return Err(TableError::UnpackedTooLarge);
        }
    }
    if memory.style_count.saturating_mul(STYLE_BYTES + memory.text_bytes_max) > STYLES_BYTES_MAX {
        return Err(TableError::TooManyStyles);
    }
    if memory.text_count > CELLS_BYTES_MAX / CELL_BYTES {
        return Err(TableError::TooManyCells);
    }
    Ok(archive)
}

/// An upper bound of the memory that calamine takes to open an .xlsx file. It copies the font's name and the number
/// format into each style, and the path into each sheet, so the unpacked size does not bound it.
#[derive(Default)]
struct XlsxMemory {
    /// The number of styles, of their components, and of sheets.
    style_count: usize,
    /// The number of shared strings, and of other texts that are kept once.
    text_count: usize,
    /// The length of the longest text that is copied.
    text_bytes_max: usize,
}

impl XlsxMemory {
    /// Reads a part as far as it is XML.
    fn add_part(&mut self, part: impl BufRead) {
        let mut reader = Reader::from_reader(part);
        reader.config_mut().check_end_names = false;
        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            let element = match reader.read_event_into(&mut buffer) {
                Ok(Event::Start(element) | Event::Empty(element)) => element,
                Ok(Event::Eof) => return,
                // The reader has skipped the fault. Any other error may repeat for ever.
                Ok(_) | Err(quick_xml::Error::IllFormed(_)) => continue,
                Err(_) => return,
            };
            match element.local_name().as_ref() {
                "xf" | "font" | "fill" | "border" | "sheet" => self.style_count += 1,
                "si" | "definedName" => self.text_count += 1,
                "name" | "rFont" | "numFmt" | "Relationship" => {
                    self.text_count += 1;
                    self.text_bytes_max = self.text_bytes_max.max(element.attributes_raw().len());
                }
                _ => {}
            }
        }
    }
}
