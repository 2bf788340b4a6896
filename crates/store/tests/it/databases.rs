//! The engines that are databases, behind one interface. A contract test runs on each of [`Database::all`].

use crate::{members, mongo, postgres};
use std::time::Duration;
use stentor_mongodb::{Mongo, MongoConfig};
use stentor_store::postgres::{Postgres, PostgresConfig};
use stentor_store::{Backend, Shared};

/// Less than the minute for which MongoDB keeps the locks of a client that hangs.
const PATIENCE: Duration = Duration::from_secs(40);

/// An empty store in a database.
pub(crate) enum Database {
    /// With the address of its server.
    Postgres(PostgresConfig, String),
    Mongo(mongo::Database),
}

/// The store, as one server has opened it.
pub(crate) enum Handle {
    Postgres(Box<Postgres>),
    Mongo(Mongo),
}

impl Database {
    /// One of each engine that is available. MongoDB repeats these tests only with `STENTOR_FULL=1`.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let postgres = postgres::Server::shared().map(Self::postgres);
        let mongo = std::env::var_os("STENTOR_FULL").and_then(|_| mongo::Server::shared());
        postgres.into_iter().chain(mongo.into_iter().map(Self::mongodb))
    }

    pub(crate) fn postgres(server: &postgres::Server) -> Self {
        Self::Postgres(server.config(), server.url.split(['@', '/']).nth(3).unwrap_or_default().to_owned())
    }

    pub(crate) fn mongodb(server: &'static mongo::Server) -> Self {
        Self::Mongo(server.database())
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Postgres(..) => "postgres",
            Self::Mongo(_) => "mongodb",
        }
    }

    pub(crate) fn address(&self) -> &str {
        match self {
            Self::Postgres(_, address) => address,
            Self::Mongo(database) => database.address(),
        }
    }

    pub(crate) fn open(&self) -> Handle {
        self.open_at(self.address())
    }

    /// Opens it by another address, which is that of a proxy.
    pub(crate) fn open_at(&self, address: &str) -> Handle {
        match self {
            Self::Postgres(config, own) => {
                let url = config.url.replace(own, address);
                let config = PostgresConfig { url, patience: PATIENCE, ..config.clone() };
                Handle::Postgres(Box::new(Postgres::open(&config).unwrap()))
            }
            Self::Mongo(database) => {
                let config = database.config();
                let url = config.url.replace(database.address(), address);
                Handle::Mongo(Mongo::open(&MongoConfig { url, patience: PATIENCE, ..config }).unwrap())
            }
        }
    }

    /// The store as two members have opened it.
    pub(crate) fn members(&self) -> members::Bench {
        members::Bench { name: self.name(), shared: self.open().shared(), other: self.open().shared() }
    }
}

impl Handle {
    pub(crate) fn shared(&self) -> Box<dyn Shared> {
        match self {
            Self::Postgres(postgres) => postgres.clone(),
            Self::Mongo(mongo) => Box::new(mongo.clone()),
        }
    }

    pub(crate) fn alone(&self) -> Result<Box<dyn Backend>, String> {
        match self {
            Self::Postgres(postgres) => postgres.alone().map_err(|error| error.to_string()),
            Self::Mongo(mongo) => mongo.alone().map_err(|error| error.to_string()),
        }
    }

    fn secret(&self, offered: [u8; 32]) -> [u8; 32] {
        match self {
            Self::Postgres(postgres) => postgres.secret(offered).unwrap(),
            Self::Mongo(mongo) => mongo.secret(offered).unwrap(),
        }
    }

    fn claim(&self, cluster: &str) -> Result<(), String> {
        match self {
            Self::Postgres(postgres) => postgres.claim(cluster).map_err(|error| error.to_string()),
            Self::Mongo(mongo) => mongo.claim(cluster).map_err(|error| error.to_string()),
        }
    }
}

#[test]
fn first_stored_secret_is_kept() {
    for database in Database::all() {
        for offered in 1..4 {
            assert_eq!(database.open().secret([offered; 32]), [1; 32], "{}", database.name());
        }
    }
}

#[test]
fn store_with_members_is_refused_to_another_cluster() {
    for database in Database::all() {
        let handle = database.open();
        assert_eq!([handle.claim("first"), handle.claim("second")], [Ok(()), Ok(())]);
        database.members().join("one");
        assert_eq!(handle.claim("second"), Ok(()));
        assert!(handle.claim("first").unwrap_err().contains("belongs to the cluster \"second\""));
    }
}
