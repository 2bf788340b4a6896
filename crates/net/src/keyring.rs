//! The certificates and keys of the hosts. The ports for clients, browsers and other servers share them.

use crate::tickets::{DAY, TlsTicketSecret};
use rustls::pki_types::UnixTime;
use rustls::server::{ClientHello, ProducesTickets, ResolvesServerCert, StoresServerSessions};
use rustls::sign::CertifiedKey;
use rustls::{CipherSuite, ProtocolVersion, ServerConfig};
use std::cell::RefCell;
use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, OnceLock, Weak};
use stentor_auth::tls_server_end_point;

/// Provides the certificates of this server's domains to TLS.
pub trait CertificateSource: fmt::Debug + Send + Sync {
    /// The host whose certificate a domain presents to other servers: the domain itself, or the host of a service.
    fn host_for_domain(&self, domain: &str) -> Option<Box<str>>;

    /// The certificate of a host. It takes precedence over one that was given to
    /// [`TlsCertificates::new`](crate::TlsCertificates::new). It is called in each handshake, so it must be quick.
    fn certificate_for_host(&self, host: &str) -> Option<Arc<CertifiedKey>>;

    /// The secret of a cluster's members. Without it, a client resumes TLS from the cache of this process.
    fn ticket_secret(&self) -> Option<&TlsTicketSecret> {
        None
    }
}

#[derive(Debug)]
pub(crate) struct CertificateKeyring {
    /// The certificates that were given at the start, by the domain of their host.
    pub configured: HashMap<String, Arc<CertifiedKey>>,
    /// The first of those hosts, and its certificate.
    pub first: (String, Arc<CertifiedKey>),
    pub source: Box<dyn CertificateSource>,
}

impl CertificateKeyring {
    /// The certificate of a host.
    pub(crate) fn for_host(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        self.source.certificate_for_host(host).or_else(|| self.configured.get(host).cloned())
    }

    /// The certificate that a host, or one of its services, presents to other servers.
    pub(crate) fn for_domain(&self, domain: &str) -> Option<Arc<CertifiedKey>> {
        self.for_host(&self.source.host_for_domain(domain)?)
    }

    /// The certificate for peers that name no domain, or an unknown one.
    pub(crate) fn default_certificate(&self) -> Arc<CertifiedKey> {
        self.source.certificate_for_host(&self.first.0).unwrap_or_else(|| Arc::clone(&self.first.1))
    }
}

/// The domain for a server name, which peers send in ASCII (RFC 6066 3).
pub(crate) fn domain_from_sni(name: &str) -> String {
    stentor_xmpp::prepare_domainpart(name).map_or_else(|_| name.to_ascii_lowercase(), Into::into)
}

/// Finds a certificate by the server name in the handshake.
#[derive(Debug)]
pub(crate) struct SniResolver {
    pub keyring: Arc<CertificateKeyring>,
    /// [`CertificateKeyring::for_host`] or [`CertificateKeyring::for_domain`].
    pub find: fn(&CertificateKeyring, &str) -> Option<Arc<CertifiedKey>>,
    /// The certificate for peers that name no domain with a certificate. `None` selects that of the first host.
    pub fallback: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for SniResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named = hello.server_name().and_then(|name| (self.find)(&self.keyring, &domain_from_sni(name)));
        Some(named.or_else(|| self.fallback.clone()).unwrap_or_else(|| self.keyring.default_certificate()))
    }
}

/// The certificate of one handshake with a client. The client binds its login to the certificate that it has seen (RFC
/// 5929 4), and the source can replace that at any time. So this remembers the certificate, and lets the client resume
/// only a TLS session that began with it.
#[derive(Debug)]
pub(crate) struct HandshakeCertificate {
    resolver: SniResolver,
    sessions: Arc<dyn StoresServerSessions>,
    certificate: OnceLock<Arc<CertifiedKey>>,
    /// Set by the client's hello: true if it has a suite of TLS 1.3. The handshake can still use TLS 1.2.
    has_tls13: OnceLock<bool>,
}

