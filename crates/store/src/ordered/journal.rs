//! Checks fjall's journals before fjall opens them. A power failure can leave two problems that fjall does not handle:
//!
//! - Any sector of the last batch may be missing, because it was not synced. fjall drops a batch that ends too early,
//!   but refuses a journal whose last batch has a gap. The batch with the gap was never acknowledged, so it is
//!   removed here.
//! - After a failed sync, the system may treat pages as written that are not on disk. They can be read until the next
//!   power failure, which then leaves a gap in the middle. So everything that can be read is copied to another file,
//!   and the journal continues there.
//!
//! Any other gap is damage, and fjall would drop the batches behind it. They are kept here, and the loss is noted.
//!
//! Damage at the end of the newest journal looks like an unfinished batch, or like unused space. So closing the store
//! records the journal's length in a file. A journal only grows, so the record stays true while the store is in use
//! again, also by a program that does not know the file.

use super::quarantine;
use super::salvage::entries;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::Xxh3;

/// The first bytes of the journal's entries (fjall 3.1, `journal/entry.rs`).
const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
/// The last bytes of a batch.
const TRAILER: [u8; 4] = *b"FJL\x03";
/// Bytes between an item's tag and its key: the kinds of value and compression, the keyspace, and three lengths.
const ITEM_HEAD: usize = 2 + 8 + 2 + 4 + 4;
/// Bytes that are copied in one go.
const COPY_CHUNK_BYTES: usize = 64 * 1024;
/// The folder of fjall's keyspaces. It is created after the first journal.
pub(super) const KEYSPACES: &str = "keyspaces";
/// The file beside the engine's folder with one line: the name of the newest journal at the last close, and its length.
const LENGTH_FILE: &str = "journal-length";

/// True if anything was written to the journals. fjall fills a new one with zeros.
///
/// # Errors
/// The files cannot be read.
pub(super) fn is_used(files: &Path) -> io::Result<bool> {
    for path in journals(files)? {
        let mut file = File::open(path)?;
        if batch(&mut BufReader::new(&file))?.is_some() || !after(&mut file, 0)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Repairs the journals.
///
/// # Errors
/// The files cannot be read or replaced.
pub(super) fn repair_journals(files: &Path) -> io::Result<()> {
    let journals = journals(files)?;
    let record = files.with_file_name(LENGTH_FILE);
    // fjall always keeps one. Without its keyspaces, somebody has removed the whole folder to get an empty store.
    if journals.is_empty() && !entries(&files.join(KEYSPACES))?.is_empty() {
        quarantine::record_missing(
            files,
            &files.join("*.jnl"),
            "the journal is missing, with the latest commits",
        )?;
    }
    // fjall starts again with the first journal's name, and the record does not describe that file.
    if journals.is_empty() && record.exists() {
        fs::remove_file(record)?;
    }
    for path in &journals {
        repair_journal(files, path, Some(path) == journals.last())?;
    }
    Ok(())
}

/// Records the length of the newest journal. No commit may be in flight. The record is not synced: an older or
/// incomplete one only detects less.
///
/// # Errors
/// The journal cannot be read, or the record cannot be written.
pub(super) fn record_length(files: &Path) -> io::Result<()> {
    let Some(newest) = journals(files)?.pop() else { return Ok(()) };
    let length = intact_length(&File::open(&newest)?)?;
    let name = newest.file_name().unwrap_or_default().display();
    fs::write(files.with_file_name(LENGTH_FILE), format!("{name} {length}\n"))
}

/// The length that this journal had when the store was closed. `None` if there is no readable record of it.
fn recorded_length(files: &Path, journal: &Path) -> Option<u64> {
    let record = fs::read_to_string(files.with_file_name(LENGTH_FILE)).ok()?;
    let (name, length) = record.strip_suffix('\n')?.split_once(' ')?;
    if journal.file_name()? != name {
        return None;
    }
    length.parse().ok()
}

/// fjall writes only to the newest journal.
fn repair_journal(files: &Path, path: &Path, is_newest: bool) -> io::Result<()> {
    let mut file = File::open(path)?;
    let end = intact_length(&file)?;
    let rest = after(&mut file, end)?;
    let later = intact_batches(&rest);
    let missing = recorded_length(files, path).unwrap_or(0).saturating_sub(end);
    if missing > 0 || !later.is_empty() || (!is_newest && !rest.is_empty()) {
        let bytes = missing.max(rest.len() as u64) - later.len() as u64;
        quarantine::quarantine(
            files,
            path,
            &format!("commits of {bytes} bytes are lost, from byte {end} on"),
        )?;
        if missing > 0 {
            // The repaired journal is shorter, and the loss must be noted only once.
            fs::remove_file(files.with_file_name(LENGTH_FILE))?;
        }
    } else if !rest.is_empty() {
        tracing::warn!(
            bytes = rest.len(),
            "dropped a commit that was unfinished when the system stopped (it had not been acknowledged); \
             no action is needed"
        );
    }
    if is_newest || !rest.is_empty() {
        file.rewind()?;
        match replace_file(path, file.take(end).chain(&*later)) {
            // Without room for a copy, the old file stays in use.
            Err(error) if is_full(&error) && rest.is_empty() => {}
            replaced => replaced?,
        }
    }
    Ok(())
}

/// The journals, oldest first.
fn journals(files: &Path) -> io::Result<Vec<PathBuf>> {
    let mut journals: Vec<(u64, PathBuf)> = Vec::new();
    let found = match fs::read_dir(files) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        found => found?,
    };
    for file in found {
        let path = file?.path();
        let name = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_suffix(".jnl"));
        journals.extend(name.and_then(|name| name.parse().ok()).map(|number| (number, path)));
    }
    journals.sort();
    Ok(journals.into_iter().map(|(_, path)| path).collect())
}

