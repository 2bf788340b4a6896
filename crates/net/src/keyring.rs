//! The certificates and keys of the hosts. The ports for clients, browsers and other servers share them.

use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

/// What TLS needs to know about the domains of this server.
pub trait CertificateSource: fmt::Debug + Send + Sync {
    /// The host whose certificate a domain shows to other servers: the domain itself, or the host of a service.
    fn host_of(&self, domain: &str) -> Option<Box<str>>;

    /// The certificate of a host that was not given to [`Certificates::new`](crate::Certificates::new). It is called
    /// in each handshake, so it must be quick.
    fn certificate_of(&self, host: &str) -> Option<Arc<CertifiedKey>>;
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Keyring {
    /// The certificates that were given at the start, by the domain of their host.
    pub given: HashMap<String, Arc<CertifiedKey>>,
    /// For peers that name no domain, or an unknown one.
    pub first: Arc<CertifiedKey>,
    pub source: Box<dyn CertificateSource>,
}

impl Keyring {
    /// The certificate of a host.
    pub(crate) fn of_host(&self, host: &str) -> Option<Arc<CertifiedKey>> {
        self.given.get(host).cloned().or_else(|| self.source.certificate_of(host))
    }

    /// The certificate that a host, or one of its services, shows to other servers.
    pub(crate) fn of_domain(&self, domain: &str) -> Option<Arc<CertifiedKey>> {
        self.of_host(&self.source.host_of(domain)?)
    }
}

/// The domain for a server name, which peers send in ASCII (RFC 6066 3).
pub(crate) fn domain_in(name: &str) -> String {
    stentor_xmpp::prepare_domainpart(name).map_or_else(|_| name.to_ascii_lowercase(), Into::into)
}

/// Finds a certificate by the server name in the handshake.
#[derive(Debug)]
pub(crate) struct Resolver {
    pub keyring: Arc<Keyring>,
    /// [`Keyring::of_host`] or [`Keyring::of_domain`].
    pub find: fn(&Keyring, &str) -> Option<Arc<CertifiedKey>>,
    /// For peers that name no domain with a certificate.
    pub fallback: Arc<CertifiedKey>,
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named = hello.server_name().and_then(|name| (self.find)(&self.keyring, &domain_in(name)));
        Some(named.unwrap_or_else(|| Arc::clone(&self.fallback)))
    }
}
