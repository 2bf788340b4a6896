//! PostgreSQL as the server's database.

use std::time::Duration;

use stentor_config::{Config, StoreTls};
use stentor_store::postgres::{Connections, Durability, Postgres, PostgresConfig};
use stentor_store::{Backend, Register, Secret};

use super::database::{Database, DatabaseError, DatabaseSettings};
use super::error::Unusable;
use super::settings;

/// The address of the database, and how to connect to it.
pub(crate) fn database(config: &Config) -> Result<PostgresConfig, Unusable> {
    let store = &config.store;
    let mode = match store.protection() {
        StoreTls::Verify => "require",
        StoreTls::Authority => "verify-ca",
        StoreTls::Off => "disable",
    };
    let url = store.url.as_deref().unwrap_or_default();
    // The last mode counts.
    let mut database =
        PostgresConfig::new(format!("{url}{}sslmode={mode}", if url.contains('?') { '&' } else { '?' }));
    database.readers = usize::try_from(store.readers).ok().filter(|readers| *readers > 0);
    database.lanes = u16::try_from(store.lanes).unwrap_or(u16::MAX);
    database.gather_time = store.gather_milliseconds.map(Duration::from_millis);
    database.ca_file.clone_from(&store.authority);
    let password = store.password_file.as_deref().map(settings::secret_line).transpose()?;
    database.password = password.map(|password| password.plain.to_string());
    database.password_file.clone_from(&store.password_file);
    Ok(database)
}

impl DatabaseSettings for PostgresConfig {
    fn open(&self) -> Result<Box<dyn Database>, DatabaseError> {
        Ok(Box::new(Postgres::open(self)?))
    }

    fn risks(&self) -> Result<Vec<String>, DatabaseError> {
        Ok(Durability::of(self)?.risks())
    }

    /// The server starts nevertheless, because it opens most of them only under load.
    fn warn_of_connections(&self, member: Option<&str>) {
        match Connections::of(self, member) {
            Ok(connections) if connections.are_enough() => {}
            Ok(connections) => {
                tracing::warn!(reason = %connections, "the database allows too few connections")
            }
            Err(error) => tracing::debug!(%error, "could not read the database's limit of connections"),
        }
    }
}

impl Database for Postgres {
    fn alone(&self) -> Result<Box<dyn Backend>, DatabaseError> {
        Ok(self.alone()?)
    }

    fn register(&self) -> Box<dyn Register> {
        Box::new(self.clone())
    }

    fn claim(&self, cluster: &str) -> Result<(), DatabaseError> {
        Ok(self.claim(cluster)?)
    }

    fn secret(&self, offered: [u8; 32]) -> Result<Secret, DatabaseError> {
        Ok(Secret(self.secret(offered)?))
    }

    fn kept_secret(&self) -> Result<Option<Secret>, DatabaseError> {
        Ok(self.kept_secret()?)
    }

    fn replace_secret(&self, secret: Secret) -> Result<(), DatabaseError> {
        Ok(self.replace_secret(secret)?)
    }
}
