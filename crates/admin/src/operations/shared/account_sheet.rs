//! Reads a table of accounts from CSV, as spreadsheets save it: with commas, semicolons or tabs, a title above the header,
//! empty rows, and any case in the header.
//!
//! A password that was read wrongly would lock its user out, and nobody would see why. So a row whose password is in
//! doubt is a bad row.

use std::cmp::Reverse;
use std::io::Read as _;

use csv::{ByteRecord, ReaderBuilder, StringRecord};

use crate::limits::{TABLE_ROW_BYTES_MAX, TABLE_ROWS_MAX};
use crate::spreadsheet::{is_blank, is_formula_error, unescape_formula};

const DELIMITERS: [u8; 4] = *b",;\t|";
/// Rows in which the header is looked for.
const TITLE_ROWS_MAX: usize = 50;
/// The names of the columns, in lower case and without separators. Of several that a file has, the first counts.
const NAME_COLUMNS: &[&str] =
    &["jid", "xmppaddress", "jabberid", "account", "username", "login", "user", "localpart"];
/// Further columns that can hold the accounts. In a list of people, they have other meanings.
const AMBIGUOUS_NAME_COLUMNS: &[&str] = &["address", "name"];
const PASSWORD_COLUMNS: &[&str] = &["password", "passphrase", "passwd"];
const DOMAIN_COLUMNS: &[&str] = &["domain", "host"];
/// `name` holds the person's name only if another column holds the account.
const FULL_NAME_COLUMNS: &[&str] = &["displayname", "fullname", "realname", "name"];
const GIVEN_NAME_COLUMNS: &[&str] = &["firstname", "givenname", "forename", "vorname"];
const FAMILY_NAME_COLUMNS: &[&str] = &["lastname", "surname", "familyname", "nachname"];
const GROUP_COLUMNS: &[&str] = &["groups", "group"];
/// The characters between the groups in one cell.
pub(crate) const GROUP_SEPARATORS: [char; 4] = [',', ';', '|', '\n'];
/// Ignored columns that are named, and the characters of each name.
const IGNORED_MAX: usize = 40;

/// The error for a file without the columns that it needs.
const NO_HEADER: &str =
    "the file has no header: add a first row with the columns jid (or username) and password";

/// The error for a list of people without the columns that it needs.
const NO_PEOPLE_HEADER: &str =
    "the file has no header: add a first row with the columns Name or Username, and Groups";

/// The purpose of a table, which decides how its header and its empty cells are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SheetKind {
    /// Accounts to create, for `user bulk`. Each row names its account.
    Accounts,
    /// The list of people, for `sheet import`. A row may have only the person's name.
    People,
}

/// The rows of a table.
pub(crate) struct AccountSheet {
    pub(crate) rows: Vec<SheetRow>,
    /// The column that holds the accounts, in lower case and without separators.
    pub(crate) account_column: String,
    /// True if it has a column for passwords.
    pub(crate) has_passwords: bool,
    /// True if it has a column for groups.
    pub(crate) has_groups: bool,
    /// The names of the columns that are not used.
    pub(crate) ignored: Vec<String>,
}

/// A row that is not empty.
pub(crate) struct SheetRow {
    /// Its first line in the file, from 1.
    pub(crate) line: u64,
    /// An address, or only its localpart. Empty if the row has none.
    pub(crate) name: String,
    pub(crate) domain: Option<String>,
    /// Empty if it has none.
    pub(crate) password: String,
    /// The person's name. Empty if the row has none.
    pub(crate) full_name: String,
    /// The names, ids or addresses of the person's groups, with [`GROUP_SEPARATORS`] between them. Empty if it has none.
    pub(crate) groups: String,
    /// Why its cells cannot be trusted.
    pub(crate) problem: Option<String>,
}

/// The header, and the indexes of its columns. The cost of a row does not depend on the header's width.
struct SheetHeader {
    kind: SheetKind,
    cells: StringRecord,
    /// The cells, as [`normalize_name`] makes them.
    names: Vec<String>,
    name: Option<usize>,
    password: Option<usize>,
    domain: Option<usize>,
    /// The column of the person's name, or those of the given name and the family name.
    full_name: Vec<usize>,
    groups: Option<usize>,
    /// The columns up to the last one with a name.
    columns: usize,
    /// True if it has spaces around its cells. Then they are no part of any cell.
    is_padded: bool,
}

