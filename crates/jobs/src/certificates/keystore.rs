//! One member's view of the stored certificates. It reads a change when the member that made it sends a sync request.
//! If that request is lost, the worker finds the change within a minute.

use parking_lot::{RwLock, RwLockReadGuard};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use rustls::sign::CertifiedKey;
use stentor_config::{Config, read_gossip_keys};
use stentor_engine::{CommandReply, LogId};
use stentor_entity_core::keystore;
use stentor_runtime::RuntimeHandle;
use tokio::sync::{Mutex, broadcast};
use tokio::time::{Instant, sleep};

use super::limits::CHANGED_NAMES_MAX;
use super::record::KeystoreRecord;
use super::secrets::KeystoreSecrets;
use super::table::{KeystoreEntry, KeystoreTable, KeystoreUpdate, read_update};
use crate::limits::{DOMAIN_CHANGE_TIMEOUT, DOMAIN_RETRY_DELAY};
use crate::members::ClusterMemberAdminRequest;
use crate::{ControlError, ControlResult};

/// This member's copy of the stored certificates, and the way to change them.
pub struct Keystore {
    pub(super) administration: RuntimeHandle,
    table: RwLock<KeystoreTable>,
    settings: RwLock<Arc<KeystoreSettings>>,
    /// When the last successful read of the log began. The lock serialises readers.
    read_at: Mutex<Instant>,
    /// Notifies the worker of each record that changes, by name. `None` stands for all records, or for the settings.
    pub(super) changed: broadcast::Sender<Option<Box<str>>>,
}

/// A configuration, with the secrets in its file.
pub struct KeystoreSettings {
    pub(super) config: Config,
    pub(super) secrets: KeystoreSecrets,
}

/// The new state of each record that changes. `None` deletes it.
pub(super) type KeystoreWrites = BTreeMap<String, Option<KeystoreRecord>>;

impl KeystoreSettings {
    /// Reads the secrets, and checks that they can decrypt all keys of the table.
    ///
    /// # Errors
    /// The secrets cannot be read, or cannot decrypt all keys. The text says what to do.
    pub fn new(config: &Config, table: &KeystoreTable) -> Result<Self, String> {
        let secrets = match &config.tls.secret_file {
            Some(path) => KeystoreSecrets::new(
                &read_gossip_keys(path).map_err(|why| format!("{} {why}", path.display()))?,
            ),
            None => KeystoreSecrets::default(),
        };
        let settings = Self { config: config.clone(), secrets };
        let Some((id, count)) = table.keys_per_secret.iter().find(|(id, _)| settings.is_secret_missing(id))
        else {
            return Ok(settings);
        };
        let lack = match &config.tls.secret_file {
            Some(path) => format!("{} does not contain that secret", path.display()),
            None => "tls.secret_file is not set".to_owned(),
        };
        Err(format!(
            "stored keys ({count}) are encrypted with the secret {id}, but {lack}. Use the secret \
             file of the server that stored them. If the secret is lost, set lost_secrets = \
             [\"{id}\"] under [tls]"
        ))
    }

    /// True if the file does not have this secret, and the operator has not given it up.
    fn is_secret_missing(&self, id: &str) -> bool {
        !self.secrets.contains(id) && !self.config.tls.lost_secrets.iter().any(|lost| lost == id)
    }
}

impl Keystore {
    /// Creates the keystore from a table that was read at startup.
    pub fn new(runtime_handle: RuntimeHandle, table: KeystoreTable, settings: KeystoreSettings) -> Arc<Self> {
        Arc::new(Self {
            administration: runtime_handle,
            table: RwLock::new(table),
            settings: RwLock::new(Arc::new(settings)),
            read_at: Mutex::new(Instant::now()),
            changed: broadcast::Sender::new(CHANGED_NAMES_MAX),
        })
    }

