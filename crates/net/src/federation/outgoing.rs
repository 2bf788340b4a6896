//! A stream that we opened to send to another server. If both servers agree, the other one sends on it too
//! (XEP-0288).

use super::FederationManager;
use super::connect::EstablishedStream;
use super::failure::S2sError;
use super::inbound_stanzas::InboundStanzas;
use super::limits::{
    ACK_REQUEST_INTERVAL, CLOSE_TIMEOUT, PENDING_OUTPUT_BYTES_MAX, WRITE_BYTES, WRITE_TIMEOUT,
};
use super::rates::DomainRateLimit;
use super::registry::S2sRegistration;
use super::trust::PeerTrust;
use std::sync::Arc;
use stentor_engine::{PeerConnectionId, PeerEvent};
use stentor_runtime::RemoteDomainHandle;
use stentor_stream::server::{InitiatingAction, PeerRejection, PeerStreamProgress, StreamPurpose};
use stentor_xmpp::{
    IqType, Stanza, StanzaCounter, StanzaKind, StreamCondition, StreamError, StreamManagementError,
};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep_until, timeout_at};

/// A command for an open connection.
pub(super) enum OutgoingS2sCommand {
    Send(Stanza),
    Close,
}

/// Connects in the name of `from`, executes commands, and reports events to the domain's entity.
pub(super) async fn run(
    federation: Arc<FederationManager>,
    handle: RemoteDomainHandle,
    link: PeerConnectionId,
    from: Box<str>,
    mut commands: Receiver<OutgoingS2sCommand>,
) {
    let to = handle.domain().as_str().to_owned();
    let (registration, _commands) = S2sRegistration::new(&federation, Some(&to), None);
    let is_bidirectional = federation.settings.load().streams.is_bidirectional;
    let purpose = if is_bidirectional { StreamPurpose::Bidirectional } else { StreamPurpose::Stanzas };
    let mut trust = PeerTrust::new(&federation);
    let reached = tokio::select! {
        reached = federation.connect(&from, &to, &purpose) => reached,
        // No stanza is sent before the stream is open, so a command means that the entity has given up.
        _ = commands.recv() => Err(S2sError::Closed),
        () = trust.blocked(&to) => Err(S2sError::Blocked),
    };
    let reached = reached.and_then(|established| {
        trust.record_certificates(&established.socket);
        trust.admit(&to, established.by_certificate)?;
        Ok(established)
    });
    federation.unreachable.record(&to, reached.as_ref().err(), Instant::now().into_std());
    let disconnect = match reached {
        Ok(reached) => {
            tracing::info!(domain = to, from, "connected to another server");
            registration.update(|connection| {
                connection.address = reached.address;
                connection.by_certificate = Some(reached.by_certificate);
            });
            let ended = OutgoingS2sConnection::new(reached, &handle, link, &registration, &federation)
                .run(&mut commands, &mut trust)
                .await;
            tracing::info!(domain = to, from, reason = %ended, "a connection to another server ended");
            ended.to_disconnect(true)
        }
        Err(error) => {
            tracing::info!(
                domain = to, from, reason = %error,
                "could not reach another server; `stentor s2s check DOMAIN` shows which step fails"
            );
            error.to_disconnect(false)
        }
    };
    federation.disconnected.record(&to, Instant::now().into_std());
    federation.remove_link(handle.domain(), link);
    handle.notify(PeerEvent::Disconnected(link, disconnect));
}

struct OutgoingS2sConnection<'a> {
    established: EstablishedStream,
    entity: &'a RemoteDomainHandle,
    link: PeerConnectionId,
    registration: &'a S2sRegistration,
    federation: &'a FederationManager,
    is_sm_enabled: bool,
    /// The stanzas sent. `handled` is the number that the peer has acknowledged.
    sent: u64,
    handled: u64,
    /// True if an `<r/>` has no response yet.
    is_ack_pending: bool,
    /// The number of stanzas for which the last acknowledgement was requested, and the time when the request may be
    /// retried.
    ack_requested_for: u64,
    next_ack_request_at: Instant,
    /// The stanzas that the peer sends on this stream.
    inbound: InboundStanzas,
    rate: Arc<DomainRateLimit>,
    /// The peer has sent too fast, and is not read before this time.
    throttled_until: Instant,
}

