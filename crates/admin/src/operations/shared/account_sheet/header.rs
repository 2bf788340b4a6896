//! Finds the header of a table, and the meaning of its columns.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use stentor_table::{Table, TableRow, TableRows};

use super::{IGNORED_MAX, SheetKind};

/// Rows in which the header is looked for.
const TITLE_ROWS_MAX: usize = 50;
/// The names of the columns, in lower case and without separators. Of several that a file has, the first counts.
const NAME_COLUMNS: &[&str] =
    &["jid", "xmppaddress", "jabberid", "account", "username", "login", "user", "localpart", "benutzername"];
/// Further columns that can hold the accounts. In a list of people, they have other meanings.
const AMBIGUOUS_NAME_COLUMNS: &[&str] = &["address", "name"];
const PASSWORD_COLUMNS: &[&str] = &["password", "passphrase", "passwd", "passwort", "kennwort"];
const DOMAIN_COLUMNS: &[&str] = &["domain", "host"];
/// `name` holds the person's name only if another column holds the account.
const FULL_NAME_COLUMNS: &[&str] = &["displayname", "fullname", "realname", "name"];
const GIVEN_NAME_COLUMNS: &[&str] = &["firstname", "givenname", "forename", "vorname"];
const FAMILY_NAME_COLUMNS: &[&str] = &["lastname", "surname", "familyname", "nachname", "familienname"];
const GROUP_COLUMNS: &[&str] =
    &["groups", "group", "gruppen", "gruppe", "classes", "class", "klassen", "klasse"];

/// The error for a file without the columns that it needs.
const NO_HEADER: &str =
    "the file has no header: add a first row with the columns jid (or username) and password";

/// The error for a list of people without the columns that it needs.
const NO_PEOPLE_HEADER: &str =
    "the file has no header: add a first row with the columns Name or Username, and Groups";

/// The header, and the indexes of its columns. The cost of a row does not depend on the header's width.
pub(super) struct SheetHeader {
    pub(super) kind: SheetKind,
    /// The heading of each column that has one.
    headings: BTreeMap<usize, String>,
    pub(super) name: Option<usize>,
    pub(super) password: Option<usize>,
    pub(super) domain: Option<usize>,
    /// The column of the person's name, or those of the given name and the family name.
    pub(super) full_name: Vec<usize>,
    pub(super) groups: Option<usize>,
    /// True if it has spaces around its cells. Then they are no part of any cell.
    pub(super) is_padded: bool,
}

