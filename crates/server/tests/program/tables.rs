//! Workbooks and older encodings on their way from the command, the API and the console to the one reader.

use data_encoding::BASE64;
use stentor_testkit::checked::PASSWORD;

use crate::console_client::{ConsoleFixture, encoded};
use crate::console_steps::ConsoleUser;
use crate::sheet::{export, groups_of};

/// A list that LibreOffice has saved: `007` in the format `000`, with the name Zoë Müller and the class 5a.
const STAFF_XLSX: &[u8] = include_bytes!("../../../table/tests/files/staff.xlsx");
const STAFF_ODS: &[u8] = include_bytes!("../../../table/tests/files/staff.ods");

fn data_url(bytes: &[u8]) -> String {
    format!("data:application/octet-stream;base64,{}", BASE64.encode(bytes))
}

#[test]
fn command_reads_workbooks_and_windows_csv() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let windows = [b"Benutzername;Name;Passwort\r\njose;Jos\xe9 Garc\xeda;", PASSWORD.as_bytes()].concat();
    for (file, expected) in
        [(STAFF_XLSX, "created: 1;"), (STAFF_ODS, "exist already: 1;"), (&windows, "windows-1252")]
    {
        let output = server.command_with(&["user", "bulk", "-"], file);
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
    }
    assert_eq!(console.run("profile show 007@example.org", "name"), "Zoë Müller");
    assert_eq!(console.run("profile show jose@example.org", "name"), "José García");
    assert_eq!(groups_of(server, "007"), ["5a"]);
    console.stop(&[]);
}

#[test]
fn console_previews_and_applies_a_workbook() {
    let console = ConsoleFixture::start();
    let user = ConsoleUser::new(&console, console.log_in_by_link(""));
    let form = user.open("spreadsheet");
    let field = |bytes: &[u8]| format!("file={}", encoded(&data_url(bytes)));
    let old = include_bytes!("../../../table/tests/files/libreoffice.xls");
    assert!(user.refusal(&form, &field(old)).contains("old format .xls"));
    let preview = user.submit(&form, &field(STAFF_ODS));
    assert!(preview.contains("Zoë Müller") && !export(&console.server).contains("007"), "{preview}");
    assert!(user.submit(&preview, "").contains("The changes below are made"));
    assert_eq!(groups_of(&console.server, "007"), ["5a"]);
    console.stop(&[]);
}

#[test]
fn arguments_may_come_from_a_list_that_windows_has_saved() {
    let console = ConsoleFixture::start();
    let output = console.server.command(&["domain", "create", "\u{feff}a.example\r", "\r", "b.example\r"]);
    assert!(output.status.success(), "{output:?}");
    let domains = console.server.run_json(&["domain", "list"]).to_string();
    assert!(domains.contains("\"a.example\"") && domains.contains("\"b.example\""), "{domains}");
    console.stop(&[]);
}
