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
use super::dates::{seconds, validity_problem};
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::host::HostConfig;
use super::tls::TlsConfig;
use super::tree::ConfigNode;
use crate::limits::PEM_BYTES_MAX;

/// The format of certificates and keys, for messages.
const PEM: &str = "a PEM file";

/// The keys with which rustls can sign.
const KEYS: &str = "RSA of 2048 to 8192 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";

/// The sizes of RSA keys with which rustls can sign.
const RSA_BITS: RangeInclusive<usize> = 2_048..=8_192;

/// `id-on-dnsSRV` (RFC 4985).
const SRV_NAME: &str = "1.3.6.1.5.5.7.8.7";

/// `id-on-xmppAddr` (RFC 6120 13.7.1.4).
const XMPP_ADDRESS: &str = "1.3.6.1.5.5.7.8.5";

/// Returns the diagnostics for the files of `host`. Its settings begin with `name`, and are in `table`.
pub(super) fn check(
    host: &HostConfig,
    tls: &TlsConfig,
    name: &str,
    table: Option<&ConfigNode>,
    now: SystemTime,
) -> Vec<ConfigDiagnostic> {
    let mut file_checker = FileChecker::new(name, table);
    let is_named = file_checker.is_explicit("certificate") || file_checker.is_explicit("key");
    let certificates = if is_named || tls.reads_files(host) {
        file_checker.check_certified_key(&host.certificate, &host.key)
    } else {
        Vec::new()
    };
    if !is_named
        && table.is_some()
        && host.has_no_certificate_files()
        && let Some(missing) = file_checker.diagnostics.first_mut()
    {
        missing.allowed.push_str(". To use a certificate in the store instead, set secret_file under [tls]");
    }
    if let Some(leaf) = certificates.first() {
        file_checker.check_dates(&host.certificate, leaf, now);
        // A profile has no domain.
        if !host.domain.is_empty() {
            file_checker.check_domain(&host.certificate, leaf, &host.domain);
        }
        file_checker.check_issuers(&host.certificate, &certificates);
    }
    if host.client_authorities.is_some() {
        file_checker.check_ca_files("client_authorities", host.client_authorities.as_slice());
    }
    for (index, path) in host.client_crls.iter().enumerate() {
        file_checker.item = Some(index);
        file_checker.check_crls(path, now);
    }
    file_checker.item = None;
    if host.client_authorities.is_none() && !host.client_crls.is_empty() {
        let what = "has no effect without client_authorities".to_owned();
        file_checker.report(DiagnosticSeverity::Warning, "client_crls", what, "");
    }
    file_checker.diagnostics
}

/// The problems with the certificate of a stored domain, in words.
pub fn certificate_problems(host: &HostConfig, now: SystemTime) -> Vec<String> {
    check(host, &TlsConfig::default(), "profile", None, now)
        .into_iter()
        .map(|diagnostic| diagnostic.message)
        .collect()
}

/// The kind of content that a file has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileSensitivity {
    /// Everybody may know it.
    Public,
    /// A secret.
    Secret,
    /// A secret, in a file that only the server's user and group may read.
    Private,
}

/// Collects the diagnostics for the files of one table.
pub(super) struct FileChecker<'a> {
    name: &'a str,
    table: Option<&'a ConfigNode>,
    /// The entry of a list that is being checked.
    item: Option<usize>,
    pub(super) diagnostics: Vec<ConfigDiagnostic>,
}

impl<'a> FileChecker<'a> {
    /// A check of `table`, whose settings begin with `name`.
    pub(super) fn new(name: &'a str, table: Option<&'a ConfigNode>) -> Self {
        Self { name, table, item: None, diagnostics: Vec::new() }
    }

    /// The location of the setting that names the file.
    fn location(&self, key: &str) -> SourceLocation {
        let setting = self.table.and_then(|table| table.get(key));
        let item = self.item.and_then(|index| setting?.item(index));
        item.or(setting).or(self.table).map_or(SourceLocation::Whole, |node| node.location.clone())
    }

    /// True if somebody has written this setting. Otherwise it has its default value.
    fn is_explicit(&self, key: &str) -> bool {
        self.table.is_some_and(|table| table.get(key).is_some())
    }

    pub(super) fn report(&mut self, severity: DiagnosticSeverity, key: &str, message: String, allowed: &str) {
        let setting = format!("{}.{key}", self.name);
        let location = self.location(key);
        let allowed = allowed.to_owned();
        self.diagnostics.push(ConfigDiagnostic { severity, location, setting, message, allowed });
    }

