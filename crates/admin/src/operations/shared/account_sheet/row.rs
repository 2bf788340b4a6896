//! Reads a row below the header, and decides whether its cells can be trusted.

use stentor_table::{CellDefect, TableRow, column_name};

use super::header::{SheetHeader, is_known_heading, normalize_name};
use super::{GROUP_SEPARATORS, IGNORED_MAX, SheetKind, SheetRow};
use crate::spreadsheet::{is_blank, is_formula_error, unescape_formula};

/// The words with which people and spreadsheets begin a row of totals, in lower case and without separators. Those that
/// are common names are left out.
const TOTAL_LABELS: &[&str] = &[
    "total",
    "totals",
    "grandtotal",
    "subtotal",
    "sum",
    "count",
    "summe",
    "gesamt",
    "insgesamt",
    "ergebnis",
    "gesamtergebnis",
    "anzahl",
    "totaal",
    "totale",
    "razem",
    "celkem",
    "toplam",
    "итого",
    "всего",
];

impl SheetHeader {
    /// True for an empty row, and for the header that comes again where two files were joined.
    pub(super) fn is_filler(&self, row: &TableRow<'_>) -> bool {
        let is_identical = |column| Some(row.text(column).trim()) == self.heading(column);
        let keys = self.key_columns();
        row.is_blank() || keys.len() > 1 && keys.into_iter().all(is_identical)
    }

    /// True for a row of totals. One with a password may be an account, and is a bad row.
    pub(super) fn is_total(&self, row: &TableRow<'_>) -> bool {
        is_like_total(row) && self.password.is_none_or(|column| is_blank(row.text(column)))
    }

    /// The columns without a heading in which the row has a text.
    pub(super) fn unnamed_columns(&self, row: &TableRow<'_>) -> impl Iterator<Item = usize> {
        row.texts().map(|(column, _)| column).filter(|column| self.heading(*column).is_none())
    }

