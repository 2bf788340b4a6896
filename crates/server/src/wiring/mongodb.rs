//! MongoDB as the server's database.

use std::time::Duration;

use stentor_config::{Config, MONGODB_STANZA_BYTES_MAX, StoreTls};
use stentor_mongodb::{Mongo, MongoConfig};
use stentor_store::{Backend, Register, Secret};

use super::database::{Database, DatabaseError, DatabaseSettings};
use super::error::Unusable;
use super::settings::secret_line;

const _: () = assert!(
    MONGODB_STANZA_BYTES_MAX + (1 << 20) <= stentor_mongodb::limits::VALUE_BYTES_MAX as u64,
    "the largest stanza fits into a log entry"
);

pub(super) fn settings(config: &Config) -> Result<Box<dyn DatabaseSettings>, Unusable> {
    let store = &config.store;
    let password = store.password_file.as_deref().map(secret_line).transpose()?;
    let readings = password.into_iter().flat_map(|line| [Some(line.plain), line.verbatim]).flatten();
    Ok(Box::new(MongoConfig {
        passwords: readings.map(|password| password.to_string()).collect(),
        is_tls: store.tls != StoreTls::Off,
        ca_file: store.authority.clone(),
        lanes: u16::try_from(store.lanes).unwrap_or(u16::MAX),
        gather_time: store.gather_milliseconds.map(Duration::from_millis),
        readers: usize::try_from(store.readers).ok().filter(|readers| *readers > 0),
        ..MongoConfig::new(store.url.as_deref().unwrap_or_default())
    }))
}

impl DatabaseSettings for MongoConfig {
    fn open(&self) -> Result<Box<dyn Database>, DatabaseError> {
        Ok(Box::new(Mongo::open(self)?))
    }

    fn risks(&self) -> Result<Vec<String>, DatabaseError> {
        Ok(stentor_mongodb::risks(self)?)
    }
}

impl Database for Mongo {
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
