//! A stream that another server opened to send to us. If that server asks for it, we also send on the stream.

use super::FederationManager;
use super::certificate::domain_verifier;
use super::failure::S2sError;
use super::inbound_stanzas::InboundStanzas;
use super::limits::{
    CLOSE_TIMEOUT, DRAIN_IDLE_TIMEOUT, DRAIN_TIMEOUT, NEGOTIATION_TIMEOUT, PENDING_OUTPUT_BYTES_MAX,
    UNAUTHENTICATED_RATE, WRITE_BYTES, WRITE_TIMEOUT,
};
use super::rates::DomainRateLimit;
use super::registry::{IncomingS2sCommand, S2sRegistration};
use super::socket::PeerSocket;
use super::trust::PeerTrust;
use super::xep_0288_return::{BidiCommand, BidiSender};
use crate::addresses::{ConnectionGuard, PreAuthGuard};
use crate::listener::TlsMode;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use stentor_stream::server::{DialbackVerdict, PeerStreamProgress, ReceivingAction, ReceivingStream};
use stentor_xmpp::{BareJid, StreamCondition};
use tokio::net::TcpStream;
use tokio::sync::mpsc::Receiver;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};

/// Serves an accepted connection until it ends.
pub(super) async fn run(
    federation: Arc<FederationManager>,
    socket: TcpStream,
    address: IpAddr,
    tls_mode: TlsMode,
    (guard, auth_guard): (ConnectionGuard, PreAuthGuard),
) {
    let mut peer_socket = PeerSocket::Clear(socket);
    let mut trust = PeerTrust::new(&federation);
    let mut tls = None;
    if tls_mode == TlsMode::Direct {
        let config = federation.tls.load().server(None);
        let accepted = timeout(NEGOTIATION_TIMEOUT, peer_socket.accept(config)).await;
        match accepted.unwrap_or(Err(S2sError::Silent)) {
            Ok(accepted) => peer_socket = accepted,
            Err(error) => {
                tracing::debug!(%address, %error, "a server's TLS failed; closed the connection. No action \
                    is needed unless a known server cannot connect: then check the certificates with \
                    `stentor check`");
                return;
            }
        }
        trust.record_certificates(&peer_socket);
        tls = Some(domain_verifier(peer_socket.certificates(), &federation.tls.load().roots));
    }
    let (registration, commands) = S2sRegistration::new(&federation, None, Some(address));
    let stream = ReceivingStream::new(federation.settings.load().streams.clone(), tls, entropy());
    let now = Instant::now();
    let mut connection = IncomingS2sConnection {
        inbound: InboundStanzas::new(&federation.runtime),
        federation,
        stream,
        trust,
        registration,
        address,
        rate: DomainRateLimit::new(UNAUTHENTICATED_RATE),
        throttled_until: now,
        last_read_at: now,
        unauthenticated: Some(auth_guard),
        output: Vec::new(),
        write_blocked_since: None,
        bidi: None,
        older: FuturesUnordered::new(),
        newer: Vec::new(),
        checks: FuturesUnordered::new(),
        state: IncomingS2sState::Open,
        pending_tls: None,
        is_lost: false,
    };
    connection.run(peer_socket, commands).await;
    connection.inbound.drain_in_background();
    if let Some(bidi) = connection.bidi.take() {
        bidi.unbind(!connection.is_lost);
    }
    drop(guard);
}

type DialbackCheckResult = (Box<str>, Box<str>, DialbackVerdict);

