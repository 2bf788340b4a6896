//! Checks a host's certificate: whether it can be read, is complete and valid, and matches the domain and the key.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use stentor_files::FileText;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};
use x509_parser::public_key::PublicKey;
use x509_parser::revocation_list::CertificateRevocationList;
use zeroize::Zeroizing;

use super::chain;
use super::dates::{seconds, wrong_dates};
use super::host::HostConfig;
use super::mistake::{Mistake, Place, Severity};
use super::tls::TlsConfig;
use super::tree::Node;
use crate::limits::PEM_BYTES_MAX;

/// The format of certificates and keys, for messages.
const PEM: &str = "a PEM file";

/// The keys with which ring can sign.
const KEYS: &str = "RSA of 2048 to 4096 bits, ECDSA on P-256 or P-384, or Ed25519";

/// See [`KEYS`].
const RSA_BITS: RangeInclusive<usize> = 2_048..=4_096;

/// `id-on-dnsSRV` (RFC 4985).
const SRV_NAME: &str = "1.3.6.1.5.5.7.8.7";

/// `id-on-xmppAddr` (RFC 6120 13.7.1.4).
const XMPP_ADDRESS: &str = "1.3.6.1.5.5.7.8.5";

/// The mistakes in the files of `host`. Its settings begin with `name`, and are in `table`.
pub(super) fn check(
    host: &HostConfig,
    tls: &TlsConfig,
    name: &str,
    table: Option<&Node>,
    now: SystemTime,
) -> Vec<Mistake> {
    let mut check = Check::new(name, table);
    let is_named = check.is_written("certificate") || check.is_written("key");
    let certificates = if is_named || tls.reads_files(host) {
        check.certified(&host.certificate, &host.key)
    } else {
        Vec::new()
    };
    if let Some(leaf) = certificates.first() {
        check.dates(&host.certificate, leaf, now);
        // A profile has no domain.
        if !host.domain.is_empty() {
            check.domain(&host.certificate, leaf, &host.domain);
        }
        check.issuers(&host.certificate, &certificates);
    }
    if let Some(path) = &host.client_authorities {
        check.chain("client_authorities", path);
    }
    for (index, path) in host.client_crls.iter().enumerate() {
        check.item = Some(index);
        check.crls(path, now);
    }
    check.item = None;
    if host.client_authorities.is_none() && !host.client_crls.is_empty() {
        let what = "has no effect without client_authorities".to_owned();
        check.note(Severity::Warning, "client_crls", what, "");
    }
    check.mistakes
}

/// The problems with the certificate of a stored domain, in words.
pub fn certificate_problems(host: &HostConfig, now: SystemTime) -> Vec<String> {
    check(host, &TlsConfig::default(), "profile", None, now).into_iter().map(|mistake| mistake.what).collect()
}

/// The kind of content that a file has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// Everybody may know it.
    Public,
    /// A secret.
    Secret,
    /// A secret, in a file that only the server's user and group may read.
    Private,
}

/// Collects the mistakes in the files of one table.
pub(super) struct Check<'a> {
    name: &'a str,
    table: Option<&'a Node>,
    /// The entry of a list that is being checked.
    item: Option<usize>,
    pub(super) mistakes: Vec<Mistake>,
}

impl<'a> Check<'a> {
    /// A check of `table`, whose settings begin with `name`.
    pub(super) fn new(name: &'a str, table: Option<&'a Node>) -> Self {
        Self { name, table, item: None, mistakes: Vec::new() }
    }

    /// The place where the file is named.
    fn place(&self, key: &str) -> Place {
        let setting = self.table.and_then(|table| table.get(key));
        let item = self.item.and_then(|index| setting?.item(index));
        item.or(setting).or(self.table).map_or(Place::Whole, |node| node.place.clone())
    }

    /// True if somebody has written this setting. Otherwise it has its default value.
    fn is_written(&self, key: &str) -> bool {
        self.table.is_some_and(|table| table.get(key).is_some())
    }

