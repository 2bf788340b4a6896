//! The PostgreSQL database of the old server as a source.

use stentor_import::{Database, Error, Row};
use stentor_store::postgres::{ForeignDatabase, PostgresConfig, PostgresError};

/// See the module.
pub(super) struct Postgres(ForeignDatabase);

fn failed(error: PostgresError) -> Error {
    Error::unreadable("PostgreSQL", error)
}

impl Postgres {
    /// Connects. The password can be in `PGPASSWORD`, where other users of the machine do not see it.
    pub(super) fn open(url: &str) -> Result<Self, Error> {
        let mut config = PostgresConfig::new(url);
        config.password = std::env::var("PGPASSWORD").ok();
        ForeignDatabase::open(&config).map(Self).map_err(failed)
    }
}

impl Database for Postgres {
    fn place(&self) -> String {
        format!("the database at {}", self.0.place)
    }

    fn tables_statement(&self) -> &'static str {
        "SELECT tablename AS name FROM pg_tables WHERE schemaname = ANY (current_schemas(false))"
    }

    fn rows(
        &mut self,
        statement: &str,
        take: &mut dyn FnMut(Row<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.0.select(statement).map_err(failed)?;
        loop {
            let (columns, rows) = self.0.fetch().map_err(failed)?;
            if rows.is_empty() {
                return Ok(());
            }
            rows.iter().try_for_each(|values| take(Row { columns: &columns, values }))?;
        }
    }
}
