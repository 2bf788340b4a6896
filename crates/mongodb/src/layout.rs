//! The keys and documents of the collection `rows`. It is sharded by ranges of `_id`, which is a string, because
//! MongoDB orders binary data by length first.
//!
//! The keys of an owner begin with its slot in three hex digits, the letter of its kind, its address and a NUL:
//!
//! | then | document | fields |
//! |---|---|---|
//! | `h` | the head, which every owner with rows has | see [`HeadDocument`] |
//! | `l`, generation, `:`, id in 16 hex digits | a log entry | `v`: the value, `c`: the contact |
//! | `m`, the letter of its kind | an index entry | `m`: its key, with a character for each byte |
//! | `r`, collection, NUL, name | a record | `v`: the value, `n`: the version |
//! | `x`, generation | the note that this generation of the log is erased | `m`: `#` |
//!
//! The key of a lane's document is a slot, `!`, the [`WriterId`], `.` and the lane's number. Its field `m` is `!` and
//! the writer. `shard_writer.rs` describes the others. The fields `c` and `m` have indexes.

use bytes::Bytes;
use mongodb::bson::spec::BinarySubtype;
use mongodb::bson::{Binary, RawDocument, RawDocumentBuf, rawdoc};
use std::fmt;
use stentor_engine::{ClusterMemberId, LogId, Slot};
use stentor_store::rules::IndexedState;
use stentor_store::{IndexEntry, RowOwner, StoreError};

pub(crate) const ROWS: &str = "rows";
/// The names of the indexes.
pub(crate) const BY_KEY: &str = "_id_";
pub(crate) const BY_CONTACT: &str = "contacts";
pub(crate) const BY_INDEX_ENTRY: &str = "marks";
/// The field `m` of the notes about erased logs.
pub(crate) const ERASED: &str = "#";

/// The keys from the first one to before the second.
pub(crate) type KeyRange = (String, String);

/// The writer to which lanes belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriterId {
    Member(ClusterMemberId),
    /// A server without a cluster, by the revision of the cluster's document with which it opened the store.
    Standalone(i64),
}

impl fmt::Display for WriterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(member) => write!(f, "!m{}", member.0),
            Self::Standalone(opening) => write!(f, "!s{opening}"),
        }
    }
}

/// The range of the field `m` that contains the lanes of all writers.
pub(crate) fn writers_range() -> KeyRange {
    ("!".to_owned(), "\"".to_owned())
}

/// The lowest key of a slot. The number after the last slot gives a key above all.
pub(crate) fn slot_start(number: u16) -> String {
    if number < Slot::COUNT { format!("{number:03x}") } else { "g".to_owned() }
}

/// The keys of one owner.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DocumentKeys(String);

impl DocumentKeys {
    pub(crate) fn new(owner: &RowOwner) -> Self {
        Self(format!("{}{}{}\0", slot_start(owner.slot().number()), char::from(owner.kind), owner.address))
    }

    pub(crate) fn head(&self) -> String {
        format!("{}h", self.0)
    }

    pub(crate) fn entry(&self, generation: i64, id: LogId) -> String {
        format!("{}l{generation}:{:016x}", self.0, id.0)
    }

    /// The entries from `first` to `last`.
    pub(crate) fn entries(&self, generation: i64, first: LogId, last: LogId) -> KeyRange {
        (self.entry(generation, first), after(&self.entry(generation, last)))
    }

    pub(crate) fn log(&self, generation: i64) -> KeyRange {
        self.entries(generation, LogId(0), LogId::END)
    }

    pub(crate) fn index_entry(&self, index_entry: &IndexEntry) -> String {
        format!("{}m{}", self.0, index_entry.key().first().map_or('?', |kind| char::from(*kind)))
    }

    pub(crate) fn record(&self, collection: &str, key: &str) -> String {
        format!("{}r{collection}\0{key}", self.0)
    }

    pub(crate) fn collection(&self, collection: &str) -> KeyRange {
        (self.record(collection, ""), format!("{}r{collection}\u{1}", self.0))
    }

    pub(crate) fn records(&self) -> KeyRange {
        (format!("{}r", self.0), format!("{}s", self.0))
    }

    pub(crate) fn erasure(&self, generation: i64) -> String {
        format!("{}x{generation}", self.0)
    }
}

/// The lowest key that is greater than this one.
pub(crate) fn after(key: &str) -> String {
    format!("{key}\0")
}

/// The meaning of the rest of an owner's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DocumentKind<'a> {
    Head,
    Entry { generation: i64, id: LogId },
    IndexEntry,
    Record { collection: &'a str, key: &'a str },
    Erasure { generation: i64 },
}

/// The `_id` of a document.
pub(crate) fn key_of(document: &RawDocument) -> Result<&str, StoreError> {
    document.get_str("_id").map_err(|_| StoreError::Corrupt("a key that is not a string"))
}

/// True for the key of a lane's document.
pub(crate) fn is_lane(key: &str) -> bool {
    key.as_bytes().get(3) == Some(&b'!')
}

/// The owner and the kind of a document.
pub(crate) fn parse(document: &RawDocument) -> Result<(RowOwner, DocumentKind<'_>), StoreError> {
    parse_key(key_of(document)?).ok_or(StoreError::Corrupt("a key of an unknown form"))
}

