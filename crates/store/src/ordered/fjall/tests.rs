//! Full and idle memtables, outdated tables, and tables with damage.

use super::*;
use crate::ordered::layout::{self, RowKeys, RowLocation};
use crate::ordered::{OrderedBackend, heads};
use crate::{RowOwner, StoreBackend, StoreReader};
use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;
use stentor_engine::{
    EntityKey, Epoch, LogAppend, LogId, QueryResult, StoreQuery, StoreWrite, WriteBatch, WriteSet,
};
use stentor_xmpp::BareJid;

/// The entries of each of the three owners. Each fills a block.
const ENTRIES: u64 = 5;

/// A database without workers stands for one whose worker is busy.
#[test]
fn full_memtable_is_sealed_without_the_worker() {
    let folder = tempfile::tempdir().unwrap();
    let database = Database::builder(folder.path()).worker_threads_unchecked(0).open().unwrap();
    let open_database = OpenDatabase::from_database(database).unwrap();
    for key in 0..6 {
        open_database.commit(&[RowChanges::from([(vec![key], Some(vec![key; 8 << 20]))])]).unwrap();
    }
    assert_eq!(open_database.rows.sealed_memtable_count(), 1);
    assert!(open_database.rows.tree.active_memtable().size() < MEMTABLE_BYTES_MAX);
    assert_eq!(open_database.rows.get([0]).unwrap().map(|value| value.len()), Some(8 << 20));
}

fn open(folder: &Path) -> OrderedBackend<FjallTable> {
    OrderedBackend::open(FjallTable::open(StoreDirectory::open(folder, "fjall").unwrap(), 1 << 20).unwrap())
        .unwrap()
}

fn user(name: &str) -> EntityKey {
    EntityKey::User(BareJid::parse(&format!("{name}@example.org")).unwrap())
}

fn append(store: &mut OrderedBackend<FjallTable>, name: &str, id: u64) {
    let value = format!("{name}-{id}-{}", "x".repeat(5_000)).into();
    let writes = vec![StoreWrite::Append(LogAppend { id: LogId(id), contact: Some("nurse".into()), value })];
    let sets = vec![WriteSet {
        owner: user(name),
        epoch: Epoch(1),
        ticket: 1,
        writes,
        offer_role: None,
        is_background: false,
    }];
    assert_eq!(store.commit(&WriteBatch { number: 1, sets }), []);
}

fn flush(table: &FjallTable) {
    table.opened().as_ref().unwrap().rows.rotate_memtable_and_wait().unwrap();
}

/// A closed store with one table, and that table's file.
fn with_table() -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    for id in 1..=ENTRIES {
        for name in ["a", "b", "c"].iter() {
            append(&mut store, name, id);
        }
    }
    flush(&store.table);
    let table = salvage::tables(&folder.path().join("rows")).unwrap().remove(0);
    // Otherwise the journal would bring the lost rows back.
    drop(store);
    fs::write(folder.path().join("rows/0.jnl"), "").unwrap();
    (folder, table)
}

fn flip(file: &Path, offset: impl FnOnce(&[u8]) -> usize) {
    let mut bytes = fs::read(file).unwrap();
    let at = offset(&bytes);
    bytes[at] ^= 1;
    fs::write(file, bytes).unwrap();
}

fn position(bytes: &[u8], text: &[u8]) -> usize {
    bytes.windows(text.len()).position(|window| window == text).unwrap()
}

