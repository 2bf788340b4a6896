//! The settings of a stream, and information about its connection.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use stentor_auth::{ChannelBindings, ClientIdentities, ServerSecret};
use stentor_xml::{Element, XmlLimits};

use crate::limits;

/// The settings of all client streams. They are shared. A stream keeps the settings with which it began.
#[derive(Debug)]
pub struct ClientStreamSettings {
    hosts: Box<dyn VirtualHostSource>,
    pub(crate) secret: ServerSecret,
    /// The limits after a resource is bound.
    pub bound_limits: XmlLimits,
    /// The limits before a resource is bound.
    pub unbound_limits: XmlLimits,
    /// Failed authentications on one connection. The last one ends the stream.
    pub authentications_max: u8,
    /// XEP-0478 `<idle-seconds/>`: the silence in seconds after which a client is pinged or its stream ends.
    pub idle_seconds: Option<u32>,
    /// XEP-0478 `<idle-seconds/>` for clients that have not authenticated.
    pub unbound_idle_seconds: Option<u32>,
}

/// Finds the hosts that accept clients. They can change while a stream is open.
pub trait VirtualHostSource: fmt::Debug + Send + Sync {
    /// The host with this prepared domainpart.
    fn host(&self, domain: &str) -> Option<Arc<VirtualHost>>;
}

/// Hosts that never change.
impl VirtualHostSource for HashMap<String, Arc<VirtualHost>> {
    fn host(&self, domain: &str) -> Option<Arc<VirtualHost>> {
        self.get(domain).cloned()
    }
}

/// A virtual host.
#[derive(Clone, Debug)]
pub struct VirtualHost {
    /// The domainpart, prepared (RFC 7622 3.2).
    pub domain: String,
    /// Its settings for authentication.
    pub authentication: stentor_auth::SaslSettings,
    /// Additional stream features for authenticated clients: roster versioning, pre-approval, capabilities. This
    /// crate adds resource binding, the legacy session, stream management and limits itself.
    pub features: Vec<Element>,
    /// XEP-0388, XEP-0386: whether a client can log in by one request.
    pub sasl2: bool,
    /// XEP-0198: whether stream management is offered.
    pub stream_management: bool,
    /// XEP-0077: whether unauthenticated clients may register, with TLS.
    pub registration: bool,
    /// XEP-0445: whether unauthenticated clients may register with the token of an invitation.
    pub invitations: bool,
    /// True if a name that looks like an existing one is refused. The caller must check that.
    pub refuse_lookalikes: bool,
    /// RFC 6120 4.9.3.19: the `host` or `host:port` to which clients of this host are redirected. They learn it only
    /// with TLS.
    pub see_other_host: Option<String>,
}

impl VirtualHost {
    /// A host with the default settings.
    pub fn new(domain: impl Into<String>) -> Self {
        Self {
            domain: domain.into(),
            authentication: stentor_auth::SaslSettings::default(),
            features: Vec::new(),
            sasl2: false,
            stream_management: true,
            registration: false,
            invitations: false,
            refuse_lookalikes: false,
            see_other_host: None,
        }
    }

    /// The limits during authentication. The token of a provider needs more room than a password.
    pub(crate) fn login_limits(&self, unbound: XmlLimits) -> XmlLimits {
        let needed = if self.authentication.has_provider { limits::PROVIDER_LOGIN_BYTES } else { 0 };
        XmlLimits { stanza_bytes_max: unbound.stanza_bytes_max.max(needed), ..unbound }
    }
}

impl ClientStreamSettings {
    /// Creates settings for a fixed set of hosts. See [`ClientStreamSettings::with_host_source`].
    pub fn new(secret: ServerSecret, hosts: impl IntoIterator<Item = VirtualHost>) -> Self {
        let hosts = hosts.into_iter().map(|host| (host.domain.clone(), Arc::new(host)));
        Self::with_host_source(secret, Box::new(hosts.collect::<HashMap<_, _>>()))
    }

    /// Settings with the default limits. `secret` creates the fake salts of accounts that do not exist.
    pub fn with_host_source(secret: ServerSecret, hosts: Box<dyn VirtualHostSource>) -> Self {
        Self {
            hosts,
            secret,
            bound_limits: limits::BOUND,
            unbound_limits: limits::UNBOUND,
            authentications_max: limits::AUTHENTICATIONS_MAX,
            idle_seconds: None,
            unbound_idle_seconds: None,
        }
    }

    /// The secret from [`ClientStreamSettings::with_host_source`].
    pub fn secret(&self) -> &ServerSecret {
        &self.secret
    }

    /// A host of this server, by its prepared domainpart.
    pub fn host(&self, domain: &str) -> Option<Arc<VirtualHost>> {
        self.hosts.host(domain)
    }
}

/// The results of a TLS handshake.
#[derive(Debug, Default)]
pub struct TlsInfo {
    /// The channel bindings for SASL.
    pub bindings: ChannelBindings,
    /// The users in the client's certificate, if it sent a valid one.
    pub client: Option<ClientIdentities>,
    /// The server name that the client asked for, in lower case.
    pub sni: Option<String>,
}

/// How the connection begins.
#[derive(Debug)]
pub enum ConnectionKind {
    /// Without TLS. STARTTLS is required (RFC 6120 5).
    Clear,
    /// With TLS (XEP-0368).
    Tls(TlsInfo),
    /// From a trusted proxy that has terminated TLS. So there is no STARTTLS, and no channel binding.
    Proxied,
    /// With a WebSocket (RFC 7395). TLS ends here or at a trusted proxy, so there is no STARTTLS. There is no channel
    /// binding for SASL either, because the client may see the TLS of the proxy.
    WebSocket,
}
