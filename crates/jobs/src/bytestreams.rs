//! The proxy for file transfers: XEP-0065, version 1.8.2, on SOCKS5 (RFC 1928). Two connections that name the same hash wait
//! until a client of this server activates them. The proxy itself connects to nobody.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use sha1::{Digest, Sha1};
use stentor_config::BytestreamsConfig;
use stentor_inbound::{ConnectionLimiter, ConnectionLimits, ConnectionPermit};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaError, ns};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The limits on connections that are not activated yet. A further one evicts one of them.
const PENDING_LIMITS: ConnectionLimits = ConnectionLimits { total_max: 1_000, address_max: 32 };
/// Transfers of all accounts.
const TRANSFERS_MAX: usize = 1_000;
/// The time from a connection to its activation.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(60);
/// A transfer ends after this time without a byte.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
const CHUNK_BYTES: usize = 32 * 1024;

/// The hash of a transfer, in hexadecimal.
type TransferHash = [u8; 40];
/// Asks a waiting connection for its socket.
type PendingSocket = oneshot::Sender<oneshot::Sender<TcpStream>>;

/// The proxy of this member.
pub struct BytestreamProxy {
    settings: BytestreamsConfig,
    port: u16,
    pending: Mutex<HashMap<TransferHash, Vec<PendingSocket>>>,
    /// The connections that are not activated yet.
    connections: ConnectionLimiter,
    accounts: TransferPermits,
}

/// Counts the permits that each holder has.
#[derive(Clone, Default)]
struct TransferPermits(Arc<Mutex<Vec<String>>>);

struct TransferPermit(TransferPermits, String);

impl TransferPermits {
    fn try_acquire(&self, holder: String, per_holder_max: usize, total_max: usize) -> Option<TransferPermit> {
        let mut all = self.0.lock();
        if all.len() >= total_max || all.iter().filter(|other| **other == holder).count() >= per_holder_max {
            return None;
        }
        all.push(holder.clone());
        Some(TransferPermit(self.clone(), holder))
    }
}

impl Drop for TransferPermit {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(index) = all.iter().position(|holder| *holder == self.1) {
            all.swap_remove(index);
        }
    }
}

impl BytestreamProxy {
    /// A proxy whose first listener has this port.
    pub fn new(settings: &BytestreamsConfig, port: u16) -> Arc<Self> {
        Arc::new(Self {
            settings: settings.clone(),
            port,
            pending: Mutex::default(),
            connections: ConnectionLimiter::default(),
            accounts: TransferPermits::default(),
        })
    }

    /// Accepts connections, until it is dropped.
    pub async fn accept(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((socket, peer)) = listener.accept().await else {
                // The process may be out of descriptors.
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            if let Some(permit) = self.connections.admit(peer.ip(), PENDING_LIMITS) {
                tokio::spawn(Arc::clone(&self).wait_for_activation(socket, permit));
            }
        }
    }

    /// Holds a connection until it is activated, times out or is evicted.
    async fn wait_for_activation(self: Arc<Self>, mut socket: TcpStream, permit: ConnectionPermit) {
        let end = Instant::now() + ACTIVATION_TIMEOUT;
        let request = permit.eviction().clone().or_run(read_request(&mut socket));
        let Ok(Some(Ok(name))) = timeout(ACTIVATION_TIMEOUT, request).await else { return };
        let (pending, activation) = oneshot::channel();
        let is_party = {
            let mut all = self.pending.lock();
            let pair = all.entry(name).or_default();
            let is_party = pair.len() < 2;
            if is_party {
                pair.push(pending);
            }
            is_party
        };
        // 6.3.2: the reply echoes the address. A third connection is refused.
        let reply = [&[5, if is_party { 0 } else { 2 }, 0, 3, 40][..], &name, &[0, 0]].concat();
        if socket.write_all(&reply).await.is_ok() && is_party {
            tokio::select! {
                Ok(taker) = activation => drop(taker.send(socket)),
                () = closed(&socket) => {}
                _ = permit.eviction().clone().or_run(sleep_until(end)) => {}
            }
        } else {
            drop(activation);
        }
        let mut all = self.pending.lock();
        if let Some(pair) = all.get_mut(&name) {
            pair.retain(|sender| !sender.is_closed());
        }
        if all.get(&name).is_some_and(Vec::is_empty) {
            all.remove(&name);
        }
    }

    /// Responds to a client's request for the proxy's address (section 4), or for activation (section 6.3.5).
    ///
    /// An activated transfer is aborted when `access_ended` resolves.
    pub async fn handle_request(
        &self,
        request: &Stanza,
        access_ended: impl Future<Output = ()> + Send + 'static,
    ) -> Option<Stanza> {
        let query = request.payload()?;
        let from = request.from()?;
        let proxy = request.to()?;
        if request.iq_type() == IqType::Get {
            let (host, port) = self.settings.public();
            let query = ElementBuilder::new("query", ns::BYTESTREAMS).open("streamhost", ns::BYTESTREAMS);
            let query = query.attr("jid", proxy.as_str()).attr("host", host.unwrap_or(from.domain()));
            return Some(request.result_reply(Some(
                &query.attr("port", port.unwrap_or(self.port).to_string()).close().build(),
            )));
        }
        self.activate(from, &query, access_ended)
            .await
            .map_or_else(|error| request.error_reply(error), |()| Some(request.result_reply(None)))
    }

