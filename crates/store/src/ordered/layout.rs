//! The layout of rows in an engine that has one ordered table of bytes.
//!
//! A key consists of the letter of the owner's kind, its address, a NUL, the letter of the table, and the rest:
//!
//! | table | rest of the key | value, after the byte of the format |
//! |---|---|---|
//! | `c`, the log by contact | contact, NUL, id, 8 bytes big-endian | nothing |
//! | `l`, the log | id, 8 bytes big-endian | the entry's value; of format 2, before it the contact's length, 2 bytes, and the contact |
//! | `r`, records | collection, NUL, name | version, 8 bytes big-endian, the record's value |
//! | `t`, the tail | nothing | id, 8 bytes big-endian |
//! | `u`, the owner's indexed state | nothing | flags, 1 byte; skeleton, 16; oldest id, 8; days, 4 |
//!
//! Addresses have no NUL (RFC 7622 forbids control characters), and names of collections have none either. So the
//! rows of different owners are never mixed. `erasure.rs` describes the floors of erased logs.
//!
//! The keys that begin with the byte 255 come after all owners:
//!
//! | rest of the key | value, after the byte of the format |
//! |---|---|
//! | NUL: the progress of the index migration | the number of owners, 8 bytes; the first key that is left, or 255 |
//! | an index entry: its kind and sort key, the owner's kind, the address | the length of kind and sort key, 4 bytes |

use crate::backend::StoreError;
use crate::owner_index::IndexEntry;
use crate::owner_index::facts::IndexedState;
use crate::row::RowOwner;
use bytes::BufMut;
use stentor_engine::{EntityKey, LogId};

/// The first byte of each value: the version of its format.
const FORMAT: u8 = 1;
/// The format of a log entry with a contact.
const WITH_CONTACT: u8 = 2;
/// The first key after the rows of all owners.
pub(crate) const OWNERS_END: &[u8] = &[u8::MAX];
/// The key of the row with the progress of the index migration.
pub(crate) const MIGRATED: &[u8] = &[u8::MAX, 0];

/// The location of a row among those of its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowLocation<'a> {
    Contact(&'a str, LogId),
    Log(LogId),
    Record(&'a str, &'a str),
    Tail,
    Facts,
}

/// Creates the keys of one owner's rows.
#[derive(Clone, Debug)]
pub(crate) struct RowKeys {
    prefix: Vec<u8>,
}

impl From<&EntityKey> for RowKeys {
    fn from(key: &EntityKey) -> Self {
        let (kind, address) = key.parts();
        Self::new(kind, address)
    }
}

impl From<&RowOwner> for RowKeys {
    fn from(owner: &RowOwner) -> Self {
        Self::new(owner.kind, &owner.address)
    }
}

impl RowKeys {
    fn new(kind: u8, address: &str) -> Self {
        let mut prefix = Vec::with_capacity(address.len() + 2);
        prefix.push(kind);
        prefix.extend_from_slice(address.as_bytes());
        prefix.push(0);
        Self { prefix }
    }

    /// The common prefix of all rows of this owner.
    pub(crate) fn all(&self) -> &[u8] {
        &self.prefix
    }

    /// The first key after all rows of this owner.
    pub(crate) fn end(&self) -> Vec<u8> {
        after_prefix(self.prefix.clone())
    }

    /// True for the key of one of this owner's records.
    pub(crate) fn is_record(&self, key: &[u8]) -> bool {
        key.strip_prefix(self.all()).is_some_and(|rest| rest.starts_with(b"r"))
    }

    /// The key of a row.
    pub(crate) fn row(&self, location: RowLocation<'_>) -> Vec<u8> {
        let (tag, parts): (u8, [&[u8]; 3]) = match location {
            RowLocation::Log(LogId(id)) => {
                let mut row = Vec::with_capacity(self.prefix.len() + 9);
                row.extend_from_slice(&self.prefix);
                row.push(b'l');
                row.put_u64(id);
                return row;
            }
            RowLocation::Contact(contact, LogId(id)) => {
                let mut row = self.contact(contact);
                row.put_u64(id);
                return row;
            }
            RowLocation::Record(collection, key) => (b'r', [collection.as_bytes(), b"\0", key.as_bytes()]),
            RowLocation::Tail => (b't', [b"", b"", b""]),
            RowLocation::Facts => (b'u', [b"", b"", b""]),
        };
        let length = parts.iter().map(|part| part.len()).sum::<usize>();
        let mut row = Vec::with_capacity(self.prefix.len() + 1 + length);
        row.extend_from_slice(&self.prefix);
        row.push(tag);
        for part in parts.iter() {
            row.extend_from_slice(part);
        }
        row
    }
}

