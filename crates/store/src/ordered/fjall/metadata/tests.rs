//! Each file of fjall's metadata, with each kind of damage.

use super::*;
use crate::directory::StoreDirectory;
use crate::ordered::fjall::{FjallTable, cleanup};
use crate::ordered::{OrderedTable, RowChanges, TableView, salvage};
use std::assert_matches;
use std::collections::BTreeMap;
use std::process::Command;

const CURRENT: &str = "rows/keyspaces/1/current";
const COPY: &str = "rows/keyspaces/1/manifest-copy";

/// The content of each file of a store, by its path in the store.
type StoreFiles = BTreeMap<PathBuf, Vec<u8>>;

fn read_files(store: &Path) -> StoreFiles {
    let mut files = StoreFiles::new();
    let mut paths = entries(store).unwrap();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(entries(&path).unwrap());
        } else {
            files.insert(path.strip_prefix(store).unwrap().to_owned(), fs::read(&path).unwrap());
        }
    }
    files
}

fn write_files(files: &StoreFiles) -> tempfile::TempDir {
    let store = tempfile::tempdir().unwrap();
    for (path, content) in files {
        let path = store.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    store
}

fn open(store: &Path) -> Result<FjallTable, StoreError> {
    FjallTable::open(StoreDirectory::open(store, "fjall").unwrap(), 1 << 20)
}

fn put(table: &FjallTable, rows: &[(&str, Option<&str>)]) {
    let rows = rows.iter().map(|(key, value)| (Vec::from(*key), value.map(Vec::from)));
    table.apply(&[rows.collect::<RowChanges>()]).unwrap();
}

fn flush(table: &FjallTable) {
    table.opened().as_ref().unwrap().rows.rotate_memtable_and_wait().unwrap();
}

/// A new store, opened for the second time: its first journal is 64 MB of zeros.
fn new_store() -> (tempfile::TempDir, FjallTable) {
    let store = tempfile::tempdir().unwrap();
    let rows = [("changed", Some("old")), ("deleted", Some("old")), ("kept", Some("old"))];
    put(&open(store.path()).unwrap(), &rows);
    let table = open(store.path()).unwrap();
    (store, table)
}

/// A closed store whose rows are all in the journal.
fn without_tables() -> StoreFiles {
    let (store, table) = new_store();
    put(&table, &[("changed", Some("new")), ("deleted", None), ("last", Some("new"))]);
    drop(table);
    read_files(store.path())
}

/// A closed store with a merged table and a flushed one. A table from before the merge is still there. It has the deleted
/// row, of whose deletion no file knows any more.
fn with_tables() -> StoreFiles {
    let (store, table) = new_store();
    flush(&table);
    let outdated = salvage::tables(&store.path().join("rows")).unwrap().remove(0);
    let outdated_content = fs::read(&outdated).unwrap();
    put(&table, &[("changed", Some("new")), ("deleted", None)]);
    flush(&table);
    let merge = lsm_tree::AbstractTree::major_compact;
    merge(&table.opened().as_ref().unwrap().rows.tree, u64::MAX, u64::MAX).unwrap();
    drop(table);
    fs::write(store.path().join("rows/0.jnl"), "").unwrap();
    let table = open(store.path()).unwrap();
    put(&table, &[("last", Some("new"))]);
    flush(&table);
    drop(table);
    fs::write(store.path().join("rows/0.jnl"), "").unwrap();
    fs::write(outdated, outdated_content).unwrap();
    let mut files = read_files(store.path());
    // An older manifest may be left. If fjall has only moved a table since, it is as good as the current one.
    let current = PathBuf::from(manifest(&files, 1));
    files.retain(|path, _| *path == current || !path.to_string_lossy().starts_with("rows/keyspaces/1/v"));
    files
}

/// The path of the manifest that `current` names in this keyspace.
fn manifest(files: &StoreFiles, keyspace: u8) -> String {
    let folder = format!("rows/keyspaces/{keyspace}");
    let current = &files[Path::new(&format!("{folder}/current"))];
    format!("{folder}/v{}", u64::from_le_bytes(*current.first_chunk().unwrap()))
}

fn without(files: &StoreFiles, paths: &[&str]) -> StoreFiles {
    let mut files = files.clone();
    for path in paths {
        files.remove(Path::new(path)).unwrap();
    }
    files
}

fn changed(files: &StoreFiles, path: &str, change: impl FnOnce(&mut Vec<u8>)) -> StoreFiles {
    let mut files = files.clone();
    change(files.get_mut(Path::new(path)).unwrap());
    files
}

/// The store with each kind of damage to one file.
fn damages(files: &StoreFiles, path: &str) -> Vec<(String, StoreFiles)> {
    let length = files[Path::new(path)].len();
    let flipped = |at: usize| changed(files, path, |content| content[at] ^= 1);
    let kinds = [
        ("missing", without(files, &[path])),
        ("emptied", changed(files, path, Vec::clear)),
        ("zeroed", changed(files, path, |content| content.fill(0))),
        ("cut", changed(files, path, |content| content.truncate(length / 2))),
        ("flipped at its start", flipped(0)),
        ("flipped in its middle", flipped(length / 2)),
        ("flipped at its end", flipped(length - 1)),
    ];
    kinds.into_iter().map(|(kind, files)| (format!("{path} is {kind}"), files)).collect()
}

fn assert_rows(table: &FjallTable, case: &str) {
    let rows = ["changed", "deleted", "kept", "last"].map(|key| table.view().get(key.as_bytes()).unwrap());
    assert_eq!(rows, [Some("new"), None, Some("old"), Some("new")].map(|row| row.map(Vec::from)), "{case}");
}

fn assert_repaired(files: &StoreFiles, path: &str, case: &str) {
    let store = write_files(files);
    let table = open(store.path()).unwrap_or_else(|error| panic!("{case}: {error}"));
    assert_rows(&table, case);
    put(&table, &[("later", Some("new"))]);
    drop(table);
    let table = open(store.path()).unwrap();
    assert_rows(&table, case);
    assert!(table.view().get(b"later").unwrap().is_some(), "{case}");
    let notes = table.repair().unwrap();
    assert_matches!(&*notes, [one] if one.contains("no row is lost"), "{case}: {notes:?}");
    let kept = read_files(&store.path().join("damaged"));
    let name = Path::new(path).file_name().unwrap().display();
    assert_eq!(kept.get(Path::new(&format!("1-{name}"))), files.get(Path::new(path)), "{case}");
}

fn assert_refused(files: &StoreFiles, case: &str) {
    let store = write_files(files);
    let Err(error) = open(store.path()) else { panic!("{case}: the store opens") };
    assert!(error.to_string().contains("No file was changed"), "{case}: {error}");
    assert!(read_files(store.path()) == *files, "{case}");
}

#[test]
fn any_damaged_file_is_repaired_with_the_same_rows() {
    let files = with_tables();
    let catalog = ["rows/keyspaces/0/current", &manifest(&files, 0), "rows/keyspaces/0/tables/0"];
    for path in catalog.into_iter().chain(["rows/version", CURRENT, &manifest(&files, 1)]) {
        for (case, damaged) in damages(&files, path) {
            assert_repaired(&damaged, path, &case);
        }
    }
}

#[test]
fn files_without_information_are_replaced_in_silence() {
    let store = write_files(&without(&with_tables(), &["rows/lock", COPY]));
    let table = open(store.path()).unwrap();
    assert_rows(&table, "without the lock and the copy");
    assert_eq!(table.repair().unwrap(), [""; 0]);
}

/// Earlier releases made no copy of the manifest.
#[test]
fn store_without_tables_needs_no_copy() {
    let files = without(&without_tables(), &[COPY]);
    for path in [CURRENT, &manifest(&files, 1)] {
        for (case, damaged) in damages(&files, path) {
            assert_repaired(&damaged, path, &case);
        }
    }
}

#[test]
fn manifest_with_any_flipped_byte_is_recovered_exactly_or_not_at_all() {
    let files = without(&with_tables(), &[COPY]);
    let path = manifest(&files, 1);
    let whole = &files[Path::new(&path)];
    for has_current in [true, false] {
        let store = write_files(&without(&files, if has_current { &[] } else { &[CURRENT] }));
        let folder = KeyspaceFolder(store.path().join("rows/keyspaces/1"));
        assert_eq!(folder.recover_manifest().unwrap().as_ref(), Some(whole));
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            fs::write(store.path().join(&path), damaged).unwrap();
            let recovered = folder.recover_manifest().unwrap();
            assert!(recovered.is_none_or(|recovered| recovered == *whole), "byte {at}");
        }
    }
}

