//! MongoDB as the server's database.

use std::time::Duration;

use stentor_config::{Config, MONGODB_STANZA_BYTES_MAX, StoreTls};
use stentor_engine::FormatLevel;
use stentor_mongodb::{MongoConfig, MongoStore};
use stentor_store::{ClusterRegister, StoreBackend, StoreSecret};

use super::database::{BoxedDatabaseError, DatabaseConnector, SharedDatabase};
use super::error::UnusableFileError;
use super::settings::secret_line;

const _: () = assert!(
    MONGODB_STANZA_BYTES_MAX + (1 << 20) <= stentor_mongodb::limits::VALUE_BYTES_MAX as u64,
    "the largest stanza fits into a log entry"
);

pub(super) fn settings(config: &Config) -> Result<Box<dyn DatabaseConnector>, UnusableFileError> {
    let store = &config.store;
    let password = store.password_file.as_deref().map(secret_line).transpose()?;
    let readings = password.into_iter().flat_map(|line| [Some(line.plain), line.verbatim]).flatten();
    Ok(Box::new(MongoConfig {
        passwords: readings.map(|password| password.to_string()).collect(),
        is_tls: store.tls != StoreTls::Off,
        ca_file: store.authority.clone(),
        lanes: u16::try_from(store.lanes).unwrap_or(u16::MAX),
        batch_delay: store.gather_milliseconds.map(Duration::from_millis),
        readers: usize::try_from(store.readers).ok().filter(|readers| *readers > 0),
        ..MongoConfig::new(store.url.as_deref().unwrap_or_default())
    }))
}

impl DatabaseConnector for MongoConfig {
    fn open(&self) -> Result<Box<dyn SharedDatabase>, BoxedDatabaseError> {
        Ok(Box::new(MongoStore::open(self)?))
    }

    fn stored_level(&self) -> Result<Option<FormatLevel>, BoxedDatabaseError> {
        Ok(MongoStore::stored_level(self)?)
    }

    fn risks(&self) -> Result<Vec<String>, BoxedDatabaseError> {
        Ok(stentor_mongodb::risks(self)?)
    }
}

impl SharedDatabase for MongoStore {
    fn standalone_backend(&self) -> Result<Box<dyn StoreBackend>, BoxedDatabaseError> {
        Ok(self.open_standalone()?)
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
