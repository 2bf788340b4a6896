//! TLS with a certificate for each virtual host. The host is found by SNI (RFC 6066 3), and certificates are replaced
//! without a restart.

use crate::keyring::{CertificateSource, Keyring, Resolver, Shown, domain_in};
use arc_swap::ArcSwap;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::{
    DigitallySignedStruct, DistinguishedName, ProtocolVersion, RootCertStore, ServerConfig, SignatureScheme,
};
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use stentor_auth::{ChannelBindings, ClientIdentities};
use stentor_stream::TlsInfo;

/// The certificate of a host, and the authorities for its clients' certificates.
#[derive(Debug)]
pub struct HostCertificate {
    /// The host's domain, prepared.
    pub domain: String,
    /// The certificate chain. The host's own certificate is the first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the host's certificate.
    pub key: PrivateKeyDer<'static>,
    /// The authorities that may issue certificates for this host's users (EXTERNAL). Without any, clients are not
    /// asked for a certificate.
    pub client_authorities: RootCertStore,
    /// The revocation lists of these authorities (RFC 5280 5). Without a list, an authority has revoked no
    /// certificate. With an outdated list, none of its certificates is accepted.
    pub client_crls: Vec<CertificateRevocationListDer<'static>>,
    /// True if a certificate of these authorities that names no XMPP address names an account by its common name.
    pub client_common_names: bool,
}

/// The oldest version of TLS that is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldestTls {
    /// RFC 5246, with AEAD suites and the extended master secret only.
    V1_2,
    /// RFC 8446.
    V1_3,
}

/// Why certificates cannot be used. The old ones stay in use.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The key does not fit the certificate, or its kind is not supported.
    #[error("the certificate of {0} cannot be used: {1}")]
    Certificate(String, rustls::Error),
    /// The TLS settings are invalid.
    #[error("TLS cannot be set up: {0}")]
    Setup(String),
    /// There is no host.
    #[error("there is no certificate")]
    None,
}

/// All certificates. They are shared, and always replaced as a whole.
pub struct Certificates {
    current: ArcSwap<Configs>,
}

struct Configs {
    keyring: Arc<Keyring>,
    hosts: HashMap<String, Host>,
    /// For clients that send no name or an unknown one.
    first: Host,
    /// For TLS from the first byte, where the client names its host in the handshake.
    direct: Arc<ServerConfig>,
    /// For browsers, which are not asked for a certificate.
    web: Arc<ServerConfig>,
    /// For STARTTLS with a host that was not given. It has no authorities for its clients.
    further: Arc<ServerConfig>,
}

fn resolver(keyring: &Arc<Keyring>, fallback: Option<Arc<CertifiedKey>>) -> Resolver {
    Resolver { keyring: Arc::clone(keyring), find: Keyring::of_host, fallback }
}

#[derive(Clone)]
struct Host {
    domain: String,
    starttls: Arc<ServerConfig>,
    clients: Option<Arc<dyn ClientCertVerifier>>,
    reads_common_names: bool,
}

/// A handshake, with the certificates at its beginning. Others may replace them meanwhile.
pub(crate) struct Handshake {
    configs: Arc<Configs>,
    config: Arc<ServerConfig>,
    shown: Arc<Shown>,
}

impl Certificates {
    /// Uses these certificates. The first is the default.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn new(
        hosts: Vec<HostCertificate>,
        source: Box<dyn CertificateSource>,
        oldest: OldestTls,
    ) -> Result<Self, TlsError> {
        Ok(Self { current: ArcSwap::from_pointee(configs(hosts, source, oldest)?) })
    }

    /// Replaces the certificates for later connections. Open connections keep theirs.
    pub fn replace(&self, others: Self) {
        self.current.store(others.current.into_inner());
    }

    /// The domain and the certificate of each host that was given.
    pub fn given(&self) -> Vec<(String, CertificateDer<'static>)> {
        let configs = self.current.load();
        let hosts = configs.keyring.given.iter();
        hosts.filter_map(|(domain, key)| Some((domain.clone(), key.cert.first()?.clone()))).collect()
    }

    /// For STARTTLS on a stream to this host.
    pub(crate) fn starttls(&self, host: &str) -> Handshake {
        let configs = self.current.load_full();
        let key = configs.keyring.of_host(host);
        let settings = match configs.hosts.get(host) {
            Some(given) => &given.starttls,
            None if key.is_some() => &configs.further,
            None => &configs.first.starttls,
        };
        let (config, shown) = Shown::by(settings, resolver(&configs.keyring, key));
        Handshake { configs, config, shown }
    }

    /// For TLS from the first byte (XEP-0368).
    pub(crate) fn direct(&self) -> Handshake {
        let configs = self.current.load_full();
        let (config, shown) = Shown::by(&configs.direct, resolver(&configs.keyring, None));
        Handshake { configs, config, shown }
    }

    /// For other servers.
    pub(crate) fn keyring(&self) -> Arc<Keyring> {
        Arc::clone(&self.current.load().keyring)
    }

    /// For HTTP.
    pub fn web(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current.load().web)
    }
}

impl Handshake {
    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// The results of the handshake that the stream needs.
    pub(crate) fn info(&self, connection: &rustls::ServerConnection) -> TlsInfo {
        let sni = connection.server_name().map(domain_in);
        let client = connection.peer_certificates().and_then(|chain| self.client(chain));
        TlsInfo { bindings: bindings(connection, &self.shown), client, sni }
    }

