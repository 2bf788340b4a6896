//! OpenDocument spreadsheets (ODF 1.3, part 3, section 9), which store the text that each cell shows.
//!
//! calamine does not read them here: it drops that text (`007` becomes 7) and merged cells, and expands repeated cells
//! without a useful limit, so that a file of one kilobyte takes gigabytes.

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Read as _};
use std::ops::Range;

use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use crate::archive::WorkbookArchive;
use crate::error::unreadable;
use crate::limits::{INEXACT_NUMBER_MIN, ROW_BYTES_MAX};
use crate::sheet::{MergedArea, SheetCells, SheetCollector};
use crate::{CellDefect, TableCell, TableError};

const MANIFEST: &str = "META-INF/manifest.xml";

/// True if the archive is an OpenDocument file.
pub(crate) fn is_open_document(archive: &WorkbookArchive<'_>) -> bool {
    archive.index_for_name(MANIFEST).is_some() && archive.index_for_name("mimetype").is_some()
}

/// Reads the filled sheet.
pub(crate) fn read(archive: &mut WorkbookArchive<'_>) -> Result<SheetCells, TableError> {
    if read_part(archive, MANIFEST)?.contains(":encryption-data") {
        return Err(TableError::Encrypted);
    }
    if !read_part(archive, "mimetype")?.starts_with("application/vnd.oasis.opendocument.spreadsheet") {
        return Err(TableError::Unreadable);
    }
    let mut xml = Reader::from_reader(BufReader::new(archive.by_name("content.xml").map_err(unreadable)?));
    xml.config_mut().expand_empty_elements = true;
    ContentReader { xml, buffer: Vec::new(), collector: SheetCollector::default() }.read_document()
}

fn read_part(archive: &mut WorkbookArchive<'_>, name: &str) -> Result<String, TableError> {
    let mut text = String::new();
    archive.by_name(name).map_err(unreadable)?.read_to_string(&mut text).map_err(unreadable)?;
    Ok(text)
}

/// The reader of `content.xml`. Each method reads the rest of an element whose start was read.
struct ContentReader<R> {
    xml: Reader<R>,
    buffer: Vec<u8>,
    collector: SheetCollector,
}

impl<R: BufRead> ContentReader<R> {
    fn read_document(mut self) -> Result<SheetCells, TableError> {
        let mut hidden_styles = HashSet::new();
        let mut style = String::new();
        while let Some(element) = self.next_start("office:spreadsheet")? {
            match element.name().as_ref() {
                "style:style" => style = attribute(&element, "style:name")?,
                "style:table-properties" if attribute(&element, "table:display")? == "false" => {
                    self.collector.reserve(style.len())?;
                    hidden_styles.insert(std::mem::take(&mut style));
                }
                "table:table" if hidden_styles.contains(&attribute(&element, "table:style-name")?) => {
                    self.skip(&element)?;
                }
                "table:table" => {
                    self.read_sheet()?;
                    self.collector.end_sheet(&attribute(&element, "table:name")?)?;
                }
                "table:dde-links" => self.skip(&element)?,
                _ => {}
            }
        }
        self.collector.finish()
    }

