//! The files that a member needs: the cluster's CA certificate, its own certificate, the gossip keys, and the CA
//! certificate of the shared store.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::{CertificateError, RootCertStore};
use stentor_cluster::limits::GOSSIP_KEYS_MAX;
use zeroize::Zeroizing;

use super::{ClusterConfig, MEMBER_DOMAIN};
use crate::Config;
use crate::certificate::{FileChecker, FileSensitivity};
use crate::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use crate::limits::PEM_BYTES_MAX;
use crate::tree::{ConfigNode, ConfigTable};

/// A gossip key.
pub type GossipKeyBytes = Zeroizing<[u8; 32]>;

/// Why a file has no gossip keys.
#[derive(Debug, thiserror::Error)]
pub enum GossipKeysError {
    /// It cannot be read.
    #[error("cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// A line is neither a key nor a comment.
    #[error("has an invalid key in line {0}; create a key with `stentor cluster key`")]
    Line(usize),
    /// There are no keys, or too many.
    #[error("must have 1 to {GOSSIP_KEYS_MAX} keys, but has {0}")]
    Count(usize),
}

/// The gossip keys in the file at `path`, in order. Each line has one, 32 bytes in base64. Lines that begin with `#`
/// are comments.
///
/// # Errors
/// The file cannot be read, or has no such keys, or too many.
pub fn read_gossip_keys(path: &Path) -> Result<Vec<GossipKeyBytes>, GossipKeysError> {
    parse_gossip_keys(&stentor_files::read(path, PEM_BYTES_MAX)?.bytes)
}

fn parse_gossip_keys(bytes: &[u8]) -> Result<Vec<GossipKeyBytes>, GossipKeysError> {
    let mut keys = Vec::new();
    for (number, line) in (1..).zip(bytes.split(|byte| *byte == b'\n')) {
        // Base64 has no `#`, so a comment can also follow a key.
        let line = line.split(|byte| *byte == b'#').next().unwrap_or_default();
        let line = stentor_files::unquoted(line.trim_ascii());
        if line.is_empty() {
            continue;
        }
        let decoded = STANDARD.decode(line).map(Zeroizing::new).map_err(|_| GossipKeysError::Line(number))?;
        let key = <[u8; 32]>::try_from(&decoded[..]).map_err(|_| GossipKeysError::Line(number))?;
        keys.push(Zeroizing::new(key));
    }
    if (1..=GOSSIP_KEYS_MAX).contains(&keys.len()) {
        Ok(keys)
    } else {
        Err(GossipKeysError::Count(keys.len()))
    }
}

/// Returns the diagnostics for the files of `[cluster]` and `[store]`, which are sections of `root`.
pub(crate) fn check(config: &Config, root: &ConfigTable, now: SystemTime) -> Vec<ConfigDiagnostic> {
    let mut diagnostics = Vec::new();
    if let Some(member) = &config.cluster {
        diagnostics.extend(check_member(member, root.get("cluster"), now));
    }
    if config.store.engine.is_shared() {
        let mut file_checker = FileChecker::new("store", root.get("store"));
        if let Some(path) = &config.store.authority {
            file_checker.read_chain("authority", path);
        }
        diagnostics.extend(file_checker.diagnostics);
    }
    diagnostics
}

fn check_member(
    member: &ClusterConfig,
    table: Option<&ConfigNode>,
    now: SystemTime,
) -> Vec<ConfigDiagnostic> {
    let is_named = |path: &Path| !path.as_os_str().is_empty();
    let mut file_checker = FileChecker::new("cluster", table);
    // If a file is not named, that was reported already.
    let authorities = is_named(&member.authority)
        .then(|| file_checker.read_chain("authority", &member.authority))
        .flatten();
    if let Some((leaf, rest)) =
        file_checker.check_certified_key(&member.certificate, &member.key).split_first()
    {
        file_checker.check_dates(&member.certificate, leaf, now);
        if !member.name.is_empty() {
            let name = format!("{}.{MEMBER_DOMAIN}", member.name);
            file_checker.check_domain(&member.certificate, leaf, &name);
            let trust_error = authorities.and_then(|roots| check_trust(roots, leaf, rest, &name, now).err());
            if let Some(error) = trust_error {
                let what = format!("{} {}", member.certificate.display(), describe_rejection(&error, member));
                let allowed = "a certificate that `stentor cluster certificate` created with this CA";
                file_checker.report(DiagnosticSeverity::Error, "certificate", what, allowed);
            }
        }
    }
    if is_named(&member.gossip_keys) {
        file_checker.check_gossip_keys("gossip_keys", &member.gossip_keys);
    }
    file_checker.diagnostics
}

