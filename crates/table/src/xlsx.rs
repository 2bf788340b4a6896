//! Excel's workbooks. A file stores the value of a number and the code of its format, but not the text that it shows.

use std::io::Cursor;

use calamine::{DataRef, Reader as _, SheetType, SheetVisible, Xlsx};

use crate::error::unreadable;
use crate::limits::INEXACT_NUMBER_MIN;
use crate::sheet::{MergedArea, SheetCells, SheetCollector};
use crate::{CellDefect, TableCell, TableError};

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// The reason why a compound file cannot be read.
pub(crate) fn compound_file_error(bytes: &[u8]) -> TableError {
    // calamine would also open an archive that follows the signature, whose size nothing has checked.
    let stream_name: Vec<u8> = "EncryptedPackage".encode_utf16().flat_map(u16::to_le_bytes).collect();
    if bytes.windows(stream_name.len()).any(|window| window == stream_name) {
        TableError::Encrypted
    } else {
        TableError::OldFormat
    }
}

/// Reads the filled sheet. It streams the cells, because calamine's ranges allocate the whole rectangle around them.
pub(crate) fn read(bytes: &[u8]) -> Result<SheetCells, TableError> {
    let mut workbook = Xlsx::new(Cursor::new(bytes)).map_err(unreadable)?;
    let sheets = workbook.sheets_metadata().to_vec();
    if sheets.is_empty() {
        return Err(TableError::Unreadable);
    }
    let mut collector = SheetCollector::default();
    for sheet in sheets {
        if sheet.typ != SheetType::WorkSheet || sheet.visible != SheetVisible::Visible {
            continue;
        }
        read_values(&mut workbook, &sheet.name, &mut collector)?;
        mark_missing_results(&mut workbook, &sheet.name, &mut collector)?;
        for area in workbook.merge_cells_by_sheet_name(&sheet.name).map_err(unreadable)? {
            collector
                .merge(MergedArea { rows: area.start.0..=area.end.0, columns: area.start.1..=area.end.1 })?;
        }
        collector.end_sheet(&sheet.name)?;
    }
    collector.finish()
}

fn read_values(
    workbook: &mut Workbook<'_>,
    sheet: &str,
    collector: &mut SheetCollector,
) -> Result<(), TableError> {
    let mut reader = workbook.worksheet_cells_reader(sheet).map_err(unreadable)?;
    while let Some((cell, style)) = reader.next_cell_with_style_id().map_err(unreadable)? {
        let format = reader.styles().get(style).and_then(|style| style.number_format.as_ref());
        let format = format.map_or("General", |format| &format.format_code);
        let shown = shown_text(cell.get_value(), format);
        if shown.as_deref() != Ok("") {
            collector.set(cell.get_position(), shown)?;
        }
    }
    Ok(())
}

/// Marks the formulas that were never calculated. As empty cells, they would take people out of their groups.
fn mark_missing_results(
    workbook: &mut Workbook<'_>,
    sheet: &str,
    collector: &mut SheetCollector,
) -> Result<(), TableError> {
    let mut reader = workbook.worksheet_cells_reader(sheet).map_err(unreadable)?;
    while let Some(cell) = reader.next_cell_with_formula_metadata().map_err(unreadable)? {
        if cell.formula.is_some() && matches!(cell.value, DataRef::Empty | DataRef::Float(0.0)) {
            collector.set(cell.pos, Err(CellDefect::NoResult))?;
        }
    }
    Ok(())
}

fn shown_text(value: &DataRef<'_>, format: &str) -> TableCell {
    match value {
        DataRef::Empty => Ok(String::new()),
        DataRef::String(text) => Ok(text.replace("\r\n", "\n")),
        DataRef::SharedString(text) => Ok(text.replace("\r\n", "\n")),
        DataRef::Error(error) => Ok(error.to_string()),
        DataRef::Int(number) => shown_number(*number as f64, format),
        DataRef::Float(number) => shown_number(*number, format),
        DataRef::Bool(_) => Err(CellDefect::Boolean),
        DataRef::DateTime(_) | DataRef::DateTimeIso(_) | DataRef::DurationIso(_) => Err(CellDefect::Date),
    }
}

/// The digits of a whole number, with the leading zeros of its format. Any other number shows separators, which depend
/// on the language of the computer and not on the file: the same cell is `5.10` or `5,10`.
fn shown_number(number: f64, format: &str) -> TableCell {
    if number.abs() >= INEXACT_NUMBER_MIN {
        return Err(CellDefect::RoundedNumber);
    }
    if number.fract() != 0.0 {
        return Err(CellDefect::Number);
    }
    let sign = if number < 0.0 { "-" } else { "" };
    let digits = number.abs() as u64;
    if format.eq_ignore_ascii_case("General") || format == "@" {
        return Ok(format!("{sign}{digits}"));
    }
    let zeros = format.trim_start_matches('#');
    if zeros.is_empty() || zeros.bytes().any(|symbol| symbol != b'0') {
        return Err(CellDefect::Number);
    }
    let digits = digits.to_string();
    Ok(format!("{sign}{}{digits}", zeros.get(digits.len()..).unwrap_or_default()))
}
