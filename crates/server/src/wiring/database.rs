//! The databases that servers can share, behind one interface.

use stentor_config::{Config, StoreEngine};
use stentor_engine::FormatLevel;
use stentor_store::{ClusterRegister, SharedStore, StandaloneLease, StoreBackend, StoreSecret};

use super::error::UnusableFileError;

/// The error of an engine. Its text names the database.
pub(crate) type BoxedDatabaseError = Box<dyn std::error::Error + Send + Sync>;

/// The address of a database, and how to connect to it. All calls block.
pub(crate) trait DatabaseConnector: Send {
    /// Connects, and creates or migrates what the store needs.
    fn open(&self) -> Result<Box<dyn SharedDatabase>, BoxedDatabaseError>;

    /// The format level of the store, if the database has one. Nothing is changed.
    fn stored_level(&self) -> Result<Option<FormatLevel>, BoxedDatabaseError>;

    /// Each way in which the database could lose acknowledged writes. Nothing is changed.
    fn risks(&self) -> Result<Vec<String>, BoxedDatabaseError>;

    /// Warns if the database allows too few connections, for a single server or for this member.
    fn warn_of_connections(&self, _member: Option<&str>) {}
}

/// An open database. All calls block.
pub(crate) trait SharedDatabase: SharedStore + StandaloneLease {
    /// The store of a server without a cluster. It locks out every other such server, and is refused if there are
    /// members.
    fn standalone_backend(&self) -> Result<Box<dyn StoreBackend>, BoxedDatabaseError>;

    /// Waits until a member can have the connections that it needs. Must be called before [`Self::register`].
    fn reserve_connections(&mut self) -> Result<(), BoxedDatabaseError> {
        Ok(())
    }

    /// A register for the cluster's thread.
    fn register(&self) -> Box<dyn ClusterRegister>;

    /// Marks the store as that of this cluster, unless another one has members in it.
    fn claim(&self, cluster: &str) -> Result<(), BoxedDatabaseError>;

    /// Returns the secret that all servers share. The first server's `offered` value becomes the secret.
    fn secret(&self, offered: [u8; 32]) -> Result<StoreSecret, BoxedDatabaseError>;

    /// Returns the shared secret, if a server has offered one.
    fn stored_secret(&self) -> Result<Option<StoreSecret>, BoxedDatabaseError>;

    /// Replaces the shared secret with the one from a backup.
    fn replace_secret(&self, secret: StoreSecret) -> Result<(), BoxedDatabaseError>;

    /// Marks the store as incomplete while a restore writes it, or removes the mark.
    fn set_restoring(&self, is_restoring: bool) -> Result<(), BoxedDatabaseError>;

    /// True if a restore has begun, and has not finished.
    fn is_restoring(&self) -> Result<bool, BoxedDatabaseError>;

    /// Fails if the store has only a part of a backup.
    fn check_complete(&self) -> Result<(), BoxedDatabaseError> {
        if self.is_restoring()? {
            let message = "a restore has failed, was interrupted or is still running, so the database is incomplete. \
                           Let `stentor restore` finish, or restore into an empty database again";
            return Err(message.into());
        }
        Ok(())
    }
}

/// The settings of a store that is not embedded.
pub(crate) fn database_settings(config: &Config) -> Result<Box<dyn DatabaseConnector>, UnusableFileError> {
    match config.store.engine {
        #[cfg(feature = "mongodb")]
        StoreEngine::MongoDb => super::mongodb::settings(config),
        #[cfg(not(feature = "mongodb"))]
        StoreEngine::MongoDb => Err(super::error::unusable_file(
            "store.engine".as_ref(),
            "this program was compiled without the engine \"mongodb\": install the package, or compile it with \
             --features mongodb",
        )),
        StoreEngine::Postgres | StoreEngine::Embedded(_) => Ok(Box::new(super::postgres::database(config)?)),
    }
}