struct IncomingS2sConnection {
    federation: Arc<FederationManager>,
    stream: ReceivingStream,
    trust: PeerTrust,
    registration: S2sRegistration,
    address: IpAddr,
    rate: Arc<DomainRateLimit>,
    /// The peer has sent too fast, and is not read before this time.
    throttled_until: Instant,
    /// The last time when something was read, or when reading was not possible.
    last_read_at: Instant,
    /// Exists until a domain is proved.
    unauthenticated: Option<PreAuthGuard>,
    output: Vec<u8>,
    /// The time since which the peer has accepted no output. `None` if it is reading.
    write_blocked_since: Option<Instant>,
    inbound: InboundStanzas,
    /// Our own stanzas on this stream, if the peer accepts them.
    bidi: Option<BidiSender>,
    /// Older connections of the same domain, which must be read to their ends first.
    older: FuturesUnordered<oneshot::Receiver<()>>,
    /// Newer connections of the same domain, which wait for this one.
    newer: Vec<oneshot::Sender<()>>,
    checks: FuturesUnordered<BoxFuture<'static, DialbackCheckResult>>,
    state: IncomingS2sState,
    /// TLS must begin, for this domain.
    pending_tls: Option<Option<Box<str>>>,
    /// The connection was lost before the end of the stream.
    is_lost: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum IncomingS2sState {
    Open,
    /// We close the stream when all stanzas have been handled.
    Closing,
    /// We have closed our direction. The peer's stanzas are accepted until it closes its own, or until this time.
    Closed(Instant),
    /// The peer has closed it.
    PeerClosed,
}

impl IncomingS2sConnection {
    async fn run(&mut self, mut peer_socket: PeerSocket, mut commands: Receiver<IncomingS2sCommand>) {
        let started_at = Instant::now();
        let mut buffer = vec![0; 16 * 1024];
        let mut was_reading = false;
        loop {
            if let Some(host) = self.pending_tls.take() {
                match self.start_tls(peer_socket, host).await {
                    Some(secured) => peer_socket = secured,
                    None => return,
                }
            }
            match self.state {
                IncomingS2sState::Closing if self.inbound.is_empty() => {
                    self.acknowledge();
                    self.stream.finish(&mut self.output);
                    self.state = IncomingS2sState::Closed(Instant::now() + CLOSE_TIMEOUT);
                }
                IncomingS2sState::PeerClosed if self.inbound.is_empty() => {
                    self.acknowledge();
                    self.end(peer_socket).await;
                    return;
                }
                _ => {}
            }
            // The timer below uses this result too. If it read the clock again, the pause could end in between, and
            // nothing would resume the reading.
            let is_throttled = self.throttled_until > Instant::now();
            if !is_throttled {
                // The older connections have had enough time.
                self.older.clear();
            }
            let is_reading = self.is_reading();
            if !(is_reading && was_reading) {
                self.last_read_at = Instant::now();
            }
            was_reading = is_reading;
            self.write_blocked_since =
                if self.output.is_empty() { None } else { self.write_blocked_since.or(Some(Instant::now())) };
            let until = match (self.state, self.write_blocked_since) {
                _ if self.unauthenticated.is_some() => Some(started_at + NEGOTIATION_TIMEOUT),
                (IncomingS2sState::Closed(until), _) => Some(until),
                (_, write_blocked_since) => {
                    write_blocked_since.map(|write_blocked_since| write_blocked_since + WRITE_TIMEOUT)
                }
            };
            let has_room = self.output.len() < WRITE_BYTES;
            tokio::select! {
                count = self.inbound.next_ack() => self.send_ack(count),
                Some((from, to, verdict)) = self.checks.next(), if !self.checks.is_empty() => {
                    tracing::info!(domain = from, ?verdict, "asked another server to verify a dialback key");
                    self.stream.on_dialback_verdict(&from, &to, &verdict, &mut self.output);
                    if self.feed_stream(&[]) {
                        self.end(peer_socket).await;
                        return;
                    }
                }
                command = next(&mut self.bidi), if has_room => {
                    if self.send(command) {
                        self.end(peer_socket).await;
                        return;
                    }
                }
                transferred = peer_socket.read_or_write(&mut self.output, is_reading.then_some(&mut *buffer)) => match transferred {
                    Ok(None) => self.write_blocked_since = None,
                    Ok(Some(read @ 1..)) => {
                        if self.read(buffer.get(..read).unwrap_or_default()) {
                            self.end(peer_socket).await;
                            return;
                        }
                    }
                    Ok(Some(0)) | Err(_) => {
                        self.is_lost = self.state == IncomingS2sState::Open;
                        return;
                    }
                },
                // Nothing is left to read, so the newer connections may start.
                () = sleep_until(self.last_read_at + DRAIN_IDLE_TIMEOUT), if is_reading && !self.newer.is_empty() => {
                    self.newer.clear();
                }
                _ = self.older.next(), if !self.older.is_empty() => {
                    if self.older.is_empty() {
                        self.throttled_until = Instant::now();
                    }
                }
                () = sleep_until(self.throttled_until), if is_throttled => {}
                reason = self.trust.withdrawn() => {
                    self.fail_untrusted(&reason);
                    self.end(peer_socket).await;
                    return;
                }
                Some(command) = commands.recv() => match command {
                    IncomingS2sCommand::Close if self.state == IncomingS2sState::Open => self.state = IncomingS2sState::Closing,
                    IncomingS2sCommand::Close => {}
                    IncomingS2sCommand::Drain(newer) => {
                        self.last_read_at = Instant::now();
                        self.newer.push(newer);
                    }
                },
                () = sleep_until(until.unwrap_or(started_at)), if until.is_some() => {
                    if self.unauthenticated.is_some() {
                        self.stream.fail(StreamCondition::ConnectionTimeout, &mut self.output);
                            self.end(peer_socket).await;
                        }
                    return;
                }
            }
        }
    }

