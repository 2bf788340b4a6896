//! TLS with other servers. Each domain of this server has its own certificate, which it presents whichever side
//! connected. The peer's certificate never fails the handshake. It is checked afterwards if a proof is needed.

use crate::keyring::{CertificateKeyring, SniResolver};
use crate::tls::{MinTlsVersion, TlsCertificates, TlsError, versions};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::sync::Arc;

/// The protocol name from XEP-0368 2.
const ALPN: &[u8] = b"xmpp-server";

/// The TLS settings for streams between servers. They are always replaced as a whole.
pub struct S2sTlsConfig {
    keyring: Arc<CertificateKeyring>,
    /// The configuration for incoming direct TLS, where the peer names the domain in the handshake. Other connections
    /// get a copy with the certificate of their domain.
    server: Arc<ServerConfig>,
    /// The configuration for outgoing connections. Each gets a copy with the certificate of its domain.
    client: ClientConfig,
    /// The CAs that are trusted to issue the certificates of other servers.
    pub(super) roots: Arc<RootCertStore>,
}

impl S2sTlsConfig {
    /// Uses the certificates of this server's hosts, and these trusted CAs.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn new(
        certificates: &TlsCertificates,
        roots: RootCertStore,
        min_version: MinTlsVersion,
    ) -> Result<Self, TlsError> {
        let keyring = certificates.keyring();
        let provider = Arc::new(aws_lc_rs::default_provider());
        let server = server_config(resolver(&keyring, None), min_version, &provider)?;
        let client = client_config(&keyring.first.1, min_version, &provider)?;
        Ok(Self { keyring, server, client, roots: Arc::new(roots) })
    }

    /// The certificate of a domain of this server.
    pub(super) fn certificate(&self, domain: &str) -> Option<Arc<CertifiedKey>> {
        self.keyring.for_domain(domain)
    }

    /// The configuration for an incoming connection. `domain` is the domain that the peer named before TLS.
    pub(super) fn server(&self, domain: Option<&str>) -> Arc<ServerConfig> {
        let Some(key) = domain.and_then(|domain| self.certificate(domain)) else {
            return Arc::clone(&self.server);
        };
        let mut config = ServerConfig::clone(&self.server);
        config.cert_resolver = Arc::new(resolver(&self.keyring, Some(key)));
        config.alpn_protocols.clear();
        Arc::new(config)
    }

    /// The configuration for an outgoing connection in the name of a domain of this server.
    pub(super) fn client(&self, domain: &str, is_direct: bool) -> Option<Arc<ClientConfig>> {
        let mut config = self.client.clone();
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(self.certificate(domain)?));
        if is_direct {
            config.alpn_protocols.push(ALPN.to_vec());
        }
        Some(Arc::new(config))
    }
}

fn resolver(keyring: &Arc<CertificateKeyring>, fallback: Option<Arc<CertifiedKey>>) -> SniResolver {
    SniResolver { keyring: Arc::clone(keyring), find: CertificateKeyring::for_domain, fallback }
}

fn server_config(
    resolver: SniResolver,
    min_version: MinTlsVersion,
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(versions(min_version))
        .map_err(|error| TlsError::Setup(error.to_string()))?;
    let mut config = builder
        .with_client_cert_verifier(Arc::new(DeferredCertVerifier(Arc::clone(provider))))
        .with_cert_resolver(Arc::new(resolver));
    config.alpn_protocols = vec![ALPN.to_vec()];
    // No resumption, so each connection presents its certificate. Connections between servers are few and long-lived.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Ok(Arc::new(config))
}

fn client_config(
    key: &Arc<CertifiedKey>,
    min_version: MinTlsVersion,
    provider: &Arc<CryptoProvider>,
) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(Arc::clone(provider))
        .with_protocol_versions(versions(min_version))
        .map_err(|error| TlsError::Setup(error.to_string()))?;
    let mut config = builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(DeferredCertVerifier(Arc::clone(provider))))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(key))));
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Accepts any certificate, if the peer has its key.
#[derive(Debug)]
struct DeferredCertVerifier(Arc<CryptoProvider>);

impl ServerCertVerifier for DeferredCertVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for DeferredCertVerifier {
    fn client_auth_mandatory(&self) -> bool {
        // A server without a certificate can still use dialback.
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        ServerCertVerifier::verify_tls12_signature(self, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        ServerCertVerifier::verify_tls13_signature(self, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ServerCertVerifier::supported_verify_schemes(self)
    }
}
