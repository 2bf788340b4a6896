//! TLS handshakes in memory: the certificate that a client gets, and the information for the stream.

use std::sync::{Arc, Mutex};

use rcgen::generate_simple_self_signed;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, HandshakeKind, RootCertStore, ServerConnection};
use stentor_stream::TlsInfo;

use crate::tls::{HostCertificate, MinTlsVersion, TlsCertificates};
use crate::{CertificateSource, TlsTicketSecret};

/// A server whose hosts have no services. It may have a certificate for all of them.
#[derive(Clone, Debug, Default)]
struct FakeCertificateSource(Arc<Mutex<Option<Arc<CertifiedKey>>>>);

impl CertificateSource for FakeCertificateSource {
    fn host_for_domain(&self, domain: &str) -> Option<Box<str>> {
        Some(domain.into())
    }

    fn certificate_for_host(&self, _: &str) -> Option<Arc<CertifiedKey>> {
        self.0.lock().unwrap().clone()
    }
}

/// A member of a cluster.
#[derive(Debug)]
struct ClusterCertificateSource(TlsTicketSecret);

impl CertificateSource for ClusterCertificateSource {
    fn host_for_domain(&self, domain: &str) -> Option<Box<str>> {
        Some(domain.into())
    }

    fn certificate_for_host(&self, _: &str) -> Option<Arc<CertifiedKey>> {
        None
    }

    fn ticket_secret(&self) -> Option<&TlsTicketSecret> {
        Some(&self.0)
    }
}

fn host(domain: &str, name: &str) -> HostCertificate {
    let generated = generate_simple_self_signed([name.to_owned()]).unwrap();
    HostCertificate {
        domain: domain.to_owned(),
        chain: vec![generated.cert.der().clone()],
        key: PrivateKeyDer::try_from(generated.signing_key.serialize_der()).unwrap(),
        client_cas: RootCertStore::empty(),
        client_crls: Vec::new(),
        client_common_names: false,
    }
}

/// A client that trusts these certificates.
fn client(known: &[CertificateDer<'static>]) -> Arc<ClientConfig> {
    client_with(rustls::DEFAULT_VERSIONS, known)
}

fn client_with(
    versions: &[&'static rustls::SupportedProtocolVersion],
    known: &[CertificateDer<'static>],
) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    for certificate in known {
        roots.add(certificate.clone()).unwrap();
    }
    // The client offers the suites of TLS 1.3 even if it does not offer that version.
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let config =
        ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(versions).unwrap();
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"xmpp-client".to_vec()];
    Arc::new(config)
}

/// Connects with TLS from the first byte, and asks for `name`. Checks the server's certificate, and returns the
/// information for the stream.
fn connect(
    certificates: &TlsCertificates,
    config: &Arc<ClientConfig>,
    name: &str,
) -> (TlsInfo, ClientConnection) {
    let mut client =
        ClientConnection::new(Arc::clone(config), ServerName::try_from(name.to_owned()).unwrap()).unwrap();
    let handshake = certificates.direct();
    let mut server = ServerConnection::new(handshake.config()).unwrap();
    while client.is_handshaking() || server.is_handshaking() {
        let mut sent = Vec::new();
        client.write_tls(&mut sent).unwrap();
        server.read_tls(&mut sent.as_slice()).unwrap();
        server.process_new_packets().unwrap();
        let mut sent = Vec::new();
        server.write_tls(&mut sent).unwrap();
        client.read_tls(&mut sent.as_slice()).unwrap();
        client.process_new_packets().expect("the certificate is for that name");
    }
    (handshake.info(&server), client)
}

#[test]
fn unicode_domain_has_its_own_certificate() {
    let hosts = vec![host("example.org", "example.org"), host("münchen.example", "xn--mnchen-3ya.example")];
    let known: Vec<_> = hosts.iter().flat_map(|host| host.chain.clone()).collect();
    let certificates =
        TlsCertificates::new(hosts, Box::new(FakeCertificateSource::default()), MinTlsVersion::V1_2).unwrap();
    for (name, domain) in [("example.org", "example.org"), ("XN--mnchen-3ya.example", "münchen.example")] {
        assert_eq!(connect(&certificates, &client(&known), name).0.sni.as_deref(), Some(domain));
    }
}

/// A client that resumed would bind its login to the old certificate, and fail.
#[test]
fn replaced_certificate_ends_resumption() {
    let old = host("a.example", "a.example");
    let new = host("a.example", "a.example");
    let source = FakeCertificateSource::default();
    let client = client(&[old.chain.clone(), new.chain.clone()].concat());
    let certificates =
        TlsCertificates::new(vec![old], Box::new(source.clone()), MinTlsVersion::V1_2).unwrap();
    let next = || connect(&certificates, &client, "a.example").1;
    assert_eq!(next().handshake_kind(), Some(HandshakeKind::Full));
    assert_eq!(next().handshake_kind(), Some(HandshakeKind::Resumed));
    let key =
        CertifiedKey::from_der(new.chain.clone(), new.key, &rustls::crypto::aws_lc_rs::default_provider());
    *source.0.lock().unwrap() = Some(Arc::new(key.unwrap()));
    assert_eq!(next().peer_certificates(), Some(&*new.chain));
    assert_eq!(next().handshake_kind(), Some(HandshakeKind::Resumed));
}

#[test]
fn only_tls_1_3_resumes_at_another_member() {
    use HandshakeKind::{Full, Resumed};
    use rustls::version::{TLS12, TLS13};
    let shared = host("a.example", "a.example");
    let other = host("a.example", "a.example");
    let member = |secret: u8, HostCertificate { chain, key, .. }: &HostCertificate| {
        let host =
            HostCertificate { chain: chain.clone(), key: key.clone_key(), ..host("a.example", "a.example") };
        TlsCertificates::new(
            vec![host],
            Box::new(ClusterCertificateSource(TlsTicketSecret::new(&[secret; 32]))),
            MinTlsVersion::V1_2,
        )
        .unwrap()
    };
    for (version, second, expected) in [
        (&TLS13, member(1, &shared), Resumed),
        (&TLS13, member(2, &shared), Full),
        (&TLS13, member(1, &other), Full),
        (&TLS12, member(1, &shared), Full),
    ] {
        let client = client_with(&[version], &[shared.chain.clone(), other.chain.clone()].concat());
        assert_eq!(connect(&member(1, &shared), &client, "a.example").1.handshake_kind(), Some(Full));
        assert_eq!(connect(&second, &client, "a.example").1.handshake_kind(), Some(expected), "{version:?}");
    }
}