impl<'a> OutgoingS2sConnection<'a> {
    fn new(
        established: EstablishedStream,
        handle: &'a RemoteDomainHandle,
        link: PeerConnectionId,
        registration: &'a S2sRegistration,
        federation: &'a FederationManager,
    ) -> Self {
        let (is_sm_enabled, stanza_bytes_max) = match established.outcome {
            InitiatingAction::Ready { is_sm_enabled, stanza_bytes_max } => (is_sm_enabled, stanza_bytes_max),
            _ => (false, None),
        };
        handle.notify(PeerEvent::Ready { link, is_managed: is_sm_enabled, stanza_bytes_max });
        let inbound = InboundStanzas::new(&federation.runtime);
        Self {
            established,
            entity: handle,
            link,
            registration,
            federation,
            is_sm_enabled,
            sent: 0,
            handled: 0,
            is_ack_pending: false,
            ack_requested_for: 0,
            next_ack_request_at: Instant::now(),
            inbound,
            rate: federation.rates.for_domain(handle.domain().as_str()),
            throttled_until: Instant::now(),
        }
    }

    /// Runs until the stream is over. Stanzas that arrived on it are still handled.
    async fn run(mut self, commands: &mut Receiver<OutgoingS2sCommand>, trust: &mut PeerTrust) -> S2sError {
        let ended = self.exchange(commands, trust).await;
        self.inbound.drain_in_background();
        ended
    }

    async fn exchange(
        &mut self,
        commands: &mut Receiver<OutgoingS2sCommand>,
        trust: &mut PeerTrust,
    ) -> S2sError {
        let mut buffer = vec![0; 16 * 1024];
        let input = std::mem::take(&mut self.established.input);
        if let Some(ended) = self.read(&input) {
            return ended;
        }
        let mut write_blocked_since = None;
        loop {
            let mut needs_ack_request =
                self.is_sm_enabled && !self.is_ack_pending && self.sent > self.handled;
            // Some peers respond at once, even while they are still storing the stanzas.
            if needs_ack_request
                && (self.sent > self.ack_requested_for || self.next_ack_request_at <= Instant::now())
            {
                needs_ack_request = false;
                self.is_ack_pending = true;
                self.ack_requested_for = self.sent;
                self.next_ack_request_at = Instant::now() + ACK_REQUEST_INTERVAL;
                self.established.stream.request_ack(&mut self.established.output);
            }
            write_blocked_since = if self.established.output.is_empty() {
                None
            } else {
                write_blocked_since.or(Some(Instant::now()))
            };
            let has_room = self.established.output.len() < WRITE_BYTES;
            let is_throttled = self.throttled_until > Instant::now();
            let is_read = !is_throttled
                && self.established.output.len() < PENDING_OUTPUT_BYTES_MAX
                && !self.inbound.is_full();
            let buffer_if_read = is_read.then_some(&mut *buffer);
            tokio::select! {
                command = commands.recv(), if has_room => {
                    if self.handle_commands(command, commands) {
                        return self.close(&mut buffer).await;
                    }
                    self.registration.update(|connection| connection.stanzas = self.sent);
                }
                reason = trust.withdrawn() => return self.end_untrusted(reason).await,
                () = sleep_until(self.next_ack_request_at), if needs_ack_request => {}
                () = sleep_until(self.throttled_until), if is_throttled => {}
                count = self.inbound.next_ack() => self.send_ack(count),
                transferred = self.established.socket.read_or_write(&mut self.established.output, buffer_if_read) => {
                    let ended = match transferred {
                        Ok(None) => {
                            write_blocked_since = None;
                            None
                        }
                        Ok(Some(0)) => Some(S2sError::Connection("the connection was closed unexpectedly".to_owned())),
                        Ok(Some(read)) => self.read(buffer.get(..read).unwrap_or_default()),
                        Err(error) => {
                            let reason = self.read_close_reason(&mut buffer).await;
                            Some(reason.unwrap_or_else(|| S2sError::Connection(error.kind().to_string())))
                        }
                    };
                    if let Some(S2sError::Closed) = ended {
                        return self.close(&mut buffer).await;
                    }
                    if let Some(ended) = ended {
                        let _ = self.established.socket.write(&mut self.established.output).await;
                        self.established.socket.shut_down().await;
                        return ended;
                    }
                }
                () = sleep_until(write_blocked_since.unwrap_or_else(Instant::now) + WRITE_TIMEOUT), if write_blocked_since.is_some() => {
                    return S2sError::Silent;
                }
            }
        }
    }

    /// Ends the stream without reading any more, because the settings do not accept the peer's proof any more.
    async fn end_untrusted(&mut self, reason: S2sError) -> S2sError {
        let domain = self.entity.domain().as_str();
        tracing::info!(domain, %reason, "closed the stream to a server that is no longer allowed");
        self.established.stream.finish(&mut self.established.output);
        let _ = self.established.socket.write(&mut self.established.output).await;
        self.established.socket.shut_down().await;
        // The peer may have a better certificate by now, so only a new connection decides about waiting messages.
        if reason == S2sError::Blocked { reason } else { S2sError::Closed }
    }

