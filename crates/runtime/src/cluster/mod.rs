//! This process as a member of a cluster. This module runs the pure state machines of `stentor_cluster` with real
//! sockets.
//!
//! One thread, `stentor-cluster`, runs the steward and gossip, and accepts connections. It has its own tokio runtime.
//! There is a link for each other member ([`links`]), and an arbiter serves it. So most events wake only the thread
//! of their entity. Each arbiter encodes its own messages and puts them on the link, if the link has room. The
//! arbiter that serves a link decodes incoming frames, lets them wait for the table that their sender used, and
//! passes them to the other arbiters. Other threads ask the register, because that can block on the store.
//!
//! A connection is trusted only after it has shown a certificate of the cluster's authority, for the name in its
//! greeting.

mod alarm;
mod arbiters;
mod cell;
mod clock;
mod config;
mod core;
mod handle;
mod incoming;
pub mod limits;
mod links;
mod peers;
mod register;
mod status;
mod versions;

pub use config::{ClusterConfig, Endpoint};
pub use handle::{ClusterHandle, Joined};
pub use links::{TlsError, TlsMaterial};
pub use status::{ClusterStatus, Liveness, MemberStatus};

use self::core::{Core, JoinedBy, Parts};
use bytes::BytesMut;
use cell::{Cell, Watch};
use handle::{Input, Published};
use limits::{DATAGRAMS, INPUTS};
use links::{Door, Tls};
use peers::Ways;
use register::Asking;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use stentor_cluster::limits::GOSSIP_DATAGRAM_BYTES_MAX;
use stentor_cluster::{Ending, GossipKeys};
use stentor_engine::{FormatLevel, MemberInfo};
use stentor_store::Register;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::LocalSet;

/// Why a process did not become a member.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// A port cannot be opened.
    #[error("the cluster's address {0} cannot be bound: {1}")]
    Bind(SocketAddr, io::Error),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The system could not start a thread.
    #[error("the cluster's threads do not start: {0}")]
    Thread(io::Error),
    /// The cluster refused this process, or the process left before it had joined.
    #[error(transparent)]
    Ended(#[from] EndingError),
}

/// An [`Ending`] as an error.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct EndingError(pub Ending);

/// The entry point for joining a cluster.
#[derive(Debug)]
pub struct Cluster;

impl Cluster {
    /// Joins the cluster. Resolves once the register has added this process, and a table that contains it has
    /// arrived. This waits for the store, and for the lease of a dead member with the same name. If the future is
    /// dropped, the process leaves again.
    ///
    /// # Errors
    /// See [`JoinError`].
    pub async fn join(config: ClusterConfig, register: Box<dyn Register>) -> Result<Joined, JoinError> {
        let tls = Tls::new(&config.name, config.tls)?;
        let (listener, link) = listener(config.link)?;
        let (socket, gossip) = socket(config.gossip)?;
        let (inputs, input) = unbounded_channel();
        let ways = Arc::new(Ways::new(tls, inputs.clone()));
        let published = Arc::new(Published::new());
        let (ask, registering) = register::start(register, inputs.clone()).map_err(JoinError::Thread)?;
        let (joining, joined) = oneshot::channel();
        let info = MemberInfo {
            name: config.name.clone(),
            link,
            gossip,
            weight: config.weight,
            wire: config.wire,
            settings: config.settings,
            levels: FormatLevel::READ,
        };
        let thread = Thread {
            info,
            cluster: config.cluster,
            keys: config.keys,
            listener,
            socket,
            input,
            ways: Arc::clone(&ways),
            published: Arc::clone(&published),
            register: ask,
            registering,
            joining,
        };
        let builder = Builder::new().name("stentor-cluster".to_owned());
        builder.spawn(move || thread.run()).map_err(JoinError::Thread)?;
        let handle = ClusterHandle { name: config.name, inputs, published };
        tokio::select! {
            biased;
            Ok((member, table)) = joined => Ok(Joined { member, table, peers: ways, handle }),
            ending = handle.ended() => Err(EndingError(ending).into()),
        }
    }
}

