//! The statement for a batch, made of the parts of `sql/commit.sql` that the batch needs. Each part costs the
//! database time, even without rows. With little load, a batch is mostly one message, and then the parameters need no
//! arrays either.

use crate::limits::INLINE_ERASE_MAX;
use std::sync::OnceLock;

const TEMPLATE: &str = include_str!("sql/commit.sql");

/// The number of parameters before those of the rows: member, lane, number, moves, whether the server is without
/// a cluster, and the senders and followers of offers.
pub(super) const FIRST: usize = 7;

/// The kind of a statement. There are few kinds, because each connection prepares every statement that it uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StatementShape {
    /// True if there is one owner, and at most one row in each part. Then the parameters are scalars, not arrays.
    pub(super) is_scalar: bool,
    pub(super) has_appended: bool,
    pub(super) has_named: bool,
    pub(super) has_put: bool,
    pub(super) has_removed: bool,
    pub(super) has_trimmed: bool,
    pub(super) has_deleted: bool,
    /// True if the statement has all parts, with arrays.
    pub(super) has_rare: bool,
}

/// Parts that a statement always has together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartGroup {
    Always,
    Appended,
    Named,
    Put,
    Removed,
    Trimmed,
    Deleted,
    Rare,
}

/// The rows of a part: its group, its name, its alias, and the columns with their types.
type StatementPart = (PartGroup, &'static str, &'static str, &'static [(&'static str, &'static str)]);

const IX: (&str, &str) = ("ix", "integer");
const OWNER: (&str, &str) = ("owner", "bytea");
const SLOT: (&str, &str) = ("slot", "integer");
const NAME: (&str, &str) = ("name", "bytea");
const COLLECTION: (&str, &str) = ("collection", "bytea");
const KEY: (&str, &str) = ("key", "bytea");
const LONG_KEY: (&str, &str) = ("long_key", "bytea");
const VERSION: (&str, &str) = ("version", "bigint");
const ID: (&str, &str) = ("id", "bigint");
const FIRST_ID: (&str, &str) = ("first_id", "bigint");
const VALUE: (&str, &str) = ("value", "bytea");
const RECORD: &[(&str, &str)] = &[IX, OWNER, COLLECTION, KEY, LONG_KEY, VERSION, VALUE];

/// The parts in the order of their parameters.
const PARTS: &[StatementPart] = &[
    (PartGroup::Always, "owners", "o", &[IX, OWNER, SLOT, ("epoch", "bigint")]),
    (PartGroup::Appended, "tails", "t", &[IX, OWNER, SLOT, NAME, FIRST_ID, ("tail", "bigint")]),
    (PartGroup::Appended, "entries", "e", &[IX, OWNER, ID, VALUE, ("contact", "bytea")]),
    (PartGroup::Named, "named", "n", &[IX, OWNER, SLOT, NAME]),
    (PartGroup::Put, "puts", "p", RECORD),
    (PartGroup::Removed, "removed", "a", &[IX, OWNER, ID]),
    (PartGroup::Trimmed, "trimmed", "b", &[IX, OWNER, ID, ("last", "bigint")]),
    (PartGroup::Deleted, "deleted", "d", &[IX, OWNER, COLLECTION, KEY]),
    (PartGroup::Rare, "amended", "m", &[IX, OWNER, ID, VALUE, ("is_anonymized", "boolean")]),
    (PartGroup::Rare, "replaced", "q", RECORD),
    (PartGroup::Rare, "erased", "x", &[IX, OWNER, FIRST_ID, ("is_kept", "boolean")]),
    (PartGroup::Rare, "guards", "g", &[IX, OWNER, COLLECTION, KEY, VERSION]),
    (PartGroup::Rare, "accounts", "k", &[IX, OWNER, ("skeleton", "bytea")]),
];

/// The number of the kind that has all parts. The others are below it.
const WHOLE: usize = 128;

/// The statement of each kind, from its first use on.
static STATEMENTS: [OnceLock<String>; WHOLE + 1] = [const { OnceLock::new() }; _];

impl StatementShape {
    fn number(self) -> usize {
        let Self {
            is_scalar,
            has_appended,
            has_named,
            has_put,
            has_removed,
            has_trimmed,
            has_deleted,
            has_rare,
        } = self;
        let bits = [is_scalar, has_appended, has_named, has_put, has_removed, has_trimmed, has_deleted];
        if has_rare { WHOLE } else { bits.iter().rev().fold(0, |number, bit| number * 2 + usize::from(*bit)) }
    }

    /// The statement. `BatchColumns::parameters` has the parameters after the first ones.
    pub(super) fn statement(self) -> &'static str {
        STATEMENTS.get(self.number()).map_or("", |statement| statement.get_or_init(|| self.render()))
    }

    fn has(self, group: PartGroup) -> bool {
        self.has_rare
            || match group {
                PartGroup::Always => true,
                PartGroup::Appended => self.has_appended,
                PartGroup::Named => self.has_named,
                PartGroup::Put => self.has_put,
                PartGroup::Removed => self.has_removed,
                PartGroup::Trimmed => self.has_trimmed,
                PartGroup::Deleted => self.has_deleted,
                PartGroup::Rare => false,
            }
    }

    fn has_section(self, name: &str) -> bool {
        match name {
            "appended" => self.has(PartGroup::Appended),
            "named" => self.has(PartGroup::Named),
            "put" => self.has(PartGroup::Put),
            "removed" => self.has(PartGroup::Removed),
            "trimmed" => self.has(PartGroup::Trimmed),
            "deleted" => self.has(PartGroup::Deleted),
            "usual" => !self.has_rare,
            _ => self.has_rare,
        }
    }

    fn render(self) -> String {
        let mut sql = String::new();
        let mut sections = vec![true];
        for line in TEMPLATE.lines() {
            let is_kept = sections.last() == Some(&true);
            match line.trim_start().strip_prefix("--") {
                None if is_kept => sql.extend([line, "\n"]),
                Some(section) if section.starts_with('[') => {
                    sections.push(is_kept && self.has_section(section.trim_start_matches(['[', ' '])));
                }
                Some("]") => {
                    sections.pop();
                }
                _ => {}
            }
        }
        let mut parameters = FIRST;
        for (group, name, alias, columns) in PARTS.iter().filter(|(group, ..)| self.has(*group)) {
            let rows = self.rows(*group, columns, &mut parameters);
            let names: Vec<&str> = columns.iter().map(|(name, _)| *name).collect();
            sql = sql.replace(&format!("{{{name}}}"), &format!("{rows} AS {alias}({})", names.join(", ")));
        }
        sql.replace("{erased_at_once}", &INLINE_ERASE_MAX.to_string())
    }

    fn rows(self, group: PartGroup, columns: &[(&str, &str)], parameters: &mut usize) -> String {
        let mut values = Vec::new();
        for column in columns {
            // The only owner is the first of the batch. Its own parameters follow the common ones.
            let known = match *column {
                _ if !self.is_scalar => None,
                IX => Some("0".to_owned()),
                OWNER if group != PartGroup::Always => Some(format!("${}", FIRST + 1)),
                SLOT if group != PartGroup::Always => Some(format!("${}", FIRST + 2)),
                _ => None,
            };
            let value = known.unwrap_or_else(|| {
                *parameters += 1;
                format!("${parameters}")
            });
            let array = if self.is_scalar { "" } else { "[]" };
            values.push(format!("{value}::{}{array}", column.1));
        }
        if self.is_scalar { format!("(VALUES ({}))", values.join(", ")) } else { unnest(&values) }
    }
}

