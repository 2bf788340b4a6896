//! TLS with a certificate for each virtual host. The host is found by SNI (RFC 6066 3), and certificates are replaced
//! without a restart.

use crate::keyring::{
    CertificateKeyring, CertificateSource, HandshakeCertificate, SniResolver, domain_from_sni,
};
use arc_swap::ArcSwap;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer, TrustAnchor, UnixTime};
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
use stentor_xmpp::BareJid;
use tokio::sync::watch;

/// The certificate of a host, and the CAs for its clients' certificates.
#[derive(Debug)]
pub struct HostCertificate {
    /// The host's domain, prepared.
    pub domain: String,
    /// The certificate chain. The host's own certificate is the first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the host's certificate.
    pub key: PrivateKeyDer<'static>,
    /// The CAs that may issue certificates for this host's users (EXTERNAL). Without any, clients are not asked for a
    /// certificate.
    pub client_cas: RootCertStore,
    /// The revocation lists of the client CAs (RFC 5280 5). Without a list, a CA has revoked no certificate. With an
    /// outdated list, none of its certificates is accepted.
    pub client_crls: Vec<CertificateRevocationListDer<'static>>,
    /// True if a client certificate without an XMPP address names an account by its common name.
    pub client_common_names: bool,
}

/// The oldest version of TLS that is accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MinTlsVersion {
    /// RFC 5246, with AEAD suites and the extended master secret only.
    V1_2,
    /// RFC 8446.
    V1_3,
}

/// Why certificates cannot be used. The old ones stay in use.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The key does not fit the certificate, or its kind is not supported.
    #[error(
        "the certificate of {0} cannot be used: {1}. Check the certificate and its key with `stentor check`"
    )]
    Certificate(String, rustls::Error),
    /// The TLS settings are invalid.
    #[error("TLS cannot be set up: {0}. Check the certificates and [tls] with `stentor check`")]
    Setup(String),
    /// There is no host.
    #[error("there is no certificate")]
    None,
}

/// All certificates. They are shared, and always replaced as a whole.
pub struct TlsCertificates {
    current: ArcSwap<TlsConfigs>,
    /// Tells sessions that the settings for client certificates have changed.
    client_trust_changes: watch::Sender<()>,
}

struct TlsConfigs {
    keyring: Arc<CertificateKeyring>,
    hosts: HashMap<String, HostTlsConfig>,
    /// For clients that send no name or an unknown one.
    first: HostTlsConfig,
    /// For TLS from the first byte, where the client names its host in the handshake.
    direct: Arc<ServerConfig>,
    /// For browsers, which are not asked for a certificate.
    web: Arc<ServerConfig>,
    /// For STARTTLS with a host that was not passed to `TlsCertificates::new`. It has no client CAs.
    default_starttls: Arc<ServerConfig>,
    /// The settings of the hosts that accept client certificates.
    client_trust: Vec<ClientTrustSettings>,
}

/// Everything that decides which client certificates a host accepts. It is kept to detect a change.
#[derive(PartialEq, Eq)]
struct ClientTrustSettings {
    domain: String,
    cas: Vec<TrustAnchor<'static>>,
    crls: Vec<CertificateRevocationListDer<'static>>,
    reads_common_names: bool,
}

fn resolver(keyring: &Arc<CertificateKeyring>, fallback: Option<Arc<CertifiedKey>>) -> SniResolver {
    SniResolver { keyring: Arc::clone(keyring), find: CertificateKeyring::for_host, fallback }
}

#[derive(Clone)]
struct HostTlsConfig {
    domain: String,
    starttls: Arc<ServerConfig>,
    client_verifier: Option<Arc<dyn ClientCertVerifier>>,
    reads_common_names: bool,
}

/// A handshake, with the certificates from its start. They may be replaced while it runs.
pub(crate) struct TlsHandshake {
    configs: Arc<TlsConfigs>,
    config: Arc<ServerConfig>,
    certificate: Arc<HandshakeCertificate>,
}

