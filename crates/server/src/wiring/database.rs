//! The databases that servers can share, behind one interface.

use stentor_config::{Config, StoreEngine};
use stentor_store::{Backend, Register, Secret, Shared};

use super::error::Unusable;

/// The error of an engine. Its text names the database.
pub(crate) type DatabaseError = Box<dyn std::error::Error + Send + Sync>;

/// The address of a database, and how to connect to it. All calls block.
pub(crate) trait DatabaseSettings: Send {
    /// Connects, and creates or migrates what the store needs.
    fn open(&self) -> Result<Box<dyn Database>, DatabaseError>;

    /// Each way in which the database could lose acknowledged writes. Nothing is changed.
    fn risks(&self) -> Result<Vec<String>, DatabaseError>;

    /// Warns if the database allows too few connections, for a single server or for this member.
    fn warn_of_connections(&self, _member: Option<&str>) {}
}

/// An open database. All calls block.
pub(crate) trait Database: Shared {
    /// The store of a server without a cluster. It locks out every other such server, and is refused if there are
    /// members.
    fn alone(&self) -> Result<Box<dyn Backend>, DatabaseError>;

    /// A register for the cluster's thread.
    fn register(&self) -> Box<dyn Register>;

    /// Marks the store as that of this cluster, unless another one has members in it.
    fn claim(&self, cluster: &str) -> Result<(), DatabaseError>;

    /// The common secret of all servers. The first one offers it.
    fn secret(&self, offered: [u8; 32]) -> Result<Secret, DatabaseError>;

    /// That secret, if a server has offered one.
    fn kept_secret(&self) -> Result<Option<Secret>, DatabaseError>;

    /// Replaces that secret by the one of a backup.
    fn replace_secret(&self, secret: Secret) -> Result<(), DatabaseError>;
}

/// The settings of a store that is not embedded.
pub(crate) fn database_settings(config: &Config) -> Result<Box<dyn DatabaseSettings>, Unusable> {
    match config.store.engine {
        #[cfg(feature = "mongodb")]
        StoreEngine::MongoDb => super::mongodb::settings(config),
        #[cfg(not(feature = "mongodb"))]
        StoreEngine::MongoDb => Err(super::error::unusable(
            "store.engine".as_ref(),
            "this program was compiled without the engine \"mongodb\": install the package, or compile it with \
             --features mongodb",
        )),
        StoreEngine::Postgres | StoreEngine::Embedded(_) => Ok(Box::new(super::postgres::database(config)?)),
    }
}
