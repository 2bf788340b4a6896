//! The files of a store after a power cut. Any sector of the last commit may be missing, because that commit was not
//! acknowledged.

use crate::engines::*;
use std::assert_matches;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use stentor_engine::{EntityKey, Precondition, QueryResult, StoreQuery, WriteBatch};
use stentor_store::{StorageEngine, StoreBackend, StoreConfig, open_backend};
use tempfile::TempDir;

const SECTOR: u64 = 512;

/// A store whose journal has these commits of one owner. `ends` are their last positions in the file.
struct PowerLossFixture {
    directory: TempDir,
    ends: Vec<u64>,
}

impl PowerLossFixture {
    fn after(commits: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut fixture = Self { directory, ends: vec![0] };
        let mut backend = fixture.open().unwrap();
        for id in 1..=commits {
            commit(&mut *backend, id);
            fixture.ends.push(used(&fixture.journal()));
        }
        fixture
    }

    fn open(&self) -> Result<Box<dyn StoreBackend>, String> {
        open_backend(&StoreConfig::new(StorageEngine::Fjall, self.directory.path().join("store")))
            .map_err(|error| error.to_string())
    }

    fn journal(&self) -> PathBuf {
        self.directory.path().join("store/rows/0.jnl")
    }

    /// The written part of the journal. The file itself is much longer.
    fn written(&self) -> Vec<u8> {
        let mut bytes = fs::read(self.journal()).unwrap();
        bytes.truncate(self.ends[self.ends.len() - 1] as usize);
        bytes
    }

    /// The sectors that contain a commit.
    fn sectors(&self, commit: usize) -> Vec<u64> {
        (self.ends[commit - 1] / SECTOR..=(self.ends[commit] - 1) / SECTOR).collect()
    }

    /// Clears a commit's part of a sector, as if it had never reached the disk. The part of the previous commit
    /// stays.
    fn lose(&self, commit: usize, sector: u64) {
        let from = self.ends[commit - 1];
        let to = self.ends[commit];
        let from = from.max(sector * SECTOR);
        let zeros = vec![0; (to.min((sector + 1) * SECTOR) - from) as usize];
        let mut file = File::options().write(true).open(self.journal()).unwrap();
        file.seek(SeekFrom::Start(from)).unwrap();
        file.write_all(&zeros).unwrap();
    }
}

fn romeo() -> EntityKey {
    user("romeo@example.org")
}

fn commit(backend: &mut dyn StoreBackend, id: u64) {
    let text = format!("{id}:{}", "x".repeat(1_500));
    let mut writes = vec![append(id, &text), put(ROSTER, "n", &text, Precondition::Any)];
    if id > 1 {
        writes.push(remove(id - 1));
    }
    assert_eq!(backend.commit(&WriteBatch { number: id, sets: vec![set(&romeo(), writes)] }), []);
}

/// The number of bytes in use. The file is longer than that.
fn used(journal: &Path) -> u64 {
    let mut bytes = Vec::new();
    File::open(journal).unwrap().read_to_end(&mut bytes).unwrap();
    // Most of it is zeros, which unoptimised code is slow to skip one by one.
    while let Some(rest) = bytes.strip_suffix(&[0; 4096]) {
        bytes.truncate(rest.len());
    }
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1)
}

fn tail(backend: &dyn StoreBackend) -> QueryResult {
    backend.reader().query(&romeo(), &[StoreQuery::Tail]).remove(0)
}

#[test]
fn damaged_last_commit_keeps_earlier_ones() {
    let fixture = PowerLossFixture::after(3);
    let sectors = fixture.sectors(3);
    assert!(sectors.len() > 5, "{sectors:?}");
    let whole = fixture.written();
    // Loses each sector alone, together with all later ones, and together with all earlier ones.
    let single = sectors.iter().map(|sector| vec![*sector]);
    let behind = (0..sectors.len()).map(|at| sectors[at..].to_vec());
    let before = (0..sectors.len()).map(|at| sectors[..=at].to_vec());
    for lost in single.chain(behind).chain(before) {
        fs::write(fixture.journal(), &whole).unwrap();
        for sector in lost.iter() {
            fixture.lose(3, *sector);
        }
        let mut backend = fixture.open().unwrap_or_else(|error| panic!("without {lost:?}: {error}"));
        assert_eq!(tail(&*backend), is_tail(2), "without {lost:?}");
        commit(&mut *backend, 3);
        drop(backend);
        assert_eq!(tail(&*fixture.open().unwrap()), is_tail(3), "without {lost:?}");
    }
}

