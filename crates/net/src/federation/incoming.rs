//! A stream that another server opened to send to us. If that server asks for it, we also send on the stream.

use super::Federation;
use super::arriving::Arriving;
use super::certificate::judge;
use super::failure::Failure;
use super::limits::{
    BURST_SECONDS, CLOSE_TIME, NEGOTIATION_TIME, QUIET_TIME, READ_OUT_TIME, UNPROVED_RATE, UNREAD_BYTES,
    WRITE_BYTES, WRITE_TIME,
};
use super::overview::{Shown, Told};
use super::rates::Rate;
use super::wire::Wire;
use super::xep_0288_return::{Return, Wanted};
use crate::addresses::{Entered, Unauthenticated};
use crate::listener::Security;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use stentor_stream::server::{DialbackVerdict, ReceivingAction, ReceivingStream, Step};
use stentor_xmpp::{BareJid, StreamCondition};
use tokio::net::TcpStream;
use tokio::sync::mpsc::Receiver;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};

/// Serves an accepted connection until it ends.
pub(super) async fn run(
    federation: Arc<Federation>,
    socket: TcpStream,
    address: IpAddr,
    security: Security,
    (entered, unauthenticated): (Entered, Unauthenticated),
) {
    let mut wire = Wire::Clear(socket);
    let mut tls = None;
    if security == Security::Direct {
        let config = federation.tls.load().server(None);
        let accepted = timeout(NEGOTIATION_TIME, wire.accept(config)).await;
        match accepted.unwrap_or(Err(Failure::Silent)) {
            Ok(accepted) => wire = accepted,
            Err(error) => return tracing::debug!(%address, %error, "a server's TLS failed"),
        }
        tls = Some(judge(wire.certificates(), &federation.tls.load().authorities));
    }
    let (shown, told) = Shown::new(&federation, None, Some(address));
    let stream = ReceivingStream::new(federation.settings.load().streams.clone(), tls, entropy());
    let now = Instant::now();
    let mut taking = Taking {
        arriving: Arriving::new(&federation.administration),
        federation,
        stream,
        shown,
        address,
        rate: Rate::new(UNPROVED_RATE),
        resumes: now,
        last: now,
        unauthenticated: Some(unauthenticated),
        output: Vec::new(),
        stuck: None,
        returns: None,
        older: FuturesUnordered::new(),
        newer: Vec::new(),
        checks: FuturesUnordered::new(),
        state: State::Open,
        starting: None,
        is_lost: false,
    };
    taking.run(wire, told).await;
    taking.arriving.leave();
    if let Some(returns) = taking.returns.take() {
        returns.leave(!taking.is_lost);
    }
    drop(entered);
}

type Verdict = (Box<str>, Box<str>, DialbackVerdict);

struct Taking {
    federation: Arc<Federation>,
    stream: ReceivingStream,
    shown: Shown,
    address: IpAddr,
    rate: Arc<Rate>,
    /// The peer has sent too fast, and is not read before this time.
    resumes: Instant,
    /// The last time when something was read, or when reading was not possible.
    last: Instant,
    /// Exists until a domain is proved.
    unauthenticated: Option<Unauthenticated>,
    output: Vec<u8>,
    /// The time since when the peer has accepted no output. `None` if it is reading.
    stuck: Option<Instant>,
    arriving: Arriving,
    /// Our own stanzas on this stream, if the peer accepts them.
    returns: Option<Return>,
    /// Older connections of the same domain, which must be read to their ends first.
    older: FuturesUnordered<oneshot::Receiver<()>>,
    /// Newer connections of the same domain, which wait for this one.
    newer: Vec<oneshot::Sender<()>>,
    checks: FuturesUnordered<BoxFuture<'static, Verdict>>,
    state: State,
    /// TLS must begin, for this domain.
    starting: Option<Option<Box<str>>>,
    /// The connection was lost before the end of the stream.
    is_lost: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// We close the stream when all stanzas have been handled.
    Closing,
    /// We have closed our direction. The peer's stanzas are accepted until it closes its own, or until this time.
    Closed(Instant),
    /// The peer has closed it.
    PeerClosed,
}

