use stentor_table::limits::ROW_BYTES_MAX;

use super::*;

/// Each row as `LINE NAME PASSWORD`, or with the beginning of its problem.
fn check(text: &str, expected: &[&str]) {
    let row = |row: &SheetRow| {
        let domain: String = row.domain.iter().map(|domain| format!("@{domain}")).collect();
        let rest = row.problem.as_ref().map_or(row.password.clone(), |problem| format!("! {problem}"));
        format!("{} {}{domain} {rest}", row.line, row.name)
    };
    let found = AccountSheet::parse(text.as_bytes(), SheetKind::Accounts, "x")
        .map_or_else(|why| vec![why], |sheet| sheet.rows.iter().map(row).collect());
    assert!(is_expected(&found, expected), "{text:?}: {found:#?}");
}

fn is_expected(found: &[String], expected: &[&str]) -> bool {
    let is_met = |(found, expected): (&String, &&str)| {
        found == expected || expected.strip_suffix('…').is_some_and(|prefix| found.starts_with(prefix))
    };
    found.len() == expected.len() && found.iter().zip(expected).all(is_met)
}

#[test]
fn forms_of_spreadsheets_are_read() {
    check("jid,password\na@x,one\nb@x,\"t,\"\"wo\"", &["2 a@x one", "3 b@x t,\"wo"]);
    check("\u{feff}JID;Password\r\na@x;o,ne\r\n\r\n;\r\nb@x;zwölf\r\n\u{1a}", &["2 a@x o,ne", "5 b@x zwölf"]);
    check("sep=;\rStaff, 2026;;\r;;\rName;User name;PASSWORD\rAnn Lee;ann;007\r", &["5 ann 007"]);
    check("Password\tDomain\tUser\nx y\tx\t ann \n", &["2 ann@x x y"]);
    check("User\njid,password\na,one", &["3 a one"]);
    check("jid,password\n'+49@x,'+one\n'a@x,two", &["2 +49@x '+one", "3 'a@x two"]);
    check("username;\nann;\n", &["2 ann "]);
    check("jid, password\na@x, one \n", &["2 a@x one"]);
    check(
        "jid,notes,password,,\na@x,\"two\nlines\",one,,\njid,notes,password\nb@x,,it\"s",
        &["2 a@x one", "5 b@x it\"s"],
    );
}

#[test]
fn names_and_groups_are_read() {
    for (text, full_name, groups) in [
        ("Name,User name,Groups\n Ann  Lee ,ann,\"Sales, EMEA;\"", "Ann Lee", "Sales, EMEA;"),
        ("login;Last name;First name\nann;Lee;Ann", "Ann Lee", ""),
        ("login;Name;First name;Groups\nann;Lee;Ann;-", "Ann Lee", ""),
        ("login;Vorname;Name\nann;Ann;Lee", "Ann Lee", ""),
        ("login,Forename,Surname\nann,Ann,Lee", "Ann Lee", ""),
        ("login;Name;Surname\nann;Ann;Lee", "Ann Lee", ""),
        ("login;Name;First name\nann;Ann Lee;Ann", "Ann Lee", ""),
        ("login;Vorname;Name\nann;Ana;García López\ntim;Tim;von Berg", "Ana García López", ""),
        ("login;Name;First name\nann;van Dyke;Ann\nbob;Lee;Bob", "Ann van Dyke", ""),
        ("login;Name;First name\nann;Lee;Lee", "Lee Lee", ""),
        ("jid,name\nann,'#N/A", "#N/A", ""),
        ("jid,name\nann,'-Ann-", "-Ann-", ""),
        ("name,group\nann,Sales", "", "Sales"),
    ] {
        let sheet = AccountSheet::parse(text.as_bytes(), SheetKind::Accounts, "x").unwrap();
        let row = sheet.rows.first().unwrap();
        assert_eq!((&*row.name, &*row.full_name), ("ann", full_name), "{text}");
        assert!(row.groups == groups && sheet.ignored.is_empty(), "{text}");
    }
}

#[test]
fn doubtful_rows_and_files_are_reported() {
    let row = |row: &str, problem: &str| {
        check(&format!("jid,password\n\na,{row}\n"), &[&format!("3 a ! {problem}…")])
    };
    row("one ", "the password begins or ends with a space");
    row("o,ne", "the row has more cells");
    row("\"o\"ne", "the quotes in the password are ambiguous");
    row("\"one\nb,two\nc,three", "a quote is not closed, so the row continues to line 5");
    row("1.23457E+11", "the spreadsheet has turned the password into a number");
    for error in
        ["#NAME?", "#NOM?", "#¿NOMBRE?", "#ИМЯ?", "#WERT!", "#¡DIV/0!", "#NV", "Err:508", "Fehler:509"]
    {
        row(error, "the spreadsheet has turned the password into a formula");
    }
    check("jid,password\na,#1 secret?\nb,#Name!\nc,Err:no", &["2 a #1 secret?", "3 b #Name!", "4 c Err:no"]);
    check("user,password\nuser,Password!", &["2 user ! the row looks like a repeated header…"]);
    check("jid,password,notes\na,one,\"x\nb,two,y\n", &["2 a ! a quote is not closed…"]);
    for name in ["4.91701E+11", "4.91701E+11@x", "#REF!"] {
        check(
            &format!("jid,password\n{name},one"),
            &[&format!("2 {name} ! the spreadsheet has turned the…")],
        );
    }
    check("user\nann\nUser", &["2 ann ", "3 User ! the row looks like a repeated header…"]);
    check("jid,password,Password\na,one,two", &["the file has two columns password: remove one"]);
    for text in ["", "a@x,one\n"] {
        check(text, &["the file has no header…"]);
    }
}