/// A power cut cannot cause this, because the later commits were acknowledged.
#[test]
fn damage_before_later_commits_costs_one_commit() {
    let fixture = PowerLossFixture::after(4);
    let whole = fixture.written();
    for (earlier, sector) in fixture.sectors(2).into_iter().enumerate() {
        fs::write(fixture.journal(), &whole).unwrap();
        fixture.lose(2, sector);
        let backend = fixture.open().unwrap();
        assert_eq!(tail(&*backend), is_tail(4));
        let losses = backend.reader().repair().unwrap();
        let expected =
            format!("{} bytes are lost, from byte {} on", fixture.ends[2] - fixture.ends[1], fixture.ends[1]);
        assert!(losses[earlier].contains(&expected), "{losses:?}");
    }
}

/// A power cut cannot cause this either, because the store was closed after its last commit.
#[test]
fn damaged_end_of_a_closed_store_is_reported_once() {
    for first_lost in [2, 3] {
        let fixture = PowerLossFixture::after(3);
        fixture.open().unwrap().reader().on_close().unwrap();
        assert_eq!(fixture.open().unwrap().reader().repair().unwrap().len(), 0);
        for lost in first_lost..=3 {
            for sector in fixture.sectors(lost) {
                fixture.lose(lost, sector);
            }
        }
        let end = fixture.ends[first_lost - 1];
        let expected = format!("{} bytes are lost, from byte {end} on", fixture.ends[3] - end);
        for _ in 0..2 {
            let losses = fixture.open().unwrap().reader().repair().unwrap();
            assert_matches!(&*losses, [one] if one.contains(&expected));
        }
    }
}

#[test]
fn missing_journal_is_reported_once() {
    let fixture = PowerLossFixture::after(3);
    fs::remove_file(fixture.journal()).unwrap();
    for _ in 0..2 {
        let losses = fixture.open().unwrap().reader().repair().unwrap();
        let [journal, rows] = &*losses else { panic!("{losses:?}") };
        assert!(journal.contains("the journal is missing") && rows.contains("started empty"), "{losses:?}");
    }
}

#[test]
fn new_journal_is_not_compared_with_a_deleted_one() {
    let fixture = PowerLossFixture::after(3);
    fixture.open().unwrap().reader().on_close().unwrap();
    fs::remove_dir_all(fixture.directory.path().join("store/rows")).unwrap();
    commit(&mut *fixture.open().unwrap(), 1);
    let losses = fixture.open().unwrap().reader().repair().unwrap();
    assert_matches!(&*losses, [one] if one.contains("the store has started empty"));
}

#[test]
fn used_store_does_not_start_empty_in_silence() {
    for (engine, log) in [(StorageEngine::Fjall, "rows/0.jnl"), (StorageEngine::Sled, "rows/db")] {
        let folder = tempfile::tempdir().unwrap();
        let open = || open_backend(&StoreConfig::new(engine, folder.path())).unwrap();
        commit(&mut *open(), 1);
        assert_eq!(stentor_store::recorded_damage(folder.path()).unwrap(), [""; 0]);
        fs::write(folder.path().join(log), "").unwrap();
        for _ in 0..2 {
            drop(open());
            let damage = stentor_store::recorded_damage(folder.path()).unwrap();
            assert!(damage.len() == 1 && stentor_store::has_lost_rows(&damage), "{engine:?}: {damage:?}");
        }
    }
}

#[test]
fn store_opens_after_power_loss_during_first_start() {
    let unfinished: [(StorageEngine, &[(&str, &[u8])]); 3] = [
        (StorageEngine::Fjall, &[("0.jnl", b"")]),
        (StorageEngine::Fjall, &[("0.jnl", &[0; 512]), ("version", b"")]),
        (StorageEngine::Sled, &[("conf", &[0; 62]), ("db", b"")]),
    ];
    for (engine, files) in unfinished {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("rows")).unwrap();
        for (name, bytes) in files.iter() {
            fs::write(folder.path().join("rows").join(name), bytes).unwrap();
        }
        commit(&mut *open_backend(&StoreConfig::new(engine, folder.path())).unwrap(), 1);
    }
}

#[test]
fn store_with_commits_is_never_cleared() {
    let fixture = PowerLossFixture::after(1);
    fs::remove_file(fixture.directory.path().join("store/rows/version")).unwrap();
    assert_eq!(tail(&*fixture.open().unwrap()), is_tail(1));
    assert_eq!(used(&fixture.journal()), fixture.ends[1]);
}

/// After a failed sync, the system may show pages that are not on the disk. So the store does not write after them.
#[test]
fn reopened_store_writes_to_a_new_file() {
    let fixture = PowerLossFixture::after(2);
    let file = || fs::metadata(fixture.journal()).unwrap();
    let before = file().ino();
    let kept = File::open(fixture.journal()).unwrap();
    let mut backend = fixture.open().unwrap();
    assert_ne!(file().ino(), before);
    drop(kept);
    commit(&mut *backend, 3);
    assert_eq!(tail(&*backend), is_tail(3));
}
