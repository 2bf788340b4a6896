//! Connections with other servers. This server sends over the connections that it opens, and receives over those that
//! others open.
//!
//! The entity of the remote domain decides what happens to a message. This module executes its commands.

mod certificate;
mod component_presence;
mod components;
mod connect;
mod disconnected;
mod failure;
mod file_cache;
mod inbound_stanzas;
mod incoming;
mod inspection;
mod limits;
mod mailbox;
mod outgoing;
mod rates;
mod registry;
mod resolve;
mod socket;
mod targets;
mod tls;
mod trust;
mod unreachable;
mod xep_0288_return;

pub use components::ComponentAcceptor;
pub use inspection::FederationDiagnostics;
pub use registry::{S2sConnectionInfo, S2sProbeResult, TargetAttempt};
pub use targets::S2sTarget;
pub use tls::S2sTlsConfig;

use crate::addresses::{AddressLimiter, PreAuthGuard};
use crate::listener::PortListener;
use arc_swap::ArcSwap;
use limits::{KEEPALIVE, OUTGOING_QUEUE_MAX};
use outgoing::OutgoingS2sCommand;
use parking_lot::Mutex;
use rates::DomainRateLimits;
use registry::S2sRegistry;
use resolve::S2sResolver;
use socket2::{SockRef, TcpKeepalive};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use stentor_engine::{PeerCommand, PeerConnectionId};
use stentor_runtime::{ConnectionPlacement, PeerDialer, RemoteDomainHandle, Runtime, RuntimeHandle};
use stentor_stream::server::ReceivingStreamSettings;
use stentor_xmpp::BareJid;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Sender, channel};
use tokio::sync::watch;

/// The settings for connections with other servers. They are always replaced as a whole. A stream keeps the settings
/// with which it began.
#[derive(Clone, Debug)]
pub struct FederationSettings {
    /// The settings of incoming streams: the domains of this server, and the proofs that others must give.
    pub streams: Arc<ReceivingStreamSettings>,
    /// The configured servers of some domains, which replace the results of DNS.
    pub targets: BTreeMap<Box<str>, Vec<S2sTarget>>,
    /// True if DNS may lead to addresses of this machine and its network.
    pub private_addresses: bool,
    /// Bytes a second that the servers of one domain may send to this process.
    pub bytes_per_second_max: u32,
}

/// All connections with other servers.
pub struct FederationManager {
    /// The settings.
    pub settings: ArcSwap<FederationSettings>,
    /// The certificates.
    tls: ArcSwap<S2sTlsConfig>,
    /// Tells all connections that the rules for domains or the trusted CAs have changed.
    trust_changes: watch::Sender<()>,
    /// The counts of incoming connections by address.
    pub addresses: Arc<AddressLimiter>,
    runtime: RuntimeHandle,
    resolver: S2sResolver,
    /// The outgoing connections, by domain and number.
    links: Mutex<HashMap<(BareJid, PeerConnectionId), Sender<OutgoingS2sCommand>>>,
    connections: S2sRegistry,
    rates: DomainRateLimits,
    unreachable: unreachable::UnreachableDomains,
    disconnected: disconnected::DisconnectedDomains,
}

impl FederationManager {
    /// Reads the addresses of DNS servers from the system's configuration.
    pub fn new(
        settings: FederationSettings,
        tls: S2sTlsConfig,
        limiter: AddressLimiter,
        runtime_handle: RuntimeHandle,
    ) -> Self {
        let rates = DomainRateLimits::new(settings.bytes_per_second_max);
        Self {
            settings: ArcSwap::from_pointee(settings),
            tls: ArcSwap::from_pointee(tls),
            trust_changes: watch::Sender::new(()),
            addresses: Arc::new(limiter),
            runtime: runtime_handle,
            resolver: S2sResolver::new(),
            links: Mutex::new(HashMap::new()),
            connections: S2sRegistry::default(),
            rates,
            unreachable: unreachable::UnreachableDomains::default(),
            disconnected: disconnected::DisconnectedDomains::default(),
        }
    }

    fn remove_link(&self, domain: &BareJid, link: PeerConnectionId) {
        self.links.lock().remove(&(domain.clone(), link));
    }

    /// Accepts other servers until the future is dropped.
    pub async fn accept(self: &Arc<Self>, listener: &PortListener, runtime: &Runtime) {
        let federation = Arc::clone(self);
        let security = listener.tls_mode();
        let serve = move |socket: TcpStream, address, guards: (_, PreAuthGuard), load| {
            // Another server may be silent for hours. This finds servers that disappeared without closing the
            // connection.
            let keepalive = TcpKeepalive::new().with_time(KEEPALIVE.0).with_interval(KEEPALIVE.1);
            if let Err(error) = SockRef::from(&socket).set_tcp_keepalive(&keepalive) {
                tracing::debug!(%error, "no keepalive");
            }
            let federation = Arc::clone(&federation);
            tokio::task::spawn_local(async move {
                let eviction = guards.1.eviction().clone();
                eviction.or_run(incoming::run(federation, socket, address, security, guards)).await;
                drop(load);
            });
        };
        listener
            .serve(
                runtime,
                ConnectionPlacement::LeastLoaded,
                |address, now| self.addresses.admit(address, now),
                "another server",
                serve,
            )
            .await;
    }
}

/// Executes the commands of remote domains. It is called on the domain's arbiter, and the connection stays there.
pub struct FederationDialer(pub Arc<FederationManager>);

impl PeerDialer for FederationDialer {
    fn execute(&self, handle: RemoteDomainHandle, command: PeerCommand) {
        let (link, command) = match command {
            PeerCommand::Connect(link, from) => {
                let (sender, commands) = channel(OUTGOING_QUEUE_MAX);
                self.0.links.lock().insert((handle.domain().clone(), link), sender);
                let federation = Arc::clone(&self.0);
                tokio::task::spawn_local(outgoing::run(federation, handle, link, from, commands));
                return;
            }
            PeerCommand::Send(link, stanza) => (link, OutgoingS2sCommand::Send(stanza)),
            PeerCommand::Close(link) => (link, OutgoingS2sCommand::Close),
        };
        let key = (handle.domain().clone(), link);
        let mut links = self.0.links.lock();
        // A connection that has ended has notified the domain. One that is too slow ends, and also notifies the
        // domain.
        if let Some(sender) = links.get(&key)
            && sender.try_send(command).is_err()
        {
            links.remove(&key);
        }
    }
}