#[test]
fn table_is_read_up_to_each_limit() {
    let count = |rows: String| {
        AccountSheet::parse(format!("jid,password\n{rows}").as_bytes(), SheetKind::Accounts, "x")
            .map(|sheet| sheet.rows.len())
    };
    assert!(count("a\n".repeat(TABLE_ROWS_MAX + 1)).unwrap_err().contains("more than 250000 rows"));
    let wide = |bytes| format!("a{}\n", ",".repeat(bytes - 2));
    assert_eq!(count(wide(ROW_BYTES_MAX).repeat(2)), Ok(2));
    let long = ["\n", "€"].map(|part| format!("a,b\n{}c,d", part.repeat(10 * ROW_BYTES_MAX)));
    for rows in long.into_iter().chain([wide(ROW_BYTES_MAX + 1)]) {
        assert!(count(rows).unwrap_err().contains("more than 65536 bytes"));
    }
}

/// Each row of a list of people as `NAME/GROUPS`, or as its problem, and then each warning. `…` ends a prefix.
#[track_caller]
fn check_people(file: impl AsRef<[u8]>, host: &str, expected: &[&str]) {
    let found = match AccountSheet::parse(file.as_ref(), SheetKind::People, host) {
        Ok(sheet) => {
            let describe = |row: SheetRow| row.problem.unwrap_or(format!("{}/{}", row.full_name, row.groups));
            sheet.rows.into_iter().map(describe).chain(sheet.warnings).collect()
        }
        Err(error) => vec![error],
    };
    assert!(is_expected(&found, expected), "{found:#?}");
}

#[test]
fn german_headings_and_classes_are_known() {
    check_people("Nachname;Vorname;Klasse\nLee;Ann;5a", "x", &["Ann Lee/5a"]);
    check_people("Name,Class\nAnn Lee,5a", "x", &["Ann Lee/5a"]);
    check_people("Name,Klasse,Gruppen\nAnn Lee,5a,Chor", "x", &["Ann Lee/Chor"]);
    check("Benutzername;Passwort\nann;one", &["2 ann one"]);
}

#[test]
fn header_of_two_rows_keeps_the_surnames() {
    for header in [
        "Name,,Groups\nFirst name,Last name,",
        "Name,,Groups\nFirst name,Last name,Groups",
        "Name\nFirst name,Last name,Groups",
        "Pupils 2026\n\n,Name,Class\nFirst name,Last name",
        "Name:,Ms Doe,Class:,5a\n\nFirst name,Last name,Class",
    ] {
        check_people(format!("{header}\nAnn,Lee,5a"), "x", &["Ann Lee/5a"]);
    }
    let expected = ["the column B beside the name has no heading…", "these columns have no heading…"];
    check_people("Name,,Groups\nAnn,Lee,5a", "x", &expected);
}

#[test]
fn totals_are_no_people() {
    for total in
        ["Total,", "TOTAL,1", "Summe:,1", "Total pupils,1", "Gesamt: 1 Schüler,", ",Total", "Итого,1"]
    {
        let expected = ["Ann Lee/5a", "these lines are skipped as totals: 3"];
        check_people(format!("Name,Groups\nAnn Lee,5a\n{total}"), "x", &expected);
    }
    check_people("Name,Groups\nSum Wai,5a\nSumme,Chor", "x", &["Sum Wai/5a", "Summe/Chor"]);
    check("user,password\ntotal,1234\nTotal,1", &["2 total 1234", "3 Total ! the row looks like a total…"]);
}

#[test]
fn later_row_does_not_replace_the_header() {
    let expected = ["Ann Lee/5a", "the row looks like a repeated header…"];
    check_people("Name,Groups,Notes\nAnn Lee,5a\nUsername,Name,Password", "x", &expected);
}

#[test]
fn guessed_encoding_is_reported_and_garbled_names_are_refused() {
    let check =
        |name: &[u8], host, expected: &[&str]| check_people([b"Name\r\n", name].concat(), host, expected);
    let warning = "the file is read as windows-1252, as in \"Anna Müller\"…";
    check(b"Anna M\xfcller", "example.org", &["Anna Müller/", warning]);
    check(b"Cem Y\xfdlmaz", "okul.tr", &["Cem Yılmaz/", "the file is read as windows-1254…"]);
    // MS-DOS, and the Macintosh.
    for name in [b"Anna M\x81ller", b"Anna M\x9fller", b"Jos\x8e Miller"] {
        check(name, "schule.de", &["the file's encoding is unknown, so line 2 reads…"]);
    }
}

#[test]
fn defect_of_a_cell_matters_only_in_a_used_column() {
    let workbook = include_bytes!("../../../../../table/tests/files/openpyxl.xlsx");
    let expected = [
        "Anna Müller/5a",
        "Łukasz Żółć/5a",
        "Иван Петров/007",
        "the cell B7 is merged with the cell to its left…",
        "the cell C8 has a decimal or formatted number…",
        "the cell C9 has become a date…",
        "the cell C10 has a formula whose result is missing…",
        "the column \"Class\" has the spreadsheet's error #N/A…",
        "the cell C12 has a number that the spreadsheet has rounded…",
        "these lines are skipped as totals: 13",
    ];
    check_people(workbook, "x", &expected);
}