fn normalize_name(cell: &str) -> String {
    cell.chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// The records of a text, each with its own part of the text. A part above the limit of a row may be cut, and the last.
fn records(text: &str, delimiter: u8) -> impl Iterator<Item = (StringRecord, &str)> {
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes().take(0));
    std::iter::from_fn(move || {
        let start = reader.position().byte() as usize;
        let mut record = ByteRecord::new();
        // The reader has no limit of its own, and takes eight bytes for each cell. A character has up to four bytes.
        reader.get_mut().set_limit(TABLE_ROW_BYTES_MAX as u64 + 4);
        // A reader of bytes in memory that allows any number of cells has no errors.
        reader.read_byte_record(&mut record).ok()?;
        let raw = text.get(start..text.floor_char_boundary(reader.position().byte() as usize))?;
        (!raw.is_empty()).then(|| (StringRecord::from_byte_record_lossy(record), raw))
    })
}

impl AccountSheet {
    /// Reads a table. The error says what the file lacks, or which limit it is above.
    pub(crate) fn parse(text: &str, kind: SheetKind) -> Result<Self, String> {
        let text = text
            .trim_start_matches('\u{feff}')
            .trim_end_matches('\u{1a}')
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        let headers = DELIMITERS.into_iter().flat_map(|delimiter| {
            let titles = records(&text, delimiter).take(TITLE_ROWS_MAX).enumerate();
            titles.filter_map(move |(row_index, (cells, _))| {
                Some((row_index, delimiter, SheetHeader::parse(cells, kind)?))
            })
        });
        // A title such as "User" looks like a header without passwords.
        let found = headers.min_by_key(|(row_index, _, header)| {
            let is_single = kind == SheetKind::People && header.used_columns().len() == 1;
            (header.password.is_none(), is_single, *row_index, Reverse(header.cells.len()))
        });
        let (row_index, delimiter, header) = found.ok_or(match kind {
            SheetKind::Accounts => NO_HEADER,
            SheetKind::People => NO_PEOPLE_HEADER,
        })?;
        let mut rows = Vec::new();
        let mut line = 1;
        for (number, (cells, raw)) in records(&text, delimiter).enumerate() {
            // The reader skips empty lines before a record.
            let first = line + raw.bytes().take_while(|byte| *byte == b'\n').count() as u64;
            line += raw.matches('\n').count() as u64;
            if raw.len() > TABLE_ROW_BYTES_MAX {
                return Err(format!(
                    "the row at line {first} has more than {TABLE_ROW_BYTES_MAX} bytes, or a quote \
                         that is not closed: correct that row"
                ));
            }
            if number > row_index && !header.is_filler(&cells) {
                rows.push(header.parse_row(first, &cells, raw.trim_matches('\n')));
            }
            if rows.len() > TABLE_ROWS_MAX {
                return Err(format!("the file has more than {TABLE_ROWS_MAX} rows: split it"));
            }
        }
        let account_column = header.name.and_then(|at| header.names.get(at)).cloned().unwrap_or_default();
        Ok(Self {
            rows,
            account_column,
            has_passwords: header.password.is_some(),
            has_groups: header.groups.is_some(),
            ignored: header.ignored_columns()?,
        })
    }
}

impl SheetHeader {
    fn parse(cells: StringRecord, kind: SheetKind) -> Option<Self> {
        let names: Vec<String> = cells.iter().map(normalize_name).collect();
        let find =
            |known: &[&str]| known.iter().find_map(|known| names.iter().position(|name| name == known));
        let named = cells.iter().enumerate().filter(|(_, cell)| !cell.trim().is_empty());
        let name = match kind {
            SheetKind::Accounts => Some(find(NAME_COLUMNS).or_else(|| find(AMBIGUOUS_NAME_COLUMNS))?),
            SheetKind::People => find(NAME_COLUMNS),
        };
        let whole = find(FULL_NAME_COLUMNS).filter(|column| Some(*column) != name);
        // Beside only one of the two parts, a plain "name" is the other part.
        let is_plain = whole.is_some() && whole == find(&["name"]);
        let full_name = match (whole, find(GIVEN_NAME_COLUMNS), find(FAMILY_NAME_COLUMNS)) {
            (Some(family), Some(given), None) | (Some(given), None, Some(family)) if is_plain => {
                vec![given, family]
            }
            (Some(whole), _, _) => vec![whole],
            (None, given, family) => given.into_iter().chain(family).collect(),
        };
        if name.is_none() && full_name.is_empty() {
            return None;
        }
        Some(Self {
            kind,
            name,
            full_name,
            groups: find(GROUP_COLUMNS),
            password: find(PASSWORD_COLUMNS),
            domain: find(DOMAIN_COLUMNS),
            columns: named.last().map_or(0, |(at, _)| at + 1),
            is_padded: cells.iter().any(|cell| cell != cell.trim()),
            names,
            cells,
        })
    }