impl Taking {
    async fn run(&mut self, mut wire: Wire, mut told: Receiver<Told>) {
        let begun = Instant::now();
        let mut buffer = vec![0; 16 * 1024];
        let mut was_reading = false;
        loop {
            if let Some(host) = self.starting.take() {
                match self.secure(wire, host).await {
                    Some(secured) => wire = secured,
                    None => return,
                }
            }
            match self.state {
                State::Closing if self.arriving.is_empty() => {
                    self.acknowledge();
                    self.stream.finish(&mut self.output);
                    self.state = State::Closed(Instant::now() + CLOSE_TIME);
                }
                State::PeerClosed if self.arriving.is_empty() => {
                    self.acknowledge();
                    return self.end(wire).await;
                }
                _ => {}
            }
            if self.resumes <= Instant::now() {
                // The older connections have had enough time.
                self.older.clear();
            }
            let is_reading = self.is_reading();
            if !(is_reading && was_reading) {
                self.last = Instant::now();
            }
            was_reading = is_reading;
            self.stuck = if self.output.is_empty() { None } else { self.stuck.or(Some(Instant::now())) };
            let until = match (self.state, self.stuck) {
                _ if self.unauthenticated.is_some() => Some(begun + NEGOTIATION_TIME),
                (State::Closed(until), _) => Some(until),
                (_, stuck) => stuck.map(|stuck| stuck + WRITE_TIME),
            };
            let has_room = self.output.len() < WRITE_BYTES;
            tokio::select! {
                count = self.arriving.next() => self.handled(count),
                Some((from, to, verdict)) = self.checks.next(), if !self.checks.is_empty() => {
                    tracing::info!(domain = from, ?verdict, "asked another server about a dialback key");
                    self.stream.checked(&from, &to, &verdict, &mut self.output);
                    if self.take(&[]) {
                        return self.end(wire).await;
                    }
                }
                wanted = next(&mut self.returns), if has_room => {
                    if self.send(wanted) {
                        return self.end(wire).await;
                    }
                }
                went = wire.exchange(&mut self.output, is_reading.then_some(&mut *buffer)) => match went {
                    Ok(None) => self.stuck = None,
                    Ok(Some(read @ 1..)) => {
                        if self.read(buffer.get(..read).unwrap_or_default()) {
                            return self.end(wire).await;
                        }
                    }
                    Ok(Some(0)) | Err(_) => {
                        self.is_lost = self.state == State::Open;
                        return;
                    }
                },
                // Nothing is left to read, so the newer connections may start.
                () = sleep_until(self.last + QUIET_TIME), if is_reading && !self.newer.is_empty() => {
                    self.newer.clear();
                }
                _ = self.older.next(), if !self.older.is_empty() => {
                    if self.older.is_empty() {
                        self.resumes = Instant::now();
                    }
                }
                () = sleep_until(self.resumes), if self.resumes > Instant::now() => {}
                Some(told) = told.recv() => match told {
                    Told::Close if self.state == State::Open => self.state = State::Closing,
                    Told::Close => {}
                    Told::Forbid => {
                        self.stream.fail(StreamCondition::PolicyViolation, &mut self.output);
                        return self.end(wire).await;
                    }
                    Told::ReadOut(newer) => {
                        self.last = Instant::now();
                        self.newer.push(newer);
                    }
                },
                () = sleep_until(until.unwrap_or(begun)), if until.is_some() => {
                    if self.unauthenticated.is_some() {
                        self.stream.fail(StreamCondition::ConnectionTimeout, &mut self.output);
                        return self.end(wire).await;
                    }
                    return;
                }
            }
        }
    }

    fn is_reading(&self) -> bool {
        // A peer that keeps sending could otherwise keep the stream open.
        !matches!(self.state, State::Closing | State::PeerClosed)
            && !self.arriving.is_full()
            && self.output.len() < UNREAD_BYTES
            && (self.older.is_empty() && self.resumes <= Instant::now())
    }

    /// Runs the TLS handshake, for one of our domains.
    async fn secure(&mut self, mut wire: Wire, host: Option<Box<str>>) -> Option<Wire> {
        wire.write(&mut self.output).await.ok()?;
        let config = self.federation.tls.load().server(host.as_deref());
        match timeout(NEGOTIATION_TIME, wire.accept(config)).await.unwrap_or(Err(Failure::Silent)) {
            Ok(accepted) => wire = accepted,
            Err(error) => {
                tracing::debug!(address = %self.address, %error, "a server's TLS failed");
                return None;
            }
        }
        self.stream.tls_established(judge(wire.certificates(), &self.federation.tls.load().authorities));
        Some(wire)
    }

    /// The stream is about to end. Acknowledges what was handled, even if the peer has not asked. Otherwise, the peer
    /// would send it again on another stream.
    fn acknowledge(&mut self) {
        if self.arriving.is_counted() {
            let count = self.arriving.asked();
            self.stream.handled(count, &mut self.output);
        }
    }

    async fn end(&mut self, mut wire: Wire) {
        self.stream.close(&mut self.output);
        let _ = wire.write(&mut self.output).await;
        wire.shut_down().await;
    }