    pub(super) fn parse_row(&self, row: &TableRow<'_>) -> SheetRow {
        let cell = |column| row.text(column);
        let domain =
            self.domain.map(|column| cell(column).trim().to_owned()).filter(|domain| !domain.is_empty());
        let optional = |column: Option<usize>| match column.map_or("", cell) {
            text if self.kind == SheetKind::People && is_blank(text) => "",
            text => text,
        };
        let name = unescape_formula(optional(self.name).trim());
        let written = optional(self.password);
        let password = if self.is_padded && !written.contains('"') { written.trim() } else { written };
        let problem = self
            .find_csv_problem(row, written)
            .or_else(|| self.find_defect(row))
            .or_else(|| self.find_layout_problem(row))
            .or_else(|| {
                let has_spaces = password.trim().len() < password.len();
                has_spaces.then(|| "the password begins or ends with a space".to_owned())
            })
            .or_else(|| detect_corruption("name", name))
            .or_else(|| detect_corruption("password", password))
            .or_else(|| self.find_formula_error(row));
        let name_parts: Vec<&str> =
            self.full_name.iter().map(|column| unescape_formula(cell(*column))).collect();
        let groups = unescape_formula(self.groups.map_or("", cell).trim());
        SheetRow {
            line: row.line,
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

    /// The columns by which a repeated header is recognised.
    fn key_columns(&self) -> Vec<usize> {
        match self.kind {
            SheetKind::Accounts => self.name.into_iter().chain(self.password).collect(),
            SheetKind::People => self.used_columns(),
        }
    }

    /// Describes quotes or separators that make a row of CSV ambiguous. `password` is that cell as it was read.
    fn find_csv_problem(&self, row: &TableRow<'_>, password: &str) -> Option<String> {
        let raw = row.csv?;
        let further = raw.matches('\n').count() as u64;
        if further > 0 && (raw.matches('"').count() % 2 == 1 || password.contains('\n')) {
            return Some(format!(
                "a quote is not closed, so the row continues to line {}",
                row.line + further
            ));
        }
        if row.texts().any(|(column, _)| column >= self.width()) {
            return Some(
                "the row has more cells than the header: if a cell contains the separator, put it in quotes"
                    .to_owned(),
            );
        }
        if !raw.contains(password) && !raw.contains(&password.replace('"', "\"\"")) {
            return Some(
                "the quotes in the password are ambiguous: put the password in quotes, and double each quote \
                 inside it"
                    .to_owned(),
            );
        }
        None
    }

    /// Describes the first cell of a workbook that is used, and whose text is unknown.
    fn find_defect(&self, row: &TableRow<'_>) -> Option<String> {
        let describe = |column, defect| format!("the cell {}{} {defect}", column_name(column), row.line);
        for column in self.used_columns() {
            if let Some(defect) = row.defect(column) {
                return Some(describe(column, defect));
            }
            // A subheading, such as the name of a class, is merged across the columns.
            if self.heading(column + 1).is_some() && row.defect(column + 1) == Some(CellDefect::Merged) {
                return Some(describe(column + 1, CellDefect::Merged));
            }
        }
        if self.password.is_some_and(|column| row.text(column).contains('\n')) {
            return Some("the password has a line break".to_owned());
        }
        None
    }

    /// Describes a row that is probably no person, or that has a part of the name outside its column.
    fn find_layout_problem(&self, row: &TableRow<'_>) -> Option<String> {
        if self.is_like_header(row) {
            return Some(
                "the row looks like a repeated header; if it is an account, create that account separately"
                    .to_owned(),
            );
        }
        if is_like_total(row) {
            return Some(
                "the row looks like a total; if it is an account, write its name in lower case".to_owned(),
            );
        }
        if let [column] = self.full_name.as_slice()
            && self.heading(column + 1).is_none()
            && row.text(column + 1).contains(char::is_alphabetic)
        {
            let name = column_name(column + 1);
            return Some(format!(
                "the column {name} beside the name has no heading: give it one, such as \"Last name\""
            ));
        }
        None
    }

    /// True for this header in another spelling, and for the header of another table below this one.
    fn is_like_header(&self, row: &TableRow<'_>) -> bool {
        let is_repeated =
            |column| self.heading(column).map(normalize_name) == Some(normalize_name(row.text(column)));
        let is_heading = |(column, text): &(usize, &str)| {
            self.password.is_none_or(|other| other != *column) && is_known_heading(text)
        };
        // The first test spares most rows the second.
        let is_other = self.used_columns().into_iter().any(|column| is_heading(&(column, row.text(column))))
            && row.texts().filter(is_heading).count() > 1;
        is_other || self.key_columns().into_iter().all(is_repeated)
    }

    /// Describes the first cell with a formula's error. An account to create does not depend on the unused columns.
    fn find_formula_error(&self, row: &TableRow<'_>) -> Option<String> {
        let used = self.used_columns();
        for (at, cell) in row.texts() {
            if self.kind == SheetKind::Accounts && !used.contains(&at) {
                continue;
            }
            let error = if Some(at) == self.groups {
                cell.split(GROUP_SEPARATORS).map(str::trim).find(|part| is_formula_error(part))
            } else {
                Some(cell).filter(|cell| is_formula_error(cell))
            };
            if let Some(error) = error {
                let column = self.heading(at).unwrap_or_default();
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
}

/// True for a row that has only a label such as "Total", and numbers. A username in lower case is no such label.
fn is_like_total(row: &TableRow<'_>) -> bool {
    let mut words = row.texts().map(|(_, text)| text).filter(|text| text.starts_with(char::is_alphabetic));
    let Some(label) = words.next() else { return false };
    if words.next().is_some() || !label.starts_with(char::is_uppercase) {
        return false;
    }
    let before_number = label.split(|character: char| character == ':' || character.is_ascii_digit()).next();
    let name = normalize_name(before_number.unwrap_or(label));
    // "Total pupils" is a label, but "Sum Wai" is a person.
    label.starts_with("Total ") || TOTAL_LABELS.contains(&name.as_str())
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