/// The ids of an owner's entries, found by their contact.
fn ids(store: &OrderedBackend<FjallTable>, name: &str) -> Vec<u64> {
    let contact = Some("nurse".into());
    let after = LogId(0);
    let before = LogId(99);
    let query = StoreQuery::LogBetween { contact, after, before, is_backward: false, limit: 99 };
    match store.query(&user(name), &[query]).remove(0) {
        QueryResult::Log(query_result) => query_result.iter().map(|row| row.id.0).collect(),
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn wait_until(is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_done() {
        assert!(Instant::now() < deadline, "the cleanup never got there");
        std::thread::yield_now();
    }
}

/// Repeats the cleanup until `is_done` accepts the memory in use. A single one can meet the lock of another thread.
#[track_caller]
fn clean_up_until(table: &FjallTable, is_done: impl Fn(StoreMemory) -> bool) {
    wait_until(|| {
        cleanup::clean_up(&table.0.opened);
        is_done(table.memory())
    });
}

fn put(table: &FjallTable, key: &[u8], value: Vec<u8>) {
    table.apply(&[RowChanges::from([(key.to_vec(), Some(value))])]).unwrap();
}

#[test]
fn idle_store_frees_its_memtable() {
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).table;
    let seal_if_idle = || table.opened().as_ref().unwrap().seal_if_idle().unwrap();
    assert_eq!([seal_if_idle(), seal_if_idle()], [false, false], "a small memtable stays");
    put(&table, b"key", vec![7; IDLE_FLUSH_BYTES_MIN as usize]);
    clean_up_until(&table, |memory| memory.memtable_bytes >= IDLE_FLUSH_BYTES_MIN);
    assert!(!seal_if_idle(), "it has just grown");
    assert!(seal_if_idle());
    clean_up_until(&table, |memory| memory.memtable_bytes == 0);
    assert_eq!(table.view().get(b"key").unwrap().map(|value| value.len() as u64), Some(IDLE_FLUSH_BYTES_MIN));
}

#[test]
fn sealed_memtable_is_freed_by_the_thread_which_then_has_no_work() {
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).table;
    put(&table, b"large", vec![7; MEMTABLE_BYTES_MAX as usize]);
    wait_until(|| table.memory().memtable_bytes > MEMTABLE_BYTES_MAX);
    put(&table, b"small", vec![7]);
    wait_until(|| table.memory().memtable_bytes < IDLE_GROWTH_BYTES_MAX);
    wait_until(|| !cleanup::clean_up(&table.0.opened));
    assert!(!TableWriteback::default().step(&table.0.opened));
}

#[test]
fn merged_tables_are_deleted_once_no_snapshot_needs_them() {
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).table;
    let files = || salvage::tables(&folder.path().join("rows")).unwrap();
    put(&table, b"key", b"old".to_vec());
    flush(&table);
    let snapshot = table.view();
    put(&table, b"key", b"new".to_vec());
    flush(&table);
    table.opened().as_ref().unwrap().rows.major_compact().unwrap();
    cleanup::clean_up(&table.0.opened);
    assert_eq!(snapshot.get(b"key").unwrap(), Some(b"old".to_vec()));
    assert_eq!(files().len(), 3);

    drop(snapshot);
    clean_up_until(&table, |_| files().len() == 1);
    assert_eq!(files().pop(), writeback::newest_table(table.opened().as_ref().unwrap()));
    assert_eq!(table.view().get(b"key").unwrap(), Some(b"new".to_vec()));
}

#[test]
fn merged_tables_do_not_accumulate_while_snapshots_overlap() {
    const MERGES: usize = 16;
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).table;
    let mut snapshot = table.view();
    for _ in 0..MERGES {
        drop(std::mem::replace(&mut snapshot, table.view()));
        put(&table, b"key", b"value".to_vec());
        flush(&table);
        table.opened().as_ref().unwrap().rows.major_compact().unwrap();
        cleanup::clean_up(&table.0.opened);
    }
    let files = salvage::tables(&folder.path().join("rows")).unwrap();
    assert!(files.len() < MERGES, "{files:?}");
}

/// A lookup reads whole blocks, and the cache keeps only small ones.
#[test]
fn flushed_merged_and_repaired_tables_have_only_small_blocks() {
    const BLOCK_BYTES_MAX: u32 = 8 << 10;
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).table;
    let current_file = || {
        let version = table.opened().as_ref().unwrap().rows.tree.current_version();
        let mut files: Vec<_> = version.iter_tables().map(|table| table.path.to_path_buf()).collect();
        assert_eq!(files.len(), 1);
        files.remove(0)
    };
    let assert_small_blocks = |file: &Path, origin: &str| {
        let bytes = fs::read(file).unwrap();
        let sizes = salvage::blocks(&bytes).map(|block| block.unwrap().header.uncompressed_length);
        let largest = sizes.max().unwrap();
        assert!(largest <= BLOCK_BYTES_MAX, "the {origin} table has a block of {largest} bytes");
    };
    // As single blocks, the filter and the index of these rows would have more than 20 kB each.
    let rows = (0..20_000).map(|number| (format!("{number:040}").into_bytes(), Some(vec![7; 100])));
    table.apply(&[rows.collect::<RowChanges>()]).unwrap();
    flush(&table);
    assert_small_blocks(&current_file(), "flushed");

    table.opened().as_ref().unwrap().rows.major_compact().unwrap();
    let file = current_file();
    assert_small_blocks(&file, "merged");

    drop(table);
    flip(&file, |_| 40);
    salvage::rewrite(&folder.path().join("rows"), &file).unwrap();
    assert_small_blocks(&file, "repaired");
}

