//! The engines that are databases, behind one interface. Two macros run a test function on each engine.

use crate::engines::EngineFixture;
use crate::{members, mongo, postgres};
use std::time::Duration;
use stentor_mongodb::{MongoConfig, MongoStore};
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use stentor_store::{SharedStore, StandaloneLease, StoreBackend, remove_stopped_standalone};

/// Less than the minute for which MongoDB keeps the locks of a client that hangs.
const RETRY_TIMEOUT: Duration = Duration::from_secs(40);

/// Defines a test for each database. It calls `fn $test(kind: DatabaseKind)`.
macro_rules! test_each_database {
    ($test:ident) => {
        mod $test {
            use crate::databases::DatabaseKind;

            #[test]
            #[ignore = "needs PostgreSQL"]
            fn postgres() {
                super::$test(DatabaseKind::Postgres);
            }

            #[test]
            #[ignore = "needs MongoDB; slow"]
            fn mongodb() {
                super::$test(DatabaseKind::MongoDb);
            }
        }
    };
}
pub(crate) use test_each_database;

/// Defines a test for the embedded engines, and one for each database. It calls `fn $test(engines: Engines)`.
macro_rules! test_each_engine {
    ($test:ident) => {
        mod $test {
            use crate::databases::{DatabaseKind, Engines};

            #[test]
            fn embedded() {
                super::$test(Engines::Embedded);
            }

            #[test]
            #[ignore = "needs PostgreSQL"]
            fn postgres() {
                super::$test(Engines::Database(DatabaseKind::Postgres));
            }

            #[test]
            #[ignore = "needs MongoDB; slow"]
            fn mongodb() {
                super::$test(Engines::Database(DatabaseKind::MongoDb));
            }
        }
    };
}
pub(crate) use test_each_engine;

/// The database server that a test runs on.
#[derive(Clone, Copy)]
pub(crate) enum DatabaseKind {
    Postgres,
    MongoDb,
}

impl DatabaseKind {
    /// Creates an empty store on the server that the tests of this process share.
    pub(crate) fn create(self) -> StoreTestDatabase {
        match self {
            Self::Postgres => StoreTestDatabase::postgres(postgres::PostgresTestServer::shared()),
            Self::MongoDb => StoreTestDatabase::mongodb(mongo::MongoTestServer::shared()),
        }
    }
}

/// The storage engines that a test runs on.
#[derive(Clone, Copy)]
pub(crate) enum Engines {
    /// All engines that need no other program.
    Embedded,
    Database(DatabaseKind),
}

impl Engines {
    /// Opens an empty store on each of the engines.
    pub(crate) fn open(self) -> Vec<EngineFixture> {
        match self {
            Self::Embedded => EngineFixture::all(),
            Self::Database(kind) => vec![EngineFixture::with_database(kind.create())],
        }
    }
}

/// An empty store in a database.
pub(crate) enum StoreTestDatabase {
    /// With the address of its server.
    Postgres(PostgresConfig, String),
    Mongo(mongo::MongoTestDatabase),
}

/// The store, as one server has opened it.
pub(crate) enum DatabaseHandle {
    Postgres(Box<PostgresStore>),
    Mongo(MongoStore),
}

impl StoreTestDatabase {
    pub(crate) fn postgres(server: &postgres::PostgresTestServer) -> Self {
        Self::Postgres(server.config(), server.url.split(['@', '/']).nth(3).unwrap_or_default().to_owned())
    }

