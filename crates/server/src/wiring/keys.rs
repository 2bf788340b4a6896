//! Selects the TLS certificate of a domain: the stored one, or else that of its files. The files of configured hosts
//! are read at the start and at each reload. Those of a stored domain are read when a handshake first needs them.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use rustls::crypto::aws_lc_rs;
use rustls::sign::CertifiedKey;
use stentor_config::{Config, ProfileConfig, expiry, read_gossip_keys};
use stentor_jobs::certificates::{self, Keystore, KeystoreSettings};
use stentor_net::{CertificateSource, TlsCertificates, TlsTicketSecret};
use stentor_store::Store;

use super::catalog::retry_read;
use super::error::{ServeError, UnusableFileError, unusable_file};
use super::served::LiveDomainTable;
use super::settings::{certificates, identity, oldest_tls};
use crate::limits::{CERTIFICATE_CACHE_TTL, CERTIFICATE_ERROR_TTL};

/// Reads the stored certificates, and the secrets for their keys. This waits as long as the store does not respond.
pub(crate) async fn read_keystore(
    config: &Config,
    store: &Store,
) -> Result<(certificates::KeystoreTable, KeystoreSettings), ServeError> {
    let table = retry_read("certificates", || certificates::KeystoreTable::read(store)).await;
    let table = table.map_err(ServeError::Keystore)?;
    let settings = KeystoreSettings::new(config, &table).map_err(ServeError::Keystore)?;
    Ok((table, settings))
}

/// Reads the certificates of the hosts in the configuration.
pub(crate) fn load_certificates(
    config: &Config,
    table: &LiveDomainTable,
    keystore: &Arc<Keystore>,
) -> Result<TlsCertificates, ServeError> {
    let table = table.clone();
    let keystore = Arc::clone(keystore);
    // The cluster reads this file too, and reports its errors.
    let shared = config.cluster.as_ref().and_then(|member| read_gossip_keys(&member.gossip_keys).ok());
    let tickets = shared.and_then(|keys| keys.first().map(|key| TlsTicketSecret::new(key)));
    let source = CertificateProvider {
        table,
        keystore,
        tickets,
        profiles: config.profiles.clone(),
        cache: Mutex::default(),
    };
    Ok(TlsCertificates::new(certificates(config)?, Box::new(source), oldest_tls(config))?)
}

/// The file of a certificate, and that of its key.
type CertificatePaths = (PathBuf, PathBuf);

#[derive(Debug)]
struct CertificateProvider {
    table: LiveDomainTable,
    keystore: Arc<Keystore>,
    tickets: Option<TlsTicketSecret>,
    profiles: Vec<ProfileConfig>,
    /// Domains with the same files share an entry.
    cache: Mutex<HashMap<CertificatePaths, CachedCertificate>>,
}

#[derive(Clone, Debug)]
struct CachedCertificate {
    /// The last certificate that could be used.
    key: Option<Arc<CertifiedKey>>,
    /// When the files are read again.
    expires: Instant,
}

impl CertificateProvider {}

impl CertificateSource for CertificateProvider {
    fn host_for_domain(&self, domain: &str) -> Option<Box<str>> {
        self.table.reachable_host(domain)
    }

    fn certificate_for_host(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        if let Some(stored) = self.keystore.certificate_for(host) {
            return Some(stored);
        }
        let hosts = self.table.hosts();
        let profile = hosts.domains.stored_host(host)?.profile_name()?;
        let files = self.profiles.iter().find(|candidate| candidate.name == profile)?.certificate_files(host);
        let before = self.cache.lock().get(&files).cloned();
        let now = Instant::now();
        if let Some(cache) = before.as_ref().filter(|cache| now < cache.expires) {
            return cache.key.clone();
        }
        let cache = match load_certified_key(&files.0, &files.1) {
            Ok(key) => CachedCertificate { key: Some(Arc::new(key)), expires: now + CERTIFICATE_CACHE_TTL },
            Err(error) => {
                tracing::warn!(
                    domain = host, %error,
                    "could not load the certificate of a domain; retrying. Put the domain's certificate \
                     files on this server"
                );
                CachedCertificate {
                    key: before.and_then(|cache| cache.key),
                    expires: now + CERTIFICATE_ERROR_TTL,
                }
            }
        };
        self.cache.lock().insert(files, cache.clone());
        cache.key
    }

    fn ticket_secret(&self) -> Option<&TlsTicketSecret> {
        self.tickets.as_ref()
    }
}

fn load_certified_key(certificate: &Path, key: &Path) -> Result<CertifiedKey, UnusableFileError> {
    let (chain, private) = identity(certificate, key)?;
    if let Some(warning) = chain.first().and_then(|leaf| expiry(certificate, leaf, SystemTime::now())?.1) {
        tracing::warn!(%warning, "certificate");
    }
    CertifiedKey::from_der(chain, private, &aws_lc_rs::default_provider())
        .map_err(|error| unusable_file(key, error))
}