    pub(super) fn note(&mut self, severity: Severity, key: &str, what: String, allowed: &str) {
        let setting = format!("{}.{key}", self.name);
        let (place, allowed) = (self.place(key), allowed.to_owned());
        self.mistakes.push(Mistake { severity, place, setting, what, allowed });
    }

    pub(super) fn chain(&mut self, key: &str, path: &Path) -> Option<Vec<CertificateDer<'static>>> {
        let text = self.read(key, path, Content::Public, PEM)?;
        stentor_files::certificates(&text).map_err(|error| self.wrong(key, path, &error.to_string())).ok()
    }

    /// Checks files with authorities for the certificates of others. Without any, it checks those of the system.
    pub(super) fn authorities(&mut self, key: &str, paths: &[PathBuf]) {
        for (index, path) in paths.iter().enumerate() {
            self.item = Some(index);
            let authorities = self.chain(key, path).into_iter().flatten();
            let added = authorities.map(|authority| RootCertStore::empty().add(authority));
            if let Some(error) = added.filter_map(Result::err).next() {
                self.wrong(key, path, &error.to_string());
            }
        }
        self.item = None;
        if paths.is_empty() && rustls_native_certs::load_native_certs().certs.is_empty() {
            // A server that has worked must start, even if the system has lost its list.
            let what = "is empty, and this system trusts no certificate authorities. So no other server can prove its \
                        identity: install the package ca-certificates, or name authorities here";
            self.note(Severity::Warning, key, what.to_owned(), "");
        }
    }

    /// Checks the chain in `certificate` and the key in `key`, and whether they match. A file that is not named is
    /// skipped, since that was reported already. Returns the chain as clients get it.
    pub(super) fn certified(&mut self, certificate: &Path, key: &Path) -> Vec<CertificateDer<'static>> {
        let is_named = |path: &Path| !path.as_os_str().is_empty();
        let mut chain = is_named(certificate).then(|| self.chain("certificate", certificate)).flatten();
        let private = is_named(key).then(|| self.key(key)).flatten();
        if let (Some(chain), Some(private)) = (&mut chain, private) {
            *chain = chain::in_order(std::mem::take(chain), &private);
            self.pair(certificate, key, chain.clone(), private);
        }
        chain.unwrap_or_default()
    }

    /// An expired list does not prevent a start. Only clients that log in by certificate are refused.
    fn crls(&mut self, path: &Path, now: SystemTime) {
        let key = "client_crls";
        let Some(text) = self.read(key, path, Content::Public, PEM) else { return };
        let crls = match stentor_files::revocation_lists(&text) {
            Ok(crls) => crls,
            Err(error) => return self.wrong(key, path, &error.to_string()),
        };
        for crl in crls {
            let Ok((_, crl)) = CertificateRevocationList::from_der(&crl) else {
                return self.wrong(key, path, "has something in it that is no revocation list (RFC 5280 5)");
            };
            let file = path.display();
            match crl.next_update() {
                Some(next) if seconds(now) > next.timestamp() => {
                    let what = format!(
                        "{file} is out of date since {next}: certificates of its authority are refused"
                    );
                    self.note(Severity::Warning, key, what, "");
                }
                Some(_) => {}
                // RFC 5280 5.1.2.5 requires this field. Without it, no certificate can be checked against the list.
                None => self.wrong(key, path, "has a revocation list without a date for its next update"),
            }
        }
    }

    fn key(&mut self, path: &Path) -> Option<PrivateKeyDer<'static>> {
        // The group may read it, as Debian's ssl-cert does.
        let text = self.read("key", path, Content::Private, PEM)?;
        stentor_files::private_key(&text).map_err(|error| self.wrong("key", path, &error.to_string())).ok()
    }

    fn wrong(&mut self, key: &str, path: &Path, what: &str) {
        self.note(Severity::Error, key, format!("{} {what}", path.display()), PEM);
    }

    /// Reads a file. `allowed` describes the expected file, for messages.
    pub(super) fn read(
        &mut self,
        key: &str,
        path: &Path,
        content: Content,
        allowed: &str,
    ) -> Option<Zeroizing<Vec<u8>>> {
        let FileText { bytes, mode } = match stentor_files::read(path, PEM_BYTES_MAX) {
            Ok(read) => read,
            Err(error) => {
                let named = path.display();
                let what = if content == Content::Public || path.exists() || !self.is_written(key) {
                    format!("{named} cannot be read: {error}")
                } else {
                    // Somebody may have written the secret itself here. No message may quote it.
                    format!("names a file that cannot be read: {error}")
                };
                self.note(
                    Severity::Error,
                    key,
                    what,
                    &format!("{allowed}; the server must be able to read the file"),
                );
                return None;
            }
        };
        if content == Content::Private && mode & 0o007 != 0 {
            let what = format!("everybody can read {} (mode {mode:04o})", path.display());
            self.note(Severity::Error, key, what, "mode 0600 or 0640");
        }
        Some(bytes)
    }

    /// A server whose certificate has expired still runs. Refusing to start would cause an outage.
    pub(super) fn dates(&mut self, path: &Path, leaf: &CertificateDer<'_>, now: SystemTime) {
        let Ok((_, certificate)) = X509Certificate::from_der(leaf) else {
            return self.wrong("certificate", path, "is no X.509 certificate");
        };
        if let Some(what) = wrong_dates(path, &certificate, now) {
            self.note(Severity::Warning, "certificate", what, "");
        }
    }

    pub(super) fn domain(&mut self, path: &Path, leaf: &CertificateDer<'_>, domain: &str) {
        if domain.is_empty() || covers(leaf, domain) {
            return;
        }
        let names = certificate_names(leaf);
        let what = format!("{} is not for {domain}, but for: {}", path.display(), names.join(", "));
        self.note(Severity::Error, "certificate", what, "a certificate with the domain among its names");
    }

    /// Without the intermediate certificates, clients that do not have them cannot verify the server.
    fn issuers(&mut self, path: &Path, certificates: &[CertificateDer<'_>]) {
        if let Some(issuer) = chain::missing_issuer(certificates) {
            let what = format!(
                "{} lacks the certificate of its issuer, {issuer}, so many clients will refuse it: append that \
                 certificate, or name the file with the whole chain",
                path.display()
            );
            self.note(Severity::Warning, "certificate", what, "");
        }
    }

    fn pair(
        &mut self,
        certificate: &Path,
        key_file: &Path,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) {
        let provider = rustls::crypto::ring::default_provider();
        let (certificate, key_file) = (certificate.display(), key_file.display());
        if let Err(error) = provider.key_provider.load_private_key(key.clone_key()) {
            let bits = chain.first().and_then(rsa_bits).filter(|bits| !RSA_BITS.contains(bits));
            let why = bits.map_or_else(|| error.to_string(), |bits| format!("RSA of {bits} bits"));
            return self.note(Severity::Error, "key", format!("{key_file} cannot be used: {why}"), KEYS);
        }
        if let Err(error) = CertifiedKey::from_der(chain, key, &provider) {
            let what = format!("{certificate} and {key_file} do not belong together: {error}");
            self.note(Severity::Error, "key", what, "the private key of the certificate");
        }
    }
}

