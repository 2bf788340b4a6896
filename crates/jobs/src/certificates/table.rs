//! A member's copy of the keystore. A handshake cannot wait for the store, so all records are in memory. A key is
//! decrypted when a handshake first needs it.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use rustls::sign::CertifiedKey;
use stentor_engine::{DecodeError, LogId, QueryResult, StoreQuery};
use stentor_entity_core::keystore::{self, RECORDS};
use stentor_store::Store;

use super::limits::KEYSTORE_PAGE_SIZE;
use super::record::{Base64Bytes, KeystoreRecord};
use super::secrets::KeystoreSecrets;
use crate::domains::{page, read};
use crate::{ControlError, ControlResult};

/// All records of the keystore, at one position of its log.
#[derive(Default)]
pub struct KeystoreTable {
    /// The log position of the last change that the table contains.
    pub(super) position: LogId,
    entries: BTreeMap<Box<str>, Arc<KeystoreEntry>>,
    /// The number of keys that each secret has encrypted.
    pub(super) keys_per_secret: BTreeMap<String, usize>,
    /// The records with a certificate, by its expiry time.
    pub(super) expiries: BTreeSet<(u64, Box<str>)>,
    /// The domains whose last order has failed.
    pub(super) failing: BTreeSet<Box<str>>,
    /// The domains whose order waits for challenges.
    challenged: BTreeSet<Box<str>>,
    /// Certificates share the memory of their issuers.
    issuers: HashSet<Base64Bytes>,
}

/// A record, and its certificate as TLS needs it.
pub(super) struct KeystoreEntry {
    pub(super) record: KeystoreRecord,
    certified_key: OnceLock<Option<Arc<CertifiedKey>>>,
}

impl KeystoreEntry {
    /// `None` without a certificate, or if its key cannot be decrypted.
    pub(super) fn certified_key(&self, name: &str, secrets: &KeystoreSecrets) -> Option<Arc<CertifiedKey>> {
        self.record.usable_certificate(secrets)?;
        let decrypt = || {
            let certified_key = self.record.certified_key(name, secrets);
            if certified_key.is_none() {
                tracing::error!(
                    domain = name,
                    "the stored key of a certificate is damaged; add or renew the certificate"
                );
            }
            certified_key.map(Arc::new)
        };
        self.certified_key.get_or_init(decrypt).clone()
    }

    /// True if a handshake has found that the key cannot be used, although this member has its secret.
    pub(super) fn is_damaged(&self) -> bool {
        matches!(self.certified_key.get(), Some(None))
    }
}

/// The changes in the store after a log position.
pub(super) enum KeystoreUpdate {
    /// The new position, and the records that have changed. A deleted one is `None`.
    Changes(LogId, BTreeMap<String, Option<KeystoreRecord>>),
    /// The log does not reach back so far.
    Gap,
}

impl KeystoreTable {
    /// Reads all records. Later pages may be newer than the position, so the log must follow.
    ///
    /// # Errors
    /// [`crate::ControlErrorKind::Unavailable`] if the store did not respond. Otherwise a record has a newer version.
    pub async fn read(store: &Store) -> ControlResult<Self> {
        let query_result = read(store, keystore::key(), vec![StoreQuery::Tail]).await?;
        let [QueryResult::Tail(position)] = query_result[..] else { return Err(unavailable()) };
        let mut table = Self { position, ..Self::default() };
        let mut after = None;
        let mut has_more = position > LogId(0);
        while has_more {
            let page = page(store, keystore::key(), RECORDS, after, KEYSTORE_PAGE_SIZE).await?;
            for stored in &page {
                table.set(&stored.key, decode(stored)?);
            }
            after = page.last().map(|last| last.key.clone());
            has_more = page.len() == KEYSTORE_PAGE_SIZE as usize;
        }
        Ok(table)
    }

    pub(super) fn entry(&self, name: &str) -> Option<&Arc<KeystoreEntry>> {
        self.entries.get(name)
    }

    pub(super) fn get(&self, name: &str) -> Option<&KeystoreRecord> {
        self.entries.get(name).map(|entry| &entry.record)
    }