    fn is_reading(&self) -> bool {
        // A peer that keeps sending could otherwise keep the stream open.
        !matches!(self.state, IncomingS2sState::Closing | IncomingS2sState::PeerClosed)
            && !self.inbound.is_full()
            && self.output.len() < PENDING_OUTPUT_BYTES_MAX
            && (self.older.is_empty() && self.throttled_until <= Instant::now())
    }

    /// Runs the TLS handshake, for one of our domains.
    async fn start_tls(&mut self, mut peer_socket: PeerSocket, host: Option<Box<str>>) -> Option<PeerSocket> {
        peer_socket.write(&mut self.output).await.ok()?;
        let config = self.federation.tls.load().server(host.as_deref());
        match timeout(NEGOTIATION_TIMEOUT, peer_socket.accept(config)).await.unwrap_or(Err(S2sError::Silent))
        {
            Ok(accepted) => peer_socket = accepted,
            Err(error) => {
                tracing::debug!(address = %self.address, %error, "a server's TLS failed; closed the \
                    connection. No action is needed unless a known server cannot connect: then check the \
                    certificates with `stentor check`");
                return None;
            }
        }
        self.trust.record_certificates(&peer_socket);
        self.stream
            .tls_established(domain_verifier(peer_socket.certificates(), &self.federation.tls.load().roots));
        Some(peer_socket)
    }

    /// Acknowledges the handled stanzas before the stream ends, even without a request. Otherwise, the peer would
    /// retransmit them on another stream.
    fn acknowledge(&mut self) {
        if self.inbound.is_counted() {
            let count = self.inbound.on_ack_request();
            self.stream.send_ack(count, &mut self.output);
        }
    }

    /// Ends the stream, because the settings do not accept the peer's proof any more.
    fn fail_untrusted(&mut self, reason: &S2sError) {
        tracing::info!(%reason, address = %self.address, "closed the stream of a server that is no longer allowed");
        self.stream.fail(StreamCondition::PolicyViolation, &mut self.output);
    }

    async fn end(&mut self, mut peer_socket: PeerSocket) {
        self.stream.close(&mut self.output);
        let _ = peer_socket.write(&mut self.output).await;
        peer_socket.shut_down().await;
    }

    /// Handles the input. Returns whether the stream has ended.
    fn read(&mut self, input: &[u8]) -> bool {
        self.last_read_at = Instant::now();
        let is_over = self.feed_stream(input);
        self.send_ack(None);
        let wait = self.rate.consume(input.len());
        if !wait.is_zero() {
            self.throttled_until = self.throttled_until.max(Instant::now() + wait);
        }
        is_over
    }

    fn feed_stream(&mut self, mut input: &[u8]) -> bool {
        loop {
            match self.stream.receive(&mut input, &mut self.output) {
                PeerStreamProgress::More => return false,
                PeerStreamProgress::Ended => return true,
                PeerStreamProgress::Action(action) => {
                    if let Err(reason) = self.handle_action(action) {
                        self.fail_untrusted(&reason);
                        return true;
                    }
                }
            }
        }
    }

