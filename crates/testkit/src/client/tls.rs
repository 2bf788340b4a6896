//! The TLS settings of a client.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme};

/// Settings of a TLS connection.
#[derive(Clone)]
pub struct TestTlsConfig {
    /// The name that the client asks for.
    pub server_name: String,
    /// The protocols that it offers.
    pub alpn: Vec<Vec<u8>>,
    /// Its own certificate, with the key.
    pub certificate: Option<(CertificateDer<'static>, Arc<PrivateKeyDer<'static>>)>,
    /// The CA that must have signed the server's certificate. Without one, any certificate is accepted.
    pub ca: Option<CertificateDer<'static>>,
    /// The versions that it offers.
    pub versions: &'static [&'static rustls::SupportedProtocolVersion],
}

impl TestTlsConfig {
    /// All versions, and no certificates.
    pub fn new(server_name: &str) -> Self {
        let server_name = server_name.to_owned();
        Self { server_name, alpn: Vec::new(), certificate: None, ca: None, versions: rustls::ALL_VERSIONS }
    }

    /// A connection before its handshake.
    pub fn connection(&self) -> ClientConnection {
        let name = ServerName::try_from(self.server_name.clone()).expect("a name");
        ClientConnection::new(Arc::new(self.config()), name).expect("a connection")
    }

    /// The settings as rustls takes them.
    pub fn config(&self) -> ClientConfig {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(self.versions)
            .expect("versions");
        let builder = match &self.ca {
            None => builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate)),
            Some(ca) => {
                let mut roots = RootCertStore::empty();
                roots.add(ca.clone()).expect("a certificate");
                builder.with_root_certificates(roots)
            }
        };
        let mut config = match &self.certificate {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => builder
                .with_client_auth_cert(vec![certificate.clone()], key.clone_key())
                .expect("a certificate with its key"),
        };
        config.alpn_protocols = self.alpn.clone();
        config
    }
}

/// Accepts every certificate.
#[derive(Debug)]
struct AcceptAnyCertificate;

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, &algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, &algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        aws_lc_rs::default_provider().signature_verification_algorithms.supported_schemes()
    }
}
