//! Files as programs save them.

use stentor_table::{TableError, column_name};

use crate::read;

/// The rows of the class list. The formats differ in the classes of three rows.
fn class_list(fraction: &str, date: &str, formula: &str) -> Vec<String> {
    let born = if date.starts_with('<') { date } else { "2015-03-04" };
    let rows = format!(
        "1: Pupils 2026|<Merged>|<Merged>|<Merged>\n2: Name|<Merged>|Class|Born\n3: First name|Last name|Class|Born\n\
         4: Anna|Müller|5a|{born}\n5: Łukasz|Żółć|5a\n6: Иван|Петров|007\n7: Upper school|<Merged>|<Merged>|<Merged>\n\
         8: Cem|Yılmaz|{fraction}\n9: Dora|Doe|{date}\n10: Eva|Lee|{formula}\n11: Finn|O'Neill  & Co|#N/A\n\
         12: Gus|Long|<RoundedNumber>\n13: Total|8"
    );
    rows.lines().map(str::to_owned).collect()
}

#[test]
fn cells_of_workbooks_are_as_shown_or_have_a_defect() {
    assert_eq!(
        read(include_bytes!("../files/openpyxl.xlsx")),
        Ok(class_list("<Number>", "<Date>", "<NoResult>"))
    );
    assert_eq!(read(include_bytes!("../files/libreoffice.xlsx")), Ok(class_list("<Number>", "<Date>", "6b")));
    assert_eq!(read(include_bytes!("../files/libreoffice.ods")), Ok(class_list("5.10", "2026-05-01", "6b")));
}

#[test]
fn unreadable_files_are_refused_with_their_cause() {
    assert_eq!(read(include_bytes!("../files/libreoffice.xls")), Err(TableError::OldFormat));
    assert_eq!(read(include_bytes!("../files/encrypted.xlsx")), Err(TableError::Encrypted));
    assert_eq!(read(&include_bytes!("../files/libreoffice.ods")[..9_000]), Err(TableError::Unreadable));
    assert_eq!(read(b"N\0a\0m\0e\0"), Err(TableError::Unreadable));
    assert_eq!(read(b"\xef\xbb\xbfM\xfcller"), Err(TableError::InvalidText("UTF-8")));
}

#[test]
fn csv_is_read_in_the_encodings_of_excel() {
    let unicode_text: Vec<u8> = "\u{feff}Şule Çağlar\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (bytes, name) in [
        (&b"\xef\xbb\xbfAnna M\xc3\xbcller\r\n"[..], "Anna Müller"),
        (&unicode_text, "Şule Çağlar"),
        (b"Jos\xe9 M\xfcller\r\n", "José Müller"),
        (b"Ji\xf8\xed Dvo\xf8\xe1k\r\n", "Jiří Dvořák"),
        (b"Ma\xb3gorzata D\xb9browska\r\n", "Małgorzata Dąbrowska"),
        (b"\xc8\xe2\xe0\xed \xcf\xe5\xf2\xf0\xee\xe2\r\n", "Иван Петров"),
        (b"Ay\xfee Y\xfdlmaz \xc7a\xf0lar\r\n", "Ayşe Yılmaz Çağlar"),
    ] {
        assert_eq!(read(bytes), Ok(vec![format!("1: {name}")]));
    }
}

#[test]
fn columns_have_the_letters_of_a_spreadsheet() {
    assert_eq!([0, 25, 26, 16_383].map(column_name), ["A", "Z", "AA", "XFD"]);
}