    /// Executes an action of the stream. Fails if the peer has proved a domain in a way that is no longer accepted.
    fn handle_action(&mut self, action: ReceivingAction) -> Result<(), S2sError> {
        match action {
            ReceivingAction::StartTls { host } => self.pending_tls = Some(host),
            ReceivingAction::VerifyDialbackKey { from, to, id, key } => {
                let federation = Arc::clone(&self.federation);
                self.checks.push(Box::pin(async move {
                    let verdict = federation.verify_dialback_key(&from, &to, id, key).await;
                    (from, to, verdict)
                }));
            }
            ReceivingAction::Authenticated { domain, by_certificate } => {
                self.trust.admit(&domain, by_certificate)?;
                self.on_authenticated(&domain, by_certificate);
            }
            // One pair of domains on this stream is enough. The peer has other connections for further pairs.
            ReceivingAction::Both(from, to) if self.bidi.is_none() => {
                self.bidi = BidiSender::offer(from, &to, self.address.to_canonical());
            }
            ReceivingAction::Both(..) => {}
            // The stanza can no longer be acknowledged, so the peer retransmits it on another stream.
            ReceivingAction::Stanza(_)
                if matches!(self.state, IncomingS2sState::Closed(_)) && self.inbound.is_counted() => {}
            ReceivingAction::Stanza(stanza) => self.inbound.push(stanza),
            ReceivingAction::Answered(response) => {
                self.inbound.on_malformed(&self.registration.domain(), response)
            }
            ReceivingAction::Enabled => self.inbound.on_sm_enabled(),
            ReceivingAction::AckRequest => {
                let count = self.inbound.on_ack_request();
                self.stream.send_ack(count, &mut self.output);
            }
            ReceivingAction::Closed => self.state = IncomingS2sState::PeerClosed,
            ReceivingAction::Failed(error) => {
                let condition = error.condition.name();
                let text = error.text.as_deref();
                tracing::info!(condition, text, address = %self.address, "the stream from another server ended with an error");
            }
        }
        Ok(())
    }

    fn on_authenticated(&mut self, domain: &str, by_certificate: bool) {
        tracing::info!(domain, by_certificate, address = %self.address, "another server connected");
        self.older.extend(self.registration.drain_older(domain));
        if !self.older.is_empty() {
            self.throttled_until = Instant::now() + DRAIN_TIMEOUT;
        }
        self.registration.update(|connection| {
            connection.domains.push(domain.into());
            connection.by_certificate = Some(by_certificate);
        });
        let Ok(domain) = BareJid::new(None, domain) else { return };
        if let Some(unauthenticated) = self.unauthenticated.take() {
            self.rate = self.federation.rates.for_domain(domain.as_str());
            unauthenticated.record_success(&domain, std::time::Instant::now());
        }
        self.federation.runtime.on_peer_connected(domain);
    }

    fn send_ack(&mut self, count: Option<u32>) {
        let handled = self.inbound.handled();
        self.registration.update(|connection| connection.stanzas = handled);
        if let Some(count) = count {
            self.stream.send_ack(count, &mut self.output);
        }
    }

    /// Writes the stanzas that the domain's entity has ready. Returns whether the stream has ended.
    fn send(&mut self, bidi_command: BidiCommand) -> bool {
        let mut next = Some(bidi_command);
        while let Some(bidi_command) = next {
            match bidi_command {
                BidiCommand::Send(stanza) if self.stream.accepts_stanzas() => {
                    self.output.extend_from_slice(&stanza)
                }
                // The stanza is sent on another connection when this one has ended.
                BidiCommand::Send(_) => {}
                BidiCommand::End(error) => {
                    self.stream.fail(error, &mut self.output);
                    return true;
                }
            }
            if self.output.len() >= WRITE_BYTES {
                break;
            }
            next = self.bidi.as_mut().and_then(BidiSender::try_recv);
        }
        false
    }
}

async fn next(bidi: &mut Option<BidiSender>) -> BidiCommand {
    match bidi {
        Some(bidi) => bidi.recv().await,
        None => pending().await,
    }
}

/// The system's random number generator, for streams.
pub(super) fn entropy() -> stentor_stream::EntropySource {
    Box::new(|buffer| {
        // It fails only on a system without a random number generator. Then the server cannot run safely.
        getrandom::fill(buffer).expect("the system has a random number generator");
    })
}