impl HandshakeCertificate {
    /// Returns a copy of the settings for one handshake, and the object that records the presented certificate.
    pub(crate) fn for_handshake(
        settings: &ServerConfig,
        resolver: SniResolver,
    ) -> (Arc<ServerConfig>, Arc<Self>) {
        let sessions = Arc::clone(&settings.session_storage);
        let handshake =
            Arc::new(Self { resolver, sessions, certificate: OnceLock::new(), has_tls13: OnceLock::new() });
        let mut settings = settings.clone();
        settings.cert_resolver = handshake.clone();
        settings.session_storage = handshake.clone();
        settings.ticketer = handshake.clone();
        (Arc::new(settings), handshake)
    }

    /// The channel binding `tls-server-end-point`. It needs the parsed certificate, so each thread caches its last
    /// result.
    pub(crate) fn end_point(&self) -> Option<Vec<u8>> {
        thread_local! {
            static LAST: RefCell<(Weak<CertifiedKey>, Option<Vec<u8>>)> = const { RefCell::new((Weak::new(), None)) };
        }
        let certificate = Arc::downgrade(self.certificate.get()?);
        LAST.with_borrow_mut(|last| {
            if !last.0.ptr_eq(&certificate) {
                *last = (certificate, self.leaf().and_then(tls_server_end_point));
            }
            last.1.clone()
        })
    }

    /// The server's own certificate, once the client has sent its hello.
    fn leaf(&self) -> Option<&[u8]> {
        Some(self.certificate.get()?.cert.first()?)
    }

    /// Identifies the certificate. It ends with its signature, which no other one has.
    fn signature(&self) -> &[u8] {
        self.leaf().and_then(<[u8]>::last_chunk::<32>).unwrap_or(&[0; 32])
    }

    /// The cache key of a TLS session.
    fn session_cache_key(&self, id: &[u8]) -> Vec<u8> {
        [id, self.signature()].concat()
    }

    fn ticket_secret(&self) -> Option<&TlsTicketSecret> {
        let secret = self.resolver.keyring.source.ticket_secret();
        if self.has_tls13.get() == Some(&true) { secret } else { None }
    }
}

impl ResolvesServerCert for HandshakeCertificate {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // RFC 8446 9.1: each client of TLS 1.3 has this suite.
        self.has_tls13.get_or_init(|| hello.cipher_suites().contains(&CipherSuite::TLS13_AES_128_GCM_SHA256));
        let found = self.resolver.resolve(hello)?;
        Some(Arc::clone(self.certificate.get_or_init(|| found)))
    }
}

impl StoresServerSessions for HandshakeCertificate {
    fn put(&self, id: Vec<u8>, value: Vec<u8>) -> bool {
        self.sessions.put(self.session_cache_key(&id), value)
    }

    fn get(&self, id: &[u8]) -> Option<Vec<u8>> {
        self.sessions.get(&self.session_cache_key(id))
    }

    fn take(&self, id: &[u8]) -> Option<Vec<u8>> {
        self.sessions.take(&self.session_cache_key(id))
    }

    fn can_cache(&self) -> bool {
        self.sessions.can_cache()
    }
}

impl ProducesTickets for HandshakeCertificate {
    fn enabled(&self) -> bool {
        self.ticket_secret().is_some()
    }

    fn lifetime(&self) -> u32 {
        DAY
    }

    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        if !is_tls13_session(session) {
            return None;
        }
        self.ticket_secret()?.seal(UnixTime::now().as_secs(), self.signature(), session)
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        let session = self.ticket_secret()?.open(UnixTime::now().as_secs(), self.signature(), ticket)?;
        is_tls13_session(&session).then_some(session)
    }
}

/// True if a session, as rustls encodes it, uses TLS 1.3. rustls tells the negotiated version neither to a certificate
/// resolver nor to a ticket producer. The encoding begins with the optional server name, and the version follows. The
/// test `only_tls_1_3_resumes_at_another_member` fails if that changes.
fn is_tls13_session(session: &[u8]) -> bool {
    let after_name = match session {
        [0, rest @ ..] => Some(rest),
        [1, length, rest @ ..] => rest.get(usize::from(*length)..),
        _ => None,
    };
    after_name.is_some_and(|rest| rest.starts_with(&u16::from(ProtocolVersion::TLSv1_3).to_be_bytes()))
}