    fn used_columns(&self) -> Vec<usize> {
        let single = [self.name, self.password, self.domain, self.groups].into_iter().flatten();
        single.chain(self.full_name.iter().copied()).collect()
    }

    /// The columns by which a repeated header is recognised.
    fn key_columns(&self) -> Vec<usize> {
        match self.kind {
            SheetKind::Accounts => self.name.into_iter().chain(self.password).collect(),
            SheetKind::People => self.used_columns(),
        }
    }

    /// The other columns. None may have the name of one that is used.
    fn ignored_columns(&self) -> Result<Vec<String>, String> {
        let used = self.used_columns();
        let names: Vec<&String> = used.iter().filter_map(|at| self.names.get(*at)).collect();
        let others =
            self.cells.iter().enumerate().filter(|(at, cell)| !used.contains(at) && !cell.trim().is_empty());
        let others: Vec<&str> = others.map(|(_, cell)| cell.trim()).collect();
        match others.iter().map(|cell| normalize_name(cell)).find(|other| names.contains(&other)) {
            Some(twice) => Err(format!("the file has two columns {twice}: remove one")),
            None => Ok(others.iter().take(IGNORED_MAX).map(|cell| format!("{cell:.IGNORED_MAX$}")).collect()),
        }
    }

    fn is_duplicate(&self, cells: &StringRecord, at: usize) -> bool {
        cells.get(at).map(normalize_name).as_ref() == self.names.get(at)
    }

    /// True for an empty row, and for the header that comes again where two files were joined.
    fn is_filler(&self, cells: &StringRecord) -> bool {
        let is_identical = |at| cells.get(at).map(str::trim) == self.cells.get(at).map(str::trim);
        let keys = self.key_columns();
        cells.iter().all(|cell| cell.trim().is_empty())
            || keys.len() > 1 && keys.into_iter().all(is_identical)
    }

    /// Describes the first cell with a formula's error. An account to create does not depend on the unused columns.
    fn find_formula_error(&self, cells: &StringRecord) -> Option<String> {
        let used = self.used_columns();
        for (at, cell) in cells.iter().enumerate() {
            if self.kind == SheetKind::Accounts && !used.contains(&at) {
                continue;
            }
            let error = if Some(at) == self.groups {
                cell.split(GROUP_SEPARATORS).map(str::trim).find(|part| is_formula_error(part))
            } else {
                Some(cell.trim()).filter(|cell| is_formula_error(cell))
            };
            if let Some(error) = error {
                let column = self.cells.get(at).unwrap_or_default().trim();
                // A cell in the column of passwords is never quoted.
                let error =
                    if self.password.is_some_and(|column| column == at) { "of a formula" } else { error };
                return Some(format!(
                    "the column \"{column:.IGNORED_MAX$}\" has the spreadsheet's error {error:.IGNORED_MAX$}: \
                     correct the formula, or type the value"
                ));
            }
        }
        None
    }

    fn parse_row(&self, line: u64, cells: &StringRecord, raw: &str) -> SheetRow {
        let cell = |at| cells.get(at).unwrap_or_default();
        let domain = self.domain.map(|at| cell(at).trim().to_owned()).filter(|domain| !domain.is_empty());
        let optional = |column: Option<usize>| match column.map_or("", cell) {
            text if self.kind == SheetKind::People && is_blank(text) => "",
            text => text,
        };
        let name = unescape_formula(optional(self.name).trim());
        let written = optional(self.password);
        let password = if self.is_padded && !written.contains('"') { written.trim() } else { written };
        let further = raw.matches('\n').count() as u64;
        let problem = match () {
            () if further > 0 && (raw.matches('"').count() % 2 == 1 || password.contains('\n')) => {
                Some(format!("a quote is not closed, so the row continues to line {}", line + further))
            }
            () if cells.iter().skip(self.columns).any(|cell| !cell.trim().is_empty()) => Some(
                "the row has more cells than the header: if a cell contains the separator, put it in quotes"
                    .to_owned(),
            ),
            () if !raw.contains(written) && !raw.contains(&written.replace('"', "\"\"")) => Some(
                "the quotes in the password are ambiguous: put the password in quotes, and double \
                     each quote inside it"
                    .to_owned(),
            ),
            () if password.trim().len() < password.len() => {
                Some("the password begins or ends with a space".to_owned())
            }
            () if self.key_columns().into_iter().all(|at| self.is_duplicate(cells, at)) => Some(
                "the row looks like a repeated header; if it is an account, create that account \
                         separately"
                    .to_owned(),
            ),
            () => detect_corruption("name", name)
                .or_else(|| detect_corruption("password", password))
                .or_else(|| self.find_formula_error(cells)),
        };
        let name_parts: Vec<&str> = self.full_name.iter().map(|at| unescape_formula(cell(*at))).collect();
        let groups = unescape_formula(self.groups.map_or("", cell).trim());
        SheetRow {
            line,
            name: name.to_owned(),
            domain,
            password: password.to_owned(),
            full_name: join_name(&name_parts),
            groups: if groups.split(GROUP_SEPARATORS).all(is_blank) {
                String::new()
            } else {
                groups.to_owned()
            },
            problem,
        }
    }
}