/// A subquery whose columns are these arrays, which must have the same length. `FROM unnest(…)` returns the same rows,
/// but first copies each array into a temporary table, which is a large part of the cost of a small batch.
pub(super) fn unnest(arrays: &[String]) -> String {
    let columns: Vec<String> = arrays.iter().map(|array| format!("unnest({array})")).collect();
    format!("(SELECT {})", columns.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_statement_numbers_its_parameters_without_gaps() {
        for number in 0..=WHOLE {
            let [
                is_scalar,
                has_appended,
                has_named,
                has_put,
                has_removed,
                has_trimmed,
                has_deleted,
                has_rare,
            ] = std::array::from_fn(|bit| number >> bit & 1 == 1);
            let shape = StatementShape {
                is_scalar,
                has_appended,
                has_named,
                has_put,
                has_removed,
                has_trimmed,
                has_deleted,
                has_rare,
            };
            assert_eq!(shape.number(), number);
            let sql = shape.statement();
            assert!(!sql.contains(['{', '}']) && !sql.contains("--"), "{sql}");
            let used: BTreeSet<usize> = sql
                .split('$')
                .skip(1)
                .map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap())
                .collect();
            assert!(used.iter().copied().eq(1..=used.len()), "{sql}");
        }
    }

    /// The top of the template has the reason. A subquery for one value is no join, so it may use `=`.
    #[test]
    fn no_table_is_joined_by_plain_equality_of_owners() {
        for alias in ["l", "r", "w", "z"] {
            let comparison = format!(" {alias}.owner = ");
            let subquery = format!("(SELECT {alias}.");
            for line in TEMPLATE.lines().filter(|line| line.contains(&comparison)) {
                assert!(line.contains(&format!("{comparison}ANY (")) || line.contains(&subquery), "{line}");
            }
        }
    }

    #[test]
    fn appending_one_message_needs_two_inserts() {
        let shape = StatementShape { is_scalar: true, has_appended: true, ..StatementShape::default() };
        let sql = shape.statement();
        assert_eq!(sql.matches("INSERT").count(), 2, "{sql}");
        assert!(!sql.contains("unnest") && !sql.contains("DELETE") && !sql.contains("records"), "{sql}");
    }
}