    async fn activate(
        &self,
        from: &Jid,
        query: &Element,
        access_ended: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), StanzaError> {
        let target = query
            .child("activate", ns::BYTESTREAMS)
            .and_then(|activate| Jid::parse(activate.text().trim()).ok());
        let (id, target) = query.attribute("sid").zip(target).ok_or(StanzaCondition::BadRequest)?;
        let hash = data_encoding::HEXLOWER.encode(&Sha1::digest(format!("{id}{from}{target}")));
        let transfer_hash =
            TransferHash::try_from(hash.as_bytes()).map_err(|_| StanzaCondition::InternalServerError)?;
        let per_holder_max = self.settings.transfers_per_account_max as usize;
        let permit = self
            .accounts
            .try_acquire(from.bare().to_owned(), per_holder_max, TRANSFERS_MAX)
            .ok_or_else(|| {
                let text = format!(
                    "Too many concurrent transfers: the limit is {per_holder_max} per account and \
                 {TRANSFERS_MAX} in total. Try again later."
                );
                StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text)
            })?;
        let pair = {
            let mut all = self.pending.lock();
            match all.get(&transfer_hash).map_or(0, Vec::len) {
                0 => return Err(StanzaCondition::ItemNotFound.into()),
                1 => return Err(StanzaCondition::NotAllowed.into()),
                _ => all.remove(&transfer_hash).unwrap_or_default(),
            }
        };
        let mut sockets = Vec::new();
        for pending in pair {
            let (taker, socket) = oneshot::channel();
            pending.send(taker).ok();
            sockets.extend(socket.await);
        }
        let sockets = <[TcpStream; 2]>::try_from(sockets).map_err(|_| StanzaCondition::NotAllowed)?;
        let transfer = relay(sockets, self.settings.bytes_per_second_max, permit);
        tokio::spawn(async move {
            tokio::select! {
                () = transfer => {}
                () = access_ended => {}
            }
        });
        Ok(())
    }
}

/// Waits until the peer has closed a connection without sending anything. Bytes that come early stay for the relay.
async fn closed(socket: &TcpStream) {
    if let Ok(1..) = socket.peek(&mut [0]).await {
        std::future::pending::<()>().await;
    }
}

/// Reads the SOCKS5 greeting and request, and returns the transfer hash that the request names.
async fn read_request(socket: &mut TcpStream) -> io::Result<TransferHash> {
    let expect =
        |is_met: bool| if is_met { Ok(()) } else { Err(io::Error::from(io::ErrorKind::InvalidData)) };
    expect(socket.read_u8().await? == 5)?;
    let mut methods = vec![0; socket.read_u8().await?.into()];
    socket.read_exact(&mut methods).await?;
    // Only the method without a login is offered.
    socket.write_all(&[5, if methods.contains(&0) { 0 } else { 0xff }]).await?;
    expect(methods.contains(&0))?;
    let mut head = [0; 5];
    let mut transfer_hash = [0; 40];
    socket.read_exact(&mut head).await?;
    expect(head == [5, 1, 0, 3, 40])?;
    socket.read_exact(&mut transfer_hash).await?;
    socket.read_u16().await?;
    transfer_hash.make_ascii_lowercase();
    Ok(transfer_hash)
}

/// Copies both ways, until both sides have ended or are silent.
async fn relay([mut one, mut other]: [TcpStream; 2], bytes_per_second: u64, _: TransferPermit) {
    let (from_one, to_one) = one.split();
    let (from_other, to_other) = other.split();
    // The rate limit: the time at which the bytes relayed so far are paid off.
    let paid = Mutex::new(Instant::now());
    let copy = async |mut from: tokio::net::tcp::ReadHalf<'_>, mut to: tokio::net::tcp::WriteHalf<'_>| {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let count @ 1.. = from.read(&mut chunk).await? {
            to.write_all(chunk.get(..count).unwrap_or_default()).await?;
            let until = {
                let mut paid = paid.lock();
                // A timer is a little late, and that must not count.
                let earliest = Instant::now().checked_sub(Duration::from_millis(100)).unwrap_or(*paid);
                *paid = earliest.max(*paid) + Duration::from_secs_f64(count as f64 / bytes_per_second as f64);
                *paid
            };
            sleep_until(until).await;
        }
        to.shutdown().await
    };
    let silence = async {
        while let Some(end) = { Some(*paid.lock() + IDLE_TIMEOUT).filter(|end| *end > Instant::now()) } {
            sleep_until(end).await;
        }
    };
    tokio::select! {
        _ = async { tokio::try_join!(copy(from_one, to_other), copy(from_other, to_one)) } => {}
        () = silence => {}
    }
}