impl FileChecker<'_> {
    /// Checks a file in the format of [`read_gossip_keys`].
    pub(crate) fn check_gossip_keys(&mut self, key: &str, path: &Path) {
        let allowed = "a file with keys from `stentor cluster key`, one per line";
        if let Some(text) = self.read(key, path, FileSensitivity::Private, allowed)
            && let Err(error) = parse_gossip_keys(&text)
        {
            self.report(DiagnosticSeverity::Error, key, format!("{} {error}", path.display()), allowed);
        }
    }
}

fn describe_rejection(error: &rustls::Error, member: &ClusterConfig) -> String {
    use CertificateError::{InvalidPurpose, InvalidPurposeContext};
    match error {
        rustls::Error::InvalidCertificate(InvalidPurpose | InvalidPurposeContext { .. }) => {
            "cannot be used as both a client and a server certificate: its extended key usage \
             needs serverAuth and clientAuth"
                .to_owned()
        }
        error => format!("was not issued by the CA in {}: {error}", member.authority.display()),
    }
}

/// True if the first certificate in the PEM file `certificate` is for `name`, and signed by a CA in the PEM file
/// `authority`.
pub fn is_signed_by_ca(certificate: &[u8], authority: &[u8], name: &str, now: SystemTime) -> bool {
    let chains =
        stentor_files::certificates(certificate).ok().zip(stentor_files::certificates(authority).ok());
    let Some((chain, authorities)) = chains else { return false };
    let Some((leaf, rest)) = chain.split_first() else { return false };
    verify(authorities, leaf, rest, name, now).is_ok()
}

/// Checks that other members accept the certificate. Its dates and names are checked separately.
fn check_trust(
    authorities: Vec<CertificateDer<'static>>,
    leaf: &CertificateDer<'_>,
    rest: &[CertificateDer<'_>],
    name: &str,
    now: SystemTime,
) -> Result<(), rustls::Error> {
    use CertificateError::{
        Expired, ExpiredContext, NotValidForName, NotValidForNameContext, NotValidYet, NotValidYetContext,
    };
    match verify(authorities, leaf, rest, name, now) {
        Err(rustls::Error::InvalidCertificate(
            Expired
            | ExpiredContext { .. }
            | NotValidForName
            | NotValidForNameContext { .. }
            | NotValidYet
            | NotValidYetContext { .. },
        )) => Ok(()),
        result => result,
    }
}

/// Verifies the certificate for both ends of a link, since members connect to each other.
fn verify(
    authorities: Vec<CertificateDer<'_>>,
    leaf: &CertificateDer<'_>,
    rest: &[CertificateDer<'_>],
    name: &str,
    now: SystemTime,
) -> Result<(), rustls::Error> {
    let other = |error: &dyn std::fmt::Display| rustls::Error::General(error.to_string());
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority)?;
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let roots = Arc::new(roots);
    let server = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
    let server = server.build().map_err(|error| other(&error))?;
    let client = WebPkiClientVerifier::builder_with_provider(roots, provider);
    let client = client.build().map_err(|error| other(&error))?;
    let name = ServerName::try_from(name).map_err(|error| other(&error))?;
    let now = UnixTime::since_unix_epoch(now.duration_since(UNIX_EPOCH).unwrap_or_default());
    server.verify_server_cert(leaf, rest, &name, &[], now)?;
    client.verify_client_cert(leaf, rest, now).map(|_| ())
}
