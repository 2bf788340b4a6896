//! The files that say which tables a keyspace has (lsm-tree 3.1, `version/persist.rs`).
//!
//! Each flush and merge writes a manifest, `v0`, `v1` and so on. The file `current` then gets its number and its
//! checksum. fjall does not compare that checksum, and deletes each table that the manifest lacks.
//!
//! The tables alone cannot replace a manifest. Those that a merge has replaced stay for a while, and can have rows whose
//! deletion is no longer recorded anywhere. So the store keeps a copy of the manifest.

use crate::ordered::journal::replace_file;
use crate::ordered::salvage::entries;
use std::fs;
use std::io::{self, Cursor, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use xxhash_rust::xxh3::xxh3_128;

const CURRENT_FILE: &str = "current";
/// fjall deletes unknown files only if their names begin with `v`.
const COPY_FILE: &str = "manifest-copy";
const LEVELS: usize = 7;
/// Each version of lsm-tree that a release has used, the current one first. A manifest names the one that wrote it.
const CRATE_VERSIONS: [&CrateVersion; 2] = [b"3.1.14", b"3.1.10"];
/// The bytes behind a table's id: the kind of its checksum, the checksum, and a sequence number.
const TABLE_DETAIL_BYTES: usize = 1 + 16 + 8;

/// A version of lsm-tree. Its length decides where a manifest's tables begin.
type CrateVersion = [u8; 6];

/// The ids of the tables in each run of each level.
type TableLevels = [Vec<Vec<u64>>; LEVELS];

/// The folder of one keyspace. No database may write to it, except during [`Self::intact_manifest`].
pub(super) struct KeyspaceFolder(pub(super) PathBuf);

impl KeyspaceFolder {
    /// The manifest that `current` names. `None` if either file is damaged or missing.
    pub(super) fn intact_manifest(&self) -> io::Result<Option<Vec<u8>>> {
        let current = self.read(CURRENT_FILE)?;
        let Some(number) = current.first_chunk().copied().map(u64::from_le_bytes) else { return Ok(None) };
        let manifest = self.read(&format!("v{number}"))?;
        Ok((current == encode_current(number, &manifest)).then_some(manifest))
    }

    /// True if the manifest is intact, and has the checksum of a table that is here.
    pub(super) fn has_intact_table(&self) -> io::Result<bool> {
        let manifest = self.intact_manifest()?.unwrap_or_default();
        for id in self.numbers("tables", "")? {
            let checksum = checksum(&self.read(&format!("tables/{id}"))?);
            if memchr::memmem::find(&manifest, &checksum).is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the content that the last manifest had. `None` if none can be proved right.
    pub(super) fn recover_manifest(&self) -> io::Result<Option<Vec<u8>>> {
        let current = self.read(CURRENT_FILE)?;
        let is_named = |manifest: &[u8]| current.get(8..24) == Some(&checksum(manifest));
        let newest = match self.numbers("", "v")?.last() {
            Some(number) => self.read(&format!("v{number}"))?,
            None => Vec::new(),
        };
        let mut candidates = vec![self.read(COPY_FILE)?];
        candidates.extend(self.encode(&TableLevels::default())?);
        if let Some(manifest) = candidates.into_iter().find(|manifest| is_named(manifest)) {
            return Ok(Some(manifest));
        }
        let Some(levels) = decode(&newest) else { return Ok(None) };
        let rebuilt = self.encode(&levels)?;
        // Without the checksum, the newest manifest must match the tables in each byte. And no table may be newer than
        // its own, because a later manifest may have been lost.
        let last_listed = levels.iter().flatten().flatten().max();
        let has_no_later_table = self.numbers("tables", "")?.last() <= last_listed;
        Ok(rebuilt
            .into_iter()
            .find(|manifest| is_named(manifest) || *manifest == newest && has_no_later_table))
    }

    /// Makes this the current manifest, in the order in which fjall would.
    pub(super) fn install_manifest(&self, manifest: &[u8]) -> io::Result<()> {
        let number = self.numbers("", "v")?.last().map_or(0, |newest| newest.saturating_add(1));
        replace_file(&self.0.join(format!("v{number}")), manifest)?;
        replace_file(&self.0.join(CURRENT_FILE), &*encode_current(number, manifest))
    }

    /// The manifest for these tables, with the checksums of their files, as each of [`CRATE_VERSIONS`] writes it. There is
    /// none if a table is missing.
    fn encode(&self, levels: &TableLevels) -> io::Result<Vec<Vec<u8>>> {
        let mut tables = vec![LEVELS as u8];
        for level in levels {
            tables.push(level.len() as u8);
            for run in level {
                tables.extend((run.len() as u32).to_le_bytes());
                for id in run {
                    let table = self.read(&format!("tables/{id}"))?;
                    if table.is_empty() {
                        return Ok(Vec::new());
                    }
                    // Only ingested tables have a sequence number, and the store ingests none.
                    tables.extend([&id.to_le_bytes()[..], &[0], &checksum(&table), &[0; 8]].concat());
                }
            }
        }
        let encode_as = |version| {
            let mut writer = sfa::Writer::from_writer(Cursor::new(Vec::new()));
            let body = [("tables", &tables[..]), ("blob_files", &[0; 4]), ("blob_gc_stats", &[0; 4])];
            for (name, content) in header(version).into_iter().chain(body) {
                writer.start(name)?;
                writer.write_all(content)?;
            }
            Ok(writer.into_inner().map_err(io::Error::other)?.into_inner())
        };
        CRATE_VERSIONS.into_iter().map(encode_as).collect()
    }

    /// The numbers in the names of a subfolder's files that have this prefix, in ascending order.
    fn numbers(&self, subfolder: &str, prefix: &str) -> io::Result<Vec<u64>> {
        let number = |path: &PathBuf| path.file_name()?.to_str()?.strip_prefix(prefix)?.parse().ok();
        let mut numbers: Vec<_> = entries(&self.0.join(subfolder))?.iter().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        read_or_empty(&self.0.join(name))
    }
}

/// Keeps the copy of a keyspace's manifest up to date, for the last time when it is dropped. The copy is not synced: it is
/// used only if it has the checksum in `current`.
pub(super) struct ManifestCopy {
    folder: KeyspaceFolder,
    /// The number of the manifest that was last copied.
    copied: AtomicU64,
}

impl ManifestCopy {
    pub(super) fn new(folder: &Path) -> Self {
        Self { folder: KeyspaceFolder(folder.to_owned()), copied: AtomicU64::new(u64::MAX) }
    }

    /// Copies the current manifest, unless the one with this number was copied already.
    pub(super) fn update(&self, number: u64) {
        if self.copied.swap(number, Ordering::Relaxed) != number {
            self.write();
        }
    }

    fn write(&self) {
        let written = self.folder.intact_manifest().and_then(|manifest| match manifest {
            Some(manifest) => fs::write(self.folder.0.join(COPY_FILE), manifest),
            // fjall has just replaced it, so another update follows.
            None => Ok(()),
        });
        if let Err(error) = written {
            // A disk that keeps failing ends the store at its next commit.
            tracing::debug!(fault = %error, "could not copy the list of the store's files");
        }
    }
}

impl Drop for ManifestCopy {
    fn drop(&mut self) {
        self.write();
    }
}

/// The sections of a manifest before its tables (`Version::encode_into`).
fn header(version: &CrateVersion) -> [(&'static str, &[u8]); 5] {
    [
        ("format_version", &[3]),
        ("crate_version", version),
        ("tree_type", &[0]),
        ("level_count", &[LEVELS as u8]),
        ("filter_hash_type", &[0]),
    ]
}

/// Reads the tables of a manifest, which may be damaged.
fn decode(manifest: &[u8]) -> Option<TableLevels> {
    fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
        rest.split_off(..N)?.try_into().ok()
    }
    let [version, ..] = CRATE_VERSIONS;
    let header_bytes: usize = header(version).iter().map(|(_, content)| content.len()).sum();
    let mut rest = manifest.get(header_bytes..)?;
    let [_level_count] = take(&mut rest)?;
    let mut levels = TableLevels::default();
    for level in &mut levels {
        for _ in 0..u8::from_le_bytes(take(&mut rest)?) {
            let mut run = Vec::new();
            for _ in 0..u32::from_le_bytes(take(&mut rest)?) {
                run.push(u64::from_le_bytes(take(&mut rest)?));
                take::<TABLE_DETAIL_BYTES>(&mut rest)?;
            }
            level.push(run);
        }
    }
    Some(levels)
}

/// The content of `current`. Its last byte is the kind of the checksum.
fn encode_current(number: u64, manifest: &[u8]) -> Vec<u8> {
    [&number.to_le_bytes()[..], &checksum(manifest), &[0]].concat()
}

fn checksum(bytes: &[u8]) -> [u8; 16] {
    xxh3_128(bytes).to_le_bytes()
}

/// A missing file counts as an empty one. Any other error may be temporary, so it does not count as damage.
pub(super) fn read_or_empty(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))),
    }
}
