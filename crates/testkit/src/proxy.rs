//! A TCP proxy that can cut connections. The client then sees a lost connection and not a closed stream. The proxy
//! can also hold back the data that clients send, and forward it later.

use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::{io, thread};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The size of the read buffer. While data of a connection is held back, the proxy reads no more than this from it.
const READ_BYTES: usize = 64 * 1024;

/// The sides that notice a cut connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutMode {
    /// The client and the server both get a reset.
    BothSides,
    /// Only the client gets a reset. The server's connection stays open, as when a client changes its network.
    ClientOnly,
}

#[derive(Clone, Copy, Debug)]
struct ProxyControl {
    server: SocketAddr,
    is_up: bool,
    /// If set, data from clients is held back from the first bytes on that contain this text.
    hold_from: Option<&'static [u8]>,
    cuts: u64,
    last_cut: CutMode,
}

/// The data that is held back.
type HeldBytes = Arc<Mutex<Vec<u8>>>;

/// A proxy between one client and one server.
#[derive(Debug)]
pub struct FaultProxy {
    address: SocketAddr,
    control: watch::Sender<ProxyControl>,
    held: HeldBytes,
}

impl FaultProxy {
    /// Listens on a free local port and forwards each connection to `server`.
    pub fn start(server: SocketAddr) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let first =
            ProxyControl { server, is_up: true, hold_from: None, cuts: 0, last_cut: CutMode::BothSides };
        let (control, watched) = watch::channel(first);
        let held = HeldBytes::default();
        let shared_held = Arc::clone(&held);
        // The thread ends when the channel closes, which is when this proxy is dropped.
        thread::spawn(move || {
            runtime.block_on(async {
                if let Ok(listener) = TcpListener::from_std(listener) {
                    accept(listener, watched, shared_held).await;
                }
            });
        });
        Ok(Self { address, control, held })
    }

    /// The address to which the client connects.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Resets every connection. Later connections are accepted, but wait until [`FaultProxy::restore`].
    pub fn cut(&self, cut: CutMode) {
        self.control.send_modify(|control| {
            *control = ProxyControl { is_up: false, cuts: control.cuts + 1, last_cut: cut, ..*control }
        });
    }

    /// Leaves the existing connections open. Later connections are accepted, but wait until [`FaultProxy::restore`].
    pub fn pause_new_connections(&self) {
        self.control.send_modify(|control| control.is_up = false);
    }

    /// Holds back the data that clients send, on all connections, as soon as one of them sends something that
    /// contains `first`. The connections stay open. Later connections are accepted, but wait until
    /// [`FaultProxy::restore`].
    pub fn hold_from(&self, first: &'static [u8]) {
        self.held.lock().clear();
        self.control.send_modify(|control| {
            *control = ProxyControl { is_up: false, hold_from: Some(first), ..*control }
        });
    }

    /// The data of all connections that was held back since [`FaultProxy::hold_from`].
    pub fn held(&self) -> Vec<u8> {
        self.held.lock().clone()
    }

    /// Forwards the held data on those connections where it contains the text of [`FaultProxy::hold_from`]. The other
    /// connections that were held back stay silent for good. Later connections still wait.
    pub fn release_held(&self) {
        self.control.send_modify(|control| control.hold_from = None);
    }

    /// Forwards later connections to another server. So the client behaves like one that has several addresses.
    pub fn redirect(&self, server: SocketAddr) {
        self.control.send_modify(|control| control.server = server);
    }

    /// Forwards connections again, also those that were waiting.
    pub fn restore(&self) {
        self.control.send_modify(|control| control.is_up = true);
    }
}

async fn accept(listener: TcpListener, mut control: watch::Receiver<ProxyControl>, held: HeldBytes) {
    loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((client, _)) = accepted {
                tokio::spawn(forward(client, control.clone(), Arc::clone(&held)));
            },
            changed = control.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

async fn forward(mut client: TcpStream, mut control: watch::Receiver<ProxyControl>, held: HeldBytes) {
    let Ok(ProxyControl { cuts, server, .. }) =
        control.wait_for(|control| control.is_up).await.map(|control| *control)
    else {
        return;
    };
    let Ok(mut upstream) = TcpStream::connect(server).await else { return };
    let cut = tokio::select! {
        _ = pass(&mut client, &mut upstream, control.clone(), &held) => return,
        cut = control.wait_for(|control| control.cuts > cuts) => cut.map_or(CutMode::BothSides, |control| control.last_cut),
    };
    // With a linger time of zero, closing the socket sends a reset.
    let _ = client.set_zero_linger();
    drop(client);
    match cut {
        CutMode::BothSides => drop(upstream.set_zero_linger()),
        // The connection to the server stays open without being read, until the proxy is dropped.
        CutMode::ClientOnly => while control.changed().await.is_ok() {},
    }
}

/// Forwards data in both directions, until both have ended or one has failed.
async fn pass(
    client: &mut TcpStream,
    server: &mut TcpStream,
    mut control: watch::Receiver<ProxyControl>,
    held: &HeldBytes,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let up = async {
        let mut bytes = vec![0; READ_BYTES];
        loop {
            let read = from_client.read(&mut bytes).await?;
            let bytes = bytes.get(..read).unwrap_or_default();
            let hold_from = control.borrow().hold_from;
            if let Some(first) = hold_from
                && try_hold(bytes, first, held)
            {
                let is_late = contains(bytes, first);
                if control.wait_for(|control| is_late && control.hold_from.is_none()).await.is_err() {
                    return Ok(());
                }
            }
            if read == 0 {
                return to_server.shutdown().await;
            }
            to_server.write_all(bytes).await?;
        }
    };
    let down = async {
        copy(&mut from_server, &mut to_client).await?;
        to_client.shutdown().await
    };
    tokio::try_join!(up, down).map(drop)
}

/// Stores `bytes` if data is already held back, or if they contain `first`. Returns whether they were stored.
fn try_hold(bytes: &[u8], first: &[u8], held: &HeldBytes) -> bool {
    let mut held = held.lock();
    let should_hold = !held.is_empty() || contains(bytes, first);
    if should_hold {
        held.extend(bytes);
    }
    should_hold
}

fn contains(bytes: &[u8], text: &[u8]) -> bool {
    memchr::memmem::find(bytes, text).is_some()
}
