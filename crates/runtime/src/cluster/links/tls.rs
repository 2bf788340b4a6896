//! Mutual TLS between members. Only TLS 1.3 is allowed, and only the cluster's CA is trusted.
//!
//! A member's certificate is for the DNS name `NAME.stentor-cluster`. The end that connects checks the certificate
//! against the member's name in the table. The end that accepts checks it against the name in the hello frame.

use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use std::io;
use std::sync::Arc;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The domain of all members' certificates.
const SUFFIX: &str = "stentor-cluster";

/// A member's certificate and key, and the CA that it trusts.
#[derive(Debug)]
pub struct ClusterCertificates {
    /// The cluster's CA, which issues the members' certificates.
    pub ca: Vec<CertificateDer<'static>>,
    /// The member's certificate, and the intermediates up to the CA. If it has an extended key usage, it must
    /// allow both server and client authentication.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the member's certificate.
    pub key: PrivateKeyDer<'static>,
}

impl Clone for ClusterCertificates {
    fn clone(&self) -> Self {
        Self { ca: self.ca.clone(), chain: self.chain.clone(), key: self.key.clone_key() }
    }
}

/// Why certificates cannot be used. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterTlsError {
    /// The name is not a valid DNS label.
    #[error("{0:?} is not a valid name for a cluster member: use at most 63 letters, digits and hyphens")]
    Name(String),
    /// The member's certificate is missing, or has another name.
    #[error("the cluster member's certificate is not for {0}: issue one with this DNS name")]
    OtherName(String),
    /// The CA, the certificate or the key cannot be used.
    #[error(
        "the cluster's certificates cannot be used: {0}. Check the files named under [cluster] with \
         `stentor check`"
    )]
    Unusable(String),
}

/// The TLS settings for both roles.
#[derive(Clone)]
pub(crate) struct ClusterTls {
    pub(super) acceptor: TlsAcceptor,
    pub(super) connector: TlsConnector,
    roots: Arc<RootCertStore>,
}

/// The error that ends a connection whose handshake may have relied on a CA that is no longer trusted.
pub(super) fn ca_removed_error() -> io::Error {
    io::Error::other("a CA was removed from cluster.authority")
}

/// The DNS name in a member's certificate.
pub(in crate::cluster) fn server_name(member: &str) -> Result<ServerName<'static>, ClusterTlsError> {
    let name = format!("{member}.{SUFFIX}");
    let is_label = (1..=63).contains(&member.len()) && !member.contains('.');
    let parsed = ServerName::try_from(name).map_err(|_| ClusterTlsError::Name(member.to_owned()))?;
    if is_label { Ok(parsed) } else { Err(ClusterTlsError::Name(member.to_owned())) }
}

/// True if a certificate has the name of this member. TLS has checked its chain before.
pub(super) fn is_issued_to(certificate: Option<&CertificateDer<'_>>, member: &str) -> bool {
    let parsed = certificate.and_then(|certificate| ParsedCertificate::try_from(certificate).ok());
    let name = server_name(member).ok();
    parsed.zip(name).is_some_and(|(parsed, name)| verify_server_name(&parsed, &name).is_ok())
}

impl ClusterTls {
    /// Builds the TLS settings for the member of this name.
    ///
    /// # Errors
    /// See [`ClusterTlsError`].
    pub(crate) fn new(member: &str, material: ClusterCertificates) -> Result<Self, ClusterTlsError> {
        let name = server_name(member)?;
        if !is_issued_to(material.chain.first(), member) {
            return Err(ClusterTlsError::OtherName(name.to_str().into_owned()));
        }
        let unusable = |error: rustls::Error| ClusterTlsError::Unusable(error.to_string());
        let mut roots = RootCertStore::empty();
        for certificate in material.ca {
            roots.add(certificate).map_err(unusable)?;
        }
        let roots = Arc::new(roots);
        let provider = Arc::new(aws_lc_rs::default_provider());
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let clients = clients.build().map_err(|error| ClusterTlsError::Unusable(error.to_string()))?;
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .with_client_cert_verifier(clients)
            .with_single_cert(material.chain.clone(), material.key.clone_key())
            .map_err(unusable)?;
        // Without tickets, each connection must show its certificate. So a replaced certificate stops working at
        // once.
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .with_root_certificates(Arc::clone(&roots))
            .with_client_auth_cert(material.chain, material.key)
            .map_err(unusable)?;
        client.resumption = Resumption::disabled();
        Ok(Self { acceptor: Arc::new(server).into(), connector: Arc::new(client).into(), roots })
    }

    /// True if these settings still trust all CAs that `earlier` trusted.
    pub(crate) fn trusts_cas_of(&self, earlier: &Self) -> bool {
        earlier.roots.roots.iter().all(|ca| self.roots.roots.contains(ca))
    }
}
