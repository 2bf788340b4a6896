//! Serves a link: connects, reads, writes, and handles timeouts.

use super::arrivals::FrameDispatcher;
use super::channel::{LinkChannel, LinkEvents};
use super::pipe::BufferedLinkStream;
use super::tls::ca_removed_error;
use super::{ClusterTls, LinkTarget};
use crate::cluster::ClusterInput;
use crate::cluster::clock::{now, now_ms};
use crate::cluster::deadline_timer::DeadlineTimer;
use crate::cluster::peers::ClusterLinks;
use crate::socket::MovableSocket;
use crate::start::RuntimeShared;
use bytes::Bytes;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use stentor_cluster::limits::{CONNECT_TIMEOUT_MS, PEER_TIMEOUT_MS};
use stentor_cluster::link::LinkEvent;
use stentor_engine::ClusterMemberId;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsStream;

/// Bytes that are taken from the link in one batch. Urgent frames cannot overtake these, so more would delay them.
const WRITE_BYTES: usize = 256 * 1024;
/// Bytes that are read before other tasks of the arbiter get their turn. So a flood from one member does not block
/// it.
const READ_BUDGET_BYTES: usize = 16 * 1024;
/// The time between two checks of a link whose status is due, while its connection accepts no bytes.
const BLOCKED_CHECK_MS: u64 = 20;

struct LinkDriver {
    links_state: Arc<ClusterLinks>,
    member: ClusterMemberId,
    channel: Arc<LinkChannel>,
}

/// Serves the link with a member on an arbiter, until the member is removed.
pub(in crate::cluster) async fn run(
    shared: Arc<RuntimeShared>,
    links_state: Arc<ClusterLinks>,
    member: ClusterMemberId,
    channel: Arc<LinkChannel>,
    target: LinkTarget,
) {
    channel.set_dispatcher(FrameDispatcher::new(member, shared, Arc::clone(&links_state)));
    let link_driver = LinkDriver { links_state, member, channel };
    loop {
        if let Some((socket, mut stream, connection)) = link_driver.channel.take_accepted() {
            match stream.get_mut().0.attach(socket) {
                Ok(()) => link_driver.serve(*stream, connection, link_driver.links_state.ca_removals()).await,
                Err(error) => {
                    tracing::warn!(
                        member = member.0, %error,
                        "could not move a cluster member's connection to another thread; the cluster \
                         members reconnect automatically"
                    );
                    link_driver.on_disconnected(Some(connection));
                }
            }
            continue;
        }
        link_driver.channel.dispatch_held();
        let Some(step) = link_driver.channel.poll_disconnected(now_ms()) else { return };
        let is_to_connect = step.events.contains(&LinkEvent::Connect);
        link_driver.report_events(step.events);
        if is_to_connect {
            link_driver.connect(&target).await;
            continue;
        }
        tokio::select! {
            () = until(step.deadline) => {}
            () = link_driver.channel.woken() => {}
        }
    }
}

/// Resolves at that time. Without a time, it never does.
async fn until(deadline: Option<u64>) {
    match deadline {
        Some(deadline) if deadline < u64::MAX => {
            sleep(Duration::from_millis(deadline.saturating_sub(now_ms()))).await;
        }
        _ => std::future::pending().await,
    }
}

async fn open(target: &LinkTarget, tls: ClusterTls) -> io::Result<TlsStream<MovableSocket>> {
    let stream = TcpStream::connect(target.address).await?;
    stream.set_nodelay(true)?;
    Ok(tls.connector.connect(target.name.clone(), stream.into()).await?.into())
}

impl LinkDriver {
    async fn connect(&self, target: &LinkTarget) {
        let ca_removals = self.links_state.ca_removals();
        let opening = open(target, self.links_state.tls());
        let opened = timeout(Duration::from_millis(CONNECT_TIMEOUT_MS), opening).await;
        let opened = opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        match opened {
            Ok(stream) => {
                if let Some(connection) = self.channel.on_connected(now_ms()) {
                    self.serve(stream, connection, ca_removals).await;
                }
            }
            Err(error) => {
                self.links_state.send_input(ClusterInput::ConnectFailed(self.member, error));
                self.on_disconnected(None);
            }
        }
    }

