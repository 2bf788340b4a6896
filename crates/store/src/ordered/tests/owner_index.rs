//! The cost of the owner index in rows, and its migration.

use super::super::{
    KeyBounds, OrderedBackend, OrderedTable, RowChanges, RowVisitor, ScanDirection, TableView, layout,
};
use super::{COLLECTION, MapTable, batch, user};
use crate::backend::{StoreBackend, StoreError, StoreReader};
use crate::limits::MIGRATED_OWNERS_MAX;
use crate::owner_index::{OwnerList, PreloadReason};
use crate::row::{OwnedRow, RowOwner, StoredRow};
use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use stentor_engine::{LogId, Precondition, QueryResult, Slot, StoreQuery, StoreWrite, WriteBatch};

/// A table that counts its searches and the rows that they visit, and the rows that are written.
#[derive(Clone, Default)]
struct CountingTable {
    map: MapTable,
    read: Arc<AtomicUsize>,
    written: Arc<AtomicUsize>,
}

impl CountingTable {
    /// The rows that `work` reads, and those that it writes.
    fn count(&self, work: impl FnOnce()) -> (usize, usize) {
        let before = (self.read.load(Relaxed), self.written.load(Relaxed));
        work();
        (self.read.load(Relaxed) - before.0, self.written.load(Relaxed) - before.1)
    }
}

impl OrderedTable for CountingTable {
    type View<'a> = &'a Self;

    fn view(&self) -> &Self {
        self
    }

    fn apply(&self, changes: &[RowChanges]) -> Result<(), StoreError> {
        self.written.fetch_add(changes.iter().map(RowChanges::len).sum(), Relaxed);
        self.map.apply(changes)
    }
}

impl TableView for &CountingTable {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.read.fetch_add(1, Relaxed);
        TableView::get(&*self.map.rows.lock().unwrap(), key)
    }

    fn scan(
        &self,
        key_bounds: KeyBounds<'_>,
        scan_direction: ScanDirection,
        row_visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        self.read.fetch_add(1, Relaxed);
        self.map.rows.lock().unwrap().scan(key_bounds, scan_direction, &mut |key, value| {
            self.read.fetch_add(1, Relaxed);
            row_visitor(key, value)
        })
    }
}

/// A table with `idle` accounts that have a message of day 100, and ten online ones of another domain with older ones.
fn filled(idle: u32) -> CountingTable {
    let mut rows = Vec::new();
    for number in 0..idle + 10 {
        let (domain, day, busy) =
            if number < idle { ("a.org", 100, "roster") } else { ("b.org", 5, "online") };
        let owner = RowOwner { kind: b'u', address: format!("u{number}@{domain}").into() };
        let record = |(collection, key): (&str, &str)| StoredRow::Record {
            collection: collection.into(),
            key: key.into(),
            version: 1,
            value: "{}".into(),
        };
        let id = LogId((day * 86_400_000) << LogId::SERIAL_BITS);
        let own = [("account", "credentials"), ("log", "quiet"), (busy, "x")].map(record).into_iter();
        let own = own.chain([StoredRow::Entry { id, contact: None, value: "v".into() }, StoredRow::Tail(id)]);
        rows.extend(own.map(|row| OwnedRow { owner: owner.clone(), row }));
    }
    let table = CountingTable::default();
    OrderedBackend::open(table.clone()).unwrap().restore(rows).unwrap();
    table
}

#[test]
fn start_and_lists_read_no_idle_account() {
    let read = |idle| {
        let table = filled(idle);
        table.count(|| {
            let store = OrderedBackend::open(table.clone()).unwrap();
            let all: Arc<[Slot]> = Slot::all().collect();
            for (list, expected) in [
                (OwnerList::InSlots(PreloadReason::Online, Arc::clone(&all)), 10),
                (OwnerList::InSlots(PreloadReason::Sending, all), 0),
                (OwnerList::Accounts, 20),
                (OwnerList::AccountsOf("b.org".into()), 10),
                (OwnerList::Lookalikes("ul@a.org".into()), 1),
                (OwnerList::Before { domain: "a.org".into(), day: 100 }, 0),
                (OwnerList::Before { domain: "b.org".into(), day: 100 }, 10),
                (OwnerList::Expired(1_000), 0),
            ] {
                assert_eq!(store.index_entries(&list, None, 20).unwrap().len(), expected, "{list:?}");
            }
        })
    };
    assert_eq!([read(20), read(2_000)], [(1 + 8 + 51, 0); 2]);
}

#[test]
fn ordinary_message_writes_no_index_entry() {
    let table = filled(1);
    let mut store = OrderedBackend::open(table.clone()).unwrap();
    let cost = table.count(|| assert_eq!(store.commit(&batch(&["u0@a.org"], 1 << 50)), []));
    // It reads the record, the tail and the indexed state. It writes the record, the entry, its contact and the tail.
    assert_eq!(cost, (3, 4));
    let cost = table.count(|| assert_eq!(store.commit(&batch(&["u0@a.org"], 1 << 51)), []));
    assert_eq!(cost, (0, 4), "the writer remembers all three");
    let query_result = store
        .reader()
        .query(&user("u0@a.org"), &[StoreQuery::Record { collection: COLLECTION, key: "r".into() }]);
    assert_matches!(&*query_result, [QueryResult::Record(Some(record))] if record.version == 2);
}

#[test]
fn records_of_a_new_owner_need_no_search() {
    let read = |records: usize| {
        let table = filled(1);
        let mut batch = batch(&["new@a.org"], 1);
        let put = |key: usize| StoreWrite::Put {
            collection: COLLECTION,
            key: key.to_string().into(),
            value: "".into(),
            expect: Precondition::Any,
        };
        batch.sets[0].writes.extend((0..records).map(put));
        let mut store = OrderedBackend::open(table.clone()).unwrap();
        table.count(|| assert_eq!(store.commit(&batch), [])).0
    };
    assert_eq!(read(100), read(0));
}

#[test]
fn writer_caches_only_committed_rows() {
    let table = filled(1);
    let mut store = OrderedBackend::open(table.clone()).unwrap();
    let mut is_accepted = |ids: &[u64]| {
        let sets = ids.iter().flat_map(|id| batch(&["u0@a.org"], (1 << 50) + id).sets).collect();
        store.commit(&WriteBatch { number: 1, sets }).is_empty()
    };
    assert!(is_accepted(&[1]));
    assert!(!is_accepted(&[1]), "the tail has moved");
    assert!(!is_accepted(&[5, 4]));
    assert!(is_accepted(&[2]), "a refused batch moves no tail");
}

#[test]
fn interrupted_migration_continues() {
    let table = filled(2 * MIGRATED_OWNERS_MAX);
    let rows = |table: &CountingTable| -> BTreeMap<_, _> {
        table.map.view().into_iter().filter(|(key, _)| key != layout::MIGRATED).collect()
    };
    let expected = rows(&table);
    table.map.rows.lock().unwrap().retain(|key, _| **key < *layout::OWNERS_END && !key.ends_with(b"\0u"));
    *table.map.fails_after.lock().unwrap() = Some(1);
    assert!(OrderedBackend::open(table.clone()).is_err());
    assert!(rows(&table).len() < expected.len());
    *table.map.fails_after.lock().unwrap() = None;
    let (read, _) = table.count(|| drop(OrderedBackend::open(table.clone()).unwrap()));
    assert!(read < 300, "only ten owners were left, but {read} rows were read");
    assert!(rows(&table) == expected);
}