impl TlsCertificates {
    /// Uses these certificates. The first is the default.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn new(
        hosts: Vec<HostCertificate>,
        source: Box<dyn CertificateSource>,
        min_version: MinTlsVersion,
    ) -> Result<Self, TlsError> {
        let current = ArcSwap::from_pointee(configs(hosts, source, min_version)?);
        Ok(Self { current, client_trust_changes: watch::Sender::new(()) })
    }

    /// Replaces the certificates for later connections. Open connections keep theirs, but those that have logged in by
    /// a client certificate end if it is no longer trusted.
    pub fn replace(&self, others: Self) {
        let next = others.current.into_inner();
        let previous = self.current.swap(Arc::clone(&next));
        if previous.client_trust != next.client_trust {
            self.client_trust_changes.send_replace(());
        }
    }

    /// Subscribes to later changes of the CAs, revocation lists and other settings for client certificates.
    pub(crate) fn client_trust_changes(&self) -> watch::Receiver<()> {
        self.client_trust_changes.subscribe()
    }

    /// True if a client's certificates prove this account by the current settings.
    pub(crate) fn is_client_trusted(&self, chain: &[CertificateDer<'_>], account: &BareJid) -> bool {
        self.current.load().client_identities(chain).is_some_and(|identities| identities.contains(account))
    }

    /// The domain and the certificate of each host that was given.
    pub fn configured(&self) -> Vec<(String, CertificateDer<'static>)> {
        let configs = self.current.load();
        let hosts = configs.keyring.configured.iter();
        hosts.filter_map(|(domain, key)| Some((domain.clone(), key.cert.first()?.clone()))).collect()
    }

    /// Prepares a handshake for STARTTLS on a stream to this host.
    pub(crate) fn starttls(&self, host: &str) -> TlsHandshake {
        let configs = self.current.load_full();
        let key = configs.keyring.for_host(host);
        let settings = match configs.hosts.get(host) {
            Some(host_config) => &host_config.starttls,
            None if key.is_some() => &configs.default_starttls,
            None => &configs.first.starttls,
        };
        let (config, certificate) =
            HandshakeCertificate::for_handshake(settings, resolver(&configs.keyring, key));
        TlsHandshake { configs, config, certificate }
    }

    /// Prepares a handshake for TLS from the first byte (XEP-0368).
    pub(crate) fn direct(&self) -> TlsHandshake {
        let configs = self.current.load_full();
        let (config, certificate) =
            HandshakeCertificate::for_handshake(&configs.direct, resolver(&configs.keyring, None));
        TlsHandshake { configs, config, certificate }
    }

    /// The keyring, for connections with other servers.
    pub(crate) fn keyring(&self) -> Arc<CertificateKeyring> {
        Arc::clone(&self.current.load().keyring)
    }

    /// The TLS configuration for HTTP.
    pub fn web(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current.load().web)
    }
}

impl TlsHandshake {
    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// The results of the handshake that the stream needs.
    pub(crate) fn info(&self, connection: &rustls::ServerConnection) -> TlsInfo {
        let sni = connection.server_name().map(domain_from_sni);
        let client = connection.peer_certificates().and_then(|chain| self.configs.client_identities(chain));
        TlsInfo { bindings: bindings(connection, &self.certificate), client, sni }
    }
}

impl TlsConfigs {
    /// The users in a client's certificate. A CA is only trusted for the users of the host that lists it. So each
    /// host's result counts only for its own users.
    fn client_identities(&self, chain: &[CertificateDer<'_>]) -> Option<ClientIdentities> {
        let (leaf, intermediates) = chain.split_first()?;
        let readers = self.hosts.values().filter(|host| host.reads_common_names);
        let identities = ClientIdentities::from_certificate(leaf, readers.map(|host| &*host.domain)).ok()?;
        let now = UnixTime::now();
        let trusts = |domain: &str| {
            let client_verifier = self.hosts.get(domain).and_then(|host| host.client_verifier.as_ref());
            client_verifier.is_some_and(|client_verifier| {
                client_verifier.verify_client_cert(leaf, intermediates, now).is_ok()
            })
        };
        Some(identities.retain_domains(trusts))
    }
}

/// No channel bindings on TLS 1.2. Clients would use `tls-unique` there (RFC 5802 6.1), which rustls does not offer,
/// and then would not try to log in without it.
fn bindings(connection: &rustls::ServerConnection, certificate: &HandshakeCertificate) -> ChannelBindings {
    if connection.protocol_version() != Some(ProtocolVersion::TLSv1_3) {
        return ChannelBindings::default();
    }
    let exporter = connection.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", None).ok();
    ChannelBindings::new(exporter, certificate.end_point())
}

impl fmt::Debug for TlsCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.current.load().hosts.keys()).finish()
    }
}

