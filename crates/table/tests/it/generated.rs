//! Workbooks that are ambiguous, or at the limits.

use std::io::{Cursor, Write as _};

use stentor_table::TableError;
use stentor_table::limits::UNPACKED_BYTES_MAX;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use crate::read;

fn archive(parts: &[(&str, &str)]) -> Vec<u8> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in parts {
        writer.start_file(*name, SimpleFileOptions::default().compression_level(Some(1))).expect("in memory");
        writer.write_all(text.as_bytes()).expect("in memory");
    }
    writer.finish().expect("in memory").into_inner()
}

/// An .xlsx file with these cells in its one sheet, and these further parts.
fn xlsx(cells: &str, more: &[(&str, &str)]) -> Vec<u8> {
    let link = |kind, target| {
        format!(
            "<Relationships><Relationship Id='r' Type='/relationships/{kind}' Target='{target}'/></Relationships>"
        )
    };
    let root = link("officeDocument", "xl/workbook.xml");
    let sheets = link("worksheet", "sheet.xml");
    let sheet = format!("<worksheet><sheetData><row>{cells}</row></sheetData></worksheet>");
    let parts = [
        ("_rels/.rels", root.as_str()),
        ("xl/_rels/workbook.xml.rels", &sheets),
        ("xl/workbook.xml", "<workbook><sheets><sheet name='A' r:id='r'/></sheets></workbook>"),
        ("xl/sheet.xml", &sheet),
    ];
    archive(&[&parts, more].concat())
}

/// An .ods file with these sheets.
fn ods(sheets: &str) -> Vec<u8> {
    archive(&[
        ("mimetype", "application/vnd.oasis.opendocument.spreadsheet"),
        ("META-INF/manifest.xml", ""),
        ("content.xml", &format!("<office:spreadsheet>{sheets}</office:spreadsheet>")),
    ])
}

/// A sheet of an .ods file with one cell, and these attributes of its row and of the cell.
fn ods_sheet(name: &str, row: &str, cell: &str, text: &str) -> String {
    format!(
        "<table:table table:name='{name}'><table:table-row {row}><table:table-cell {cell}><text:p>{text}</text:p>\
         </table:table-cell></table:table-row></table:table>"
    )
}

#[test]
fn number_keeps_its_form_or_has_a_defect() {
    for (value, format, expected) in [
        ("7", "General", "7"),
        ("7", "000", "007"),
        ("1234", "000", "1234"),
        ("-7", "00", "-07"),
        ("491701234567890", "General", "491701234567890"),
        ("4917012345678901", "0", "<RoundedNumber>"),
        ("5.1", "General", "<Number>"),
        ("5.1", "0", "<Number>"),
        ("5", "0.00", "<Number>"),
        ("1234", "#,##0", "<Number>"),
        ("1", "0%", "<Number>"),
        ("46000", "d-m", "<Date>"),
    ] {
        let styles = format!(
            "<styleSheet><numFmts><numFmt numFmtId='164' formatCode='{format}'/></numFmts>\
             <cellXfs><xf/><xf numFmtId='164'/></cellXfs></styleSheet>"
        );
        let file = xlsx(&format!("<c s='1'><v>{value}</v></c>"), &[("xl/styles.xml", &styles)]);
        assert_eq!(read(&file), Ok(vec![format!("1: {expected}")]), "{value} as {format}");
    }
}

#[test]
fn workbook_needs_exactly_one_filled_sheet() {
    let sheets =
        |texts: [&str; 2]| ods(&(ods_sheet("5a", "", "", texts[0]) + &ods_sheet("5b", "", "", texts[1])));
    assert_eq!(read(&sheets([" ", "Ben"])), Ok(vec!["1: Ben".to_owned()]));
    assert_eq!(read(&sheets(["Ann", "Ben"])), Err(TableError::SeveralSheets("5a".into(), "5b".into())));
    assert_eq!(read(&sheets(["", ""])), Err(TableError::NoSheet));
    assert_eq!(read(&archive(&[("word/document.xml", "")])), Err(TableError::Unreadable));
}

#[test]
fn cell_far_out_is_read_like_any_other() {
    let file = xlsx("<c r='A1'><v>1</v></c><c r='XFD1048576'><v>2</v></c>", &[]);
    assert_eq!(read(&file), Ok(vec!["1: 1".to_owned(), "1048576: 2".to_owned()]));
}

#[test]
fn repeated_cells_are_expanded_up_to_the_limit() {
    let repeated = |count: u32, columns: &str, text: &str| {
        let row = format!("table:number-rows-repeated='{count}'");
        read(&ods(&ods_sheet("A", &row, &format!("table:number-columns-{columns}='{count}'"), text)))
    };
    let long = "a".repeat(10_000);
    assert_eq!(repeated(2, "repeated", "a"), Ok(vec!["1: a|a".to_owned(), "2: a|a".to_owned()]));
    assert_eq!(repeated(u32::MAX, "repeated", &long), Err(TableError::TooManyCells));
    assert_eq!(repeated(u32::MAX, "spanned", &long), Err(TableError::TooManyCells));
    assert_eq!(repeated(u32::MAX, "repeated", ""), Err(TableError::NoSheet));
    assert_eq!(repeated(1, "repeated", "<text:s text:c='4000000000'/>"), Err(TableError::LongRow(1)));
}

#[test]
fn shared_strings_and_styles_do_not_multiply_memory() {
    let long = "a".repeat(30_000);
    let strings = format!("<sst><si><t>{long}</t></si></sst>");
    let file = xlsx(&"<c t='s'><v>0</v></c>".repeat(10_000), &[("xl/sharedStrings.xml", &strings)]);
    assert_eq!(read(&file), Err(TableError::TooManyCells));
    let styles = format!("<font><name val='{long}'/></font>{}", "<xf fontId='0'/>".repeat(10_000));
    assert_eq!(read(&xlsx("", &[("xl/styles.xml", &styles)])), Err(TableError::TooManyStyles));
}

#[test]
fn unpacked_size_of_all_parts_is_limited() {
    // The first error ends the search for styles, which makes the test fast.
    let half = "<!x>".repeat(UNPACKED_BYTES_MAX as usize / 8);
    assert_eq!(read(&xlsx("", &[("a", &half), ("b", &half)])), Err(TableError::UnpackedTooLarge));
}

#[test]
fn part_with_a_false_size_or_checksum_is_refused() {
    let file = xlsx("<c><v>1</v></c>", &[]);
    let entry = file.windows(4).position(|window| window == b"PK\x01\x02").unwrap();
    // APPNOTE 4.3.12: the offsets of the checksum and of the unpacked size in the central directory.
    for offset in [16, 24] {
        let mut damaged = file.clone();
        damaged[entry + offset..][..4].copy_from_slice(&1_u32.to_le_bytes());
        assert_eq!(read(&damaged), Err(TableError::Unreadable), "{offset}");
    }
}
