//! The cost of marks in rows, and their migration.

use super::super::{Changes, Order, Ordered, Span, Table, View, Visit, layout};
use super::{COLLECTION, Map, batch, user};
use crate::backend::{Backend, Fault, Reader};
use crate::limits::MIGRATED_OWNERS_MAX;
use crate::marks::{Having, List};
use crate::row::{OwnedRow, Owner, Row};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use stentor_engine::{Batch, Expect, LogId, Query, Rows, Slot, Write};

/// A table that counts its searches and the rows that they visit, and the rows that are written.
#[derive(Clone, Default)]
struct Counted {
    map: Map,
    read: Arc<AtomicUsize>,
    written: Arc<AtomicUsize>,
}

impl Counted {
    /// The rows that `work` reads, and those that it writes.
    fn count(&self, work: impl FnOnce()) -> (usize, usize) {
        let before = (self.read.load(Relaxed), self.written.load(Relaxed));
        work();
        (self.read.load(Relaxed) - before.0, self.written.load(Relaxed) - before.1)
    }
}

impl Table for Counted {
    type View<'a> = &'a Self;

    fn view(&self) -> &Self {
        self
    }

    fn apply(&self, changes: &[Changes]) -> Result<(), Fault> {
        self.written.fetch_add(changes.iter().map(Changes::len).sum(), Relaxed);
        self.map.apply(changes)
    }
}

impl View for &Counted {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.read.fetch_add(1, Relaxed);
        View::get(&*self.map.rows.lock().unwrap(), key)
    }

    fn scan(&self, span: Span<'_>, order: Order, visit: &mut Visit<'_>) -> Result<(), Fault> {
        self.read.fetch_add(1, Relaxed);
        self.map.rows.lock().unwrap().scan(span, order, &mut |key, value| {
            self.read.fetch_add(1, Relaxed);
            visit(key, value)
        })
    }
}

/// So many idle accounts with a message of day 100, and ten of another domain that are online and have older ones.
fn filled(idle: u32) -> Counted {
    let mut rows = Vec::new();
    for number in 0..idle + 10 {
        let (domain, day, busy) =
            if number < idle { ("a.org", 100, "roster") } else { ("b.org", 5, "online") };
        let owner = Owner { kind: b'u', address: format!("u{number}@{domain}").into() };
        let record = |(collection, key): (&str, &str)| Row::Record {
            collection: collection.into(),
            key: key.into(),
            version: 1,
            value: "{}".into(),
        };
        let id = LogId((day * 86_400_000) << LogId::SERIAL_BITS);
        let own = [("account", "credentials"), ("log", "quiet"), (busy, "x")].map(record).into_iter();
        let own = own.chain([Row::Entry { id, contact: None, value: "v".into() }, Row::Tail(id)]);
        rows.extend(own.map(|row| OwnedRow { owner: owner.clone(), row }));
    }
    let table = Counted::default();
    Ordered::open(table.clone()).unwrap().restore(rows).unwrap();
    table
}

#[test]
fn start_and_lists_read_no_idle_account() {
    let read = |idle| {
        let table = filled(idle);
        table.count(|| {
            let store = Ordered::open(table.clone()).unwrap();
            let all: Arc<[Slot]> = Slot::all().collect();
            for (list, expected) in [
                (List::InSlots(Having::Online, Arc::clone(&all)), 10),
                (List::InSlots(Having::Sending, all), 0),
                (List::Accounts, 20),
                (List::AccountsOf("b.org".into()), 10),
                (List::Lookalikes("ul@a.org".into()), 1),
                (List::Before { domain: "a.org".into(), day: 100 }, 0),
                (List::Before { domain: "b.org".into(), day: 100 }, 10),
                (List::Due(1_000), 0),
            ] {
                assert_eq!(store.marks(&list, None, 20).unwrap().len(), expected, "{list:?}");
            }
        })
    };
    assert_eq!([read(20), read(2_000)], [(1 + 8 + 51, 0); 2]);
}

#[test]
fn ordinary_message_writes_no_mark() {
    let table = filled(1);
    let mut store = Ordered::open(table.clone()).unwrap();
    let cost = table.count(|| assert_eq!(store.commit(&batch(&["u0@a.org"], 1 << 50)), []));
    // It reads the record, the tail and the facts. It writes the record, the entry, its contact and the tail.
    assert_eq!(cost, (3, 4));
    let cost = table.count(|| assert_eq!(store.commit(&batch(&["u0@a.org"], 1 << 51)), []));
    assert_eq!(cost, (0, 4), "the writer remembers all three");
    let rows =
        store.reader().query(&user("u0@a.org"), &[Query::Record { collection: COLLECTION, key: "r".into() }]);
    assert!(matches!(&*rows, [Rows::Record(Some(record))] if record.version == 2), "{rows:?}");
}

#[test]
fn records_of_a_new_owner_need_no_search() {
    let read = |records: usize| {
        let (table, mut batch) = (filled(1), batch(&["new@a.org"], 1));
        let put = |key: usize| Write::Put {
            collection: COLLECTION,
            key: key.to_string().into(),
            value: "".into(),
            expect: Expect::Any,
        };
        batch.sets[0].writes.extend((0..records).map(put));
        let mut store = Ordered::open(table.clone()).unwrap();
        table.count(|| assert_eq!(store.commit(&batch), [])).0
    };
    assert_eq!(read(100), read(0));
}

#[test]
fn writer_remembers_only_committed_rows() {
    let table = filled(1);
    let mut store = Ordered::open(table.clone()).unwrap();
    let mut is_taken = |ids: &[u64]| {
        let sets = ids.iter().flat_map(|id| batch(&["u0@a.org"], (1 << 50) + id).sets).collect();
        store.commit(&Batch { number: 1, sets }).is_empty()
    };
    assert!(is_taken(&[1]));
    assert!(!is_taken(&[1]), "the tail has moved");
    assert!(!is_taken(&[5, 4]));
    assert!(is_taken(&[2]), "a refused batch moves no tail");
}

#[test]
fn interrupted_migration_continues() {
    let table = filled(2 * MIGRATED_OWNERS_MAX);
    let rows = |table: &Counted| -> BTreeMap<_, _> {
        table.map.view().into_iter().filter(|(key, _)| key != layout::MIGRATED).collect()
    };
    let expected = rows(&table);
    table.map.rows.lock().unwrap().retain(|key, _| **key < *layout::OWNERS_END && !key.ends_with(b"\0u"));
    *table.map.fails_after.lock().unwrap() = Some(1);
    assert!(Ordered::open(table.clone()).is_err());
    assert!(rows(&table).len() < expected.len());
    *table.map.fails_after.lock().unwrap() = None;
    let (read, _) = table.count(|| drop(Ordered::open(table.clone()).unwrap()));
    assert!(read < 300, "only ten owners were left, but {read} rows were read");
    assert!(rows(&table) == expected);
}
