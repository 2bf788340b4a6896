//! Tests of rare behaviour of engines: failures, and damaged rows.

mod owner_index;

use super::{KeyBounds, OrderedBackend, OrderedTable, RowChanges, RowVisitor, ScanDirection, TableView};
use crate::backend::{StoreBackend, StoreError, StoreFailure};
use crate::owner_index::OwnerList;
use std::assert_matches;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use stentor_engine::{
    Collection, CommitError, EntityKey, Epoch, LogAppend, LogId, Precondition, QueryResult, StoreQuery,
    StoreWrite, WriteBatch, WriteSet,
};
use stentor_xmpp::BareJid;

#[derive(Clone, Default)]
struct MapTable {
    rows: Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>,
    /// The number of commits that still succeed, if it is set.
    fails_after: Arc<Mutex<Option<u32>>>,
    commits: Arc<Mutex<u32>>,
}

impl OrderedTable for MapTable {
    type View<'a> = BTreeMap<Vec<u8>, Vec<u8>>;

    fn view(&self) -> Self::View<'_> {
        self.rows.lock().unwrap().clone()
    }

    /// Behaves like a failed fsync: the changes are visible nevertheless.
    fn apply(&self, changes: &[RowChanges]) -> Result<(), StoreError> {
        *self.commits.lock().unwrap() += 1;
        let mut rows = self.rows.lock().unwrap();
        for (key, value) in changes.iter().flat_map(RowChanges::clone) {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
        match &mut *self.fails_after.lock().unwrap() {
            Some(0) => Err(StoreError::Engine("fsync: EIO".to_owned())),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

impl TableView for BTreeMap<Vec<u8>, Vec<u8>> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(Self::get(self, key).cloned())
    }

    fn scan(
        &self,
        key_bounds: KeyBounds<'_>,
        scan_direction: ScanDirection,
        row_visitor: &mut RowVisitor<'_>,
    ) -> Result<(), StoreError> {
        let mut range = self.range::<[u8], _>(key_bounds);
        while let Some((key, value)) =
            if scan_direction == ScanDirection::Forward { range.next() } else { range.next_back() }
        {
            if let ControlFlow::Break(()) = row_visitor(key, value)? {
                break;
            }
        }
        Ok(())
    }
}

const COLLECTION: Collection = Collection("c");

fn user(address: &str) -> EntityKey {
    EntityKey::User(BareJid::parse(address).unwrap())
}

fn batch(owners: &[&str], id: u64) -> WriteBatch {
    let set = |owner: &&str| {
        let value = "value".into();
        let put =
            StoreWrite::Put { collection: COLLECTION, key: "r".into(), value, expect: Precondition::Any };
        let append = StoreWrite::Append(LogAppend {
            id: LogId(id),
            contact: Some("d@x.org".into()),
            value: "value".into(),
        });
        WriteSet {
            owner: user(owner),
            epoch: Epoch(1),
            ticket: id,
            writes: vec![put, append],
            offer_role: None,
            is_background: false,
        }
    };
    WriteBatch { number: id, sets: owners.iter().map(set).collect() }
}

fn sample_queries() -> Vec<StoreQuery> {
    vec![
        StoreQuery::Record { collection: COLLECTION, key: "r".into() },
        StoreQuery::Records { collection: COLLECTION, after: None, limit: 9 },
        StoreQuery::LogAfter { after: LogId(0), limit: 9 },
        StoreQuery::LogBefore { before: None, limit: 9 },
        StoreQuery::Tail,
    ]
}

/// After a failed sync, the store must not try again and report success.
#[test]
fn failed_store_refuses_everything_until_reopened() {
    let table = MapTable { fails_after: Arc::new(Mutex::new(Some(1))), ..MapTable::default() };
    let mut backend = OrderedBackend::new(table.clone());
    let reader = backend.reader();
    assert_eq!(backend.commit(&batch(&["a@x.org"], 1)), []);
    let error = CommitError::Store("fsync: EIO".to_owned());
    let mut refused = backend.commit(&batch(&["a@x.org", "b@x.org"], 2));
    refused.sort_by(|one, other| one.0.cmp(&other.0));
    assert_eq!(refused, [(user("a@x.org"), error.clone()), (user("b@x.org"), error.clone())]);
    assert_eq!(backend.failure(), Some(StoreFailure::Broken("fsync: EIO".to_owned())));

    // The disk works again. It is unknown which changes it has.
    *table.fails_after.lock().unwrap() = None;
    assert_eq!(backend.commit(&batch(&["c@x.org"], 1)), [(user("c@x.org"), error)]);
    assert_eq!(*table.commits.lock().unwrap(), 2, "the engine was not asked again");
    for query_result in reader.query(&user("a@x.org"), &sample_queries()) {
        assert_eq!(query_result, QueryResult::Failed("fsync: EIO".to_owned()));
    }
    assert_eq!(reader.rows(&mut |_| true), Err(StoreError::Engine("fsync: EIO".to_owned())));
    assert_eq!(
        reader.index_entries(&OwnerList::Accounts, None, 9),
        Err(StoreError::Engine("fsync: EIO".to_owned()))
    );

    let mut reopened = OrderedBackend::new(table);
    assert_eq!(reopened.commit(&batch(&["c@x.org"], 1)), []);
}

/// Any row can be damaged. The query result reports it, and the owner's writes are rejected. Other owners continue, and
/// nothing panics.
#[test]
fn damaged_row_affects_only_its_owner() {
    let table = MapTable::default();
    OrderedBackend::new(table.clone()).commit(&batch(&["a@x.org", "b@x.org"], 1));
    let whole = table.view();
    let mut seen = 0;
    // Rows that only refer to another row have no content that could be damaged.
    let has_content = |value: &[u8]| value != super::layout::contact_value();
    for (key, value) in whole.iter().filter(|(key, v)| key.starts_with(b"ua@x.org") && has_content(v)) {
        let is_derived = key.ends_with(b"\0u");
        for damaged in damages(value) {
            // Only the engine's checksums protect the value itself.
            let framing = value.len() - if value.ends_with(b"value") { 5 } else { 0 };
            let is_readable = damaged.len() >= framing && damaged[0] == value[0];
            *table.rows.lock().unwrap() = whole.clone();
            table.rows.lock().unwrap().insert(key.clone(), damaged);
            let mut backend = OrderedBackend::new(table.clone());
            let results = backend.reader().query(&user("a@x.org"), &sample_queries());
            let failed =
                results.iter().filter(|query_result| matches!(query_result, QueryResult::Failed(_))).count();
            if !is_readable && !is_derived {
                assert!(failed > 0, "{key:?}");
                seen += 1;
            }
            for query_result in backend.reader().query(&user("b@x.org"), &sample_queries()) {
                assert!(!matches!(query_result, QueryResult::Failed(_)));
            }
            let _ = backend.reader().rows(&mut |_| true);
            let _ = backend.reader().index_entries(&OwnerList::Accounts, None, 9);
            let refused = backend.commit(&batch(&["a@x.org", "b@x.org"], 2));
            assert!(refused.iter().all(|(owner, _)| *owner == user("a@x.org")), "{refused:?}");
            assert_eq!(backend.failure(), None);
        }
    }
    assert!(seen > 20, "{seen}");
}

/// The value cut at every position, and with every byte changed.
fn damages(value: &[u8]) -> Vec<Vec<u8>> {
    let cut = (0..value.len()).map(|end| value[..end].to_vec());
    let changed = (0..value.len()).flat_map(|at| {
        [1, 0x80, 0xff].map(|bits| {
            let mut changed = value.to_vec();
            changed[at] ^= bits;
            changed
        })
    });
    cut.chain(changed).filter(|damaged| damaged != value).collect()
}

/// An unknown key ends an export with an error, and causes no panic.
#[test]
fn unknown_key_ends_an_export() {
    for key in ["", "u", "\0", "\0\0", "ua\0", "ua\0l", "ua\0l1234567", "ua\0x", "ua\0tt", "ua\0rc"] {
        let table = MapTable::default();
        table.rows.lock().unwrap().insert(key.into(), vec![1, 0, 0, 0, 0, 0, 0, 0, 0]);
        let result = OrderedBackend::new(table).reader().rows(&mut |_| true);
        assert_matches!(result, Err(StoreError::Corrupt(_)), "{key:?}: {result:?}");
    }
}
