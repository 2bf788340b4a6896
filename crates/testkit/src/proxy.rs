//! A TCP proxy that can cut connections. The client then sees a lost connection and not a closed stream. The proxy
//! can also hold back the data that clients send, and forward it later.

use parking_lot::Mutex;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::thread;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The size of the read buffer. While data of a connection is held back, the proxy reads no more than this from it.
const READ_BYTES: usize = 64 * 1024;

/// The sides that notice a cut connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The client and the server both get a reset.
    BothSides,
    /// Only the client gets a reset. The server's connection stays open, as when a client changes its network.
    ClientOnly,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    server: SocketAddr,
    is_up: bool,
    /// If set, data from clients is held back from the first bytes on that contain this text.
    kept_from: Option<&'static [u8]>,
    cuts: u64,
    last: Cut,
}

/// The data that is held back.
type Kept = Arc<Mutex<Vec<u8>>>;

/// A proxy between one client and one server.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    link: watch::Sender<Link>,
    kept: Kept,
}

impl Proxy {
    /// Listens on a free local port and forwards each connection to `server`.
    pub fn start(server: SocketAddr) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let first = Link { server, is_up: true, kept_from: None, cuts: 0, last: Cut::BothSides };
        let (link, watched) = watch::channel(first);
        let kept = Kept::default();
        let keeping = Arc::clone(&kept);
        // The thread ends when the channel closes, which is when this proxy is dropped.
        thread::spawn(move || {
            runtime.block_on(async {
                if let Ok(listener) = TcpListener::from_std(listener) {
                    accept(listener, watched, keeping).await;
                }
            });
        });
        Ok(Self { address, link, kept })
    }

    /// The address to which the client connects.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Resets every connection. Later connections are accepted, but wait until [`Proxy::restore`].
    pub fn cut(&self, cut: Cut) {
        self.link.send_modify(|link| *link = Link { is_up: false, cuts: link.cuts + 1, last: cut, ..*link });
    }

    /// Leaves the existing connections open. Later connections are accepted, but wait until [`Proxy::restore`].
    pub fn hold(&self) {
        self.link.send_modify(|link| link.is_up = false);
    }

    /// Holds back the data that clients send, on all connections, as soon as one of them sends something that
    /// contains `first`. The connections stay open. Later connections are accepted, but wait until
    /// [`Proxy::restore`].
    pub fn keep_from(&self, first: &'static [u8]) {
        self.kept.lock().clear();
        self.link.send_modify(|link| *link = Link { is_up: false, kept_from: Some(first), ..*link });
    }

    /// The data of all connections that was held back since [`Proxy::keep_from`].
    pub fn kept(&self) -> Vec<u8> {
        self.kept.lock().clone()
    }

    /// Forwards the data that was held back on those connections where it contains the text of [`Proxy::keep_from`].
    /// The other connections that were held back stay silent for good. Later connections still wait.
    pub fn let_go(&self) {
        self.link.send_modify(|link| link.kept_from = None);
    }

    /// Forwards later connections to another server. So the client behaves like one that has several addresses.
    pub fn redirect(&self, server: SocketAddr) {
        self.link.send_modify(|link| link.server = server);
    }

    /// Forwards connections again, also those that were waiting.
    pub fn restore(&self) {
        self.link.send_modify(|link| link.is_up = true);
    }
}

async fn accept(listener: TcpListener, mut link: watch::Receiver<Link>, kept: Kept) {
    loop {
        tokio::select! {
            accepted = listener.accept() => if let Ok((client, _)) = accepted {
                tokio::spawn(forward(client, link.clone(), Arc::clone(&kept)));
            },
            changed = link.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

async fn forward(mut client: TcpStream, mut link: watch::Receiver<Link>, kept: Kept) {
    let Ok(Link { cuts, server, .. }) = link.wait_for(|link| link.is_up).await.map(|link| *link) else {
        return;
    };
    let Ok(mut upstream) = TcpStream::connect(server).await else { return };
    let cut = tokio::select! {
        _ = pass(&mut client, &mut upstream, link.clone(), &kept) => return,
        cut = link.wait_for(|link| link.cuts > cuts) => cut.map_or(Cut::BothSides, |link| link.last),
    };
    // With a linger time of zero, closing the socket sends a reset.
    let _ = client.set_zero_linger();
    drop(client);
    match cut {
        Cut::BothSides => drop(upstream.set_zero_linger()),
        // The connection to the server stays open without being read, until the proxy is dropped.
        Cut::ClientOnly => while link.changed().await.is_ok() {},
    }
}

/// Forwards data in both directions, until both have ended or one has failed.
async fn pass(
    client: &mut TcpStream,
    server: &mut TcpStream,
    mut link: watch::Receiver<Link>,
    kept: &Kept,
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
            let kept_from = link.borrow().kept_from;
            if let Some(first) = kept_from.filter(|first| is_kept(bytes, first, kept)) {
                let is_late = contains(bytes, first);
                if link.wait_for(|link| is_late && link.kept_from.is_none()).await.is_err() {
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
fn is_kept(bytes: &[u8], first: &[u8], kept: &Kept) -> bool {
    let mut kept = kept.lock();
    let is_kept = !kept.is_empty() || contains(bytes, first);
    if is_kept {
        kept.extend(bytes);
    }
    is_kept
}

fn contains(bytes: &[u8], text: &[u8]) -> bool {
    bytes.windows(text.len()).any(|window| window == text)
}