/// A person's name from its cells. If one of two has the whole name, such as `Ann Lee` beside `Ann`, it stands alone.
fn join_name(cells: &[&str]) -> String {
    let filled = cells.iter().filter(|cell| !is_blank(cell));
    let parts: Vec<Vec<&str>> = filled.map(|cell| cell.split_whitespace().collect()).collect();
    let includes = |whole: &[&str], part: &[&str]| {
        whole.len() > part.len() && (whole.starts_with(part) || whole.ends_with(part))
    };
    match parts.as_slice() {
        [whole, part] if includes(whole, part) => whole.join(" "),
        [part, whole] if includes(whole, part) => whole.join(" "),
        _ => parts.concat().join(" "),
    }
}

/// Why a cell is probably not what somebody has typed.
fn detect_corruption(column: &str, cell: &str) -> Option<String> {
    // A formula can put a rounded number into an address.
    let is_rounded =
        cell.split('@').next().and_then(|local| local.split_once("E+")).is_some_and(|(digits, power)| {
            digits.replace(',', ".").parse::<f64>().is_ok() && power.parse::<u16>().is_ok()
        });
    let is_formula = is_formula_error(cell) || (cell.starts_with("=\"") && cell.ends_with('"'));
    let result = [(is_rounded, "number"), (is_formula, "formula")].into_iter().find(|(is, _)| *is)?.1;
    Some(format!("the spreadsheet has turned the {column} into a {result}: format the column as text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row as `LINE NAME PASSWORD`, or with the beginning of its problem.
    fn check(text: &str, expected: &[&str]) {
        let row = |row: &SheetRow| {
            let domain: String = row.domain.iter().map(|domain| format!("@{domain}")).collect();
            let rest = row.problem.as_ref().map_or(row.password.clone(), |problem| format!("! {problem}"));
            format!("{} {}{domain} {rest}", row.line, row.name)
        };
        let found = AccountSheet::parse(text, SheetKind::Accounts)
            .map_or_else(|why| vec![why], |sheet| sheet.rows.iter().map(row).collect());
        let is_met = |(found, expected): (&String, &&str)| {
            found == expected || expected.strip_suffix('…').is_some_and(|prefix| found.starts_with(prefix))
        };
        assert!(
            found.len() == expected.len() && found.iter().zip(expected).all(is_met),
            "{text:?}: {found:#?}"
        );
    }

    #[test]
    fn forms_of_spreadsheets_are_read() {
        check("jid,password\na@x,one\nb@x,\"t,\"\"wo\"", &["2 a@x one", "3 b@x t,\"wo"]);
        check(
            "\u{feff}JID;Password\r\na@x;o,ne\r\n\r\n;\r\nb@x;zwölf\r\n\u{1a}",
            &["2 a@x o,ne", "5 b@x zwölf"],
        );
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
            let sheet = AccountSheet::parse(text, SheetKind::Accounts).unwrap();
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
        check(
            "jid,password\na,#1 secret?\nb,#Name!\nc,Err:no",
            &["2 a #1 secret?", "3 b #Name!", "4 c Err:no"],
        );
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
            AccountSheet::parse(&format!("jid,password\n{rows}"), SheetKind::Accounts)
                .map(|sheet| sheet.rows.len())
        };
        assert!(count("a\n".repeat(TABLE_ROWS_MAX + 1)).unwrap_err().contains("more than 250000 rows"));
        let wide = |bytes| format!("a{}\n", ",".repeat(bytes - 2));
        assert_eq!(count(wide(TABLE_ROW_BYTES_MAX).repeat(2)), Ok(2));
        let long = ["\n", "€"].map(|part| format!("a,b\n{}c,d", part.repeat(10 * TABLE_ROW_BYTES_MAX)));
        for rows in long.into_iter().chain([wide(TABLE_ROW_BYTES_MAX + 1)]) {
            assert!(count(rows).unwrap_err().contains("more than 65536 bytes"));
        }
    }
}
