//! Writes rows of an export into an empty store. A batch needs four statements, however many rows it has. So it is
//! also fast with a distant database.

use super::names;
use super::rows::number;
use super::session::PostgresConnection;
use crate::backend::StoreError;
use crate::limits::{KEY_BYTES_MAX, LOG_ID_MAX};
use crate::row::{OwnedRow, StoredRow};
use bytes::Bytes;
use std::collections::BTreeMap;
use stentor_engine::LogId;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Error, Transaction};

const OWNERS: &str = "INSERT INTO owners AS o (owner, name, slot, tail) \
                      SELECT * FROM unnest($1::bytea[], $2::bytea[], $3::integer[], $4::bigint[]) \
                      ON CONFLICT (owner) DO UPDATE SET tail = greatest(o.tail, excluded.tail)";
const RECORDS: &str = "INSERT INTO records (owner, collection, key, long_key, version, value) \
     SELECT * FROM unnest($1::bytea[], $2::bytea[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bytea[])";
const ENTRIES: &str = "INSERT INTO log (owner, id, value, contact) \
                       SELECT * FROM unnest($1::bytea[], $2::bigint[], $3::bytea[], $4::bytea[])";
/// Suffixes for `RECORDS` and `ENTRIES` that replace stored rows. They make each row cost about half as much again.
const REPLACING: [&str; 2] = [
    " ON CONFLICT (owner, collection, key) DO UPDATE SET version = excluded.version, value = excluded.value",
    " ON CONFLICT (owner, id) DO UPDATE SET value = excluded.value, contact = excluded.contact",
];

/// Valid rows by their keys in the tables, each once.
#[derive(Default)]
pub(super) struct RestoreRows {
    owners: BTreeMap<Vec<u8>, RestoredOwner>,
    records: BTreeMap<RecordKey, (i64, Bytes)>,
    entries: BTreeMap<(Vec<u8>, i64), RestoredEntry>,
    index_entries: super::owner_index::RestoredIndexEntries,
}

/// The owner, the collection and the name.
type RecordKey = (Vec<u8>, Box<str>, Box<str>);

struct RestoredOwner {
    name: Vec<u8>,
    slot: i32,
    tail: i64,
}

struct RestoredEntry {
    contact: Option<Box<str>>,
    value: Bytes,
}

impl RestoreRows {
    /// Prepares rows for the tables.
    ///
    /// # Errors
    /// A name is too long, or an id is too high for this engine.
    pub(super) fn from_rows(rows: Vec<OwnedRow>) -> Result<Self, StoreError> {
        let mut restored = Self {
            index_entries: super::owner_index::RestoredIndexEntries::from_rows(&rows),
            ..Self::default()
        };
        for OwnedRow { owner, row } in rows {
            let (id, bytes) = match &row {
                StoredRow::Record { collection, key, .. }
                    if collection.len() <= names::COLLECTION_BYTES_MAX =>
                {
                    (LogId(0), key.len())
                }
                StoredRow::Record { .. } => {
                    return Err(StoreError::Corrupt("the name of a collection is too long"));
                }
                StoredRow::Entry { id, .. } | StoredRow::Tail(id) => (*id, 0),
            };
            if id.0 > LOG_ID_MAX {
                return Err(StoreError::Corrupt("the id of an entry is too large"));
            }
            if owner.address.len() + bytes > KEY_BYTES_MAX {
                return Err(StoreError::Corrupt("a key is too long"));
            }
            let name = names::name(owner.kind, &owner.address);
            let stored = names::owner(&name).into_owned();
            let slot = owner.slot().number().into();
            let known =
                restored.owners.entry(stored.clone()).or_insert(RestoredOwner { name, slot, tail: 0 });
            known.tail = known.tail.max(number(id.0));
            match row {
                StoredRow::Record { collection, key, version, value } => {
                    restored.records.insert((stored, collection, key), (number(version), value));
                }
                StoredRow::Entry { id, contact, value } => {
                    restored.entries.insert((stored, number(id.0)), RestoredEntry { contact, value });
                }
                StoredRow::Tail(_) => {}
            }
        }
        Ok(restored)
    }

    /// Writes all rows in one transaction. Some exist already if the response to an earlier attempt was lost.
    pub(super) async fn put(&self, connection: &mut PostgresConnection) -> Result<(), Error> {
        match self.put_with(connection, ["", ""]).await {
            Err(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION) => {
                self.put_with(connection, REPLACING).await
            }
            put => put,
        }
    }

    async fn put_with(
        &self,
        connection: &mut PostgresConnection,
        [of_records, of_entries]: [&str; 2],
    ) -> Result<(), Error> {
        let transaction = connection.client.transaction().await?;
        self.put_owners(&transaction).await?;
        self.put_records(&transaction, of_records).await?;
        self.put_entries(&transaction, of_entries).await?;
        self.index_entries.put(&transaction).await?;
        transaction.commit().await
    }

    async fn put_owners(&self, transaction: &Transaction<'_>) -> Result<(), Error> {
        let stored: Vec<&[u8]> = self.owners.keys().map(|stored| &**stored).collect();
        let names: Vec<&[u8]> = self.owners.values().map(|owner| &*owner.name).collect();
        let slots: Vec<i32> = self.owners.values().map(|owner| owner.slot).collect();
        let tails: Vec<i64> = self.owners.values().map(|owner| owner.tail).collect();
        transaction.execute(OWNERS, &[&stored, &names, &slots, &tails]).await.map(drop)
    }

    async fn put_records(&self, transaction: &Transaction<'_>, end: &str) -> Result<(), Error> {
        let owners: Vec<&[u8]> = self.records.keys().map(|(owner, ..)| &**owner).collect();
        let collections: Vec<&[u8]> = self.records.keys().map(|(_, name, _)| name.as_bytes()).collect();
        let keys: Vec<_> = self.records.keys().map(|(.., key)| names::key(key)).collect();
        let keys: Vec<&[u8]> = keys.iter().map(|key| &**key).collect();
        let long_keys: Vec<Option<&[u8]>> =
            self.records.keys().map(|(.., key)| names::long_key(key)).collect();
        let versions: Vec<i64> = self.records.values().map(|(version, _)| *version).collect();
        let values: Vec<&[u8]> = self.records.values().map(|(_, value)| &**value).collect();
        let parameters: [&(dyn ToSql + Sync); 6] =
            [&owners, &collections, &keys, &long_keys, &versions, &values];
        transaction.execute(&[RECORDS, end].concat(), &parameters).await.map(drop)
    }

    async fn put_entries(&self, transaction: &Transaction<'_>, end: &str) -> Result<(), Error> {
        let owners: Vec<&[u8]> = self.entries.keys().map(|(owner, _)| &**owner).collect();
        let ids: Vec<i64> = self.entries.keys().map(|(_, id)| *id).collect();
        let values: Vec<&[u8]> = self.entries.values().map(|entry| &*entry.value).collect();
        let contacts: Vec<Option<&[u8]>> =
            self.entries.values().map(|entry| entry.contact.as_deref().map(str::as_bytes)).collect();
        transaction.execute(&[ENTRIES, end].concat(), &[&owners, &ids, &values, &contacts]).await.map(drop)
    }
}
