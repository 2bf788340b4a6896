//! Tells TLS which certificate a domain shows: the stored one, or else that of its files. The files of listed hosts are
//! read at the start and at each reload. Those of a stored domain are read when a handshake first needs them.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use rustls::crypto::ring;
use rustls::sign::CertifiedKey;
use stentor_config::{Config, ProfileConfig, expiry, read_gossip_keys};
use stentor_jobs::certificates::{self, Keystore, Settings};
use stentor_net::{CertificateSource, Certificates, TicketSecret};
use stentor_store::Store;

use super::catalog::patiently;
use super::error::{ServeError, Unusable, unusable};
use super::served::Table;
use super::settings::{certificates, identity, oldest_tls};
use crate::limits::{CERTIFICATE_KEPT, CERTIFICATE_MISSED};

/// Reads the stored certificates, and the secrets for their keys. This waits as long as the store does not answer.
pub(crate) async fn read_keystore(
    config: &Config,
    store: &Store,
) -> Result<(certificates::Table, Settings), ServeError> {
    let table = patiently("certificates", || certificates::Table::read(store)).await;
    let table = table.map_err(ServeError::Keystore)?;
    let settings = Settings::new(config, &table).map_err(ServeError::Keystore)?;
    Ok((table, settings))
}

/// Reads the certificates of the hosts in the configuration.
pub(crate) fn load_certificates(
    config: &Config,
    table: &Table,
    keystore: &Arc<Keystore>,
) -> Result<Certificates, ServeError> {
    let (table, keystore) = (table.clone(), Arc::clone(keystore));
    // The cluster reads this file too, and reports its errors.
    let shared = config.cluster.as_ref().and_then(|member| read_gossip_keys(&member.gossip_keys).ok());
    let tickets = shared.and_then(|keys| keys.first().map(|key| TicketSecret::new(key)));
    let source = Keys { table, keystore, tickets, profiles: config.profiles.clone(), read: Mutex::default() };
    Ok(Certificates::new(certificates(config)?, Box::new(source), oldest_tls(config))?)
}

/// The file of a certificate, and that of its key.
type Files = (PathBuf, PathBuf);

#[derive(Debug)]
struct Keys {
    table: Table,
    keystore: Arc<Keystore>,
    tickets: Option<TicketSecret>,
    profiles: Vec<ProfileConfig>,
    /// Domains with the same files share an entry.
    read: Mutex<HashMap<Files, Read>>,
}

#[derive(Clone, Debug)]
struct Read {
    /// The last certificate that could be used.
    key: Option<Arc<CertifiedKey>>,
    /// When the files are read again.
    until: Instant,
}

impl Keys {}

impl CertificateSource for Keys {
    fn host_of(&self, domain: &str) -> Option<Box<str>> {
        self.table.reachable_host(domain)
    }

    fn certificate_of(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        if let Some(stored) = self.keystore.certificate_of(host) {
            return Some(stored);
        }
        let hosts = self.table.hosts();
        let profile = hosts.domains.stored_host(host)?.profile_name()?;
        let files = self.profiles.iter().find(|it| it.name == profile)?.files(host);
        let (before, now) = (self.read.lock().get(&files).cloned(), Instant::now());
        if let Some(read) = before.as_ref().filter(|read| now < read.until) {
            return read.key.clone();
        }
        let read = match certified(&files.0, &files.1) {
            Ok(key) => Read { key: Some(Arc::new(key)), until: now + CERTIFICATE_KEPT },
            Err(error) => {
                tracing::warn!(domain = host, %error, "could not load the certificate of a domain");
                Read { key: before.and_then(|read| read.key), until: now + CERTIFICATE_MISSED }
            }
        };
        self.read.lock().insert(files, read.clone());
        read.key
    }

    fn ticket_secret(&self) -> Option<&TicketSecret> {
        self.tickets.as_ref()
    }
}

fn certified(certificate: &Path, key: &Path) -> Result<CertifiedKey, Unusable> {
    let (chain, private) = identity(certificate, key)?;
    if let Some(warning) = chain.first().and_then(|leaf| expiry(certificate, leaf, SystemTime::now())?.1) {
        tracing::warn!(%warning, "certificate");
    }
    CertifiedKey::from_der(chain, private, &ring::default_provider()).map_err(|error| unusable(key, error))
}