    /// The records whose names follow this one.
    pub(super) fn after<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = (&'a str, &'a KeystoreRecord)> + use<'a> {
        let entries = self.entries.range::<str, _>((Bound::Excluded(name), Bound::Unbounded));
        entries.map(|(name, entry)| (&**name, &entry.record))
    }

    /// The key authorization for the token of an open challenge.
    pub(super) fn key_authorization(&self, token: &str) -> Option<String> {
        let mut open = self
            .challenged
            .iter()
            .filter_map(|name| self.get(name))
            .flat_map(|record| &record.order.challenges);
        open.find(|challenge| challenge.strip_prefix(token).is_some_and(|rest| rest.starts_with('.')))
            .cloned()
    }

    /// Replaces or deletes a record.
    pub(super) fn set(&mut self, name: &str, record: Option<KeystoreRecord>) {
        if let Some(before) = self.entries.remove(name) {
            if let Some(key) = &before.record.key
                && let Some(count) = self.keys_per_secret.remove(&key.by).filter(|count| *count > 1)
            {
                self.keys_per_secret.insert(key.by.clone(), count - 1);
            }
            if let Some(certificate) = &before.record.certificate {
                self.expiries.remove(&(certificate.expires, name.into()));
            }
            self.failing.remove(name);
            self.challenged.remove(name);
        }
        let Some(mut record) = record else { return };
        if let Some(key) = &record.key {
            *self.keys_per_secret.entry(key.by.clone()).or_default() += 1;
        }
        if let Some(certificate) = &mut record.certificate {
            self.expiries.insert((certificate.expires, name.into()));
            for issuer in certificate.chain.iter_mut().skip(1) {
                match self.issuers.get(issuer) {
                    Some(known) => issuer.clone_from(known),
                    None => {
                        self.issuers.insert(issuer.clone());
                    }
                }
            }
        }
        if record.order.error.is_some() {
            self.failing.insert(name.into());
        }
        if !record.order.challenges.is_empty() {
            self.challenged.insert(name.into());
        }
        self.entries.insert(name.into(), Arc::new(KeystoreEntry { record, certified_key: OnceLock::new() }));
    }
}

/// A page of the changes after a position. `None` if there are none. The records may be newer than the new position,
/// but then further changes follow.
pub(super) async fn read_update(store: &Store, after: LogId) -> ControlResult<Option<KeystoreUpdate>> {
    let log = StoreQuery::LogAfter { after, limit: KEYSTORE_PAGE_SIZE };
    let query_result = read(store, keystore::key(), vec![StoreQuery::Tail, log]).await?;
    let [QueryResult::Tail(tail), QueryResult::Log(entries)] = &query_result[..] else {
        return Err(unavailable());
    };
    if *tail <= after {
        return Ok(None);
    }
    let mut position = after;
    let mut changed = BTreeMap::new();
    for entry in entries {
        if entry.id != position.next() {
            return Ok(Some(KeystoreUpdate::Gap));
        }
        let Some(names) = keystore::changed_names(&entry.value) else {
            return Ok(Some(KeystoreUpdate::Gap));
        };
        position = entry.id;
        changed.extend(names.into_iter().map(|name| (name, None)));
    }
    if position == after {
        return Ok(Some(KeystoreUpdate::Gap));
    }
    let keys = changed.keys().map(|name| name.as_str().into()).collect();
    let query_result =
        read(store, keystore::key(), vec![StoreQuery::RecordsByKey { collection: RECORDS, keys }]).await?;
    let [QueryResult::Records(records)] = &query_result[..] else { return Err(unavailable()) };
    for stored in records {
        changed.insert(stored.key.to_string(), decode(stored)?);
    }
    Ok(Some(KeystoreUpdate::Changes(position, changed)))
}

/// A damaged record counts as absent, so that a new certificate can take its place.
fn decode(stored: &stentor_engine::StoredRecord) -> ControlResult<Option<KeystoreRecord>> {
    match keystore::decode_record(&stored.value) {
        Ok(record) => Ok(Some(record)),
        Err(DecodeError::Corrupt) => {
            tracing::error!(
                name = &*stored.key,
                "the record of a certificate is damaged and is ignored; add or renew the certificate"
            );
            Ok(None)
        }
        Err(DecodeError::NewerVersion) => {
            let message = format!(
                "the record {} was written by a newer version of Stentor; upgrade this server",
                stored.key
            );
            Err(ControlError::internal(message))
        }
    }
}

pub(super) fn unavailable() -> ControlError {
    ControlError::unavailable("the store did not respond to a certificate query; try again")
}
