//! The rows that entities have in the store.

use super::key;
use serde_json::Value;
use stentor_engine::{
    Collection, EntityKey, Epoch, LogId, Precondition, QueryResult, StoreQuery, StoreWrite, WriteBatch,
    WriteSet,
};

impl super::Scenario {
    /// Stores a record that an earlier version wrote. `location` has the record's collection and key.
    pub fn stores(&mut self, owner: &str, location: (&'static str, &str), value: &str) {
        let collection = Collection(location.0);
        let key = location.1.into();
        self.writes(
            owner,
            vec![StoreWrite::Put {
                collection,
                key,
                value: value.to_owned().into(),
                expect: Precondition::Any,
            }],
        );
    }

    /// The JSON of a record, which must exist. `location` has its collection and key.
    pub fn stored_record(&self, owner: &str, location: (&'static str, &str)) -> Value {
        let query = StoreQuery::Record { collection: Collection(location.0), key: location.1.into() };
        match self.memory.query(&key(owner), &query) {
            QueryResult::Record(Some(record)) => serde_json::from_slice(&record.value).unwrap(),
            query_result => panic!("{query_result:?}"),
        }
    }

    /// Turns the records of a collection into those of an earlier version. `change` returns false to delete a record.
    pub fn rewrites_records(
        &mut self,
        owner: &EntityKey,
        collection: &'static str,
        change: impl Fn(&mut String, &mut Value) -> bool,
    ) {
        let collection = Collection(collection);
        let query = StoreQuery::Records { collection, after: None, limit: 10_000 };
        let QueryResult::Records(records) = self.memory.query(owner, &query) else {
            panic!("the records cannot be read")
        };
        let mut writes = Vec::new();
        for record in records {
            let Ok(mut value) = serde_json::from_slice(&record.value) else { continue };
            let mut key = record.key.to_string();
            let is_kept = change(&mut key, &mut value);
            writes.push(StoreWrite::Delete { collection, key: record.key });
            if is_kept {
                writes.push(StoreWrite::Put {
                    collection,
                    key: key.into(),
                    value: value.to_string().into(),
                    expect: Precondition::Any,
                });
            }
        }
        self.writes_of(owner.clone(), writes);
    }

    /// Makes an entity unable to load, by a record of a newer version in this collection, or able again.
    pub fn sets_unloadable(&mut self, owner: &EntityKey, collection: &'static str, is_unloadable: bool) {
        let value = if is_unloadable { r#"{"v":2}"# } else { r#"{"v":1}"# };
        let put = StoreWrite::Put {
            collection: Collection(collection),
            key: "later".into(),
            value: value.into(),
            expect: Precondition::Any,
        };
        self.writes_of(owner.clone(), vec![put]);
        self.dies(owner);
    }

    /// Replaces a part of the last entry of an account's log.
    pub fn changes_last_entry(&mut self, owner: &str, from: &str, to: &str) {
        let QueryResult::Log(query_result) =
            self.memory.query(&key(owner), &StoreQuery::LogBefore { before: None, limit: 1 })
        else {
            panic!("the log cannot be read");
        };
        let row = query_result.first().unwrap();
        let value = String::from_utf8_lossy(&row.value).replace(from, to);
        self.writes(owner, vec![StoreWrite::Amend { id: row.id, value: Some(value.into()) }]);
    }

    fn writes(&mut self, owner: &str, writes: Vec<StoreWrite>) {
        self.writes_of(key(owner), writes);
    }

    fn writes_of(&mut self, owner: EntityKey, writes: Vec<StoreWrite>) {
        let set =
            WriteSet { owner, epoch: Epoch(1), ticket: 0, writes, offer_role: None, is_background: false };
        self.batches += 1;
        let refused = self.memory.commit(&WriteBatch { number: self.batches, sets: vec![set] });
        assert!(refused.is_empty(), "{refused:?}");
    }

    /// Number of records and log entries that this owner has in the store. The last id of a log does not count: it
    /// outlives an account, so that the next one cannot repeat its ids.
    pub fn rows(&self, owner: &str) -> usize {
        let rows = self.memory.rows().filter(|row| *row.owner.address == *owner);
        rows.filter(|row| !matches!(row.row, stentor_store::StoredRow::Tail(_))).count()
    }

    /// The number of publish-subscribe services that are loaded.
    pub fn loaded_node_services(&self) -> usize {
        let domains =
            self.shells.keys().filter(|key| !matches!(key, EntityKey::Node(_))).map(|key| key.jid().domain());
        domains
            .filter(|domain| self.hosts.is_pubsub_service(domain))
            .collect::<std::collections::BTreeSet<_>>()
            .len()
    }

    /// Number of records that this owner has in this collection.
    pub fn records(&self, owner: &str, collection: Collection) -> usize {
        self.records_of(&key(owner), collection)
    }

    /// The number of an entity's records in a collection.
    pub fn records_of(&self, owner: &EntityKey, collection: Collection) -> usize {
        match self.memory.query(owner, &StoreQuery::Records { collection, after: None, limit: 10_000 }) {
            QueryResult::Records(records) => records.len(),
            query_result => panic!("{query_result:?}"),
        }
    }

    /// The entries of this account's log.
    pub fn log(&self, owner: &str) -> Vec<String> {
        self.log_of(&key(owner))
    }

    /// The entries of an entity's log, as text.
    pub fn log_of(&self, owner: &EntityKey) -> Vec<String> {
        let query = StoreQuery::LogAfter { after: LogId(0), limit: 10_000 };
        match self.memory.query(owner, &query) {
            QueryResult::Log(query_result) => {
                query_result.iter().map(|row| String::from_utf8_lossy(&row.value).into_owned()).collect()
            }
            _ => Vec::new(),
        }
    }
}