    /// This member's copy of the records. Changes wait while it is held.
    pub fn table(&self) -> RwLockReadGuard<'_, KeystoreTable> {
        self.table.read()
    }

    pub(super) fn settings(&self) -> Arc<KeystoreSettings> {
        Arc::clone(&self.settings.read())
    }

    /// Applies a reloaded configuration.
    pub fn reconfigure(&self, settings: KeystoreSettings) {
        *self.settings.write() = Arc::new(settings);
    }

    /// Makes the worker look at all domains, once the table of domains has the hosts of a reload.
    pub fn request_rescan(&self) {
        // Without a worker, nobody needs to know.
        let _ = self.changed.send(None);
    }

    /// The stored certificate of a host.
    pub fn certificate_for(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        let (name, entry) = self.entry_for(host)?;
        entry.certified_key(&name, &self.settings().secrets)
    }

    /// True if a host shows a stored certificate. No key is decrypted for this.
    pub fn has_certificate(&self, host: &str) -> bool {
        self.entry_for(host).is_some()
    }

    /// The record with a host's certificate: its own, or for a stored domain that of its wildcard.
    pub(super) fn entry_for(&self, host: &str) -> Option<(String, Arc<KeystoreEntry>)> {
        let table = self.table();
        if table.expiries.is_empty() {
            return None;
        }
        let settings = self.settings();
        let find = |name: String| {
            let entry = table
                .entry(&name)
                .filter(|entry| entry.record.usable_certificate(&settings.secrets).is_some())?;
            Some((name, Arc::clone(entry)))
        };
        find(host.to_owned()).or_else(|| {
            self.administration.hosts().domains.stored_host(host)?;
            find(format!("*.{}", host.split_once('.')?.1))
        })
    }

    /// The key authorization for a token, if an order waits for its challenge. An unknown one may be in the store.
    pub async fn key_authorization(&self, token: &str) -> Option<String> {
        if self.table().key_authorization(token).is_none() {
            self.catch_up().await.ok()?;
        }
        self.table().key_authorization(token)
    }

    /// Applies all changes that the store has now. Callers that are waiting for the lock share the next read.
    pub(super) async fn catch_up(&self) -> ControlResult<()> {
        let requested_at = Instant::now();
        let mut read_at = self.read_at.lock().await;
        if *read_at > requested_at {
            return Ok(());
        }
        let begun = Instant::now();
        let store = self.administration.store();
        loop {
            let position = self.table().position;
            match read_update(store, position).await? {
                Some(KeystoreUpdate::Changes(position, records)) => self.apply(position, records),
                Some(KeystoreUpdate::Gap) => {
                    let all = KeystoreTable::read(store).await?;
                    *self.table.write() = all;
                    self.request_rescan();
                }
                None => break,
            }
        }
        *read_at = begun;
        Ok(())
    }

    fn apply(&self, position: LogId, records: KeystoreWrites) {
        let settings = self.settings();
        let mut table = self.table.write();
        table.position = position;
        for (name, record) in records {
            let id = record.as_ref().and_then(|record| Some(record.key.as_ref()?.by.as_str()));
            if let Some(id) =
                id.filter(|id| settings.is_secret_missing(id) && !table.keys_per_secret.contains_key(*id))
            {
                tracing::error!(
                    id,
                    "this server lacks the secret of a stored key; add it to tls.secret_file, and \
                     reload"
                );
            }
            table.set(&name, record);
            let _ = self.changed.send(Some(name.into()));
        }
    }

    /// Stores what `plan` makes of the current table. It is called again if another change comes first.
    pub(super) async fn update(
        &self,
        mut plan: impl FnMut(&KeystoreTable) -> ControlResult<KeystoreWrites>,
    ) -> ControlResult<()> {
        let end = Instant::now() + DOMAIN_CHANGE_TIMEOUT;
        let mut sent: Option<(LogId, KeystoreWrites)> = None;
        while Instant::now() < end {
            self.catch_up().await?;
            let command = {
                let table = self.table();
                let writes = match sent.take() {
                    // The last write was applied, even if its response was lost.
                    Some((_, writes))
                        if writes.iter().all(|(name, record)| table.get(name) == record.as_ref()) =>
                    {
                        return Ok(());
                    }
                    // The last command may still arrive. So this one must be the same.
                    Some((position, writes)) if position == table.position => writes,
                    _ => plan(&table)?,
                };
                if writes.is_empty() {
                    return Ok(());
                }
                let encode = |record: &KeystoreRecord| serde_json::to_string(record).unwrap_or_default();
                let encoded =
                    writes.iter().map(|(name, record)| (name.clone(), record.as_ref().map(encode))).collect();
                sent = Some((table.position, writes));
                keystore::command(table.position, &encoded)
            };
            match self.administration.request(keystore::key(), command).await {
                Some(CommandReply::Done) => return self.catch_up().await,
                Some(CommandReply::Exists) => {}
                _ => sleep(DOMAIN_RETRY_DELAY).await,
            }
        }
        Err(ControlError::timed_out("the change was not confirmed in time")
            .with_hint("`stentor certificate list` shows whether it was made"))
    }

    /// Makes the other members apply the changes that the store has now. Returns the name of each, and the ids of its
    /// secrets. The ids are `None` if the member does not respond.
    pub(super) async fn sync_members(&self) -> Vec<(Box<str>, Option<Vec<String>>)> {
        let responses = self
            .administration
            .request_all_members(ClusterMemberAdminRequest::Certificates.encode())
            .await
            .into_iter();
        responses
            .map(|(name, response)| (name, response.and_then(|bytes| serde_json::from_slice(&bytes).ok())))
            .collect()
    }

    /// Handles the sync request of another member. The response is empty if the store failed.
    pub(crate) async fn handle_sync_request(&self) -> Bytes {
        if self.catch_up().await.is_err() {
            return Bytes::new();
        }
        serde_json::to_vec(&self.settings().secrets.ids().collect::<Vec<_>>()).unwrap_or_default().into()
    }

    /// The id of the secret for new keys: the first one that all members have. If a member does not respond, the secret
    /// must be in use already. A member that starts checks its secrets by itself.
    pub(super) async fn common_secret(&self) -> ControlResult<String> {
        let members = self.sync_members().await;
        let settings = self.settings();
        let table = self.table();
        let obstacle = |id: &str| {
            members.iter().find_map(|(name, ids)| match ids {
                Some(ids) if ids.iter().any(|theirs| theirs == id) => None,
                Some(_) => {
                    Some(format!("the cluster member {name} lacks the secret {id} in its tls.secret_file"))
                }
                None if table.keys_per_secret.contains_key(id) => None,
                None => {
                    Some(format!("the cluster member {name} does not respond, and may lack the secret {id}"))
                }
            })
        };
        if let Some(id) = settings.secrets.ids().find(|id| obstacle(id).is_none()) {
            return Ok(id.to_owned());
        }
        Err(match settings.secrets.ids().find_map(obstacle) {
            Some(why) => ControlError::unavailable(why),
            None => ControlError::refused(
                "a stored key needs a secret to encrypt it: save the output of `stentor cluster \
                 key` in a file, set secret_file under [tls] to that file, and reload",
            ),
        })
    }
}

impl fmt::Debug for Keystore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keystore")
    }
}