/// A heading in lower case and without separators.
pub(super) fn normalize_name(cell: &str) -> String {
    cell.chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// True for the heading of a column that can be used.
pub(super) fn is_known_heading(cell: &str) -> bool {
    let name = normalize_name(cell);
    [
        NAME_COLUMNS,
        PASSWORD_COLUMNS,
        FULL_NAME_COLUMNS,
        GIVEN_NAME_COLUMNS,
        FAMILY_NAME_COLUMNS,
        GROUP_COLUMNS,
    ]
    .iter()
    .any(|known| known.contains(&name.as_str()))
}

/// True for a row with headings for both the given name and the family name.
fn has_name_parts(row: &TableRow<'_>) -> bool {
    let has = |known: &[&str]| row.texts().any(|(_, text)| known.contains(&normalize_name(text).as_str()));
    has(GIVEN_NAME_COLUMNS) && has(FAMILY_NAME_COLUMNS)
}

/// True if two rows are one header, such as "Name" above "First name" and "Last name".
fn is_split_header(upper: &TableRow<'_>, lower: &TableRow<'_>) -> bool {
    lower.line == upper.line + 1 && has_name_parts(lower) && !has_name_parts(upper)
}

impl SheetHeader {
    /// Finds the header among the first rows. Also returns the rows below it.
    pub(super) fn find(table: &Table, kind: SheetKind) -> Result<(Self, TableRows<'_>), String> {
        let mut candidates = Vec::new();
        let mut first_error = None;
        for (reading, rows) in table.readings().into_iter().enumerate() {
            let mut top = Vec::new();
            for row in rows.take(TITLE_ROWS_MAX) {
                match row {
                    Ok(row) => top.push(row),
                    Err(error) => {
                        first_error.get_or_insert(error);
                        break;
                    }
                }
            }
            for (index, row) in top.iter().enumerate() {
                let Some(header) = Self::at(&top, index, kind) else { continue };
                let rank = (header.is_like_title(), row.line, header.password.is_none(), Reverse(row.width));
                candidates.push((rank, reading, index, header));
            }
        }
        let Some((_, reading, index, header)) = candidates.into_iter().min_by_key(|(rank, ..)| *rank) else {
            let missing = if kind == SheetKind::Accounts { NO_HEADER } else { NO_PEOPLE_HEADER };
            return Err(first_error.map_or_else(|| missing.to_owned(), |error| error.to_string()));
        };
        let body = table.readings().into_iter().nth(reading).into_iter().flatten().skip(index + 1);
        Ok((header, Box::new(body)))
    }

    /// The header that ends with the row at `index`, if that row can end one.
    fn at(rows: &[TableRow<'_>], index: usize, kind: SheetKind) -> Option<Self> {
        let row = rows.get(index)?;
        if rows.get(index + 1).is_some_and(|lower| is_split_header(row, lower)) {
            return None;
        }
        let mut headings = BTreeMap::new();
        if let Some(upper) = rows.get(..index)?.last()
            && is_split_header(upper, row)
            && upper.texts().any(|(_, text)| is_known_heading(text) && !text.ends_with(':'))
        {
            // "Name" stands for the two headings below it, even if it is not above the first.
            let own = upper.texts().filter(|(_, text)| normalize_name(text) != "name");
            headings.extend(own.map(|(column, text)| (column, text.to_owned())));
        }
        headings.extend(row.texts().map(|(column, text)| (column, text.to_owned())));
        let is_padded = row.cells.iter().any(|(_, cell)| cell.as_ref().is_ok_and(|text| text != text.trim()));
        Self::parse(headings, is_padded, kind)
    }

    fn parse(headings: BTreeMap<usize, String>, is_padded: bool, kind: SheetKind) -> Option<Self> {
        let names: Vec<(usize, String)> =
            headings.iter().map(|(column, heading)| (*column, normalize_name(heading))).collect();
        let column_of =
            |known: &&str| names.iter().find(|(_, name)| name == known).map(|(column, _)| *column);
        let find = |known: &[&str]| known.iter().find_map(column_of);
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
        let groups = find(GROUP_COLUMNS);
        let password = find(PASSWORD_COLUMNS);
        let domain = find(DOMAIN_COLUMNS);
        Some(Self { kind, headings, name, password, domain, full_name, groups, is_padded })
    }

    /// True if it may be a title, such as "User" or "Name: Ms Lee", so that a better header below it is preferred.
    fn is_like_title(&self) -> bool {
        let used = self.used_columns();
        let is_label = |column: &usize| {
            self.heading(*column).is_some_and(|heading| heading.ends_with(':'))
                && self.heading(column + 1).is_some_and(|next| !next.ends_with(':'))
        };
        used.len() == 1 || used.iter().all(is_label)
    }

    pub(super) fn heading(&self, column: usize) -> Option<&str> {
        self.headings.get(&column).map(String::as_str)
    }

    /// The number of columns up to the last one with a heading.
    pub(super) fn width(&self) -> usize {
        self.headings.last_key_value().map_or(0, |(column, _)| column + 1)
    }

    /// The heading of the accounts, in lower case and without separators.
    pub(super) fn account_column(&self) -> String {
        self.name.and_then(|column| self.heading(column)).map(normalize_name).unwrap_or_default()
    }

    pub(super) fn used_columns(&self) -> Vec<usize> {
        let single = [self.name, self.password, self.domain, self.groups].into_iter().flatten();
        let mut columns: Vec<usize> = single.chain(self.full_name.iter().copied()).collect();
        columns.sort_unstable();
        columns
    }

    /// The headings of the other columns. None may be that of a column that is used.
    pub(super) fn ignored_columns(&self) -> Result<Vec<String>, String> {
        let used = self.used_columns();
        let names: Vec<String> =
            used.iter().filter_map(|column| self.heading(*column)).map(normalize_name).collect();
        let others = self.headings.iter().filter(|(column, _)| !used.contains(column));
        let others: Vec<&String> = others.map(|(_, heading)| heading).collect();
        match others.iter().map(|heading| normalize_name(heading)).find(|other| names.contains(other)) {
            Some(twice) => Err(format!("the file has two columns {twice}: remove one")),
            None => Ok(others
                .iter()
                .take(IGNORED_MAX)
                .map(|heading| format!("{heading:.IGNORED_MAX$}"))
                .collect()),
        }
    }
}
