//! Finds damage in a table file of fjall, and writes the file again without its damaged blocks.
//!
//! A table has blocks of rows, then those of its index and its filter, one byte, a block of metadata, and a trailer
//! (lsm-tree 3.1, `table/writer`). Each block begins with the same bytes, and has checksums. So the blocks behind a
//! damaged one are found without the index, and all but the rows can be made again.

use super::{layout, quarantine};
use crate::backend::StoreError;
use crate::directory::NO_LOSS;
use lsm_tree::coding::Decode;
use lsm_tree::file::MAGIC_BYTES;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, DataBlock, Writer};
use lsm_tree::{Cache, Checksum, InternalValue, Table, UserKey};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_128;

/// The files of all tables with rows, without opening the database. `files` is the engine's folder.
pub(super) fn tables(files: &Path) -> io::Result<Vec<PathBuf>> {
    // Keyspace 0 is fjall's list of the others. It deletes those that the list lacks, so no row may be left out there.
    let keyspaces =
        entries(&files.join("keyspaces"))?.into_iter().filter(|keyspace| !keyspace.ends_with("0"));
    Ok(keyspaces.map(|keyspace| entries(&keyspace.join("tables"))).collect::<io::Result<Vec<_>>>()?.concat())
}

/// The paths in a folder. A missing folder has none.
pub(super) fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        found => found?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// True if a part of the table fails its checksum.
///
/// # Errors
/// The file cannot be read. That may be temporary, so it does not count as damage.
pub(super) fn is_damaged(path: &Path) -> Result<bool, StoreError> {
    let bytes = fs::read(path).map_err(|error| StoreError::Engine(format!("{}: {error}", path.display())))?;
    Ok(blocks(&bytes).any(|block| block.is_none()) || open(path).is_none())
}

/// Replaces a damaged table by one with its intact rows. The database must be closed.
///
/// # Errors
/// The system failed. The table is not changed.
pub(super) fn rewrite(files: &Path, path: &Path) -> Result<(), StoreError> {
    let id = path.file_name().and_then(|name| name.to_str()?.parse().ok());
    let Some(id) = id else { return Ok(()) };
    // A merge may have replaced the table since the check.
    if !path.exists() {
        return Ok(());
    }
    let draft = files.with_file_name("table.new");
    // An existing draft is from a repair that was interrupted.
    let _ = fs::remove_file(&draft);
    let replace = || {
        // `fjall.rs` explains the partitions.
        let writer = Writer::new(draft.clone(), id, 0)?.use_partitioned_filter().use_partitioned_index();
        let loss = copy_rows(path, writer)?;
        let Some(loss) = loss else { return Ok(()) };
        quarantine::quarantine(files, path, &loss)?;
        fs::rename(&draft, path)?;
        Ok(stentor_files::sync_name(path)?)
    };
    replace().map_err(|error: lsm_tree::Error| {
        let _ = fs::remove_file(&draft);
        StoreError::Engine(format!("{} is damaged, and could not be repaired: {error}", path.display()))
    })
}

/// Copies the intact rows, and returns a description of the loss. `None` if nothing of the table can be read.
fn copy_rows(path: &Path, mut writer: Writer) -> lsm_tree::Result<Option<String>> {
    let bytes = fs::read(path)?;
    let old = open(path);
    let range = old.as_ref().map(|old| &old.metadata.key_range);
    // Each gap is described by the keys before and after it.
    let mut gaps = Vec::new();
    let mut last = range.map(|range| range.min().clone());
    let mut rows = 0;
    let is_among_rows =
        |block: &Option<Block>| block.as_ref().is_none_or(|block| block.header.block_type == BlockType::Data);
    for block in blocks(&bytes).take_while(is_among_rows) {
        let Some(block) = block.map(DataBlock::new) else {
            gaps.push([last.clone(), None]);
            continue;
        };
        for row in block.iter().map(|row| row.materialize(block.as_slice())) {
            last = Some(row.key.user_key.clone());
            rows += 1;
            if let Some([_, behind @ None]) = gaps.last_mut() {
                behind.clone_from(&last);
            }
            writer.write(row)?;
        }
    }
    if rows == 0
        && let Some(range) = range
    {
        // fjall expects the file, and has no empty tables.
        writer.write(InternalValue::new_tombstone(range.min().clone(), 0))?;
    }
    let describe = |[before, behind]: [Option<UserKey>; 2]| {
        let behind = behind.or_else(|| range.map(|range| range.max().clone()));
        format!("from {} to {}", owner(before, "the first owner"), owner(behind, "the last owner"))
    };
    let ranges = gaps.into_iter().map(describe).collect::<Vec<_>>().join(", ");
    let loss = match ranges.is_empty() || old.as_ref().is_some_and(|old| old.metadata.item_count == rows) {
        true => NO_LOSS.to_owned(),
        false => format!("rows are lost or have an earlier value, {ranges}"),
    };
    Ok(writer.finish()?.map(|_| loss))
}

fn owner(key: Option<UserKey>, otherwise: &str) -> Box<str> {
    key.and_then(|key| Some(layout::parse(&key).ok()?.0.address)).unwrap_or_else(|| otherwise.into())
}

/// Reads the trailer, the metadata, and the top level of a partitioned index or filter.
fn open(path: &Path) -> Option<Table> {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    Table::recover(path.to_owned(), Checksum::from_raw(0), 0, 0, cache, None, false, false).ok()
}

/// The blocks before the metadata. `None` stands for damaged bytes between them.
pub(super) fn blocks(mut rest: &[u8]) -> impl Iterator<Item = Option<Block>> {
    let found = std::iter::from_fn(move || {
        let begins = (0..rest.len()).find_map(|at| {
            let mut behind = rest.get(at..).filter(|from| from.starts_with(&MAGIC_BYTES))?;
            Some((at, read_block(&mut behind)?, behind))
        });
        let Some((at, block, behind)) = begins else {
            return (!std::mem::take(&mut rest).is_empty()).then(|| vec![None]);
        };
        rest = behind;
        // One byte before the metadata is the table's version.
        Some(if at > 1 { vec![None, Some(block)] } else { vec![Some(block)] })
    });
    found
        .flatten()
        .take_while(|block| block.as_ref().is_none_or(|block| block.header.block_type != BlockType::Meta))
}

/// Reads an intact block. Only the metadata names the compression, and may be damaged. So LZ4 is tried first: other
/// bytes do not unpack to the length that the header names.
fn read_block(from: &mut &[u8]) -> Option<Block> {
    let header = Header::decode_from(from).ok()?;
    let stored = from.split_off(..header.data_length as usize)?;
    if Checksum::from_raw(xxh3_128(stored)) != header.checksum {
        return None;
    }
    let length = header.uncompressed_length as usize;
    let unpacked = lz4_flex::block::decompress(stored, length).ok().filter(|bytes| bytes.len() == length);
    Some(Block { header, data: unpacked.as_deref().unwrap_or(stored).into() })
}