fn parse_key(key: &str) -> Option<(RowOwner, DocumentKind<'_>)> {
    let (address, rest) = key.get(4..)?.split_once('\0')?;
    let owner = RowOwner { kind: *key.as_bytes().get(3)?, address: address.into() };
    let document_kind = match rest.split_at_checked(1)? {
        ("h", "") => DocumentKind::Head,
        ("l", rest) => {
            let (generation, id) = rest.split_once(':')?;
            DocumentKind::Entry {
                generation: generation.parse().ok()?,
                id: LogId(u64::from_str_radix(id, 16).ok()?),
            }
        }
        ("m", _) => DocumentKind::IndexEntry,
        ("r", rest) => {
            rest.split_once('\0').map(|(collection, key)| DocumentKind::Record { collection, key })?
        }
        ("x", generation) => DocumentKind::Erasure { generation: generation.parse().ok()? },
        _ => return None,
    };
    Some((owner, document_kind))
}

/// The id of a log entry.
pub(crate) fn id_of(document: &RawDocument) -> Result<LogId, StoreError> {
    match parse(document)? {
        (_, DocumentKind::Entry { id, .. }) => Ok(id),
        _ => Err(StoreError::Corrupt("expected a log entry, but found another kind of row")),
    }
}

/// The value of an entry or a record.
pub(crate) fn value_of(document: &RawDocument) -> Result<Bytes, StoreError> {
    let value = document.get_binary("v").map_err(|_| StoreError::Corrupt("a row without a value"))?;
    Ok(Bytes::copy_from_slice(value.bytes))
}

/// The version of a record.
pub(crate) fn version_of(document: &RawDocument) -> Result<u64, StoreError> {
    document
        .get_i64("n")
        .map(i64::cast_unsigned)
        .map_err(|_| StoreError::Corrupt("a record without a version"))
}

pub(crate) fn binary(bytes: &[u8]) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes: bytes.into() }
}

/// The key of an index entry as a string with the same order.
pub(crate) fn index_key_text(key: &[u8]) -> String {
    key.iter().copied().map(char::from).collect()
}

pub(crate) fn parse_index_entry(document: &RawDocument) -> Result<IndexEntry, StoreError> {
    let owner = parse(document)?.0;
    let text = document.get_str("m").ok();
    let key: Option<Vec<u8>> = text.and_then(|text| text.chars().map(|byte| byte.try_into().ok()).collect());
    key.and_then(|key| IndexEntry::from_key(&key, owner))
        .ok_or(StoreError::Corrupt("a mark of an unknown form"))
}

/// The store's metadata about an owner. An ordinary message does not change it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeadDocument {
    /// The log's tail, unless the log has a later entry.
    pub(crate) tail: LogId,
    /// The log has only the entries of this generation. Erasing a long log begins the next one.
    pub(crate) generation: i64,
    pub(crate) facts: IndexedState,
}

impl HeadDocument {
    pub(crate) fn document(&self) -> RawDocumentBuf {
        let IndexedState { preload_reasons, skeleton, oldest, days } = self.facts;
        rawdoc! {
            "tail": self.tail.0.cast_signed(),
            "generation": self.generation,
            "having": preload_reasons.iter().rev().fold(0, |bits, flag| bits << 1 | i32::from(*flag)),
            "skeleton": binary(skeleton.as_ref().map_or(&[], |skeleton| skeleton)),
            "oldest": oldest.map_or(-1, |id| id.0.cast_signed()),
            "days": i64::from(days),
        }
    }

    pub(crate) fn read(document: &RawDocument) -> Result<Self, StoreError> {
        let read = || {
            let preload_reasons = document.get_i32("having").ok()?;
            let indexed_state = IndexedState {
                preload_reasons: std::array::from_fn(|bit| preload_reasons >> bit & 1 == 1),
                skeleton: document.get_binary("skeleton").ok()?.bytes.try_into().ok(),
                oldest: document.get_i64("oldest").ok()?.try_into().ok().map(LogId),
                days: document.get_i64("days").ok()?.try_into().ok()?,
            };
            let tail = LogId(document.get_i64("tail").ok()?.try_into().ok()?);
            Some(Self { tail, generation: document.get_i64("generation").ok()?, facts: indexed_state })
        };
        read().ok_or(StoreError::Corrupt("the head of an owner"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Later versions must find these keys.
    #[test]
    fn keys_never_change() {
        let owner = RowOwner { kind: b'u', address: "a@b.org".into() };
        let keys = DocumentKeys::new(&owner);
        let start = format!("{:03x}ua@b.org\0", owner.slot().number());
        for (key, rest, document_kind) in [
            (keys.head(), "h", DocumentKind::Head),
            (
                keys.entry(2, LogId(255)),
                "l2:00000000000000ff",
                DocumentKind::Entry { generation: 2, id: LogId(255) },
            ),
            (keys.record("c", "k\0l"), "rc\0k\0l", DocumentKind::Record { collection: "c", key: "k\0l" }),
            (keys.erasure(7), "x7", DocumentKind::Erasure { generation: 7 }),
        ] {
            assert_eq!(key, format!("{start}{rest}"));
            assert_eq!(parse_key(&key), Some((owner.clone(), document_kind)));
        }
        for damaged in ["", "000", "000ua", "000ua\0", "000ua\0l0", "000ua\0é", "000é\0h"] {
            assert_eq!(parse_key(damaged), None, "{damaged:?}");
        }
    }

    #[test]
    fn head_is_read_as_written() {
        let indexed_state = IndexedState {
            preload_reasons: [true, false, false, true],
            skeleton: Some([7; 16]),
            oldest: Some(LogId(0)),
            days: 3,
        };
        for head in
            [HeadDocument::default(), HeadDocument { tail: LogId(9), generation: 1, facts: indexed_state }]
        {
            assert_eq!(HeadDocument::read(&head.document()), Ok(head));
        }
    }
}
