//! The network between members, database and second server. All their connections pass through proxies here, which
//! can cut and slow them without root.
//!
//! A cut holds the bytes of a TCP connection back, and drops datagrams. As with a real one, neither side is notified.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

use super::sockets;
use crate::chaos::history::{Millis, RunClock, pause};

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetworkEndpoint {
    /// A member, numbered from 1.
    Member(usize),
    /// A host of the database's URL, from 0 on.
    Database(usize),
    /// Any member, for the second server.
    Cluster,
    OtherServer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetworkImpairment {
    Cut,
    Delay(Millis),
    LoseGossip,
}

/// An impairment of the data that is sent in one direction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkRule {
    pub(crate) from: NetworkEndpoint,
    to: NetworkEndpoint,
    effect: NetworkImpairment,
}

impl NetworkRule {
    pub(crate) fn both(
        one: NetworkEndpoint,
        other: NetworkEndpoint,
        impairment: NetworkImpairment,
    ) -> [Self; 2] {
        [Self { from: one, to: other, effect: impairment }, Self { from: other, to: one, effect: impairment }]
    }

    /// Cuts the members of one side off from the rest of the first `members`.
    pub(crate) fn partition(side: &[usize], members: usize) -> Vec<Self> {
        let others = || (1..=members).filter(|other| !side.contains(other));
        let pairs = side.iter().flat_map(|one| {
            others().map(|other| (NetworkEndpoint::Member(*one), NetworkEndpoint::Member(other)))
        });
        pairs.flat_map(|(one, other)| Self::both(one, other, NetworkImpairment::Cut)).collect()
    }
}

/// The rules of each active fault.
#[derive(Default)]
struct ActiveNetworkRules(BTreeMap<usize, Vec<NetworkRule>>);

impl ActiveNetworkRules {
    fn effects(
        &self,
        (from, to): (NetworkEndpoint, NetworkEndpoint),
    ) -> impl Iterator<Item = NetworkImpairment> {
        self.0
            .values()
            .flatten()
            .filter(move |rule| rule.from == from && rule.to == to)
            .map(|rule| rule.effect)
    }

    fn has(&self, direction: (NetworkEndpoint, NetworkEndpoint), impairment: NetworkImpairment) -> bool {
        self.effects(direction).any(|found| found == impairment)
    }

    fn delay(&self, direction: (NetworkEndpoint, NetworkEndpoint)) -> Option<Millis> {
        self.effects(direction)
            .filter_map(
                |impairment| if let NetworkImpairment::Delay(time) = impairment { Some(time) } else { None },
            )
            .max()
    }
}

/// The endpoint that opens the connections of a proxy.
#[derive(Clone)]
pub(super) enum ConnectionInitiator {
    Known(NetworkEndpoint),
    /// One of the members. These files have their process ids.
    Member(Arc<Vec<PathBuf>>),
}

/// A proxy for TCP.
#[derive(Clone)]
pub(super) struct ProxyRoute {
    pub(super) from: ConnectionInitiator,
    pub(super) to: NetworkEndpoint,
    /// They are tried in turn, until one accepts the connection.
    pub(super) addresses: watch::Receiver<Vec<SocketAddr>>,
}

/// The addresses of a route, if they never change.
pub(super) fn fixed(addresses: Vec<SocketAddr>) -> watch::Receiver<Vec<SocketAddr>> {
    watch::channel(addresses).1
}

/// The proxies. They run on a thread of their own, so that busy clients do not delay a member's lease.
pub(crate) struct ProxyNetwork {
    runtime: Handle,
    rules: watch::Sender<ActiveNetworkRules>,
    faults: AtomicUsize,
    clock: RunClock,
    reconnections: Arc<Mutex<Vec<Millis>>>,
    /// The thread ends when this is dropped.
    _alive: oneshot::Sender<()>,
}

