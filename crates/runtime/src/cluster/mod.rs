//! This process as a member of a cluster. This module runs the pure state machines of `stentor_cluster` with real
//! sockets.
//!
//! One thread, `stentor-cluster`, runs the slot coordinator and gossip, and accepts connections. It has its own tokio
//! runtime. There is a link for each other member ([`links`]), and an arbiter serves it. So most events wake only the
//! thread of their entity. Each arbiter encodes its own messages and puts them on the link, if the link has room. The
//! arbiter that serves a link decodes incoming frames, lets them wait for the table that their sender used, and
//! passes them to the other arbiters. Other threads send those requests to the register that block on the store.
//!
//! A connection is trusted only after it has presented a certificate from the cluster's CA, for the name in its hello
//! frame.

mod arbiters;
mod cell;
mod clock;
mod config;
mod core;
mod deadline_timer;
mod handle;
mod incoming;
pub mod limits;
mod links;
mod peers;
mod register;
mod status;
mod versions;

pub use config::{ClusterConfig, ClusterEndpoint};
pub use handle::{ClusterHandle, ClusterMemberCertificates, JoinedClusterMember};
pub use links::{ClusterCertificates, ClusterTlsError};
pub use status::{ClusterMemberLiveness, ClusterMemberStatus, ClusterStatus};

use self::core::{ClusterCore, ClusterCoreParts, JoinResult};
use bytes::BytesMut;
use cell::{ClusterCell, PanicGuard};
use handle::{ClusterInput, ClusterWatches};
use limits::{DATAGRAM_BATCH_MAX, INPUT_BATCH_MAX};
use links::{ClusterTls, LinkAcceptor};
use peers::ClusterLinks;
use register::{RegisterClient, RegisterWorkers};
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::rc::Rc;
use std::sync::Arc;
use std::thread::Builder;
use stentor_cluster::limits::GOSSIP_DATAGRAM_BYTES_MAX;
use stentor_cluster::{ClusterMembershipEnd, GossipKeys};
use stentor_engine::{ClusterMemberInfo, FormatLevel};
use stentor_store::ClusterRegister;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::LocalSet;

/// Why a process did not become a member.
#[derive(Debug, thiserror::Error)]
pub enum ClusterJoinError {
    /// A port cannot be opened.
    #[error("the cluster's address {0} cannot be bound: {1}")]
    Bind(SocketAddr, io::Error),
    /// The certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] ClusterTlsError),
    /// The system could not start a thread.
    #[error("could not start the cluster's threads: {0}. Check the system's limits on threads and memory")]
    Thread(io::Error),
    /// The cluster refused this process, or the process left before it had joined.
    #[error(transparent)]
    Ended(#[from] ClusterMembershipEndedError),
}

/// A [`ClusterMembershipEnd`] as an error.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ClusterMembershipEndedError(pub ClusterMembershipEnd);

/// The entry point for joining a cluster.
#[derive(Debug)]
pub struct ClusterJoiner;

impl ClusterJoiner {
    /// Joins the cluster. Resolves once the register has added this process, and a table that contains it has
    /// arrived. This waits for the store, and for the lease of a dead member with the same name. If the future is
    /// dropped, the process leaves again.
    ///
    /// # Errors
    /// See [`ClusterJoinError`].
    pub async fn join(
        config: ClusterConfig,
        register: Box<dyn ClusterRegister>,
    ) -> Result<JoinedClusterMember, ClusterJoinError> {
        let certificates = Arc::new(parking_lot::Mutex::new(ClusterMemberCertificates::from(&config.tls)));
        let tls = ClusterTls::new(&config.name, config.tls)?;
        let (listener, link) = listener(config.link)?;
        let (socket, gossip) = socket(config.gossip)?;
        let (inputs, input) = unbounded_channel();
        let links_state = Arc::new(ClusterLinks::new(tls, inputs.clone()));
        let watches = Arc::new(ClusterWatches::new());
        let (register_client, register_workers) =
            register::start(register, inputs.clone()).map_err(ClusterJoinError::Thread)?;
        let (joining, joined) = oneshot::channel();
        let info = ClusterMemberInfo {
            name: config.name.clone(),
            link,
            gossip,
            weight: config.weight,
            wire_versions: config.wire,
            settings_digest: config.settings,
            levels: FormatLevel::SUPPORTED,
        };
        let thread = ClusterThread {
            info,
            cluster: config.cluster,
            keys: config.keys,
            listener,
            socket,
            input,
            links_state: Arc::clone(&links_state),
            published: Arc::clone(&watches),
            register: register_client,
            joining,
        };
        let builder = Builder::new().name("stentor-cluster".to_owned());
        builder.spawn(move || thread.run(register_workers)).map_err(ClusterJoinError::Thread)?;
        let handle = ClusterHandle { name: config.name, inputs, published: watches, certificates };
        tokio::select! {
            biased;
            Ok((member, table)) = joined => Ok(JoinedClusterMember { member, table, peers: links_state, handle }),
            ending = handle.ended() => Err(ClusterMembershipEndedError(ending).into()),
        }
    }
}

/// Binds the TCP listener for links. Also returns the address to advertise.
fn listener(endpoint: ClusterEndpoint) -> Result<(TcpListener, SocketAddr), ClusterJoinError> {
    let failed = |error| ClusterJoinError::Bind(endpoint.bind, error);
    let listener = TcpListener::bind(endpoint.bind).map_err(failed)?;
    listener.set_nonblocking(true).map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, endpoint.advertised(bound)))
}

