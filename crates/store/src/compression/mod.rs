//! The compression of log entries, in all engines. Only the store knows of it: entities and backups have the XML.
//! `docs/decisions/0051-compressed-entries.md` gives the reasons.
//!
//! - `codec.rs`: the formats of a compressed entry.
//! - `placeholders.rs`: the first step, for addresses and for binary data that XML has as text.
//! - `phrases.rs`, `phrase_table.rs`: the second step for short entries.
//! - `dictionary.rs`: the dictionary of LZ4, which is the second step for all others.
//!
//! A value that cannot be decompressed is passed on as it is stored. Its reader reports it like any damaged entry, and
//! a backup keeps it.

mod codec;
mod dictionary;
mod fuzz;
mod phrase_table;
mod phrases;
mod placeholders;
#[cfg(test)]
mod tests;
mod varint;

pub use fuzz::fuzz_entry;

use crate::row::{OwnedRow, StoredRow};
use bytes::Bytes;
use stentor_engine::{EntityKey, FormatLevel, LogAppend, LogId, QueryResult, StoreWrite, WriteSet};

/// Compresses the entries that a set appends or replaces. Those that are compressed already stay as they are.
pub(crate) fn compress_set(level: FormatLevel, set: &mut WriteSet) {
    let (_, owner) = set.owner.parts();
    for write in &mut set.writes {
        if let StoreWrite::Append(LogAppend { id, value, .. })
        | StoreWrite::Amend { id, value: Some(value) }
        | StoreWrite::Anonymize { id, value } = write
        {
            compress_value(level, owner, *id, value);
        }
    }
}

/// Compresses a row of a backup, if it is an entry.
pub(crate) fn compress_row(level: FormatLevel, row: &mut OwnedRow) {
    if let StoredRow::Entry { id, value, .. } = &mut row.row {
        compress_value(level, &row.owner.address, *id, value);
    }
}

/// Decompresses a row for a backup, if it is an entry.
pub(crate) fn decompress_row(row: &mut OwnedRow) {
    if let StoredRow::Entry { id, value, .. } = &mut row.row {
        decompress_value(&row.owner.address, *id, value);
    }
}

/// Decompresses the entries in the results of an owner's queries.
pub(crate) fn decompress_results(owner: &EntityKey, results: &mut [QueryResult]) {
    let (_, owner) = owner.parts();
    for result in results {
        let QueryResult::Log(rows) = result else { continue };
        for row in rows {
            decompress_value(owner, row.id, &mut row.value);
        }
    }
}

fn compress_value(level: FormatLevel, owner: &str, id: LogId, value: &mut Bytes) {
    if let Some(compressed) = codec::compress(level, owner, id, value) {
        *value = compressed;
    }
}

fn decompress_value(owner: &str, id: LogId, value: &mut Bytes) {
    if let Some(entry) = codec::decompress(owner, id, value) {
        *value = entry;
    }
}
