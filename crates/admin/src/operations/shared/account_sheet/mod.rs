//! The rows of a table of accounts or people, from the cells that `stentor-table` has read. The table may have a title
//! above its header, empty rows, and totals.
//!
//! A row's meaning depends only on the header. A password that was read wrongly would lock its user out, and nobody would
//! see why. So a row whose password is in doubt is a bad row.

mod header;
mod row;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use stentor_table::{Table, column_name};

use crate::inputs::InputFile;
use crate::limits::TABLE_ROWS_MAX;
use crate::{ControlError, OperationResult};
use header::SheetHeader;

/// The characters between the groups in one cell.
pub(crate) const GROUP_SEPARATORS: [char; 4] = [',', ';', '|', '\n'];
/// Ignored columns and rows that are named, and the characters of a quoted cell.
const IGNORED_MAX: usize = 40;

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
    /// The guesses and omissions of the reader, for the report.
    pub(crate) warnings: Vec<String>,
}

/// A row that is not empty.
pub(crate) struct SheetRow {
    /// Its number in the sheet, or its first line in a CSV file, from 1.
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

impl AccountSheet {
    /// Reads a table on a thread that may block. `host` is the default domain of its rows.
    pub(crate) async fn read(file: InputFile, kind: SheetKind, host: &str) -> OperationResult<Self> {
        let host = host.to_owned();
        let sheet = tokio::task::spawn_blocking(move || Self::parse(file.bytes(), kind, &host)).await;
        sheet.map_err(ControlError::unexpected)?.map_err(ControlError::refused)
    }

    /// Reads a table. The error says what the file lacks, or which limit it is above.
    pub(crate) fn parse(bytes: &[u8], kind: SheetKind, host: &str) -> Result<Self, String> {
        let table = Table::read(bytes, host).map_err(|error| error.to_string())?;
        let (header, body) = SheetHeader::find(&table, kind)?;
        let ignored = header.ignored_columns()?;
        let mut rows = Vec::new();
        let mut totals = Vec::new();
        let mut unnamed_columns = BTreeSet::new();
        for row in body {
            let row = row.map_err(|error| error.to_string())?;
            if header.is_filler(&row) {
                continue;
            }
            if header.is_total(&row) {
                totals.push(row.line);
            } else {
                unnamed_columns.extend(header.unnamed_columns(&row));
                rows.push(header.parse_row(&row));
            }
            if rows.len() + totals.len() > TABLE_ROWS_MAX {
                return Err(format!("the file has more than {TABLE_ROWS_MAX} rows: split it"));
            }
        }
        let mut warnings = Vec::new();
        if let Some(encoding) = table.guessed_encoding() {
            warnings.push(check_encoding(encoding, &rows)?);
        }
        if !totals.is_empty() {
            let lines: Vec<String> = totals.iter().take(IGNORED_MAX).map(u64::to_string).collect();
            warnings.push(format!("these lines are skipped as totals: {}", lines.join(", ")));
        }
        if !unnamed_columns.is_empty() {
            let names: Vec<String> = unnamed_columns.into_iter().take(IGNORED_MAX).map(column_name).collect();
            warnings.push(format!("these columns have no heading, and are not used: {}", names.join(", ")));
        }
        Ok(Self {
            rows,
            account_column: header.account_column(),
            has_passwords: header.password.is_some(),
            has_groups: header.groups.is_some(),
            ignored,
            warnings,
        })
    }
}

/// Refuses a guessed encoding that has garbled a name, as it does in Excel's CSV for MS-DOS and for the Macintosh.
/// Otherwise returns a warning with a sample, because a few letters often fit several encodings.
fn check_encoding(encoding: &str, rows: &[SheetRow]) -> Result<String, String> {
    const ADVICE: &str = "save the file as .xlsx, .ods or \"CSV UTF-8\"";
    if let Some(row) = rows.iter().find(|row| row.full_name.split_whitespace().any(is_garbled)) {
        let name = &row.full_name;
        return Err(format!(
            "the file's encoding is unknown, so line {} reads \"{name:.IGNORED_MAX$}\": {ADVICE}",
            row.line
        ));
    }
    let mut texts = rows.iter().flat_map(|row| [&row.full_name, &row.name, &row.groups]);
    let sample = texts.find(|text| !text.is_ascii()).map(|text| format!(", as in \"{text:.IGNORED_MAX$}\""));
    Ok(format!(
        "the file is read as {encoding}{}; if letters are wrong, {ADVICE}",
        sample.unwrap_or_default()
    ))
}

/// True for a word of a name that mixes ASCII letters with symbols or another script, or has an accented capital inside.
fn is_garbled(word: &str) -> bool {
    let characters: Vec<char> = word.trim_matches(['„', '“', '”', '«', '»']).chars().collect();
    let is_latin = |character: char| character.is_alphabetic() && ('À'..='\u{36f}').contains(&character);
    let is_mark =
        |character: char| ('\u{300}'..='\u{36f}').contains(&character) || "’‘´·–".contains(character);
    let is_foreign =
        |character: &char| !character.is_ascii() && !is_latin(*character) && !is_mark(*character);
    let is_capital = |letter: &char| !letter.is_ascii() && letter.is_uppercase();
    let follows_lower_case = |[before, letter]: &[char; 2]| before.is_lowercase() && is_capital(letter);
    let precedes_lower_case = |[before, letter, after]: &[char; 3]| {
        before.is_alphabetic() && is_capital(letter) && after.is_ascii_lowercase()
    };
    let has_inner_capital = characters.array_windows().any(follows_lower_case)
        || characters.array_windows().any(precedes_lower_case);
    characters.iter().any(char::is_ascii_alphabetic)
        && (has_inner_capital || characters.iter().any(is_foreign))
}