    fn report_events(&self, events: LinkEvents) {
        if !events.is_empty() {
            self.links_state.send_input(ClusterInput::LinkEvents(self.member, events));
        }
    }

    fn on_disconnected(&self, connection: Option<u64>) {
        self.report_events(self.channel.on_disconnected(now_ms(), connection));
    }

    /// Reads and writes until the connection ends, or the link uses another one. `ca_removals` is the count from the
    /// time when the peer's certificate was checked.
    async fn serve(&self, stream: TlsStream<MovableSocket>, connection: u64, ca_removals: u64) {
        let mut pipe = BufferedLinkStream::new(stream);
        let mut deadline_timer = DeadlineTimer::new();
        loop {
            let mut woken = pin!(self.channel.woken());
            let result = poll_fn(|context| match self.poll_io(context, connection, &mut pipe) {
                Ok(Some(_)) if self.links_state.ca_removals() != ca_removals => {
                    Poll::Ready(Err(ca_removed_error()))
                }
                Ok(Some(deadline)) => {
                    // Not rounded, so that links with the same deadline share a wake-up.
                    let wait = Duration::from_millis(deadline).saturating_sub(now());
                    deadline_timer.fire_within(wait.min(Duration::from_millis(PEER_TIMEOUT_MS)));
                    let is_due =
                        woken.as_mut().poll(context).is_ready() || deadline_timer.poll(context).is_ready();
                    if is_due { Poll::Ready(Ok(true)) } else { Poll::Pending }
                }
                Ok(None) => Poll::Ready(Ok(false)),
                Err(error) => Poll::Ready(Err(error)),
            });
            match result.await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => {
                    tracing::debug!(member = self.member.0, %error, "a connection to a cluster member ended; \
                        the cluster members reconnect automatically");
                    self.on_disconnected(Some(connection));
                    return;
                }
            }
        }
    }

    /// Reads and writes for one turn. Returns when to continue, or `None` if the connection has ended.
    fn poll_io(
        &self,
        context: &mut Context<'_>,
        connection: u64,
        stream: &mut BufferedLinkStream,
    ) -> io::Result<Option<u64>> {
        let mut deadline = None;
        let mut bytes = 0;
        loop {
            let read = stream.poll_read(context);
            if matches!(read, Ok(0)) && deadline.is_some() {
                return Ok(deadline);
            }
            // Also after the connection has ended: frames that arrived before the end are valid.
            deadline = self.step(context, connection, stream)?;
            let read = read?;
            bytes += read;
            if deadline.is_none() || read == 0 {
                return Ok(deadline);
            }
            if bytes >= READ_BUDGET_BYTES {
                context.waker().wake_by_ref();
                return Ok(deadline);
            }
        }
    }

    /// Handles the input, and writes the output. Returns when to continue, or `None` if the connection has ended.
    fn step(
        &self,
        context: &mut Context<'_>,
        connection: u64,
        stream: &mut BufferedLinkStream,
    ) -> io::Result<Option<u64>> {
        loop {
            let was_blocked = !stream.output.is_empty();
            let Some(deadline) = self.exchange(connection, stream) else { return Ok(None) };
            let is_full = stream.output.len() >= WRITE_BYTES;
            if !stream.poll_write(context)? {
                // While the connection accepts no bytes, only the peer's silence is checked.
                return Ok(Some(deadline.max(now_ms() + BLOCKED_CHECK_MS)));
            }
            if !was_blocked && !is_full {
                return Ok(Some(deadline));
            }
        }
    }

    /// Handles the input, and refills the output once it is empty.
    fn exchange(&self, connection: u64, stream: &mut BufferedLinkStream) -> Option<u64> {
        let (events, dispatched) = self.channel.handle_input(connection, &mut stream.input)?;
        self.report_events(events);
        let mut frames: Vec<Bytes> = Vec::new();
        let room = stream.output.is_empty().then_some((WRITE_BYTES, &mut frames));
        let deadline = self.channel.poll_transmit(now_ms(), connection, dispatched, room)?;
        // One piece, because TLS copies the bytes anyway. This gives full records and few calls.
        stream.output.reserve(frames.iter().map(Bytes::len).sum());
        for frame in frames.iter() {
            stream.output.extend_from_slice(frame);
        }
        Some(deadline)
    }
}