    /// The users in a client's certificate. An authority is only trusted for the users of the host that lists it. So
    /// each host's result counts only for its own users.
    fn client(&self, chain: &[CertificateDer<'_>]) -> Option<ClientIdentities> {
        let (leaf, intermediates) = chain.split_first()?;
        let readers = self.configs.hosts.values().filter(|host| host.reads_common_names);
        let identities = ClientIdentities::from_certificate(leaf, readers.map(|host| &*host.domain)).ok()?;
        let now = UnixTime::now();
        let trusts = |domain: &str| {
            let clients = self.configs.hosts.get(domain).and_then(|host| host.clients.as_ref());
            clients.is_some_and(|clients| clients.verify_client_cert(leaf, intermediates, now).is_ok())
        };
        Some(identities.retain_domains(trusts))
    }
}

/// No channel bindings on TLS 1.2. Clients would use `tls-unique` there (RFC 5802 6.1), which rustls does not offer,
/// and then would not try to log in without it.
fn bindings(connection: &rustls::ServerConnection, shown: &Shown) -> ChannelBindings {
    if connection.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return ChannelBindings::default();
    }
    let exporter = connection.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None).ok();
    ChannelBindings::new(exporter, shown.end_point())
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.current.load().hosts.keys()).finish()
    }
}

fn configs(
    hosts: Vec<HostCertificate>,
    source: Box<dyn CertificateSource>,
    oldest: OldestTls,
) -> Result<Configs, TlsError> {
    let provider = Arc::new(ring::default_provider());
    let mut all_authorities = RootCertStore::empty();
    let mut given = Vec::new();
    for HostCertificate { domain, chain, key, client_authorities, client_crls, client_common_names } in hosts
    {
        let key = CertifiedKey::from_der(chain, key, &provider);
        let key = Arc::new(key.map_err(|error| TlsError::Certificate(domain.clone(), error))?);
        all_authorities.roots.extend(client_authorities.roots.iter().cloned());
        given.push((domain, key, client_authorities, client_crls, client_common_names));
    }
    let first =
        given.first().map(|(domain, key, ..)| (domain.clone(), Arc::clone(key))).ok_or(TlsError::None)?;
    let keys = given.iter().map(|(domain, key, ..)| (domain.clone(), Arc::clone(key)));
    let keyring = Arc::new(Keyring { given: keys.collect(), first, source });
    let mut hosts = Vec::new();
    for (domain, _, authorities, crls, reads_common_names) in given {
        let clients = verifier(authorities, crls, &provider)?;
        let starttls = config(&keyring, clients.clone(), &[], oldest, &provider)?;
        hosts.push(Host { domain, starttls, clients, reads_common_names });
    }
    let first = hosts.first().cloned().ok_or(TlsError::None)?;
    let clients = verifier(all_authorities, Vec::new(), &provider)?;
    let direct = config(&keyring, clients, &[b"xmpp-client"], oldest, &provider)?;
    let web = config(&keyring, None, &[b"http/1.1"], oldest, &provider)?;
    let hosts = hosts.into_iter().map(|host| (host.domain.clone(), host)).collect();
    let further = config(&keyring, None, &[], oldest, &provider)?;
    Ok(Configs { keyring, hosts, first, direct, web, further })
}

/// Checks certificates of clients. `None` without authorities.
fn verifier(
    authorities: RootCertStore,
    crls: Vec<CertificateRevocationListDer<'static>>,
    provider: &Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
    if authorities.is_empty() {
        return Ok(None);
    }
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(authorities), Arc::clone(provider))
        .with_crls(crls)
        .allow_unknown_revocation_status()
        .enforce_revocation_expiration();
    builder.allow_unauthenticated().build().map(Some).map_err(|error| TlsError::Setup(error.to_string()))
}

/// The accepted versions of TLS.
pub(crate) fn versions(oldest: OldestTls) -> &'static [&'static rustls::SupportedProtocolVersion] {
    static BOTH: [&rustls::SupportedProtocolVersion; 2] = [&rustls::version::TLS13, &rustls::version::TLS12];
    match oldest {
        OldestTls::V1_2 => &BOTH,
        OldestTls::V1_3 => BOTH.get(..1).unwrap_or(&BOTH),
    }
}

fn config(
    keyring: &Arc<Keyring>,
    clients: Option<Arc<dyn ClientCertVerifier>>,
    alpn: &[&[u8]],
    oldest: OldestTls,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(versions(oldest))
        .map_err(|error| TlsError::Setup(error.to_string()))?;
    let builder = match clients {
        None => builder.with_no_client_auth(),
        Some(clients) => builder.with_client_cert_verifier(Arc::new(Asking(clients))),
    };
    let mut config = builder.with_cert_resolver(Arc::new(resolver(keyring, None)));
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    // RFC 9266 4.2, RFC 7627: without it, an attacker between two connections can make them share their secrets.
    config.require_ems = true;
    // A ticket can be used twice, and early data must not carry SASL (XEP-0388 6.3).
    config.max_early_data_size = 0;
    // RFC 8446 C.4: a client needs a ticket for each connection that it opens at once. Each takes a place in the cache.
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}

/// Asks clients for a certificate, and accepts any whose key they have. `Handshake::client` finds its owner after the
/// handshake. So a client with a foreign or expired certificate can still log in by password.
#[derive(Debug)]
struct Asking(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for Asking {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