/// Opens the port for links. Returns also the address for other members.
fn listener(endpoint: Endpoint) -> Result<(TcpListener, SocketAddr), JoinError> {
    let failed = |error| JoinError::Bind(endpoint.bind, error);
    let listener = TcpListener::bind(endpoint.bind).map_err(failed)?;
    listener.set_nonblocking(true).map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, endpoint.advertised(bound)))
}

/// The same for gossip.
fn socket(endpoint: Endpoint) -> Result<(UdpSocket, SocketAddr), JoinError> {
    let failed = |error| JoinError::Bind(endpoint.bind, error);
    let socket = UdpSocket::bind(endpoint.bind).map_err(failed)?;
    socket.set_nonblocking(true).map_err(failed)?;
    let bound = socket.local_addr().map_err(failed)?;
    Ok((socket, endpoint.advertised(bound)))
}

/// The parts that the cluster's thread starts with.
struct Thread {
    info: MemberInfo,
    cluster: Box<str>,
    keys: GossipKeys,
    listener: TcpListener,
    socket: UdpSocket,
    input: UnboundedReceiver<Input>,
    ways: Arc<Ways>,
    published: Arc<Published>,
    register: Asking,
    registering: Vec<JoinHandle<()>>,
    joining: oneshot::Sender<JoinedBy>,
}

impl Thread {
    fn run(self) {
        let (published, ways) = (Arc::clone(&self.published), Arc::clone(&self.ways));
        let _watch = Watch(Arc::clone(&published));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let registering = match runtime {
            Ok(runtime) => runtime.block_on(LocalSet::new().run_until(self.drive())),
            Err(error) => {
                tracing::error!(%error, "could not start the cluster thread");
                published.end(Ending::Left);
                return;
            }
        };
        ways.end();
        // The senders of questions were dropped, so the register's threads end.
        for thread in registering {
            // The threads have no result. They only send their answers.
            let _ = thread.join();
        }
        published.stopped.send_replace(true);
    }

    /// Runs until the membership ends. Only the register's threads may still run then.
    async fn drive(self) -> Vec<JoinHandle<()>> {
        let Self { info, cluster, keys, listener, socket, input, ways, published, .. } = self;
        let (register, registering, joining) = (self.register, self.registering, self.joining);
        let sockets = tokio::net::TcpListener::from_std(listener)
            .and_then(|listener| Ok((listener, Rc::new(tokio::net::UdpSocket::from_std(socket)?))));
        let (listener, socket) = match sockets {
            Ok(sockets) => sockets,
            Err(error) => {
                tracing::error!(%error, "could not use the cluster's sockets");
                published.end(Ending::Left);
                return registering;
            }
        };
        let ended = Arc::clone(&published);
        let datagrams = Rc::clone(&socket);
        let parts = Parts { info, cluster, keys, socket, ways, published, register, joining };
        let core = Cell::new(Core::new(parts));
        core.spawn(take_inputs(core.clone(), input));
        core.spawn(take_datagrams(core.clone(), datagrams));
        core.spawn(Door::new(core.clone()).listen(listener));
        core.spawn(core.clone().keep_time());
        let ending = ended.ended().await;
        tracing::info!(why = %ending, "this process is no longer a member of the cluster");
        registering
    }
}

async fn take_inputs(core: Cell, mut input: UnboundedReceiver<Input>) {
    let mut inputs = Vec::new();
    while input.recv_many(&mut inputs, INPUTS).await > 0 {
        core.with(|core, now| inputs.drain(..).for_each(|input| core.take(now, input)));
    }
}

async fn take_datagrams(core: Cell, socket: Rc<tokio::net::UdpSocket>) {
    let mut datagram = BytesMut::zeroed(2 * GOSSIP_DATAGRAM_BYTES_MAX);
    loop {
        if socket.readable().await.is_err() {
            return;
        }
        for _ in 0..DATAGRAMS {
            // An error can belong to a datagram that was sent earlier and not received.
            let Ok((bytes, _)) = socket.try_recv_from(&mut datagram) else { break };
            core.with(|core, _| core.datagram(datagram.get(..bytes).unwrap_or_default()));
        }
        tokio::task::yield_now().await;
    }
}