#[test]
fn cached_heads_are_dropped_when_their_owners_stop_writing() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    append(&mut store, "a", 1);
    for id in 1..=u64::from(heads::IDLE_ROUNDS_MAX) + 1 {
        append(&mut store, "b", id);
        assert_eq!(store.cached_heads.load(Ordering::Relaxed), 2);
        store.release_memory().unwrap();
    }
    assert_eq!(store.cached_heads.load(Ordering::Relaxed), 1);
    append(&mut store, "a", 2);
    assert_eq!(ids(&store, "a"), [1, 2]);
}

#[test]
fn damaged_block_loses_only_its_own_rows() {
    let (folder, table) = with_table();
    flip(&table, |bytes| position(bytes, b"b-3-x"));
    let damaged = fs::read(&table).unwrap();
    let mut store = open(folder.path());
    assert_eq!(ids(&store, "b"), [1, 2, 4, 5]);
    append(&mut store, "b", 6);
    drop(store);

    let store = open(folder.path());
    assert_eq!(["a", "b", "c"].map(|name| ids(&store, name).len()), [5; 3]);
    let losses = store.repair().unwrap();
    assert_matches!(&*losses, [one] if one.contains("from b@example.org to b@example.org"));
    assert!(fs::read(folder.path().join("damaged/1-0")).unwrap() == damaged);
    fs::remove_dir_all(folder.path().join("damaged")).unwrap();
    assert_eq!(store.repair().unwrap(), [""; 0]);
}

#[test]
fn damage_outside_the_rows_loses_no_rows() {
    // The type of a block follows its first bytes: 1 is an index, 2 a filter, and 3 the metadata.
    for kind in [Some(1), Some(2), Some(3), None] {
        let (folder, table) = with_table();
        let block = |bytes: &[u8], kind| position(bytes, &[b'L', b'S', b'M', 3, kind]) + 40;
        flip(&table, |bytes| kind.map_or(bytes.len() - 20, |kind| block(bytes, kind)));
        let store = open(folder.path());
        assert_eq!(["a", "b", "c"].map(|name| ids(&store, name).len()), [5; 3], "{kind:?}");
        assert_eq!(store.repair().unwrap().len(), 1, "{kind:?}");
    }
}

#[test]
fn rows_can_be_exported_after_a_repair() {
    let (folder, table) = with_table();
    flip(&table, |bytes| position(bytes, b"a-2-x"));
    flip(&table, |bytes| position(bytes, b"c-4-x"));
    let store = open(folder.path());
    let mut rows = Vec::new();
    assert_eq!(store.repair().unwrap().len(), 1);
    let mut take = |row| {
        rows.push(row);
        true
    };
    store.rows(&mut take).unwrap();
    // Each owner also has its tail.
    assert_eq!(rows.len() as u64, 3 * (ENTRIES + 1) - 2);
}

#[test]
fn table_without_an_intact_row_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path());
    flush(&store.table);
    drop(store);
    flip(&salvage::tables(&folder.path().join("rows")).unwrap()[0], |_| 40);
    assert_eq!(open(folder.path()).repair().unwrap().len(), 1);
}

#[test]
fn commits_continue_after_a_failed_merge() {
    let (folder, table) = with_table();
    flip(&table, |bytes| position(bytes, b"b-3-x"));
    let store = open(folder.path());
    // The rows lie around the damaged one, so their tables are merged with it. Nothing reads it.
    let tail = |name| RowKeys::from(&RowOwner::from(&user(name))).row(RowLocation::Tail);
    let changes = || RowChanges::from(["a", "c"].map(|name| (tail(name), Some(layout::id_value(LogId(9))))));
    let files = folder.path().join("rows");
    while quarantine::losses(&files).unwrap().is_empty() {
        store.table.apply(&[changes()]).unwrap();
        let open_database = store.table.opened();
        let OpenDatabase { database, rows, .. } = open_database.as_ref().unwrap();
        rows.rotate_memtable().unwrap();
        while rows.sealed_memtable_count() > 0 && database.persist(PersistMode::Buffer).is_ok() {
            std::thread::yield_now();
        }
    }
    assert_eq!(ids(&store, "b"), [1, 2, 4, 5]);
}

#[test]
fn merged_tables_are_compressed() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = open(folder.path());
    for id in 1..=ENTRIES {
        append(&mut store, "b", id);
    }
    flush(&store.table);
    store.table.opened().as_ref().unwrap().rows.major_compact().unwrap();
    drop(store);
    fs::write(folder.path().join("rows/0.jnl"), "").unwrap();
    // Opening deletes the table from before the merge.
    drop(open(folder.path()));
    let table = salvage::tables(&folder.path().join("rows")).unwrap().remove(0);
    assert!(fs::metadata(&table).unwrap().len() < 10_000);
    flip(&table, |bytes| position(bytes, b"b-3-x"));
    assert_eq!(ids(&open(folder.path()), "b"), [1, 2, 4, 5]);
}