#[test]
fn manifest_of_an_earlier_lsm_tree_is_recovered() {
    let folder = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/b306cb0/fjall.tar.gz");
    let unpacked = Command::new("tar").args(["-xzf", archive, "-C"]).arg(folder.path()).status();
    assert!(unpacked.unwrap().success());
    let files = without(&read_files(&folder.path().join("store")), &[COPY]);
    let path = manifest(&files, 1);
    for damaged in [without(&files, &[CURRENT]), changed(&files, &path, |manifest| manifest[0] ^= 1)] {
        let store = write_files(&damaged);
        let recovered = KeyspaceFolder(store.path().join("rows/keyspaces/1")).recover_manifest().unwrap();
        assert_eq!(recovered.as_ref(), files.get(Path::new(&path)));
    }
}

#[test]
fn store_is_left_untouched_if_its_tables_are_unknown() {
    let files = with_tables();
    let path = manifest(&files, 1);
    let stale_copy = without_tables().remove(Path::new(COPY)).unwrap();
    let lost = changed(&without(&files, &[&path]), "rows/version", Vec::clear);
    assert_refused(&without(&lost, &[COPY]), "without a copy");
    assert_refused(&changed(&lost, COPY, |copy| copy.clone_from(&stale_copy)), "with an outdated copy");
    let mut with_older = without(&lost, &[CURRENT]);
    with_older.insert("rows/keyspaces/1/v0".into(), stale_copy);
    assert_refused(&with_older, "with only an older manifest");
    let mut without_keyspace = without_tables();
    without_keyspace.retain(|path, _| !path.starts_with("rows/keyspaces/1"));
    assert_refused(&without_keyspace, "without the folder of the rows");
}

#[test]
fn copy_follows_the_manifest_while_the_store_is_open() {
    let (store, table) = new_store();
    flush(&table);
    let folder = KeyspaceFolder(store.path().join("rows/keyspaces/1"));
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while folder.intact_manifest().unwrap() != fs::read(store.path().join(COPY)).ok() {
        assert!(std::time::Instant::now() < deadline, "the copy stays behind");
        cleanup::clean_up(&table.0.opened);
    }
}