/// Binds the UDP socket for gossip. Also returns the address to advertise.
fn socket(endpoint: ClusterEndpoint) -> Result<(UdpSocket, SocketAddr), ClusterJoinError> {
    let failed = |error| ClusterJoinError::Bind(endpoint.bind, error);
    let socket = UdpSocket::bind(endpoint.bind).map_err(failed)?;
    socket.set_nonblocking(true).map_err(failed)?;
    let bound = socket.local_addr().map_err(failed)?;
    Ok((socket, endpoint.advertised(bound)))
}

/// The parts that the cluster's thread starts with.
struct ClusterThread {
    info: ClusterMemberInfo,
    cluster: Box<str>,
    keys: GossipKeys,
    listener: TcpListener,
    socket: UdpSocket,
    input: UnboundedReceiver<ClusterInput>,
    links_state: Arc<ClusterLinks>,
    published: Arc<ClusterWatches>,
    register: RegisterClient,
    joining: oneshot::Sender<JoinResult>,
}

impl ClusterThread {
    fn run(self, register_workers: RegisterWorkers) {
        let published = Arc::clone(&self.published);
        let links_state = Arc::clone(&self.links_state);
        let _guard = PanicGuard(Arc::clone(&published));
        let RegisterWorkers { threads: register_threads, mut renewal_task } = register_workers;
        let work = async move { LocalSet::new().run_until(self.drive()).await };
        match &mut renewal_task {
            Some(renewal_task) => renewal_task.run_beside(work),
            None => match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime.block_on(work),
                Err(error) => {
                    tracing::error!(
                        %error,
                        "could not start the cluster thread; check the limits on threads and open files, \
                         and restart the server"
                    );
                    published.end(ClusterMembershipEnd::Left);
                    return;
                }
            },
        }
        links_state.end();
        drop(renewal_task);
        // The request senders were dropped, so the register's threads end.
        for thread in register_threads {
            // The threads have no result. They only send their responses.
            let _ = thread.join();
        }
        published.stopped.send_replace(true);
    }

    /// Runs until the membership ends. Only the register's threads may still run then.
    async fn drive(self) {
        let Self { info, cluster, keys, listener, socket, input, links_state, published, .. } = self;
        let register = self.register;
        let joining = self.joining;
        let sockets = tokio::net::TcpListener::from_std(listener)
            .and_then(|listener| Ok((listener, Rc::new(tokio::net::UdpSocket::from_std(socket)?))));
        let (listener, socket) = match sockets {
            Ok(sockets) => sockets,
            Err(error) => {
                tracing::error!(
                    %error,
                    "could not use the cluster's sockets; check the limits on threads and open files, and \
                     restart the server"
                );
                published.end(ClusterMembershipEnd::Left);
                return;
            }
        };
        let ended = Arc::clone(&published);
        let datagrams = Rc::clone(&socket);
        let parts =
            ClusterCoreParts { info, cluster, keys, socket, links_state, published, register, joining };
        let core = ClusterCell::new(ClusterCore::new(parts));
        core.spawn(receive_inputs(core.clone(), input));
        core.spawn(receive_datagrams(core.clone(), datagrams));
        core.spawn(LinkAcceptor::new(core.clone()).listen(listener));
        core.spawn(core.clone().run_timers());
        let membership_end = ended.ended().await;
        tracing::info!(why = %membership_end, "this process is no longer a member of the cluster");
    }
}

async fn receive_inputs(core: ClusterCell, mut input: UnboundedReceiver<ClusterInput>) {
    let mut inputs = Vec::new();
    while input.recv_many(&mut inputs, INPUT_BATCH_MAX).await > 0 {
        core.with(|core, now| {
            for input in inputs.drain(..) {
                core.handle_input(now, input);
            }
        });
    }
}

async fn receive_datagrams(core: ClusterCell, socket: Rc<tokio::net::UdpSocket>) {
    let mut datagram = BytesMut::zeroed(2 * GOSSIP_DATAGRAM_BYTES_MAX);
    loop {
        if socket.readable().await.is_err() {
            return;
        }
        for _ in 0..DATAGRAM_BATCH_MAX {
            // An error can belong to a datagram that was sent earlier and not received.
            let Ok((bytes, _)) = socket.try_recv_from(&mut datagram) else { break };
            core.with(|core, _| core.handle_datagram(datagram.get(..bytes).unwrap_or_default()));
        }
        tokio::task::yield_now().await;
    }
}