/// The end of the last complete batch, counted from the beginning without a gap.
fn intact_length(file: &File) -> io::Result<u64> {
    let mut reader = BufReader::with_capacity(COPY_CHUNK_BYTES, file);
    let mut end = 0;
    while let Some(length) = batch(&mut reader)? {
        end += length;
    }
    Ok(end)
}

/// The bytes after `end`, without trailing zeros. fjall preallocates the file beyond its content.
fn after(file: &mut File, end: u64) -> io::Result<Vec<u8>> {
    file.seek(SeekFrom::Start(end))?;
    let mut batch = vec![0; COPY_CHUNK_BYTES];
    let mut read = 0;
    let mut used = 0;
    loop {
        let count = file.read(&mut batch)?;
        let Some(bytes) = batch.get(..count).filter(|bytes| !bytes.is_empty()) else { break };
        if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
            used = read + last as u64 + 1;
        }
        read += count as u64;
    }
    file.seek(SeekFrom::Start(end))?;
    let mut rest = Vec::new();
    file.take(used).read_to_end(&mut rest)?;
    Ok(rest)
}

/// The complete batches among these bytes. Each batch has a checksum of 64 bits, so other bytes are not mistaken for
/// one.
fn intact_batches(mut rest: &[u8]) -> Vec<u8> {
    let mut batches = Vec::new();
    while let Some((first, others)) = rest.split_first() {
        let length = if *first == START { batch(&mut &*rest).ok().flatten() } else { None };
        let (found, behind) =
            length.and_then(|length| rest.split_at_checked(length as usize)).unwrap_or((&[], others));
        batches.extend_from_slice(found);
        rest = behind;
    }
    batches
}

/// The length of a batch. `None` if it is incomplete or damaged.
fn batch(from: &mut impl Read) -> io::Result<Option<u64>> {
    match read_batch(from) {
        Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::InvalidData) => Ok(None),
        read => read.map(Some),
    }
}

fn read_batch(from: &mut impl Read) -> io::Result<u64> {
    let check = |holds: bool| if holds { Ok(()) } else { Err(io::Error::from(ErrorKind::InvalidData)) };
    check(array(from)? == [START])?;
    let items = u32::from_le_bytes(array(from)?);
    let _sequence_number: [u8; 8] = array(from)?;
    let mut hash = Xxh3::new();
    let mut content = Vec::new();
    let mut read = 1 + 4 + 8;
    for _ in 0..items {
        let tag = array(from)?;
        hash.update(&tag);
        read += 1;
        let length = match tag {
            [CLEAR] => 8,
            [ITEM] => {
                let head: [u8; ITEM_HEAD] = array(from)?;
                hash.update(&head);
                read += head.len() as u64;
                let [.., k0, k1, _, _, _, _, v0, v1, v2, v3] = head;
                u64::from(u16::from_le_bytes([k0, k1])) + u64::from(u32::from_le_bytes([v0, v1, v2, v3]))
            }
            _ => return Err(ErrorKind::InvalidData.into()),
        };
        content.clear();
        check(from.take(length).read_to_end(&mut content)? as u64 == length)?;
        hash.update(&content);
        read += length;
    }
    check(array(from)? == [END])?;
    check(u64::from_le_bytes(array(from)?) == hash.digest())?;
    check(array(from)? == TRAILER)?;
    Ok(read + 1 + 8 + TRAILER.len() as u64)
}

fn array<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Replaces a file of the engine. Removes the copy if this fails: on a nearly full disk, it would take the space that
/// the next commits need.
pub(super) fn replace_file(path: &Path, content: impl Read) -> io::Result<()> {
    let draft = path.with_extension("new");
    if let Err(error) = write_copy(content, &draft).and_then(|()| fs::rename(&draft, path)) {
        // The original error matters more than a failure to clean up.
        let _ = fs::remove_file(&draft);
        return Err(error);
    }
    stentor_files::sync_name(path)
}

/// Copies the bytes themselves. The system's copy functions may share the blocks of the old file, including damaged
/// ones.
fn write_copy(mut from: impl Read, draft: &Path) -> io::Result<()> {
    let mut to = File::create(draft)?;
    let mut batch = vec![0; COPY_CHUNK_BYTES];
    loop {
        let count = from.read(&mut batch)?;
        let Some(bytes) = batch.get(..count).filter(|bytes| !bytes.is_empty()) else { break };
        to.write_all(bytes)?;
    }
    to.sync_all()
}
