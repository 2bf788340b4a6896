//! The engines under test, and short functions for writes, queries and expected rows.

use crate::databases::{DatabaseHandle, StoreTestDatabase};
use crate::postgres::PostgresTestServer;
use bytes::Bytes;
use stentor_engine::{
    Collection, CommitError, EntityKey, Epoch, LOG, LogAppend, LogId, LogRow, OPEN_RECORD, Precondition,
    QueryResult, StoreQuery, StoreWrite, StoredRecord, UnsettledRanges, WriteBatch, WriteSet,
};
use stentor_store::{MemoryBackend, StorageEngine, Store, StoreBackend, StoreConfig, open_backend};
use stentor_xmpp::BareJid;
use tempfile::TempDir;

/// An engine that can be closed and opened again.
pub(crate) struct EngineFixture {
    pub(crate) name: &'static str,
    stored: FixtureStorage,
    backend: Option<Box<dyn StoreBackend>>,
    batches: u64,
}

enum FixtureStorage {
    Memory(MemoryBackend),
    Files(StoreConfig, #[expect(dead_code, reason = "it goes with this")] TempDir),
    Database(DatabaseHandle, #[expect(dead_code, reason = "it goes with this")] Box<StoreTestDatabase>),
}

impl EngineFixture {
    pub(crate) fn all() -> Vec<Self> {
        [StorageEngine::Memory, StorageEngine::Fjall, StorageEngine::Sled].map(Self::new).into()
    }

    pub(crate) fn new(engine: StorageEngine) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let config = StoreConfig::new(engine, directory.path().join("store"));
        Self::with_storage(
            engine.name(),
            match engine {
                StorageEngine::Memory => FixtureStorage::Memory(MemoryBackend::new()),
                StorageEngine::Fjall | StorageEngine::Sled => FixtureStorage::Files(config, directory),
            },
        )
    }

    /// Opens PostgreSQL with its own tables.
    pub(crate) fn postgres(server: &PostgresTestServer) -> Self {
        Self::with_database(StoreTestDatabase::postgres(server))
    }

    pub(crate) fn with_database(database: StoreTestDatabase) -> Self {
        Self::with_storage(database.name(), FixtureStorage::Database(database.open(), Box::new(database)))
    }

    fn with_storage(name: &'static str, storage: FixtureStorage) -> Self {
        let mut fixture = Self { name, stored: storage, backend: None, batches: 0 };
        fixture.reopen();
        fixture
    }

    pub(crate) fn reopen(&mut self) {
        self.backend = None;
        self.backend = Some(match &self.stored {
            FixtureStorage::Memory(memory) => Box::new(memory.clone()),
            FixtureStorage::Files(config, _) => {
                open_backend(config).unwrap_or_else(|error| panic!("{}: {error}", self.name))
            }
            FixtureStorage::Database(handle, _) => handle.standalone().unwrap(),
        });
    }

    pub(crate) fn backend(&mut self) -> &mut dyn StoreBackend {
        &mut **self.backend.as_mut().unwrap()
    }

    /// Runs `run` with the threads of a store on this engine. Afterwards, all that it wrote is committed.
    pub(crate) fn with_store<R>(&mut self, run: impl FnOnce(&Store) -> R) -> R {
        let store = Store::from_backend(self.backend.take().unwrap()).unwrap();
        let result = run(&store);
        store.close();
        drop(store);
        self.reopen();
        result
    }

    /// Commits one batch. Returns the owners whose writes were refused.
    pub(crate) fn commit(&mut self, sets: Vec<WriteSet>) -> Vec<(EntityKey, CommitError)> {
        self.batches += 1;
        let batch = WriteBatch { number: self.batches, sets };
        self.backend().commit(&batch)
    }

    /// Commits writes of one owner. They must be accepted.
    pub(crate) fn write(&mut self, owner: &EntityKey, writes: Vec<StoreWrite>) {
        let refused = self.commit(vec![set(owner, writes)]);
        assert_eq!(refused, [], "{}", self.name);
    }

    pub(crate) fn query(&mut self, owner: &EntityKey, query: StoreQuery) -> QueryResult {
        let mut query_result = self.backend().reader().query(owner, &[query]);
        assert_eq!(query_result.len(), 1);
        query_result.remove(0)
    }

    pub(crate) fn check(&mut self, what: &str, owner: &EntityKey, query: StoreQuery, expected: QueryResult) {
        let result = self.query(owner, query.clone());
        assert_eq!(result, expected, "{}: {what}: {query:?}", self.name);
    }
}

pub(crate) fn user(address: &str) -> EntityKey {
    EntityKey::User(BareJid::parse(address).unwrap())
}

pub(crate) fn set(owner: &EntityKey, writes: Vec<StoreWrite>) -> WriteSet {
    WriteSet {
        owner: owner.clone(),
        epoch: Epoch(1),
        ticket: 1,
        writes,
        offer_role: None,
        is_background: false,
    }
}

pub(crate) const ROSTER: Collection = Collection("roster");

pub(crate) fn put(collection: Collection, key: &str, value: &str, precondition: Precondition) -> StoreWrite {
    StoreWrite::Put {
        collection,
        key: key.into(),
        value: Bytes::copy_from_slice(value.as_bytes()),
        expect: precondition,
    }
}

pub(crate) fn delete(collection: Collection, key: &str) -> StoreWrite {
    StoreWrite::Delete { collection, key: key.into() }
}

pub(crate) fn append(id: u64, value: &str) -> StoreWrite {
    append_of(id, None, value)
}

pub(crate) fn append_of(id: u64, contact: Option<&str>, value: &str) -> StoreWrite {
    let contact = contact.map(Into::into);
    let value = Bytes::copy_from_slice(value.as_bytes());
    StoreWrite::Append(LogAppend { id: LogId(id), contact, value })
}

pub(crate) fn amend(id: u64, value: &str) -> StoreWrite {
    let value = Some(Bytes::copy_from_slice(value.as_bytes()));
    StoreWrite::Amend { id: LogId(id), value }
}

pub(crate) fn remove(id: u64) -> StoreWrite {
    StoreWrite::Amend { id: LogId(id), value: None }
}

pub(crate) fn record(collection: Collection, key: &str) -> StoreQuery {
    StoreQuery::Record { collection, key: key.into() }
}

pub(crate) fn records(collection: Collection, after: Option<&str>, limit: u32) -> StoreQuery {
    StoreQuery::Records { collection, after: after.map(Into::into), limit }
}

pub(crate) fn after(id: u64, limit: u32) -> StoreQuery {
    StoreQuery::LogAfter { after: LogId(id), limit }
}

pub(crate) fn before(id: Option<u64>, limit: u32) -> StoreQuery {
    StoreQuery::LogBefore { before: id.map(LogId), limit }
}

/// Queries the entries between two ids, with one contact or with all.
pub(crate) fn between(
    contact: Option<&str>,
    (after, before): (u64, u64),
    is_backward: bool,
    limit: u32,
) -> StoreQuery {
    let after = LogId(after);
    let before = LogId(before);
    StoreQuery::LogBetween { contact: contact.map(Into::into), after, before, is_backward, limit }
}

/// The record that lists the unsettled entries of a log.
pub(crate) fn open(runs: &[(u64, u64)]) -> StoreWrite {
    let value = serde_json::to_string(&UnsettledRanges { v: 1, runs: runs.into() }).unwrap();
    put(LOG, OPEN_RECORD, &value, Precondition::Any)
}

pub(crate) fn is_record(key: &str, version: u64, value: &str) -> QueryResult {
    QueryResult::Record(Some(row(key, version, value)))
}

pub(crate) fn row(key: &str, version: u64, value: &str) -> StoredRecord {
    StoredRecord { key: key.into(), version, value: Bytes::copy_from_slice(value.as_bytes()) }
}

pub(crate) fn is_log(entries: &[(u64, &str)]) -> QueryResult {
    let row = |(id, value): &(u64, &str)| LogRow::new(LogId(*id), Bytes::copy_from_slice(value.as_bytes()));
    QueryResult::Log(entries.iter().map(row).collect())
}

pub(crate) fn is_tail(id: u64) -> QueryResult {
    QueryResult::Tail(LogId(id))
}
