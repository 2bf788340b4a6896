//! Reads a table of accounts from CSV, as spreadsheets save it: with commas, semicolons or tabs, a title above the header,
//! empty rows, and any case in the header.
//!
//! A password that was read wrongly would lock its user out, and nobody would see why. So a row whose password is in
//! doubt is a bad row.

use csv::{ReaderBuilder, StringRecord};

const DELIMITERS: [u8; 4] = *b",;\t|";
/// Rows in which the header is looked for.
const TITLE_ROWS_MAX: usize = 50;
/// The names of the columns, in lower case and without separators. Of several that a file has, the first counts.
const NAME: &[&str] = &[
    "jid",
    "xmppaddress",
    "jabberid",
    "account",
    "username",
    "login",
    "user",
    "localpart",
    "address",
    "name",
];
const PASSWORD: &[&str] = &["password", "passphrase", "passwd"];
const DOMAIN: &[&str] = &["domain", "host"];
/// Ignored columns that are named, and the characters of each name.
const IGNORED_MAX: usize = 40;

/// The rows of a table.
pub(super) struct Sheet {
    pub(super) rows: Vec<Row>,
    /// The names of the columns that are not used.
    pub(super) ignored: Vec<String>,
}

/// A row that is not empty.
pub(super) struct Row {
    /// Its first line in the file, from 1.
    pub(super) line: u64,
    /// An address, or only its localpart.
    pub(super) name: String,
    pub(super) domain: Option<String>,
    pub(super) password: String,
    /// Why its cells cannot be trusted.
    pub(super) problem: Option<String>,
}

/// The header, and the places of its columns.
struct Header {
    cells: StringRecord,
    name: usize,
    password: usize,
    domain: Option<usize>,
}

fn plain(cell: &str) -> String {
    cell.chars().filter(|it| it.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// The records of a text, each with its own part of the text.
fn records(text: &str, delimiter: u8) -> impl Iterator<Item = (StringRecord, &str)> {
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());
    std::iter::from_fn(move || {
        let (start, mut record) = (reader.position().byte() as usize, StringRecord::new());
        // A reader of text in memory that allows any number of cells has no errors.
        reader.read_record(&mut record).ok().filter(|has_record| *has_record)?;
        Some((record, text.get(start..reader.position().byte() as usize)?))
    })
}

impl Sheet {
    /// Reads a table. The error says what the file lacks.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text
            .trim_start_matches('\u{feff}')
            .trim_end_matches('\u{1a}')
            .replace("\r\n", "\n")
            .replace('\r', "\n");
        let place = |delimiter| {
            records(&text, delimiter).take(TITLE_ROWS_MAX).position(|(cells, _)| Header::of(&cells).is_some())
        };
        let found = DELIMITERS.into_iter().filter_map(|delimiter| Some((place(delimiter)?, delimiter))).min();
        let (place, delimiter) = found.ok_or(
            "the file has no header: above the accounts, it needs a row with the columns jid (or username) and password",
        )?;
        let (mut header, mut rows, mut line) = (None::<Header>, Vec::new(), 1);
        for (number, (cells, raw)) in records(&text, delimiter).enumerate() {
            // The reader skips empty lines before a record.
            let first = line + raw.bytes().take_while(|byte| *byte == b'\n').count() as u64;
            line += raw.matches('\n').count() as u64;
            match &header {
                None if number == place => header = Header::of(&cells),
                Some(header) if !header.is_filler(&cells) => {
                    rows.push(header.row(first, &cells, raw.trim_matches('\n')))
                }
                _ => {}
            }
        }
        let ignored = header.map(|header| header.ignored()).transpose()?.unwrap_or_default();
        Ok(Self { rows, ignored })
    }
}

impl Header {
    fn of(cells: &StringRecord) -> Option<Self> {
        let names: Vec<String> = cells.iter().map(plain).collect();
        let find =
            |known: &[&str]| known.iter().find_map(|known| names.iter().position(|name| name == known));
        Some(Self {
            name: find(NAME)?,
            password: find(PASSWORD)?,
            domain: find(DOMAIN),
            cells: cells.clone(),
        })
    }

    /// The other columns. None may have the name of one that is used.
    fn ignored(&self) -> Result<Vec<String>, String> {
        let used: Vec<usize> = [self.name, self.password].into_iter().chain(self.domain).collect();
        let names: Vec<String> = used.iter().filter_map(|at| self.cells.get(*at)).map(plain).collect();
        let others =
            self.cells.iter().enumerate().filter(|(at, cell)| !used.contains(at) && !cell.trim().is_empty());
        let others: Vec<&str> = others.map(|(_, cell)| cell.trim()).collect();
        match others.iter().map(|cell| plain(cell)).find(|other| names.contains(other)) {
            Some(twice) => Err(format!("the file has two columns {twice}: remove one")),
            None => Ok(others.iter().take(IGNORED_MAX).map(|cell| format!("{cell:.IGNORED_MAX$}")).collect()),
        }
    }

