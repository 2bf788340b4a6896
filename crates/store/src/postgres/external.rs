//! The database of another program, which an import reads. URLs and TLS follow the rules of the store's own database.

use super::config::{PostgresConfig, PostgresContext, PostgresOpenError};
use super::dial;
use super::error::DatabaseError;
use tokio::runtime::{Builder, Runtime};
use tokio_postgres::{Client, SimpleQueryMessage};

/// Rows that are fetched at once. One can have a megabyte.
const FETCH: &str = "FETCH 200 FROM import";

/// The names of the columns, and rows with their values as text.
pub type TextRows = (Vec<String>, Vec<Vec<Option<String>>>);

/// A connection within one read-only transaction, so that all results are from the same moment. Its calls block.
pub struct ExternalDatabase {
    client: Client,
    runtime: Runtime,
    /// Its hosts, for messages.
    pub location: String,
}

impl ExternalDatabase {
    /// Connects to the database.
    ///
    /// # Errors
    /// The URL is invalid, or the database refuses the connection.
    pub fn open(config: &PostgresConfig) -> Result<Self, PostgresOpenError> {
        let mut context = PostgresContext::from_config(config)?;
        context.is_store = false;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let failed = |error: DatabaseError| PostgresOpenError::Database {
            location: context.location.clone(),
            reason: error.to_string(),
        };
        let (client, connection) = runtime.block_on(dial::connect_any(&context)).map_err(failed)?;
        runtime.spawn(connection);
        let database = Self { client, runtime, location: context.location.clone() };
        database.run("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL statement_timeout = 0")?;
        Ok(database)
    }

    /// Begins a statement, whose rows [`ExternalDatabase::fetch`] returns.
    ///
    /// # Errors
    /// The database refuses it, or is lost.
    pub fn select(&self, statement: &str) -> Result<(), PostgresOpenError> {
        self.run(&format!("CLOSE ALL; DECLARE import NO SCROLL CURSOR FOR {statement}")).map(drop)
    }

    /// The next rows. There are none at the end.
    ///
    /// # Errors
    /// The database refuses the fetch, or the connection is lost.
    pub fn fetch(&self) -> Result<TextRows, PostgresOpenError> {
        let mut columns = Vec::new();
        let mut rows = Vec::new();
        for message in self.run(FETCH)? {
            let SimpleQueryMessage::Row(row) = message else { continue };
            if columns.is_empty() {
                columns = row.columns().iter().map(|column| column.name().to_owned()).collect();
            }
            rows.push((0..row.len()).map(|at| row.try_get(at).ok().flatten().map(Into::into)).collect());
        }
        Ok((columns, rows))
    }

    fn run(&self, statements: &str) -> Result<Vec<SimpleQueryMessage>, PostgresOpenError> {
        let failed = |error| PostgresOpenError::Database {
            location: self.location.clone(),
            reason: DatabaseError::from(&error).to_string(),
        };
        self.runtime.block_on(self.client.simple_query(statements)).map_err(failed)
    }
}