    /// Reports to the peer how many of its stanzas have been handled.
    fn send_ack(&mut self, count: Option<u32>) {
        if let Some(count) = count {
            self.established.stream.send_ack(count, &mut self.established.output);
        }
    }

    /// Executes `first` and further queued commands. Returns whether the stream must be closed.
    fn handle_commands(
        &mut self,
        first: Option<OutgoingS2sCommand>,
        commands: &mut Receiver<OutgoingS2sCommand>,
    ) -> bool {
        let mut next = first;
        loop {
            match next {
                Some(OutgoingS2sCommand::Send(stanza)) => {
                    stanza.write_to(&mut self.established.output);
                    self.sent += 1;
                }
                Some(OutgoingS2sCommand::Close) | None => return true,
            }
            if self.established.output.len() >= WRITE_BYTES {
                return false;
            }
            match commands.try_recv() {
                Ok(command) => next = Some(command),
                Err(_) => return false,
            }
        }
    }

    /// Handles the peer's input. Returns the reason if the stream has ended.
    fn read(&mut self, mut input: &[u8]) -> Option<S2sError> {
        self.throttled_until = Instant::now() + self.rate.consume(input.len());
        loop {
            match self.established.stream.receive(&mut input, &mut self.established.output) {
                PeerStreamProgress::More => return None,
                PeerStreamProgress::Ended | PeerStreamProgress::Action(InitiatingAction::Closed) => {
                    return Some(S2sError::Closed);
                }
                PeerStreamProgress::Action(InitiatingAction::Rejected(peer_rejection)) => {
                    return Some(S2sError::Refused(peer_rejection));
                }
                PeerStreamProgress::Action(InitiatingAction::Ack(h)) => {
                    self.is_ack_pending = false;
                    // Modulo 2^32, like the peer's count.
                    let more = StanzaCounter(h).since(StanzaCounter(self.handled as u32));
                    if u64::from(more) > self.sent - self.handled {
                        let error = StreamManagementError { h, sent: self.sent as u32 };
                        return Some(S2sError::Refused(PeerRejection::Unreadable(StreamError::from(error))));
                    }
                    self.handled += u64::from(more);
                    self.entity.notify(PeerEvent::Handled(self.link, self.handled));
                }
                PeerStreamProgress::Action(InitiatingAction::Stanza(stanza)) => self.on_stanza(stanza),
                PeerStreamProgress::Action(InitiatingAction::Answered(response)) => {
                    self.inbound.on_malformed(&self.registration.domain(), response)
                }
                PeerStreamProgress::Action(InitiatingAction::AckRequest) => {
                    let count = self.inbound.on_ack_request();
                    self.send_ack(Some(count));
                }
                PeerStreamProgress::Action(_) => {}
            }
        }
    }

    /// Accepts a stanza of the peer, unless our domain has been removed since it opened the stream. Responses still pass,
    /// because they confirm the last stanzas of the domain.
    fn on_stanza(&mut self, stanza: Stanza) {
        let is_result = stanza.kind() == StanzaKind::Iq && stanza.iq_type() == IqType::Result;
        let is_served =
            stanza.to().is_some_and(|to| self.federation.settings.load().streams.hosts.contains(to.domain()));
        if is_served || is_result || stanza.is_error() {
            self.inbound.push(stanza);
        } else {
            let gone = PeerRejection::Unreadable(StreamCondition::HostGone.into());
            self.established.stream.fail(gone, &mut self.established.output);
        }
    }

    /// Reads the close reason that the peer may have sent before it closed the connection. Called after an I/O error.
    async fn read_close_reason(&mut self, buffer: &mut [u8]) -> Option<S2sError> {
        let until = Instant::now() + CLOSE_TIMEOUT;
        while let Ok(Ok(read @ 1..)) = timeout_at(until, self.established.socket.read(buffer)).await {
            if let Some(ended) = self.read(buffer.get(..read).unwrap_or_default()) {
                return Some(ended);
            }
        }
        None
    }

    /// Closes the stream cleanly: the peer's stanzas are still accepted until it closes its own direction.
    async fn close(&mut self, buffer: &mut [u8]) -> S2sError {
        let until = Instant::now() + CLOSE_TIMEOUT;
        while !self.inbound.is_empty()
            && let Ok(count) = timeout_at(until, self.inbound.next_ack()).await
        {
            self.send_ack(count);
        }
        self.established.stream.finish(&mut self.established.output);
        let _ = self.established.socket.write(&mut self.established.output).await;
        while let Ok(Ok(read @ 1..)) = timeout_at(until, self.established.socket.read(buffer)).await {
            if self.read(buffer.get(..read).unwrap_or_default()).is_some() {
                break;
            }
        }
        self.established.socket.shut_down().await;
        S2sError::Closed
    }
}
