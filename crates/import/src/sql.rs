//! The databases of other servers, as rows of text.

use crate::error::{MigrationError, Result};
use crate::limits::SELECTS_MAX;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};
use std::path::Path;

/// A row of a query's result.
#[derive(Clone, Copy, Debug)]
pub struct SqlRow<'a> {
    /// The names of the columns.
    pub columns: &'a [String],
    /// The values as text. `None` is NULL.
    pub values: &'a [Option<String>],
}

impl SqlRow<'_> {
    /// The value of a column. Empty if it is NULL, or if this version of the schema lacks the column.
    pub(crate) fn get(&self, column: &str) -> &str {
        let value = self.columns.iter().zip(self.values).find(|(name, _)| *name == column);
        value.and_then(|(_, value)| value.as_deref()).unwrap_or_default()
    }

    /// True if a boolean column is set. Each engine writes that in its own way.
    pub(crate) fn is_true(&self, column: &str) -> bool {
        matches!(self.get(column), "t" | "true" | "1")
    }
}

/// A read-only database. All results come from the same snapshot.
pub trait SourceDatabase {
    /// Its name for messages, without a password.
    fn display_name(&self) -> String;

    /// The statement that lists its tables in the column `name`.
    fn tables_statement(&self) -> &'static str;

    /// The expression by which a column of text is sorted and compared byte by byte.
    fn binary_expression(&self, column: &str) -> String {
        format!("\"{column}\"")
    }

    /// Calls `take` with each row of a statement. The rows are never all in memory.
    ///
    /// # Errors
    /// The database or `take` has failed.
    fn for_each_row(&mut self, statement: &str, take: &mut dyn FnMut(SqlRow<'_>) -> Result) -> Result;
}

/// A table of archived messages.
pub(crate) struct ArchiveTable<'a> {
    pub table: &'a str,
    /// The condition for the rows that are meant.
    pub filter: &'a str,
    /// The columns that name the owner.
    pub keys: &'a [&'a str],
    /// The column with the time.
    pub time: &'a str,
    /// The clause that sorts the rows of an owner, or nothing.
    pub order: &'a str,
}

impl ArchiveTable<'_> {
    /// The statements that select each owner's rows from its own time on, by the table's index. `since` gets the keys,
    /// and returns that time. `None` if a name would need an escape, in which engines differ.
    pub(crate) fn select_newer(
        &self,
        database: &mut dyn SourceDatabase,
        since: &dyn Fn(SqlRow<'_>) -> Result<u64>,
    ) -> Result<Option<Vec<String>>> {
        let Self { table, filter, keys, time, order } = *self;
        let exact: Vec<_> = keys.iter().map(|key| (*key, database.binary_expression(key))).collect();
        let columns: Vec<_> = exact.iter().map(|(key, exact)| format!("{exact} AS \"{key}\"")).collect();
        let mut selects = Vec::new();
        let mut is_plain = true;
        database.for_each_row(
            &format!("SELECT DISTINCT {} FROM {table} WHERE {filter}", columns.join(", ")),
            &mut |row| {
                let mut select = format!("SELECT * FROM {table} WHERE \"{time}\" >= {}", since(row)?);
                for (key, exact) in &exact {
                    let name = row.get(key);
                    is_plain &= !name.contains(['\'', '\\', '\0', char::REPLACEMENT_CHARACTER]);
                    select += &format!(" AND \"{key}\" = '{name}' AND {exact} = '{name}'");
                }
                selects.push(select);
                Ok(())
            },
        )?;
        let statement =
            |batch: &[String]| format!("SELECT * FROM ({}) AS newer {order}", batch.join(" UNION ALL "));
        Ok(is_plain.then(|| selects.chunks(SELECTS_MAX).map(statement).collect()))
    }
}

/// A file of SQLite.
pub(crate) struct SqliteSource(Connection, String);

impl SqliteSource {
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let failed = |error| MigrationError::unreadable(path.display(), error);
        let connection =
            Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY).map_err(failed)?;
        connection.execute_batch("PRAGMA trusted_schema = OFF; BEGIN").map_err(failed)?;
        Ok(Self(connection, path.display().to_string()))
    }
}

impl SourceDatabase for SqliteSource {
    fn display_name(&self) -> String {
        self.1.clone()
    }

    fn tables_statement(&self) -> &'static str {
        "SELECT name FROM sqlite_master WHERE type = 'table'"
    }

    fn for_each_row(&mut self, statement: &str, take: &mut dyn FnMut(SqlRow<'_>) -> Result) -> Result {
        let failed = |error| MigrationError::unreadable(&self.1, error);
        let mut statement = self.0.prepare(statement).map_err(failed)?;
        let columns: Vec<String> = statement.column_names().map(Into::into).collect();
        let mut rows = statement.query([]).map_err(failed)?;
        while let Some(row) = rows.next().map_err(failed)? {
            let text = |at| match row.get_ref(at).ok()? {
                ValueRef::Null => None,
                ValueRef::Integer(number) => Some(number.to_string()),
                ValueRef::Real(number) => Some(number.to_string()),
                ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
                    Some(String::from_utf8_lossy(bytes).into_owned())
                }
            };
            take(SqlRow { columns: &columns, values: &(0..columns.len()).map(text).collect::<Vec<_>>() })?;
        }
        Ok(())
    }
}