/// The bits of the certificate's key, if it is an RSA key.
fn rsa_bits(leaf: &CertificateDer<'_>) -> Option<usize> {
    let (_, certificate) = X509Certificate::from_der(leaf).ok()?;
    match certificate.public_key().parsed().ok()? {
        PublicKey::RSA(key) => Some(key.key_size()),
        _ => None,
    }
}

/// True if the certificate is valid for `domain`, by a DNS name, an SRV name or an XMPP address (RFC 6120 13.7.1.2).
pub fn covers(leaf: &CertificateDer<'_>, domain: &str) -> bool {
    let Ok(ascii) = idna::domain_to_ascii(domain) else { return false };
    let by_name = ParsedCertificate::try_from(leaf).ok().zip(ServerName::try_from(ascii.clone()).ok());
    if by_name.is_some_and(|(leaf, name)| rustls::client::verify_server_name(&leaf, &name).is_ok()) {
        return true;
    }
    let service = format!("_xmpp-client.{ascii}");
    certificate_names(leaf).iter().any(|name| name.eq_ignore_ascii_case(&service) || name == domain)
}

/// The names of a certificate: DNS names and addresses, and the SRV names and XMPP addresses in it.
pub fn certificate_names(leaf: &CertificateDer<'_>) -> Vec<String> {
    let Ok((_, certificate)) = X509Certificate::from_der(leaf) else { return Vec::new() };
    let Ok(Some(extension)) = certificate.subject_alternative_name() else { return Vec::new() };
    let names = extension.value.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::OtherName(oid, value)
            if [SRV_NAME, XMPP_ADDRESS].contains(&oid.to_id_string().as_str()) =>
        {
            other_name(value)
        }
        _ => None,
    });
    names.collect()
}