    /// True for an empty row, and for the header that comes again where two files were joined.
    fn is_filler(&self, cells: &StringRecord) -> bool {
        let is_same = |at| cells.get(at).map(plain) == self.cells.get(at).map(plain);
        cells.iter().all(|cell| cell.trim().is_empty()) || (is_same(self.name) && is_same(self.password))
    }

    fn row(&self, line: u64, cells: &StringRecord, raw: &str) -> Row {
        let cell = |at| cells.get(at).unwrap_or_default();
        let domain = self.domain.map(|at| cell(at).trim().to_owned()).filter(|domain| !domain.is_empty());
        // If the header has spaces around its cells, they are no part of any cell.
        let is_padded = self.cells.iter().any(|cell| cell != cell.trim());
        let written = cell(self.password);
        let password = if is_padded && !written.contains('"') { written.trim() } else { written };
        let named =
            self.cells.iter().enumerate().filter(|(_, cell)| !cell.trim().is_empty()).map(|(at, _)| at + 1);
        let columns = named.last().unwrap_or_default();
        let further = raw.matches('\n').count() as u64;
        let problem = match () {
            () if further > 0 && (raw.matches('"').count() % 2 == 1 || password.contains('\n')) => {
                Some(format!("a quote is not closed, so the row goes on to line {}", line + further))
            }
            () if cells.iter().skip(columns).any(|cell| !cell.trim().is_empty()) => Some(
                "the row has more cells than the header: put a password that has the separator in quotes"
                    .to_owned(),
            ),
            () if !raw.contains(written) && !raw.contains(&written.replace('"', "\"\"")) => Some(
                "the quotes in the password are unclear: put it in quotes, and write each quote in it twice"
                    .to_owned(),
            ),
            () => doubt(password).map(str::to_owned),
        };
        Row { line, name: cell(self.name).trim().to_owned(), domain, password: password.to_owned(), problem }
    }
}

/// Why a password is probably not the one that somebody has typed.
fn doubt(password: &str) -> Option<&'static str> {
    let is_rounded = password.split_once("E+").is_some_and(|(digits, power)| {
        digits.replace(',', ".").parse::<f64>().is_ok() && power.parse::<u16>().is_ok()
    });
    let is_formula = ["#NAME?", "#VALUE!", "#REF!", "#N/A", "#DIV/0!", "#ERROR!"].contains(&password)
        || (password.starts_with("=\"") && password.ends_with('"'));
    match () {
        () if password.trim().is_empty() => Some("the password is missing"),
        () if password.trim().len() < password.len() => Some("the password begins or ends with a space"),
        () if is_rounded => {
            Some("the spreadsheet has made a number of the password: format its column as text")
        }
        () if is_formula => {
            Some("the spreadsheet has made a formula of the password: format its column as text")
        }
        () => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row as `LINE NAME PASSWORD`, or with the beginning of its problem.
    fn check(text: &str, expected: &[&str]) {
        let row = |row: &Row| {
            let domain: String = row.domain.iter().map(|domain| format!("@{domain}")).collect();
            let rest = row.problem.as_ref().map_or(row.password.clone(), |problem| format!("! {problem}"));
            format!("{} {}{domain} {rest}", row.line, row.name)
        };
        let found =
            Sheet::parse(text).map_or_else(|why| vec![why], |sheet| sheet.rows.iter().map(row).collect());
        let is_met = |(found, expected): (&String, &&str)| {
            found == expected || expected.strip_suffix('…').is_some_and(|it| found.starts_with(it))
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
        check("jid, password\na@x, one \n", &["2 a@x one"]);
        check(
            "jid,notes,password,,\na@x,\"two\nlines\",one,,\njid,notes,password\nb@x,,it\"s",
            &["2 a@x one", "5 b@x it\"s"],
        );
    }

    #[test]
    fn doubtful_rows_and_files_are_named() {
        let row = |row: &str, problem: &str| {
            check(&format!("jid,password\n\na,{row}\n"), &[&format!("3 a ! {problem}…")])
        };
        row("", "the password is missing");
        row("one ", "the password begins or ends with a space");
        row("o,ne", "the row has more cells");
        row("\"o\"ne", "the quotes in the password are unclear");
        row("\"one\nb,two\nc,three", "a quote is not closed, so the row goes on to line 5");
        row("1.23457E+11", "the spreadsheet has made a number");
        row("#NAME?", "the spreadsheet has made a formula");
        check("jid,password,notes\na,one,\"x\nb,two,y\n", &["2 a ! a quote is not closed…"]);
        check("jid,password,Password\na,one,two", &["the file has two columns password: remove one"]);
        ["", "a@x,one\n", "jid,secret\n"].iter().for_each(|text| check(text, &["the file has no header…"]));
    }
}