impl ProxyNetwork {
    pub(super) fn start(clock: RunClock) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (alive, dropped) = oneshot::channel();
        std::thread::Builder::new().name("network".to_owned()).spawn(move || runtime.block_on(dropped))?;
        Ok(Self {
            runtime: handle,
            rules: watch::Sender::default(),
            faults: AtomicUsize::default(),
            clock,
            reconnections: Arc::default(),
            _alive: alive,
        })
    }

    /// Applies the rules for `duration`.
    pub(crate) async fn apply_for(&self, rules: Vec<NetworkRule>, duration: Millis) {
        self.apply_during(rules, pause(duration)).await;
    }

    /// Applies the rules until the future is ready.
    pub(super) async fn apply_during<T>(&self, rules: Vec<NetworkRule>, lasts: impl Future<Output = T>) -> T {
        let fault = self.faults.fetch_add(1, Ordering::Relaxed) + 1;
        self.set_rules(fault, rules);
        let result = lasts.await;
        self.set_rules(fault, Vec::new());
        result
    }

    /// Replaces the rules of one fault.
    pub(super) fn set_rules(&self, fault: usize, rules: Vec<NetworkRule>) {
        self.rules.send_modify(|all| {
            all.0.insert(fault, rules);
        });
    }

    /// The times at which a connection between the two servers began or ended.
    pub(crate) fn reconnections(&self) -> Vec<Millis> {
        self.reconnections.lock().clone()
    }

    pub(super) fn relay(&self, at: SocketAddr, route: ProxyRoute) -> io::Result<()> {
        let listener = std::net::TcpListener::bind(at)?;
        listener.set_nonblocking(true)?;
        let _context = self.runtime.enter();
        let listener = TcpListener::from_std(listener)?;
        let rules = self.rules.subscribe();
        let clock = self.clock;
        let reconnections = self.reconnections.clone();
        let is_federation = matches!(route.to, NetworkEndpoint::Cluster | NetworkEndpoint::OtherServer);
        let record_reconnection = move || {
            if is_federation {
                reconnections.lock().push(clock.now());
            }
        };
        self.runtime.spawn(async move {
            for connection_number in 0..usize::MAX {
                let Ok((client, _)) = listener.accept().await else {
                    pause(100).await;
                    continue;
                };
                let connection = serve(client, route.clone(), connection_number, rules.clone());
                let record_reconnection = record_reconnection.clone();
                tokio::spawn(async move {
                    record_reconnection();
                    // Both sides see an error as the end of their connection.
                    let _ = connection.await;
                    record_reconnection();
                });
            }
        });
        Ok(())
    }

    /// Relays the gossip for one member, numbered from 1. `members` has the address at which each member listens.
    pub(super) fn relay_gossip(
        &self,
        at: SocketAddr,
        member: usize,
        members: Vec<SocketAddr>,
    ) -> io::Result<()> {
        let socket = std::net::UdpSocket::bind(at)?;
        socket.set_nonblocking(true)?;
        let _context = self.runtime.enter();
        let socket = Arc::new(UdpSocket::from_std(socket)?);
        let rules = self.rules.subscribe();
        let to = *members.get(member.wrapping_sub(1)).ok_or(io::ErrorKind::InvalidInput)?;
        self.runtime.spawn(async move {
            let mut buffer = [0; 2048];
            loop {
                let Ok((length, source)) = socket.recv_from(&mut buffer).await else { continue };
                let Some(sender) = members.iter().position(|address| *address == source) else { continue };
                let direction = (NetworkEndpoint::Member(sender + 1), NetworkEndpoint::Member(member));
                let rules = rules.borrow();
                if rules.has(direction, NetworkImpairment::Cut)
                    || rules.has(direction, NetworkImpairment::LoseGossip)
                {
                    continue;
                }
                let delay = rules.delay(direction);
                let socket = socket.clone();
                let datagram = buffer.get(..length).unwrap_or_default().to_vec();
                tokio::spawn(async move {
                    if let Some(delay) = delay {
                        pause(delay).await;
                    }
                    socket.send_to(&datagram, to).await
                });
            }
        });
        Ok(())
    }
}

async fn serve(
    mut client: TcpStream,
    route: ProxyRoute,
    connection_number: usize,
    mut rules: watch::Receiver<ActiveNetworkRules>,
) -> io::Result<()> {
    let from = match route.from {
        ConnectionInitiator::Known(endpoint) => endpoint,
        ConnectionInitiator::Member(pid_files) => {
            let ends = (client.peer_addr()?, client.local_addr()?);
            let owner = tokio::task::spawn_blocking(move || sockets::owner(ends, &pid_files)).await?;
            NetworkEndpoint::Member(owner.ok_or(io::ErrorKind::NotFound)? + 1)
        }
    };
    let forward = (from, route.to);
    let backward = (route.to, from);
    let is_open = |rules: &ActiveNetworkRules| {
        !rules.has(forward, NetworkImpairment::Cut) && !rules.has(backward, NetworkImpairment::Cut)
    };
    rules.wait_for(is_open).await.map_err(io::Error::other)?;
    let mut addresses = route.addresses.borrow().clone();
    let first = connection_number.checked_rem(addresses.len()).unwrap_or(0);
    addresses.rotate_left(first);
    let mut server = TcpStream::connect(addresses.as_slice()).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    tokio::try_join!(
        pump(from_client, to_server, forward, rules.clone()),
        pump(from_server, to_client, backward, rules)
    )
    .map(drop)
}

/// Copies one direction of a connection. During a cut, the end of the connection is held back too.
async fn pump(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    direction: (NetworkEndpoint, NetworkEndpoint),
    mut rules: watch::Receiver<ActiveNetworkRules>,
) -> io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    loop {
        let read = from.read(&mut buffer).await;
        let delay = rules
            .wait_for(|rules| !rules.has(direction, NetworkImpairment::Cut))
            .await
            .map_err(io::Error::other)?
            .delay(direction);
        if let Some(delay) = delay {
            pause(delay).await;
        }
        match read? {
            0 => return to.shutdown().await,
            count => to.write_all(buffer.get(..count).unwrap_or_default()).await?,
        }
    }
}