/// The text in `[0] EXPLICIT IA5String` or `UTF8String`.
fn other_name(value: &[u8]) -> Option<String> {
    let (_, outer) = x509_parser::der_parser::parse_der(value).ok()?;
    let inner = match outer.content {
        x509_parser::der_parser::ber::BerObjectContent::Unknown(any) => any.data.to_vec(),
        _ => return None,
    };
    let (_, text) = x509_parser::der_parser::parse_der(&inner).ok()?;
    text.as_str().ok().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, ConfigError};

    #[test]
    fn too_small_key_is_reported_with_its_size() {
        let pem = include_bytes!("rsa_1024.pem");
        let chain = stentor_files::certificates(pem);
        let key = stentor_files::private_key(pem).expect("a key");
        let mut check = Check::new("host.0", None);
        check.pair(Path::new("a.crt"), Path::new("a.key"), chain.expect("a certificate"), key);
        let told: Vec<_> = check.mistakes.iter().map(|mistake| (&*mistake.what, &*mistake.allowed)).collect();
        assert_eq!(told, [("a.key cannot be used: RSA of 1024 bits", KEYS)]);
    }

    const TEXT: &str = "[[host]]
domain = 'example.org'
certificate = 'no.crt'
  key = 'no.key'
client_authorities = 'no.crt'
client_crls = [
  'no.crl',
    'other.crl',
]
[store]
engine = 'postgres'
url = 'postgresql://stentor@localhost/stentor'
authority = 'no.crt'
password_file = 'no.password'
[cluster]
id = 'example'
name = 'a'
link = '127.0.0.1:0'
gossip = '127.0.0.1:0'
authority = 'no.crt'
certificate = 'no.crt'
key = 'no.key'
gossip_keys = 'no.keys'
";

    #[test]
    fn mistakes_in_files_name_the_setting() {
        let check = |environment: &[(String, String)], expected: &[(&str, Place)]| {
            let folder = tempfile::tempdir().expect("a folder");
            let file = folder.path().join("stentor.toml");
            std::fs::write(&file, TEXT).expect("written");
            let error = Config::load(&file, environment, SystemTime::now()).expect_err("there are no files");
            let ConfigError::Mistakes(mistakes) = error else { panic!("{error}") };
            let found: Vec<_> =
                mistakes.list().iter().map(|one| (one.setting.as_str(), one.place.clone())).collect();
            assert_eq!(found, expected);
        };
        let at = |line, column| Place::File { line, column };
        let in_file = [
            ("host.0.certificate", at(3, 15)),
            ("host.0.key", at(4, 9)),
            ("host.0.client_authorities", at(5, 22)),
            ("host.0.client_crls", at(7, 3)),
            ("host.0.client_crls", at(8, 5)),
            ("store.authority", at(13, 13)),
            ("store.password_file", at(14, 17)),
            ("cluster.authority", at(20, 13)),
            ("cluster.certificate", at(21, 15)),
            ("cluster.key", at(22, 7)),
            ("cluster.gossip_keys", at(23, 15)),
        ];
        check(&[], &in_file);
        let variable = "STENTOR__HOST__0__CERTIFICATE";
        let (_, rest) = in_file.split_first().expect("several");
        let last = ("host.0.certificate", Place::Environment(variable.to_owned()));
        check(&[(variable.to_owned(), "x".to_owned())], &[rest, &[last]].concat());
    }
}