    pub(crate) fn mongodb(server: &'static mongo::MongoTestServer) -> Self {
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

    pub(crate) fn open(&self) -> DatabaseHandle {
        self.open_at(self.address())
    }

    /// Opens it by another address, which is that of a proxy.
    pub(crate) fn open_at(&self, address: &str) -> DatabaseHandle {
        match self {
            Self::Postgres(config, own) => {
                let url = config.url.replace(own, address);
                let config = PostgresConfig { url, retry_timeout: RETRY_TIMEOUT, ..config.clone() };
                DatabaseHandle::Postgres(Box::new(PostgresStore::open(&config).unwrap()))
            }
            Self::Mongo(database) => {
                let config = database.config();
                let url = config.url.replace(database.address(), address);
                DatabaseHandle::Mongo(
                    MongoStore::open(&MongoConfig { url, retry_timeout: RETRY_TIMEOUT, ..config }).unwrap(),
                )
            }
        }
    }

    /// The store as two members have opened it.
    pub(crate) fn members(&self) -> members::SharedStoreFixture {
        members::SharedStoreFixture {
            name: self.name(),
            shared: self.open().shared(),
            other: self.open().shared(),
        }
    }
}

impl DatabaseHandle {
    pub(crate) fn shared(&self) -> Box<dyn SharedStore> {
        match self {
            Self::Postgres(postgres) => postgres.clone(),
            Self::Mongo(mongo) => Box::new(mongo.clone()),
        }
    }

    pub(crate) fn standalone(&self) -> Result<Box<dyn StoreBackend>, String> {
        match self {
            Self::Postgres(postgres) => postgres.open_standalone().map_err(|error| error.to_string()),
            Self::Mongo(mongo) => mongo.open_standalone().map_err(|error| error.to_string()),
        }
    }

    fn lease(&self) -> Box<dyn StandaloneLease> {
        match self {
            Self::Postgres(postgres) => postgres.clone(),
            Self::Mongo(mongo) => Box::new(mongo.clone()),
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

fn first_stored_secret_is_kept(kind: DatabaseKind) {
    let database = kind.create();
    for offered in 1..4 {
        assert_eq!(database.open().secret([offered; 32]), [1; 32], "{}", database.name());
    }
}
test_each_database!(first_stored_secret_is_kept);

fn store_with_members_is_refused_to_another_cluster(kind: DatabaseKind) {
    let database = kind.create();
    let handle = database.open();
    assert_eq!([handle.claim("first"), handle.claim("second")], [Ok(()), Ok(())]);
    database.members().join("one");
    assert_eq!(handle.claim("second"), Ok(()));
    assert!(handle.claim("first").unwrap_err().contains("belongs to the cluster \"second\""));
}
test_each_database!(store_with_members_is_refused_to_another_cluster);

fn lease_of_a_single_server_keeps_members_out_while_it_is_renewed(kind: DatabaseKind) {
    let database = kind.create();
    let handle = database.open();
    let [mut single, mut member] = [handle.lease(), handle.lease()];
    let mut may_join = |wait: &mut dyn FnMut()| remove_stopped_standalone(&mut *member, "b", wait).unwrap();
    handle.standalone().unwrap();
    assert!(may_join(&mut || panic!("a restore opens the store too, and has no lease")));

    single.create_lease().unwrap();
    assert!(!may_join(&mut || assert_eq!(single.renew_lease().unwrap(), None)));
    assert_eq!([single.renew_lease().unwrap(), single.renew_lease().unwrap()], [Some("b".to_owned()), None]);

    // The server is killed while a renewal is in flight.
    let mut in_flight = 0..1;
    assert!(may_join(&mut || {
        if in_flight.next().is_some() {
            single.renew_lease().unwrap();
        }
    }));
    single.renew_lease().unwrap();
    assert!(may_join(&mut || panic!("the lease was removed")));

    // A member of an older version has joined, and the fenced server has not noticed that yet.
    single.create_lease().unwrap();
    database.members().join("old");
    assert!(may_join(&mut || drop(single.renew_lease().unwrap())));
}
test_each_database!(lease_of_a_single_server_keeps_members_out_while_it_is_renewed);

fn permanent_lease_keeps_members_out_until_a_server_renews_it(kind: DatabaseKind) {
    let database = kind.create();
    let handle = database.open();
    let [mut single, mut member] = [handle.lease(), handle.lease()];
    handle.standalone().unwrap();
    for _restart in 0..2 {
        single.create_permanent_lease().unwrap();
        assert!(!remove_stopped_standalone(&mut *member, "b", || panic!("it needs no renewal")).unwrap());
    }
    single.create_lease().unwrap();
    single.renew_lease().unwrap();
    assert!(remove_stopped_standalone(&mut *member, "b", || {}).unwrap());
}
test_each_database!(permanent_lease_keeps_members_out_until_a_server_renews_it);
