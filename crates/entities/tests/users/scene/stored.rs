//! The rows that entities have in the store.

use super::key;
use stentor_engine::{Batch, Collection, Epoch, Expect, Key, LogId, Query, Rows, Write, WriteSet};

impl super::Scene {
    /// Stores a record that an earlier version wrote. `place` has the record's collection and key.
    pub(crate) fn stores(&mut self, owner: &str, place: (&'static str, &str), value: &str) {
        let (collection, key) = (Collection(place.0), place.1.into());
        self.writes(
            owner,
            vec![Write::Put { collection, key, value: value.to_owned().into(), expect: Expect::Any }],
        );
    }

    /// Replaces a part of the last entry of an account's log.
    pub(crate) fn changes_last_entry(&mut self, owner: &str, from: &str, to: &str) {
        let Rows::Log(rows) = self.memory.query(&key(owner), &Query::LogBefore { before: None, limit: 1 })
        else {
            panic!("the log cannot be read");
        };
        let row = rows.first().unwrap();
        let value = String::from_utf8_lossy(&row.value).replace(from, to);
        self.writes(owner, vec![Write::Amend { id: row.id, value: Some(value.into()) }]);
    }

    fn writes(&mut self, owner: &str, writes: Vec<Write>) {
        let set = WriteSet { owner: key(owner), epoch: Epoch(1), ticket: 0, writes, tie: None };
        self.batches += 1;
        let refused = self.memory.commit(&Batch { number: self.batches, sets: vec![set] });
        assert!(refused.is_empty(), "{refused:?}");
    }

    /// Number of records and log entries that this owner has in the store. The last id of a log does not count: it
    /// outlives an account, so that the next one cannot repeat its ids.
    pub(crate) fn rows(&self, owner: &str) -> usize {
        let rows = self.memory.rows().filter(|row| *row.owner.address == *owner);
        rows.filter(|row| !matches!(row.row, stentor_store::Row::Tail(_))).count()
    }

    /// The number of publish-subscribe services that are loaded.
    pub(crate) fn loaded_node_services(&self) -> usize {
        let domains =
            self.shells.keys().filter(|key| !matches!(key, Key::Node(_))).map(|key| key.jid().domain());
        domains.filter(|domain| self.hosts.has_nodes(domain)).collect::<std::collections::BTreeSet<_>>().len()
    }

    /// Number of records that this owner has in this collection.
    pub(crate) fn records(&self, owner: &str, collection: Collection) -> usize {
        self.records_of(&key(owner), collection)
    }

    pub(crate) fn records_of(&self, owner: &Key, collection: Collection) -> usize {
        match self.memory.query(owner, &Query::Records { collection, after: None, limit: 10_000 }) {
            Rows::Records(records) => records.len(),
            rows => panic!("{rows:?}"),
        }
    }

    /// The entries of this account's log.
    pub(crate) fn log(&self, owner: &str) -> Vec<String> {
        self.log_of(&key(owner))
    }

    pub(crate) fn log_of(&self, owner: &Key) -> Vec<String> {
        let query = Query::LogAfter { after: LogId(0), limit: 10_000 };
        match self.memory.query(owner, &query) {
            Rows::Log(rows) => {
                rows.iter().map(|row| String::from_utf8_lossy(&row.value).into_owned()).collect()
            }
            _ => Vec::new(),
        }
    }
}