    fn read_sheet(&mut self) -> Result<(), TableError> {
        let mut rows = 0..0;
        while let Some(element) = self.next_start("table:table")? {
            match element.name().as_ref() {
                "table:table-row" => {
                    rows = following(&rows, count(&element, "table:number-rows-repeated")?);
                    self.read_row(&rows)?;
                }
                "table:shapes" => self.skip(&element)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads a row that stands for all of `rows`.
    fn read_row(&mut self, rows: &Range<u32>) -> Result<(), TableError> {
        let mut columns = 0..0;
        while let Some(element) = self.next_start("table:table-row")? {
            columns = following(&columns, count(&element, "table:number-columns-repeated")?);
            if element.name().as_ref() != "table:table-cell" {
                self.skip(&element)?;
                continue;
            }
            let cell = checked_cell(&element, self.read_cell_text(rows.start)?)?;
            if cell.as_deref() == Ok("") || columns.is_empty() {
                continue;
            }
            let height = count(&element, "table:number-rows-spanned")?;
            let width = count(&element, "table:number-columns-spanned")?;
            for row in rows.clone() {
                for column in columns.clone() {
                    self.collector.set((row, column), cell.clone())?;
                    if height > 1 || width > 1 {
                        self.collector.merge(MergedArea {
                            rows: row..=row.saturating_add(height - 1),
                            columns: column..=column.saturating_add(width - 1),
                        })?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Reads the paragraphs of a cell, without its comments and drawings.
    fn read_cell_text(&mut self, row: u32) -> Result<String, TableError> {
        let mut text = String::new();
        while let Some(element) = self.next_start("table:table-cell")? {
            if element.name().as_ref() != "text:p" {
                self.skip(&element)?;
                continue;
            }
            self.read_paragraph(&mut text, row)?;
            text.push('\n');
        }
        text.pop();
        Ok(text)
    }

    fn read_paragraph(&mut self, text: &mut String, row: u32) -> Result<(), TableError> {
        while text.len() <= ROW_BYTES_MAX {
            self.buffer.clear();
            match self.xml.read_event_into(&mut self.buffer).map_err(unreadable)? {
                Event::Text(part) => text.push_str(&part.xml10_content()),
                Event::CData(part) => text.push_str(&part.xml10_content()),
                Event::GeneralRef(reference) => match reference.resolve_char_ref().map_err(unreadable)? {
                    Some(character) => text.push(character),
                    None => {
                        text.push_str(resolve_predefined_entity(&reference).ok_or(TableError::Unreadable)?)
                    }
                },
                Event::Start(element) => match element.name().as_ref() {
                    "text:s" => {
                        let spaces = count(&element, "text:c")? as usize;
                        text.push_str(&" ".repeat(spaces.min(ROW_BYTES_MAX + 1)));
                    }
                    "text:tab" => text.push('\t'),
                    "text:line-break" => text.push('\n'),
                    _ => {}
                },
                Event::End(element) if element.name().as_ref() == "text:p" => return Ok(()),
                Event::Eof => return Err(TableError::Unreadable),
                _ => {}
            }
        }
        Err(TableError::LongRow(u64::from(row) + 1))
    }

    /// The next element that starts, at any depth, before the element `parent` ends.
    fn next_start(&mut self, parent: &str) -> Result<Option<BytesStart<'static>>, TableError> {
        loop {
            self.buffer.clear();
            match self.xml.read_event_into(&mut self.buffer).map_err(unreadable)? {
                Event::Start(element) => return Ok(Some(element.into_owned())),
                Event::End(element) if element.name().as_ref() == parent => return Ok(None),
                Event::Eof => return Err(TableError::Unreadable),
                _ => {}
            }
        }
    }

    fn skip(&mut self, element: &BytesStart<'_>) -> Result<(), TableError> {
        self.xml.read_to_end_into(element.name(), &mut self.buffer).map(drop).map_err(unreadable)
    }
}

/// The cell that shows `text`, unless that text cannot stand for its value.
fn checked_cell(element: &BytesStart<'_>, text: String) -> Result<TableCell, TableError> {
    let value_type = attribute(element, "office:value-type")?;
    Ok(match value_type.as_str() {
        "" if text.is_empty() && !attribute(element, "table:formula")?.is_empty() => {
            Err(CellDefect::NoResult)
        }
        "string" if text.is_empty() => Ok(attribute(element, "office:string-value")?),
        "" | "string" => Ok(text),
        "boolean" => Err(CellDefect::Boolean),
        "date" | "time" if text.is_empty() => Err(CellDefect::Date),
        _ if text.is_empty() => Err(CellDefect::Number),
        _ => {
            let number: f64 = attribute(element, "office:value")?.parse().unwrap_or_default();
            let is_rounded = number.abs() >= INEXACT_NUMBER_MIN || text.contains("E+");
            if is_rounded { Err(CellDefect::RoundedNumber) } else { Ok(text) }
        }
    })
}

/// The value of an attribute. It is empty if there is none.
fn attribute(element: &BytesStart<'_>, name: &str) -> Result<String, TableError> {
    let Some(found) = element.try_get_attribute(name).map_err(unreadable)? else { return Ok(String::new()) };
    Ok(found.normalized_value(XmlVersion::Implicit1_0).map_err(unreadable)?.into_owned())
}

/// The value of an attribute that counts rows, columns or spaces. It is at least 1.
fn count(element: &BytesStart<'_>, name: &str) -> Result<u32, TableError> {
    match attribute(element, name)?.as_str() {
        "" => Ok(1),
        digits => Ok(digits.parse::<u32>().map_err(unreadable)?.max(1)),
    }
}

/// The `count` rows or columns after `previous`.
fn following(previous: &Range<u32>, count: u32) -> Range<u32> {
    previous.end..previous.end.saturating_add(count)
}