fn configs(
    hosts: Vec<HostCertificate>,
    source: Box<dyn CertificateSource>,
    min_version: MinTlsVersion,
) -> Result<TlsConfigs, TlsError> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut all_cas = RootCertStore::empty();
    let mut configured = Vec::new();
    for HostCertificate { domain, chain, key, client_cas, client_crls, client_common_names } in hosts {
        let key = CertifiedKey::from_der(chain, key, &provider);
        let key = Arc::new(key.map_err(|error| TlsError::Certificate(domain.clone(), error))?);
        all_cas.roots.extend(client_cas.roots.iter().cloned());
        configured.push((domain, key, client_cas, client_crls, client_common_names));
    }
    let first = configured
        .first()
        .map(|(domain, key, ..)| (domain.clone(), Arc::clone(key)))
        .ok_or(TlsError::None)?;
    let keys = configured.iter().map(|(domain, key, ..)| (domain.clone(), Arc::clone(key)));
    let keyring = Arc::new(CertificateKeyring { configured: keys.collect(), first, source });
    let mut hosts = Vec::new();
    let mut client_trust = Vec::new();
    for (domain, _, cas, crls, reads_common_names) in configured {
        if !cas.is_empty() {
            client_trust.push(ClientTrustSettings {
                domain: domain.clone(),
                cas: cas.roots.clone(),
                crls: crls.clone(),
                reads_common_names,
            });
        }
        let client_verifier = verifier(cas, crls, &provider)?;
        let starttls = config(&keyring, client_verifier.clone(), &[], min_version, &provider)?;
        hosts.push(HostTlsConfig { domain, starttls, client_verifier, reads_common_names });
    }
    let first = hosts.first().cloned().ok_or(TlsError::None)?;
    let client_verifier = verifier(all_cas, Vec::new(), &provider)?;
    let direct = config(&keyring, client_verifier, &[b"xmpp-client"], min_version, &provider)?;
    let web = config(&keyring, None, &[b"http/1.1"], min_version, &provider)?;
    let hosts = hosts.into_iter().map(|host| (host.domain.clone(), host)).collect();
    let default_starttls = config(&keyring, None, &[], min_version, &provider)?;
    Ok(TlsConfigs { keyring, hosts, first, direct, web, default_starttls, client_trust })
}

/// Builds the verifier for client certificates. `None` if there are no CAs.
fn verifier(
    cas: RootCertStore,
    crls: Vec<CertificateRevocationListDer<'static>>,
    provider: &Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
    if cas.is_empty() {
        return Ok(None);
    }
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(cas), Arc::clone(provider))
        .with_crls(crls)
        .allow_unknown_revocation_status()
        .enforce_revocation_expiration();
    builder.allow_unauthenticated().build().map(Some).map_err(|error| TlsError::Setup(error.to_string()))
}

/// The accepted versions of TLS.
pub(crate) fn versions(min_version: MinTlsVersion) -> &'static [&'static rustls::SupportedProtocolVersion] {
    static BOTH: [&rustls::SupportedProtocolVersion; 2] = [&rustls::version::TLS13, &rustls::version::TLS12];
    match min_version {
        MinTlsVersion::V1_2 => &BOTH,
        MinTlsVersion::V1_3 => BOTH.get(..1).unwrap_or(&BOTH),
    }
}

fn config(
    keyring: &Arc<CertificateKeyring>,
    clients: Option<Arc<dyn ClientCertVerifier>>,
    alpn: &[&[u8]],
    min_version: MinTlsVersion,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(versions(min_version))
        .map_err(|error| TlsError::Setup(error.to_string()))?;
    let builder = match clients {
        None => builder.with_no_client_auth(),
        Some(clients) => builder.with_client_cert_verifier(Arc::new(OptionalClientVerifier(clients))),
    };
    let mut config = builder.with_cert_resolver(Arc::new(resolver(keyring, None)));
    config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
    // RFC 9266 4.2, RFC 7627: without it, an attacker between two connections can make them share their secrets.
    config.require_ems = true;
    // A ticket can be used twice, and early data must not carry SASL (XEP-0388 6.3).
    config.max_early_data_size = 0;
    // RFC 8446 C.4: a client needs a ticket for each connection that it opens at once. Each takes a cache entry.
    config.send_tls13_tickets = 1;
    Ok(Arc::new(config))
}

/// Requests a client certificate, and accepts any whose key the client has. `TlsHandshake::client_identities` finds its
/// owner after the handshake. So a client with an untrusted or expired certificate can still log in by password.
#[derive(Debug)]
struct OptionalClientVerifier(Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for OptionalClientVerifier {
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
