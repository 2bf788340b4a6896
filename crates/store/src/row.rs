//! Stored rows, independent of an engine's layout. This is the content of an export.

use bytes::Bytes;
use stentor_engine::{EntityKey, LogId, Slot};

/// The name of an owner as text: the letter of its kind, and its address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowOwner {
    /// The letter of [`EntityKey::parts`].
    pub kind: u8,
    /// The address.
    pub address: Box<str>,
}

impl RowOwner {
    /// Its slot.
    pub fn slot(&self) -> Slot {
        Slot::from_key_parts(self.kind, &self.address)
    }
}

impl From<&EntityKey> for RowOwner {
    fn from(key: &EntityKey) -> Self {
        let (kind, address) = key.parts();
        Self { kind, address: address.into() }
    }
}

/// A row with its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnedRow {
    /// The owner.
    pub owner: RowOwner,
    /// The row.
    pub row: StoredRow,
}

/// A stored row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoredRow {
    /// A record.
    Record {
        /// Its collection.
        collection: Box<str>,
        /// Its name in the collection.
        key: Box<str>,
        /// Its version.
        version: u64,
        /// Its value.
        value: Bytes,
    },
    /// A log entry.
    Entry {
        /// Its id.
        id: LogId,
        /// The contact by which it can be found.
        contact: Option<Box<str>>,
        /// Its value.
        value: Bytes,
    },
    /// The highest id that the log ever had.
    Tail(LogId),
}

impl StoredRow {
    /// The length of its value in bytes.
    pub(crate) fn value_bytes(&self) -> usize {
        match self {
            Self::Record { value, .. } | Self::Entry { value, .. } => value.len(),
            Self::Tail(_) => 0,
        }
    }
}