    /// Handles the input. Returns whether the stream has ended.
    fn read(&mut self, input: &[u8]) -> bool {
        self.last = Instant::now();
        let is_over = self.take(input);
        self.handled(None);
        let wait = self.rate.take(input.len());
        if !wait.is_zero() {
            self.resumes = self.resumes.max(Instant::now() + wait);
        }
        is_over
    }

    fn take(&mut self, mut input: &[u8]) -> bool {
        loop {
            match self.stream.receive(&mut input, &mut self.output) {
                Step::More => return false,
                Step::Ended => return true,
                Step::Action(action) => self.act(action),
            }
        }
    }

    fn act(&mut self, action: ReceivingAction) {
        match action {
            ReceivingAction::StartTls { host } => self.starting = Some(host),
            ReceivingAction::Check { from, to, id, key } => {
                let federation = Arc::clone(&self.federation);
                self.checks.push(Box::pin(async move {
                    let verdict = federation.verify(&from, &to, id, key).await;
                    (from, to, verdict)
                }));
            }
            ReceivingAction::Proved { domain, by_certificate } => self.proved(&domain, by_certificate),
            // One pair of domains on this stream is enough. The peer has other connections for further pairs.
            ReceivingAction::Both(from, to) if self.returns.is_none() => {
                self.returns = Return::offer(from, &to, self.address.to_canonical());
            }
            ReceivingAction::Both(..) => {}
            // It can no longer be acknowledged, so the peer sends it again on another stream.
            ReceivingAction::Stanza(_)
                if matches!(self.state, State::Closed(_)) && self.arriving.is_counted() => {}
            ReceivingAction::Stanza(stanza) => self.arriving.take(stanza),
            ReceivingAction::Answered(answer) => self.arriving.answered(answer),
            ReceivingAction::Enabled => self.arriving.enabled(),
            ReceivingAction::AckRequest => {
                let count = self.arriving.asked();
                self.stream.handled(count, &mut self.output);
            }
            ReceivingAction::Closed => self.state = State::PeerClosed,
            ReceivingAction::Failed(error) => {
                let (condition, text) = (error.condition.name(), error.text.as_deref());
                tracing::info!(condition, text, address = %self.address, "the stream from another server ended with an error");
            }
        }
    }

    fn proved(&mut self, domain: &str, by_certificate: bool) {
        tracing::info!(domain, by_certificate, address = %self.address, "another server connected");
        self.older.extend(self.shown.read_out(domain));
        if !self.older.is_empty() {
            self.resumes = Instant::now() + READ_OUT_TIME;
        }
        self.shown.change(|connection| {
            connection.domains.push(domain.into());
            connection.by_certificate = Some(by_certificate);
        });
        let Ok(domain) = BareJid::new(None, domain) else { return };
        if let Some(unauthenticated) = self.unauthenticated.take() {
            let bytes = self.federation.settings.load().bytes_per_second_max;
            let burst = bytes.saturating_mul(BURST_SECONDS);
            self.rate = self.federation.rates.of(domain.as_str(), (bytes, burst));
            unauthenticated.succeeded(&domain, std::time::Instant::now());
        }
        self.federation.administration.called(domain);
    }

    fn handled(&mut self, count: Option<u32>) {
        let handled = self.arriving.handled();
        self.shown.change(|connection| connection.stanzas = handled);
        if let Some(count) = count {
            self.stream.handled(count, &mut self.output);
        }
    }

    /// Writes the stanzas that the domain's entity has ready. Returns whether the stream has ended.
    fn send(&mut self, wanted: Wanted) -> bool {
        let mut next = Some(wanted);
        while let Some(wanted) = next {
            match wanted {
                Wanted::Send(stanza) if self.stream.takes_stanzas() => self.output.extend_from_slice(&stanza),
                // The stanza is sent on another connection when this one has ended.
                Wanted::Send(_) => {}
                Wanted::End(error) => {
                    self.stream.fail(error, &mut self.output);
                    return true;
                }
            }
            let more = self.returns.as_mut().filter(|_| self.output.len() < WRITE_BYTES);
            next = more.and_then(Return::more);
        }
        false
    }
}

async fn next(returns: &mut Option<Return>) -> Wanted {
    match returns {
        Some(returns) => returns.next().await,
        None => pending().await,
    }
}

/// The system's random number generator, for streams.
pub(super) fn entropy() -> stentor_stream::Entropy {
    Box::new(|buffer| {
        // It fails only on a system without a random number generator. Then the server cannot run safely.
        getrandom::fill(buffer).expect("the system has a random number generator");
    })
}
