//! PostgreSQL as the server's database.

use std::time::Duration;

use stentor_config::{Config, StoreTls};
use stentor_engine::FormatLevel;
use stentor_store::postgres::{ConnectionBudget, DurabilitySettings, PostgresConfig, PostgresStore};
use stentor_store::{ClusterRegister, StoreBackend, StoreSecret};

use super::database::{BoxedDatabaseError, DatabaseConnector, SharedDatabase};
use super::error::UnusableFileError;
use super::settings;

/// The address of the database, and how to connect to it.
pub(crate) fn database(config: &Config) -> Result<PostgresConfig, UnusableFileError> {
    let store = &config.store;
    let mode = match store.effective_tls() {
        StoreTls::Verify => "require",
        StoreTls::Authority => "verify-ca",
        StoreTls::Off => "disable",
    };
    let url = store.url.as_deref().unwrap_or_default();
    // The last `sslmode` in the URL takes effect.
    let mut database =
        PostgresConfig::new(format!("{url}{}sslmode={mode}", if url.contains('?') { '&' } else { '?' }));
    database.readers = usize::try_from(store.readers).ok().filter(|readers| *readers > 0);
    database.lanes = u16::try_from(store.lanes).unwrap_or(u16::MAX);
    database.batch_delay = store.gather_milliseconds.map(Duration::from_millis);
    database.ca_file.clone_from(&store.authority);
    let password = store.password_file.as_deref().map(settings::secret_line).transpose()?;
    database.password = password.map(|password| password.plain.to_string());
    database.password_file.clone_from(&store.password_file);
    Ok(database)
}

impl DatabaseConnector for PostgresConfig {
    fn open(&self) -> Result<Box<dyn SharedDatabase>, BoxedDatabaseError> {
        Ok(Box::new(PostgresStore::open(self)?))
    }

    fn stored_level(&self) -> Result<Option<FormatLevel>, BoxedDatabaseError> {
        Ok(PostgresStore::stored_level(self)?)
    }

    fn risks(&self) -> Result<Vec<String>, BoxedDatabaseError> {
        Ok(DurabilitySettings::query(self)?.risks())
    }

    /// Warns if the database allows too few connections. The server starts anyway: it opens most only under load.
    fn warn_of_connections(&self, member: Option<&str>) {
        match ConnectionBudget::query(self, member) {
            Ok(budget) if budget.is_sufficient() => {}
            Ok(budget) => {
                tracing::warn!(
                    reason = %budget,
                    "the database allows too few connections; raise its max_connections, or lower \
                     store.readers and store.lanes"
                )
            }
            Err(error) => tracing::debug!(%error, "could not read the database's connection limit; \
                continuing without this check. `stentor check database` repeats it"),
        }
    }
}

impl SharedDatabase for PostgresStore {
    fn standalone_backend(&self) -> Result<Box<dyn StoreBackend>, BoxedDatabaseError> {
        Ok(self.open_standalone()?)
    }

    fn reserve_connections(&mut self) -> Result<(), BoxedDatabaseError> {
        Ok(self.reserve_connections()?)
    }

    fn register(&self) -> Box<dyn ClusterRegister> {
        Box::new(self.clone())
    }

    fn claim(&self, cluster: &str) -> Result<(), BoxedDatabaseError> {
        Ok(self.claim(cluster)?)
    }

    fn secret(&self, offered: [u8; 32]) -> Result<StoreSecret, BoxedDatabaseError> {
        Ok(StoreSecret(self.secret(offered)?))
    }

    fn stored_secret(&self) -> Result<Option<StoreSecret>, BoxedDatabaseError> {
        Ok(self.stored_secret()?)
    }

    fn replace_secret(&self, secret: StoreSecret) -> Result<(), BoxedDatabaseError> {
        Ok(self.replace_secret(secret)?)
    }

    fn set_restoring(&self, is_restoring: bool) -> Result<(), BoxedDatabaseError> {
        Ok(self.set_restoring(is_restoring)?)
    }

    fn is_restoring(&self) -> Result<bool, BoxedDatabaseError> {
        Ok(self.is_restoring()?)
    }
}