    pub(super) fn read_chain(&mut self, key: &str, path: &Path) -> Option<Vec<CertificateDer<'static>>> {
        let text = self.read(key, path, FileSensitivity::Public, PEM)?;
        match stentor_files::certificates(&text) {
            Ok(chain) => Some(chain),
            Err(error) => {
                self.report_invalid(key, path, &error.to_string());
                None
            }
        }
    }

    /// Checks the CA files for the certificates of peers. If there are none, checks the system's trust store.
    pub(super) fn check_ca_files(&mut self, key: &str, paths: &[PathBuf]) {
        for (index, path) in paths.iter().enumerate() {
            self.item = Some(index);
            let authorities = self.read_chain(key, path).into_iter().flatten();
            let added = authorities.map(|authority| RootCertStore::empty().add(authority));
            if let Some(error) = added.filter_map(Result::err).next() {
                self.report_invalid(key, path, &error.to_string());
            }
        }
        self.item = None;
        if paths.is_empty() && rustls_native_certs::load_native_certs().certs.is_empty() {
            // A server that has worked must start, even if the system has lost its list.
            let what = "is empty, and this system has no trusted CA certificates, so other servers cannot be \
             verified: install the package ca-certificates, or list CA certificates here";
            self.report(DiagnosticSeverity::Warning, key, what.to_owned(), "");
        }
    }

    /// Checks the chain in `certificate` and the key in `key`, and whether they match. A file that is not named is
    /// skipped, since that was reported already. Returns the chain as clients get it.
    pub(super) fn check_certified_key(
        &mut self,
        certificate: &Path,
        key: &Path,
    ) -> Vec<CertificateDer<'static>> {
        let is_named = |path: &Path| !path.as_os_str().is_empty();
        let mut chain = is_named(certificate).then(|| self.read_chain("certificate", certificate)).flatten();
        let private = is_named(key).then(|| self.read_key(key)).flatten();
        if let (Some(chain), Some(private)) = (&mut chain, private) {
            *chain = chain::sort_chain(std::mem::take(chain), &private);
            self.check_key_pair(certificate, key, chain.clone(), private);
        }
        chain.unwrap_or_default()
    }

    /// An expired list does not prevent a start. Only clients that log in by certificate are refused.
    fn check_crls(&mut self, path: &Path, now: SystemTime) {
        let key = "client_crls";
        let Some(text) = self.read(key, path, FileSensitivity::Public, PEM) else { return };
        let crls = match stentor_files::revocation_lists(&text) {
            Ok(crls) => crls,
            Err(error) => {
                self.report_invalid(key, path, &error.to_string());
                return;
            }
        };
        for crl in crls {
            let Ok((_, crl)) = CertificateRevocationList::from_der(&crl) else {
                self.report_invalid(
                    key,
                    path,
                    "contains data that is not a certificate revocation list (RFC 5280 5)",
                );
                return;
            };
            let file = path.display();
            match crl.next_update() {
                Some(next) if seconds(now) > next.timestamp() => {
                    let what = format!(
                        "{file} expired on {next}, so all certificates from its CA are refused: \
                         download a current revocation list"
                    );
                    self.report(DiagnosticSeverity::Warning, key, what, "");
                }
                Some(_) => {}
                // RFC 5280 5.1.2.5 requires this field. Without it, no certificate can be checked against the list.
                None => self.report_invalid(key, path, "has a revocation list without a next update date"),
            }
        }
    }

    fn read_key(&mut self, path: &Path) -> Option<PrivateKeyDer<'static>> {
        // The group may read it, as Debian's ssl-cert does.
        let text = self.read("key", path, FileSensitivity::Private, PEM)?;
        match stentor_files::private_key(&text) {
            Ok(key) => Some(key),
            Err(error) => {
                self.report_invalid("key", path, &error.to_string());
                None
            }
        }
    }

    fn report_invalid(&mut self, key: &str, path: &Path, what: &str) {
        self.report(DiagnosticSeverity::Error, key, format!("{} {what}", path.display()), PEM);
    }

    /// Reads a file. `allowed` describes the expected file, for messages.
    pub(super) fn read(
        &mut self,
        key: &str,
        path: &Path,
        sensitivity: FileSensitivity,
        allowed: &str,
    ) -> Option<Zeroizing<Vec<u8>>> {
        let FileText { bytes, mode } = match stentor_files::read(path, PEM_BYTES_MAX) {
            Ok(read) => read,
            Err(error) => {
                let named = path.display();
                let what =
                    if sensitivity == FileSensitivity::Public || path.exists() || !self.is_explicit(key) {
                        format!("{named} cannot be read: {error}")
                    } else {
                        // Somebody may have written the secret itself here. No message may quote it.
                        format!("refers to a file that cannot be read: {error}")
                    };
                self.report(
                    DiagnosticSeverity::Error,
                    key,
                    what,
                    &format!("{allowed}; the server must be able to read the file"),
                );
                return None;
            }
        };
        if sensitivity == FileSensitivity::Private && mode & 0o007 != 0 {
            let what = format!("everybody can read {} (mode {mode:04o})", path.display());
            self.report(DiagnosticSeverity::Error, key, what, "mode 0600 or 0640");
        }
        Some(bytes)
    }

    /// A server whose certificate has expired still runs. Refusing to start would cause an outage.
    pub(super) fn check_dates(&mut self, path: &Path, leaf: &CertificateDer<'_>, now: SystemTime) {
        let Ok((_, certificate)) = X509Certificate::from_der(leaf) else {
            self.report_invalid("certificate", path, "is not an X.509 certificate");
            return;
        };
        if let Some(what) = validity_problem(path, &certificate, now) {
            self.report(DiagnosticSeverity::Warning, "certificate", what, "");
        }
    }

    pub(super) fn check_domain(&mut self, path: &Path, leaf: &CertificateDer<'_>, domain: &str) {
        if domain.is_empty() || covers_domain(leaf, domain) {
            return;
        }
        let names = certificate_names(leaf);
        let what = format!("{} is not for {domain}, but for: {}", path.display(), names.join(", "));
        self.report(
            DiagnosticSeverity::Error,
            "certificate",
            what,
            "a certificate that is valid for this domain",
        );
    }

    /// Without the intermediate certificates, clients that do not have them cannot verify the server.
    fn check_issuers(&mut self, path: &Path, certificates: &[CertificateDer<'_>]) {
        if let Some(issuer) = chain::missing_issuer(certificates) {
            let what = format!(
                "{} lacks the certificate of its issuer, {issuer}, so many clients will refuse \
                 it: append the intermediate certificate, or use the file with the full chain",
                path.display()
            );
            self.report(DiagnosticSeverity::Warning, "certificate", what, "");
        }
    }

    fn check_key_pair(
        &mut self,
        certificate: &Path,
        key_file: &Path,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) {
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let certificate = certificate.display();
        let key_file = key_file.display();
        if let Err(error) = provider.key_provider.load_private_key(key.clone_key()) {
            let bits = chain.first().and_then(rsa_bits).filter(|bits| !RSA_BITS.contains(bits));
            let why = bits.map_or_else(|| error.to_string(), |bits| format!("RSA of {bits} bits"));
            self.report(DiagnosticSeverity::Error, "key", format!("{key_file} cannot be used: {why}"), KEYS);
            return;
        }
        if let Err(error) = CertifiedKey::from_der(chain, key, &provider) {
            let what = format!("{certificate} and {key_file} do not match: {error}");
            self.report(DiagnosticSeverity::Error, "key", what, "the private key of the certificate");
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
pub fn covers_domain(leaf: &CertificateDer<'_>, domain: &str) -> bool {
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
        let mut file_checker = FileChecker::new("host.0", None);
        file_checker.check_key_pair(
            Path::new("a.crt"),
            Path::new("a.key"),
            chain.expect("a certificate"),
            key,
        );
        let reported: Vec<_> = file_checker
            .diagnostics
            .iter()
            .map(|diagnostic| (&*diagnostic.message, &*diagnostic.allowed))
            .collect();
        assert_eq!(reported, [("a.key cannot be used: RSA of 1024 bits", KEYS)]);
    }

    #[test]
    fn host_without_files_is_told_about_stored_certificates() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("stentor.toml");
        std::fs::write(&file, "[[host]]\ndomain = 'example.org'\n").expect("written");
        let error = Config::load(&file, &[], SystemTime::now()).expect_err("there are no files");
        assert!(error.to_string().contains("set secret_file under [tls]"), "{error}");
    }

    #[test]
    fn unusable_client_authority_is_reported() {
        let folder = tempfile::tempdir().expect("a folder");
        let pem = "-----BEGIN CERTIFICATE-----\nMAMCAQE=\n-----END CERTIFICATE-----\n";
        std::fs::write(folder.path().join("clients.crt"), pem).expect("written");
        let file = folder.path().join("stentor.toml");
        let text = "[[host]]\ndomain = 'example.org'\nclient_authorities = 'clients.crt'\n";
        std::fs::write(&file, text).expect("written");
        let error = Config::load(&file, &[], SystemTime::now()).expect_err("it is no certificate");
        let ConfigError::Invalid(diagnostics) = error else { panic!("{error}") };
        assert!(
            diagnostics.list().iter().any(|diagnostic| diagnostic.setting == "host.0.client_authorities")
        );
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
    fn file_errors_name_the_setting() {
        let check = |environment: &[(String, String)], expected: &[(&str, SourceLocation)]| {
            let folder = tempfile::tempdir().expect("a folder");
            let file = folder.path().join("stentor.toml");
            std::fs::write(&file, TEXT).expect("written");
            let error = Config::load(&file, environment, SystemTime::now()).expect_err("there are no files");
            let ConfigError::Invalid(diagnostics) = error else { panic!("{error}") };
            let found: Vec<_> =
                diagnostics.list().iter().map(|one| (one.setting.as_str(), one.location.clone())).collect();
            assert_eq!(found, expected);
        };
        let at = |line, column| SourceLocation::File { line, column };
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
        let last = ("host.0.certificate", SourceLocation::Environment(variable.to_owned()));
        check(&[(variable.to_owned(), "x".to_owned())], &[rest, &[last]].concat());
    }
}
