//! The PostgreSQL database of the old server as a source.

use stentor_import::{MigrationError, SourceDatabase, SqlRow};
use stentor_store::postgres::{ExternalDatabase, PostgresConfig, PostgresOpenError};

/// A connection to the old server's PostgreSQL database.
pub(super) struct PostgresSource(ExternalDatabase);

fn failed(error: PostgresOpenError) -> MigrationError {
    MigrationError::unreadable("PostgreSQL", error)
}

impl PostgresSource {
    /// Connects. The password can be in `PGPASSWORD`, where other users of the machine do not see it.
    pub(super) fn open(url: &str) -> Result<Self, MigrationError> {
        let mut config = PostgresConfig::new(url);
        config.password = std::env::var("PGPASSWORD").ok();
        ExternalDatabase::open(&config).map(Self).map_err(failed)
    }
}

impl SourceDatabase for PostgresSource {
    fn display_name(&self) -> String {
        format!("the database at {}", self.0.location)
    }

    fn tables_statement(&self) -> &'static str {
        "SELECT tablename AS name FROM pg_tables WHERE schemaname = ANY (current_schemas(false))"
    }

    fn for_each_row(
        &mut self,
        statement: &str,
        take: &mut dyn FnMut(SqlRow<'_>) -> Result<(), MigrationError>,
    ) -> Result<(), MigrationError> {
        self.0.select(statement).map_err(failed)?;
        loop {
            let (columns, rows) = self.0.fetch().map_err(failed)?;
            if rows.is_empty() {
                return Ok(());
            }
            for values in &rows {
                take(SqlRow { columns: &columns, values })?;
            }
        }
    }
}
