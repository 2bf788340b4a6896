//! Connections with other servers. This server sends over the connections that it opens, and receives over those that
//! others open.
//!
//! The entity of the remote domain decides what happens to a message. This module carries out its orders.

mod arriving;
mod certificate;
mod components;
mod connect;
mod departure;
mod failure;
mod incoming;
mod inspection;
mod limits;
mod mailbox;
mod outgoing;
mod overview;
mod rates;
mod resolve;
mod targets;
mod tls;
mod unreachable;
mod watched;
mod wire;
mod xep_0288_return;

pub use components::Components;
pub use inspection::Inspection;
pub use overview::{Attempt, PeerConnection, Tried};
pub use targets::Target;
pub use tls::PeerTls;

use crate::addresses::Addresses;
use crate::listener::Listener;
use arc_swap::ArcSwap;
use limits::{KEEPALIVE, ORDERS_MAX};
use outgoing::Order;
use overview::Connections;
use parking_lot::Mutex;
use rates::Rates;
use resolve::Finder;
use socket2::{SockRef, TcpKeepalive};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use stentor_engine::{PeerLink, PeerOrder};
use stentor_runtime::{Administration, Dialler, Home, Runtime};
use stentor_stream::server::ReceivingSettings;
use stentor_xmpp::BareJid;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Sender, channel};

/// The settings for connections with other servers. They are always replaced as a whole. A stream keeps the settings
/// with which it began.
#[derive(Clone, Debug)]
pub struct FederationSettings {
    /// The settings of incoming streams: the domains of this server, and the proofs that others must give.
    pub streams: Arc<ReceivingSettings>,
    /// The servers of some domains, which replace the answers of DNS.
    pub targets: BTreeMap<Box<str>, Vec<Target>>,
    /// True if DNS may lead to addresses of this machine and its network.
    pub private_addresses: bool,
    /// Bytes a second that the servers of one domain may send to this process.
    pub bytes_per_second_max: u32,
}

/// All connections with other servers.
pub struct Federation {
    /// The settings.
    pub settings: ArcSwap<FederationSettings>,
    /// The certificates.
    pub tls: ArcSwap<PeerTls>,
    /// The counts of incoming connections by address.
    pub addresses: Arc<Addresses>,
    administration: Administration,
    finder: Finder,
    /// The outgoing connections, by domain and number.
    links: Mutex<HashMap<(BareJid, PeerLink), Sender<Order>>>,
    connections: Connections,
    rates: Rates,
    unreachable: unreachable::Unreachable,
}

impl Federation {
    /// Reads the addresses of DNS servers from the system's configuration.
    pub fn new(
        settings: FederationSettings,
        tls: PeerTls,
        addresses: Addresses,
        administration: Administration,
    ) -> Self {
        Self {
            settings: ArcSwap::from_pointee(settings),
            tls: ArcSwap::from_pointee(tls),
            addresses: Arc::new(addresses),
            administration,
            finder: Finder::new(),
            links: Mutex::new(HashMap::new()),
            connections: Connections::default(),
            rates: Rates::default(),
            unreachable: unreachable::Unreachable::default(),
        }
    }

    fn forget(&self, domain: &BareJid, link: PeerLink) {
        self.links.lock().remove(&(domain.clone(), link));
    }

    /// Accepts other servers until the future is dropped.
    pub async fn accept(self: &Arc<Self>, listener: &Listener, runtime: &Runtime) {
        let (federation, security) = (Arc::clone(self), listener.security());
        let serve = move |socket: TcpStream, address, entered, load| {
            // Another server may be silent for hours. This finds servers that disappeared without closing the
            // connection.
            let keepalive = TcpKeepalive::new().with_time(KEEPALIVE.0).with_interval(KEEPALIVE.1);
            if let Err(error) = SockRef::from(&socket).set_tcp_keepalive(&keepalive) {
                tracing::debug!(%error, "no keepalive");
            }
            let federation = Arc::clone(&federation);
            tokio::task::spawn_local(async move {
                incoming::run(federation, socket, address, security, entered).await;
                drop(load);
            });
        };
        listener
            .serve(runtime, |address, now| self.addresses.enter(address, now), "another server", serve)
            .await;
    }
}

/// Receives the orders of remote domains. It is called on the domain's arbiter, and the connection stays there.
pub struct Dialling(pub Arc<Federation>);

impl Dialler for Dialling {
    fn order(&self, home: Home, order: PeerOrder) {
        let (link, order) = match order {
            PeerOrder::Connect(link, from) => {
                let (sender, orders) = channel(ORDERS_MAX);
                self.0.links.lock().insert((home.domain().clone(), link), sender);
                let federation = Arc::clone(&self.0);
                tokio::task::spawn_local(outgoing::run(federation, home, link, from, orders));
                return;
            }
            PeerOrder::Send(link, stanza) => (link, Order::Send(stanza)),
            PeerOrder::Close(link) => (link, Order::Close),
        };
        let key = (home.domain().clone(), link);
        let mut links = self.0.links.lock();
        // A connection that has ended has notified the domain. One that is too slow ends, and also notifies the
        // domain.
        if links.get(&key).is_some_and(|sender| sender.try_send(order).is_err()) {
            links.remove(&key);
        }
    }
}
