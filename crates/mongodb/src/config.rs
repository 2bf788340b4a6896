//! The settings for the connection to the database, and why it cannot be opened.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// The settings for the connection to the database. Its `Debug` does not show the password.
#[derive(Clone)]
pub struct MongoConfig {
    /// `mongodb://USER@HOST:PORT,HOST:PORT/DATABASE`. The hosts are routers, or the servers of one replica set.
    pub url: String,
    /// The candidate forms of the user's password. The first one that the database accepts is used.
    pub passwords: Vec<String>,
    /// True to use TLS. The server's certificate and name are checked.
    pub is_tls: bool,
    /// The CAs that are trusted for the server's certificate, as PEM. Without it, the system's CAs are used.
    pub ca_file: Option<PathBuf>,
    /// The number of lanes, up to [`LANES_MAX`](stentor_store::limits::LANES_MAX).
    pub lanes: u16,
    /// The value for [`StoreBackend::batch_delay`](stentor_store::StoreBackend::batch_delay).
    pub batch_delay: Option<Duration>,
    /// How long a batch waits for a database that cannot be reached, before the store fails.
    pub retry_timeout: Duration,
    /// The number of [readers](stentor_store::ReadStrategy::readers). `None`: it follows from the number of cores.
    pub readers: Option<usize>,
}

impl MongoConfig {
    /// The default settings.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            passwords: Vec::new(),
            is_tls: true,
            ca_file: None,
            lanes: 4,
            batch_delay: None,
            retry_timeout: Duration::from_secs(120),
            readers: None,
        }
    }

    /// The hosts and the database, for messages.
    pub(crate) fn location(&self) -> &str {
        let rest = self.url.split_once("://").map_or(&*self.url, |(_, rest)| rest);
        rest.rsplit_once('@').map_or(rest, |(_, location)| location)
    }

    pub(crate) fn database_error(&self, reason: impl ToString) -> MongoOpenError {
        MongoOpenError::Database { location: self.location().to_owned(), reason: reason.to_string() }
    }
}

impl fmt::Debug for MongoConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MongoConfig").field("place", &self.location()).finish_non_exhaustive()
    }
}

/// Why the store cannot be opened. No row was changed.
#[derive(Debug, thiserror::Error)]
pub enum MongoOpenError {
    /// The database refuses the connection, cannot be reached, or is not suitable.
    #[error("the database at {location}: {reason}")]
    Database {
        /// Its hosts and its name.
        location: String,
        /// The reason.
        reason: String,
    },
    /// A server without a cluster opens the store of a cluster.
    #[error(
        "the store belongs to a cluster that has the member {0}: start this server as a member of that cluster, or \
         drain its members first"
    )]
    HasMembers(String),
    /// A member of a cluster opens the store of another.
    #[error(
        "the store belongs to the cluster {0:?}, which still has members (running or not): use another database, or \
         drain those members first"
    )]
    OtherCluster(String),
}
