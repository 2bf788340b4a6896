//! A proxy between a member and those that connect to it. A test can cut its connections, or close it.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

#[derive(Clone, Copy, Default)]
struct LinkProxyState {
    /// Number of cuts so far.
    cuts: u64,
    is_closed: bool,
    /// The address to which the proxy connects.
    to: Option<SocketAddr>,
}

pub(crate) struct LinkProxy {
    pub(crate) address: SocketAddr,
    state: Arc<watch::Sender<LinkProxyState>>,
}

impl LinkProxy {
    /// Starts a proxy on the thread of the actix system.
    pub(crate) async fn new() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let state = Arc::new(watch::Sender::new(LinkProxyState::default()));
        let watched = Arc::clone(&state);
        actix_rt::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                actix_rt::spawn(forward(stream, watched.subscribe()));
            }
        });
        Self { address, state }
    }

    pub(crate) fn set_upstream(&self, to: SocketAddr) {
        self.state.send_modify(|state| state.to = Some(to));
    }

    /// Ends all connections.
    pub(crate) fn cut(&self) {
        self.state.send_modify(|state| state.cuts += 1);
    }

    /// Ends all connections, and allows no new ones.
    pub(crate) fn close(&self) {
        self.state.send_modify(|state| {
            state.cuts += 1;
            state.is_closed = true;
        });
    }

    pub(crate) fn open(&self) {
        self.state.send_modify(|state| state.is_closed = false);
    }
}

async fn forward(mut stream: TcpStream, mut watched: watch::Receiver<LinkProxyState>) {
    let state = *watched.borrow();
    if state.is_closed {
        return;
    }
    let Some(to) = state.to else { return };
    let Ok(mut other) = TcpStream::connect(to).await else { return };
    tokio::select! {
        _ = tokio::io::copy_bidirectional(&mut stream, &mut other) => {}
        _ = watched.wait_for(|now| now.cuts > state.cuts) => {}
    }
}
