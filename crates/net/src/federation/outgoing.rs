//! A stream that we opened to send to another server. If both servers agree, the other one sends on it too
//! (XEP-0288).

use super::Federation;
use super::arriving::Arriving;
use super::connect::Reached;
use super::failure::Failure;
use super::limits::{ACK_AGAIN, CLOSE_TIME, UNREAD_BYTES, WRITE_BYTES, WRITE_TIME};
use super::overview::Shown;
use std::sync::Arc;
use stentor_engine::{PeerLink, PeerNews};
use stentor_runtime::{Administration, Home};
use stentor_stream::server::{InitiatingAction, Purpose, Refusal, Step};
use stentor_xmpp::{Counter, Stanza, StreamError, StreamManagementError};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep_until, timeout_at};

/// An order for an open connection.
pub(super) enum Order {
    Send(Stanza),
    Close,
    /// End the stream at once: the settings do not allow it any more.
    Forbid,
}

/// Connects in the name of `from`, carries out orders, and sends news to the domain's entity.
pub(super) async fn run(
    federation: Arc<Federation>,
    home: Home,
    link: PeerLink,
    from: Box<str>,
    mut orders: Receiver<Order>,
) {
    let to = home.domain().as_str().to_owned();
    let (shown, _told) = Shown::new(&federation, Some(&to), None);
    let is_both = federation.settings.load().streams.is_bidirectional;
    let purpose = if is_both { Purpose::Both } else { Purpose::Stanzas };
    let reached = tokio::select! {
        reached = federation.reach(&from, &to, &purpose) => reached,
        // No stanza is sent before the stream is open, so an order means that the entity has given up.
        _ = orders.recv() => Err(Failure::Closed),
    };
    federation.unreachable.note(&to, reached.as_ref().err(), Instant::now().into_std());
    let lost = match reached {
        Ok(reached) => {
            tracing::info!(domain = to, from, "connected to another server");
            shown.change(|connection| {
                connection.address = reached.address;
                connection.by_certificate = Some(reached.by_certificate);
            });
            let ended =
                Sending::new(reached, &home, link, &shown, &federation.administration).run(&mut orders).await;
            tracing::info!(domain = to, from, reason = %ended, "a connection to another server ended");
            ended.lost(true)
        }
        Err(failure) => {
            tracing::info!(domain = to, from, reason = %failure, "could not reach another server");
            failure.lost(false)
        }
    };
    federation.forget(home.domain(), link);
    home.tell(PeerNews::Lost(link, lost));
}

struct Sending<'a> {
    reached: Reached,
    home: &'a Home,
    link: PeerLink,
    shown: &'a Shown,
    is_managed: bool,
    /// The stanzas sent. `handled` is the number that the peer has acknowledged.
    sent: u64,
    handled: u64,
    /// True if an `<r/>` has no answer yet.
    is_asked: bool,
    /// The number of stanzas for which the last acknowledgement was requested, and the time when the request may be
    /// repeated.
    asked: u64,
    asks: Instant,
    /// The stanzas that the peer sends on this stream.
    arriving: Arriving,
}

impl<'a> Sending<'a> {
    fn new(
        reached: Reached,
        home: &'a Home,
        link: PeerLink,
        shown: &'a Shown,
        administration: &Administration,
    ) -> Self {
        let (is_managed, stanza_bytes_max) = match reached.with {
            InitiatingAction::Ready { is_managed, stanza_bytes_max } => (is_managed, stanza_bytes_max),
            _ => (false, None),
        };
        home.tell(PeerNews::Ready { link, is_managed, stanza_bytes_max });
        let arriving = Arriving::new(administration);
        let (sent, handled, is_asked, asked, asks) = (0, 0, false, 0, Instant::now());
        Self { reached, home, link, shown, is_managed, sent, handled, is_asked, asked, asks, arriving }
    }

    /// Runs until the stream is over. Stanzas that arrived on it are still handled.
    async fn run(mut self, orders: &mut Receiver<Order>) -> Failure {
        let ended = self.exchange(orders).await;
        self.arriving.leave();
        ended
    }

