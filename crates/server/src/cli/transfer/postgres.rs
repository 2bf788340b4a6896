//! The PostgreSQL database of the old server as a source.

use stentor_import::{MigrationError, SourceDatabase, SqlRow};
use stentor_store::postgres::{ExternalDatabase, PostgresConfig, PostgresOpenError};

/// A connection to the old server's PostgreSQL database.
pub(super) struct PostgresSource(ExternalDatabase);

fn failed(error: PostgresOpenError) -> MigrationError {
    MigrationError::unreadable("PostgreSQL", error)
}

/// True if a URL names only `localhost`, and says nothing about TLS.
fn may_omit_tls(url: &str) -> bool {
    // As in the driver, the credentials end at the first `@`, whatever they contain.
    let rest = url.split_once('@').or(url.split_once("://")).map_or("", |(_, rest)| rest);
    let (location, parameters) = rest.split_once('?').unwrap_or((rest, ""));
    let address = location.split('/').next().unwrap_or_default();
    let (host, port) = address.split_once(':').unwrap_or((address, ""));
    let is_neutral = |parameter: &str| {
        let name = parameter.split('=').next().unwrap_or_default();
        ["", "user", "password", "dbname", "port", "options", "application_name", "connect_timeout"]
            .contains(&name)
    };
    host == "localhost"
        && port.bytes().all(|byte| byte.is_ascii_digit())
        && parameters.split('&').all(is_neutral)
}

impl PostgresSource {
    /// Connects. The password can be in `PGPASSWORD`, where other users of the machine do not see it.
    pub(super) fn open(url: &str) -> Result<Self, MigrationError> {
        let mut config = PostgresConfig::new(url);
        config.password = std::env::var("PGPASSWORD").ok();
        let mut opened = ExternalDatabase::open(&config);
        // TLS comes first, because a database may insist on it.
        if opened.is_err() && may_omit_tls(url) {
            config.is_tls = Some(false);
            opened = ExternalDatabase::open(&config);
        }
        opened.map(Self).map_err(failed)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_without_tls_parameters_may_omit_tls() {
        for (rest, expected) in [
            ("a@localhost/c", true),
            ("a:b@localhost:5433/c?options=x", true),
            ("a@localhost/c?sslmode=require", false),
            ("a@localhost/c?sslrootcert=/ca.pem", false),
            ("a@localhost/c?hostaddr=192.0.2.1", false),
            ("a@localhost:5432,db.example.org/c", false),
            ("localhost:1/x@db.example.org/c", false),
            ("localhost@db.example.org/c", false),
            ("a@localhost.example.org/c", false),
        ] {
            assert_eq!(may_omit_tls(&format!("postgresql://{rest}")), expected, "{rest}");
        }
    }
}