impl RowKeys {
    /// The common prefix of the keys of a contact's entries.
    fn contact(&self, contact: &str) -> Vec<u8> {
        let mut row = Vec::with_capacity(self.prefix.len() + contact.len() + 10);
        row.extend_from_slice(&self.prefix);
        row.push(b'c');
        row.extend_from_slice(contact.as_bytes());
        row.push(0);
        row
    }
}

/// The first key after all keys with this prefix. The last byte of the prefix must be below 255, which is always so
/// here.
pub(crate) fn after_prefix(mut prefix: Vec<u8>) -> Vec<u8> {
    if let Some(last) = prefix.last_mut() {
        *last = last.saturating_add(1);
    }
    prefix
}

/// Splits the key of a row into its parts.
pub(crate) fn parse(row: &[u8]) -> Result<(RowOwner, RowLocation<'_>), StoreError> {
    let (owner, rest) = split_nul(row).ok_or(StoreError::Corrupt("a key without an owner"))?;
    let (kind, address) = owner.split_first().ok_or(StoreError::Corrupt("a key without a kind"))?;
    let (tag, rest) = rest.split_first().ok_or(StoreError::Corrupt("a key without a table"))?;
    let location = match tag {
        b'c' => {
            let (contact, id) =
                split_nul(rest).ok_or(StoreError::Corrupt("an entry by contact without one"))?;
            RowLocation::Contact(text(contact)?, number(id)?)
        }
        b'l' => RowLocation::Log(number(rest)?),
        b'r' => {
            let (collection, key) =
                split_nul(rest).ok_or(StoreError::Corrupt("a record without a collection"))?;
            RowLocation::Record(text(collection)?, text(key)?)
        }
        b't' if rest.is_empty() => RowLocation::Tail,
        b'u' if rest.is_empty() => RowLocation::Facts,
        _ => return Err(StoreError::Corrupt("a key of an unknown table")),
    };
    Ok((RowOwner { kind: *kind, address: text(address)?.into() }, location))
}

fn split_nul(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = bytes.iter().position(|byte| *byte == 0)?;
    Some((bytes.get(..at)?, bytes.get(at + 1..)?))
}

fn text(bytes: &[u8]) -> Result<&str, StoreError> {
    std::str::from_utf8(bytes).map_err(|_| StoreError::Corrupt("a name that is not UTF-8"))
}

fn number(bytes: &[u8]) -> Result<LogId, StoreError> {
    let bytes = bytes.try_into().map_err(|_| StoreError::Corrupt("an id that is not eight bytes"))?;
    Ok(LogId(u64::from_be_bytes(bytes)))
}

/// The value of a row that contains a log id.
pub(crate) fn id_value(LogId(id): LogId) -> Vec<u8> {
    [&[FORMAT][..], &id.to_be_bytes()].concat()
}

/// Reads [`id_value`].
pub(crate) fn read_id(row: &[u8]) -> Result<LogId, StoreError> {
    number(strip_format(row)?)
}

/// The value of a record's row.
pub(crate) fn record_value(version: u64, value: &[u8]) -> Vec<u8> {
    let mut row = Vec::with_capacity(9 + value.len());
    row.push(FORMAT);
    row.put_u64(version);
    row.extend_from_slice(value);
    row
}

/// Reads [`record_value`]: the version and the value.
pub(crate) fn read_record(row: &[u8]) -> Result<(u64, &[u8]), StoreError> {
    let (version, value) = strip_format(row)?
        .split_first_chunk::<8>()
        .ok_or(StoreError::Corrupt("a record without a version"))?;
    Ok((u64::from_be_bytes(*version), value))
}

/// The value of the row that finds an entry by its contact.
pub(crate) fn contact_value() -> Vec<u8> {
    vec![FORMAT]
}

/// The value of a log entry's row.
pub(crate) fn entry_value(contact: Option<&str>, value: &[u8]) -> Vec<u8> {
    let mut row = Vec::with_capacity(3 + contact.map_or(0, str::len) + value.len());
    // The length was checked before, so it fits.
    match contact.and_then(|contact| Some((u16::try_from(contact.len()).ok()?, contact))) {
        None => row.push(FORMAT),
        Some((length, contact)) => {
            row.push(WITH_CONTACT);
            row.put_u16(length);
            row.extend_from_slice(contact.as_bytes());
        }
    }
    row.extend_from_slice(value);
    row
}