    async fn exchange(&mut self, orders: &mut Receiver<Order>) -> Failure {
        let mut buffer = vec![0; 16 * 1024];
        let input = std::mem::take(&mut self.reached.input);
        if let Some(ended) = self.read(&input) {
            return ended;
        }
        let mut stuck = None;
        loop {
            let mut is_owed = self.is_managed && !self.is_asked && self.sent > self.handled;
            // Some peers answer at once, even while they are still storing the stanzas.
            if is_owed && (self.sent > self.asked || self.asks <= Instant::now()) {
                (is_owed, self.is_asked) = (false, true);
                (self.asked, self.asks) = (self.sent, Instant::now() + ACK_AGAIN);
                self.reached.stream.request_ack(&mut self.reached.output);
            }
            stuck = if self.reached.output.is_empty() { None } else { stuck.or(Some(Instant::now())) };
            let has_room = self.reached.output.len() < WRITE_BYTES;
            let is_read = self.reached.output.len() < UNREAD_BYTES && !self.arriving.is_full();
            let buffer_if_read = is_read.then_some(&mut *buffer);
            tokio::select! {
                order = orders.recv(), if has_room => {
                    match self.obey(order, orders) {
                        None => self.shown.change(|connection| connection.stanzas = self.sent),
                        Some(Failure::Blocked) => {
                            self.reached.stream.finish(&mut self.reached.output);
                            let _ = self.reached.wire.write(&mut self.reached.output).await;
                            self.reached.wire.shut_down().await;
                            return Failure::Blocked;
                        }
                        Some(_) => return self.close(&mut buffer).await,
                    }
                }
                () = sleep_until(self.asks), if is_owed => {}
                count = self.arriving.next() => self.tell(count),
                went = self.reached.wire.exchange(&mut self.reached.output, buffer_if_read) => {
                    let ended = match went {
                        Ok(None) => {
                            stuck = None;
                            None
                        }
                        Ok(Some(0)) => Some(Failure::Connection("it was cut".to_owned())),
                        Ok(Some(read)) => self.read(buffer.get(..read).unwrap_or_default()),
                        Err(error) => {
                            let said = self.last_words(&mut buffer).await;
                            Some(said.unwrap_or_else(|| Failure::Connection(error.kind().to_string())))
                        }
                    };
                    if let Some(Failure::Closed) = ended {
                        return self.close(&mut buffer).await;
                    }
                    if let Some(ended) = ended {
                        let _ = self.reached.wire.write(&mut self.reached.output).await;
                        self.reached.wire.shut_down().await;
                        return ended;
                    }
                }
                () = sleep_until(stuck.unwrap_or_else(Instant::now) + WRITE_TIME), if stuck.is_some() => {
                    return Failure::Silent;
                }
            }
        }
    }

    /// Tells the peer how many of its stanzas have been handled.
    fn tell(&mut self, count: Option<u32>) {
        if let Some(count) = count {
            self.reached.stream.handled(count, &mut self.reached.output);
        }
    }

    /// Writes the ordered stanzas, including those that wait. Returns why the stream must be closed, if it must.
    fn obey(&mut self, first: Option<Order>, orders: &mut Receiver<Order>) -> Option<Failure> {
        let mut next = first;
        loop {
            match next {
                Some(Order::Send(stanza)) => {
                    stanza.write_to(&mut self.reached.output);
                    self.sent += 1;
                }
                Some(Order::Forbid) => return Some(Failure::Blocked),
                Some(Order::Close) | None => return Some(Failure::Closed),
            }
            if self.reached.output.len() >= WRITE_BYTES {
                return None;
            }
            match orders.try_recv() {
                Ok(order) => next = Some(order),
                Err(_) => return None,
            }
        }
    }

    /// Handles the peer's input. Returns the reason if the stream has ended.
    fn read(&mut self, mut input: &[u8]) -> Option<Failure> {
        loop {
            match self.reached.stream.receive(&mut input, &mut self.reached.output) {
                Step::More => return None,
                Step::Ended | Step::Action(InitiatingAction::Closed) => return Some(Failure::Closed),
                Step::Action(InitiatingAction::Refused(refusal)) => return Some(Failure::Refused(refusal)),
                Step::Action(InitiatingAction::Ack(h)) => {
                    self.is_asked = false;
                    // Modulo 2^32, like the peer's count.
                    let more = Counter(h).since(Counter(self.handled as u32));
                    if u64::from(more) > self.sent - self.handled {
                        let error = StreamManagementError { h, sent: self.sent as u32 };
                        return Some(Failure::Refused(Refusal::Unreadable(StreamError::from(error))));
                    }
                    self.handled += u64::from(more);
                    self.home.tell(PeerNews::Handled(self.link, self.handled));
                }
                Step::Action(InitiatingAction::Stanza(stanza)) => self.arriving.take(stanza),
                Step::Action(InitiatingAction::Answered(answer)) => self.arriving.answered(answer),
                Step::Action(InitiatingAction::AckRequest) => {
                    let count = self.arriving.asked();
                    self.tell(Some(count));
                }
                Step::Action(_) => {}
            }
        }
    }

    /// Nothing can be written any more. The peer may have sent the reason before it closed the connection.
    async fn last_words(&mut self, buffer: &mut [u8]) -> Option<Failure> {
        let until = Instant::now() + CLOSE_TIME;
        while let Ok(Ok(read @ 1..)) = timeout_at(until, self.reached.wire.read(buffer)).await {
            if let Some(ended) = self.read(buffer.get(..read).unwrap_or_default()) {
                return Some(ended);
            }
        }
        None
    }

    /// Closes the stream cleanly: the peer's stanzas are still accepted until it closes its own direction.
    async fn close(&mut self, buffer: &mut [u8]) -> Failure {
        let until = Instant::now() + CLOSE_TIME;
        while !self.arriving.is_empty()
            && let Ok(count) = timeout_at(until, self.arriving.next()).await
        {
            self.tell(count);
        }
        self.reached.stream.finish(&mut self.reached.output);
        let _ = self.reached.wire.write(&mut self.reached.output).await;
        while let Ok(Ok(read @ 1..)) = timeout_at(until, self.reached.wire.read(buffer)).await {
            if self.read(buffer.get(..read).unwrap_or_default()).is_some() {
                break;
            }
        }
        self.reached.wire.shut_down().await;
        Failure::Closed
    }
}