/// Reads [`entry_value`]: the contact and the value.
pub(crate) fn read_entry(row: &[u8]) -> Result<(Option<&str>, &[u8]), StoreError> {
    let Some((&WITH_CONTACT, rest)) = row.split_first() else { return Ok((None, strip_format(row)?)) };
    let (length, rest) =
        rest.split_first_chunk::<2>().ok_or(StoreError::Corrupt("an entry without a contact"))?;
    let length = usize::from(u16::from_be_bytes(*length));
    let (contact, value) =
        rest.split_at_checked(length).ok_or(StoreError::Corrupt("a contact that is cut off"))?;
    Ok((Some(text(contact)?), value))
}

/// The value of the row with an owner's indexed state. From the lowest bit, the flags are `preload_reasons`, then
/// whether there is a skeleton, and whether there is an oldest entry.
pub(crate) fn facts_value(indexed_state: &IndexedState) -> Vec<u8> {
    let flags = indexed_state
        .preload_reasons
        .into_iter()
        .chain([indexed_state.skeleton.is_some(), indexed_state.oldest.is_some()]);
    let mut row = vec![FORMAT, flags.rev().fold(0, |bits, flag| bits << 1 | u8::from(flag))];
    row.extend(indexed_state.skeleton.unwrap_or_default());
    row.put_u64(indexed_state.oldest.unwrap_or_default().0);
    row.put_u32(indexed_state.days);
    row
}

/// Reads [`facts_value`].
pub(crate) fn read_facts(row: &[u8]) -> Result<IndexedState, StoreError> {
    let read = |row: &[u8]| {
        let (flags, row) = row.split_first()?;
        let (skeleton, row) = row.split_first_chunk()?;
        let (oldest, days) = row.split_first_chunk()?;
        let has = |bit: u8| flags >> bit & 1 == 1;
        Some(IndexedState {
            preload_reasons: [0, 1, 2, 3].map(has),
            skeleton: has(4).then_some(*skeleton),
            oldest: has(5).then_some(LogId(u64::from_be_bytes(*oldest))),
            days: u32::from_be_bytes(days.try_into().ok()?),
        })
    };
    read(strip_format(row)?).ok_or(StoreError::Corrupt("the facts of an owner"))
}

/// The key of the row for a [`IndexEntry::key`].
pub(crate) fn index_entry_key(key: &[u8]) -> Vec<u8> {
    [OWNERS_END, key].concat()
}

/// The value of an index entry's row.
pub(crate) fn index_entry_value(index_entry: &IndexEntry) -> Vec<u8> {
    let mut row = vec![FORMAT];
    row.put_u32(u32::try_from(index_entry.prefix.len()).unwrap_or(u32::MAX));
    row
}

/// Reads the row of an index entry.
pub(crate) fn read_index_entry(key: &[u8], row: &[u8]) -> Result<IndexEntry, StoreError> {
    let read = |length: &[u8]| {
        let length = usize::try_from(u32::from_be_bytes(length.try_into().ok()?)).ok()?;
        let (prefix, name) = key.strip_prefix(OWNERS_END)?.split_at_checked(length)?;
        let (kind, address) = name.split_first()?;
        Some(IndexEntry {
            prefix: prefix.into(),
            owner: RowOwner { kind: *kind, address: text(address).ok()?.into() },
        })
    };
    read(strip_format(row)?).ok_or(StoreError::Corrupt("a mark"))
}

/// The value of the row [`MIGRATED`].
pub(crate) fn migrated_value(done: u64, next: &[u8]) -> Vec<u8> {
    record_value(done, next)
}

/// Reads [`migrated_value`].
pub(crate) fn read_migrated(row: &[u8]) -> Result<(u64, Vec<u8>), StoreError> {
    read_record(row).map(|(done, next)| (done, next.into()))
}

fn strip_format(row: &[u8]) -> Result<&[u8], StoreError> {
    match row.split_first() {
        Some((&FORMAT, rest)) => Ok(rest),
        Some(_) => Err(StoreError::Corrupt("a row of another format")),
        None => Err(StoreError::Corrupt("an empty row")),
    }
}
