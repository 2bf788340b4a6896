//! A client's session: the actor of one connection. After login, it lives on the arbiter of its user.

mod account_input;
mod actions;
mod admission;
mod client_certificate;
mod clients;
mod fair_queue;
mod invitations;
mod liveness;
mod login_policy;
mod migration;
mod password_reset;
mod passwords;
mod providers;
mod pump;
mod reattach;
mod register;
mod revocation;
mod services;
mod stream_management;
mod throttle;
mod user;
mod websocket;
mod xep_0352;

pub use account_input::{AccountFormError, AccountInputError, validate_username};
pub use login_policy::LoginAttempt;
pub use register::invitation_label;
pub use services::{SessionLimits, SessionServices};

use crate::addresses::{ConnectionGuard, PreAuthGuard};
use crate::listener::TlsMode;
use crate::tls::TlsHandshake;
use crate::transport::SessionTransport;
use actix::{Actor, ActorContext, AsyncContext, Context, Handler};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use stentor_engine::{
    AttachRequest, EntityKey, FromSession, SessionAttachment, SessionKey, StreamEnd, ToSession,
};
use stentor_runtime::SessionMessage;
use stentor_stream::rfc_6455::WebSocketCodec;
use stentor_stream::{ByteRateLimiter, ClientStream, ConnectionKind};
use stentor_xmpp::{BareJid, Stanza, StreamCondition};
use tokio::net::TcpStream;

/// The actor of one connection.
pub(crate) struct Session {
    services: Arc<SessionServices>,
    limits: Arc<SessionLimits>,
    /// None until the actor has started.
    key: Option<SessionKey>,
    transport: SessionTransport,
    /// The WebSocket between transport and stream, if there is one.
    websocket: Option<Box<WebSocketCodec>>,
    /// `None` until the initial TLS handshake has ended.
    stream: Option<Box<ClientStream>>,
    /// Input that the stream has not accepted yet, because it waits for a response or for capacity.
    input: Vec<u8>,
    /// Bytes to write.
    output: Vec<u8>,
    written: usize,
    /// The key of the session's user.
    user: Option<EntityKey>,
    attachment: Option<SessionAttachment>,
    /// Since when the session waits for its user's next entity to accept it.
    attaching_since: Option<Duration>,
    /// Stanzas of this read, which are sent to the user together.
    batch: Vec<Stanza>,
    /// The number of sent stanzas of this attachment, and the number that was reported to the user.
    outbound: u64,
    reported: u64,
    unreported_bytes: usize,
    /// Bytes of a resumed stream that are retransmitted. They do not mean that the client is slow to read.
    resent_bytes: usize,
    acks: stream_management::AckState,
    rate: Option<Box<ByteRateLimiter>>,
    is_throttled: bool,
    /// The audience that has to catch up before more is read.
    congested_audience: Option<Box<BareJid>>,
    /// The host for which TLS begins once `output` is written.
    pending_tls: Option<String>,
    /// The certificates of the handshake in progress.
    handshake: Option<Box<TlsHandshake>>,
    /// True if the client has authenticated, and its user lives on another arbiter.
    is_moving: bool,
    /// True if the client has closed its stream. The server's stream is closed after the user's last response.
    is_closing: bool,
    /// True if the client's input has ended.
    is_eof: bool,
    /// True if the stream's state machine must be called again without input, because it may have ended or has more
    /// actions.
    needs_poll: bool,
    /// Bytes received since the stream ended.
    lingered_bytes: usize,
    /// The token of the client's invitation (XEP-0445).
    invitation: Option<Box<str>>,
    /// The installation that has logged in, until it binds a resource.
    installation: Option<Box<clients::ClientInstallation>>,
    /// The pending request to the user entity for a resource.
    pending_request: Option<Box<AttachRequest>>,
    /// Wakes the pump from another future.
    waker: Option<std::task::Waker>,
    liveness: liveness::LivenessTracker,
    /// `None` once the client has a resource.
    login: Option<Box<admission::LoginProgress>>,
    /// The session's ticket in the fair queue for stanzas.
    ticket: fair_queue::QueueTicket,
    client_state: xep_0352::CsiState,
    phase: ConnectionPhase,
    unauthenticated: Option<PreAuthGuard>,
    address: IpAddr,
    connection_guard: Option<ConnectionGuard>,
    _load: Arc<AtomicUsize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionPhase {
    Open,
    /// Write the remaining output, then shut down.
    Flushing,
    /// Everything is written. The client may still send.
    Lingering,
    /// Close the connection without writing the rest.
    Aborting,
    /// Nothing is read or written any more.
    Closed,
}

/// The initial state of a session, on the arbiter that accepted it or on its user's.
struct SessionParts {
    services: Arc<SessionServices>,
    limits: Arc<SessionLimits>,
    transport: SessionTransport,
    websocket: Option<Box<WebSocketCodec>>,
    stream: Option<Box<ClientStream>>,
    handshake: Option<Box<TlsHandshake>>,
    input: Vec<u8>,
    output: Vec<u8>,
    user: Option<EntityKey>,
    rate: Option<Box<ByteRateLimiter>>,
    login: Option<Box<admission::LoginProgress>>,
    unauthenticated: Option<PreAuthGuard>,
    address: IpAddr,
    connection_guard: Option<ConnectionGuard>,
    load: Arc<AtomicUsize>,
}

impl From<SessionParts> for Session {
    fn from(parts: SessionParts) -> Self {
        Self {
            services: parts.services,
            limits: parts.limits,
            key: None,
            transport: parts.transport,
            websocket: parts.websocket,
            stream: parts.stream,
            input: parts.input,
            output: parts.output,
            written: 0,
            user: parts.user,
            attachment: None,
            attaching_since: None,
            batch: Vec::new(),
            outbound: 0,
            reported: 0,
            unreported_bytes: 0,
            resent_bytes: 0,
            acks: stream_management::AckState::default(),
            rate: parts.rate,
            is_throttled: false,
            congested_audience: None,
            pending_tls: None,
            handshake: parts.handshake,
            is_moving: false,
            is_closing: false,
            is_eof: false,
            needs_poll: false,
            lingered_bytes: 0,
            invitation: None,
            installation: None,
            pending_request: None,
            waker: None,
            liveness: liveness::LivenessTracker::new(pump::uptime()),
            login: parts.login,
            ticket: fair_queue::QueueTicket::default(),
            client_state: xep_0352::CsiState::default(),
            phase: ConnectionPhase::Open,
            unauthenticated: parts.unauthenticated,
            address: parts.address,
            connection_guard: parts.connection_guard,
            _load: parts.load,
        }
    }
}

impl SessionParts {
    /// The state for an accepted connection.
    fn new(
        transport: SessionTransport,
        stream: Option<Box<ClientStream>>,
        address: IpAddr,
        (guard, auth_guard): (ConnectionGuard, PreAuthGuard),
        services: Arc<SessionServices>,
        load: Arc<AtomicUsize>,
    ) -> Self {
        let limits = services.limits.load_full();
        let rate = limits.unauthenticated_rate(pump::uptime());
        Self {
            services,
            limits,
            transport,
            websocket: None,
            stream,
            handshake: None,
            input: Vec::new(),
            output: Vec::new(),
            user: None,
            rate,
            login: Some(admission::LoginProgress::new()),
            unauthenticated: Some(auth_guard),
            address,
            connection_guard: Some(guard),
            load,
        }
    }
}

/// The tokens of a session's timers.
mod token {
    pub(super) const NEGOTIATION: u64 = 0;
    pub(super) const HANDSHAKE: u64 = 1;
    pub(super) const IDLE: u64 = 2;
    pub(super) const CLOSE: u64 = 3;
    pub(super) const RATE: u64 = 4;
    pub(super) const ACK_REQUEST: u64 = 5;
    pub(super) const ACK_TIMEOUT: u64 = 6;
    pub(super) const ATTACH: u64 = 7;
    pub(super) const THROTTLE: u64 = 8;
}

impl Session {
    /// Starts the session on this arbiter.
    pub(crate) fn start(
        socket: TcpStream,
        address: IpAddr,
        tls_mode: TlsMode,
        (guard, auth_guard): (ConnectionGuard, PreAuthGuard),
        services: Arc<SessionServices>,
        load: Arc<AtomicUsize>,
    ) {
        let mut transport = SessionTransport::clear(socket);
        let (stream, handshake) = match tls_mode {
            TlsMode::StartTls => (Some(new_stream(&services, ConnectionKind::Clear)), None),
            TlsMode::Proxied => (Some(new_stream(&services, ConnectionKind::Proxied)), None),
            TlsMode::Direct => {
                let handshake = services.certificates.direct();
                transport.start_tls(handshake.config());
                (None, Some(Box::new(handshake)))
            }
        };
        let parts = SessionParts::new(transport, stream, address, (guard, auth_guard), services, load);
        Actor::start(Self::from(SessionParts { handshake, ..parts }));
    }

    /// Starts a session on this arbiter for a WebSocket. `response` opens the WebSocket, and `read` has the bytes that
    /// followed its request.
    pub(crate) fn start_websocket(
        transport: SessionTransport,
        (response, mut read): (Vec<u8>, Vec<u8>),
        address: IpAddr,
        guard: (ConnectionGuard, PreAuthGuard),
        services: Arc<SessionServices>,
        load: Arc<AtomicUsize>,
    ) {
        let stream = Some(new_stream(&services, ConnectionKind::WebSocket));
        let parts = SessionParts::new(transport, stream, address, guard, services, load);
        let mut websocket = WebSocketCodec::default();
        let mut output = response;
        let text = websocket.read(&mut read, &mut output);
        read.truncate(text);
        let websocket = Some(Box::new(websocket));
        Actor::start(Self::from(SessionParts { websocket, output, input: read, ..parts }));
    }

    fn set_timer(&self, wait: Duration, token: u64) {
        if let Some(key) = self.key {
            stentor_runtime::set_session_timer(key, wait, token);
        }
    }

    /// The session's number on its arbiter.
    fn serial(&self) -> u64 {
        self.key.map_or(0, |key| key.serial)
    }

    fn send_to_user(&self, event: FromSession) {
        if let (Some(session), Some(user)) = (self.key, &self.user) {
            stentor_runtime::send(user.clone(), stentor_engine::EntityEvent::Session(session, event));
        }
    }

    /// Ends the stream with an error. The connection ends once that is written.
    fn fail(&mut self, error: impl Into<stentor_xmpp::StreamError>) {
        match &mut self.stream {
            Some(stream) => {
                stream.fail(error, &mut self.output);
                self.needs_poll = true;
            }
            None => self.phase = ConnectionPhase::Closed,
        }
    }

    /// Handles a connection that is lost, or counts as lost. The user keeps a resumable stream that was not closed.
    fn on_connection_lost(&mut self) {
        self.phase = ConnectionPhase::Closed;
        self.detach(StreamEnd::Lost);
    }

    /// Treats the connection as lost, but shuts TLS down properly. A client would take a truncation for an attack.
    fn disconnect_cleanly(&mut self) {
        self.on_connection_lost();
        self.phase = ConnectionPhase::Aborting;
    }

    /// Handles the shutdown of the process. All clients resume a stream after a lost connection, but not all do so
    /// after a stream error.
    fn shut_down(&mut self, user_continues: bool) {
        let is_resumable = self.attachment.as_ref().is_some_and(|attached| attached.stream().is_some());
        if user_continues && is_resumable {
            self.disconnect_cleanly();
        } else {
            self.fail(StreamCondition::SystemShutdown);
        }
    }

    /// Tells the user that the stream has ended. It counts as closed only if the client has closed it, because the user
    /// takes that as proof that the client has read its messages and responses.
    fn detach(&mut self, reason: StreamEnd) {
        if let Some(attachment) = self.attachment.take() {
            let reason = if self.is_closing { StreamEnd::Closed } else { reason };
            if let (Some(session), Some(user)) = (self.key, &self.user) {
                stentor_runtime::on_session_end(session, user, &attachment, Some(self.address), reason);
            }
        } else if self.pending_request.take().is_some() {
            self.send_to_user(FromSession::Aborted);
        }
    }

    fn on_timer(&mut self, timer: u64) {
        let deadline = self.stream.as_ref().map(|stream| stream.deadline());
        match timer {
            token::NEGOTIATION => self.on_login_timer(deadline),
            token::HANDSHAKE => self.on_handshake_timer(),
            token::CLOSE => self.detach_and_end(),
            token::RATE => self.is_throttled = false,
            token::IDLE => self.on_idle_timer(deadline),
            token::ACK_REQUEST => self.on_ack_request_timer(),
            token::ACK_TIMEOUT => self.on_ack_timeout(),
            token::ATTACH => self.on_attach_timer(),
            token::THROTTLE => self.on_throttle_timer(),
            _ => {}
        }
    }

    fn detach_and_end(&mut self) {
        self.detach(StreamEnd::Failed);
        self.phase = ConnectionPhase::Closed;
    }

    /// Makes the runtime poll the pump.
    fn wake(&self) {
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    fn account(&self) -> Option<BareJid> {
        self.stream.as_ref().and_then(|stream| stream.account())
    }
}

fn new_stream(services: &SessionServices, connection: ConnectionKind) -> Box<ClientStream> {
    let entropy = Box::new(|buffer: &mut [u8]| {
        // It fails only on a system without a random number generator. Then the server cannot run safely.
        getrandom::fill(buffer).expect("the system has a random number generator");
    });
    Box::new(ClientStream::new(services.settings.load_full(), connection, entropy))
}

impl Actor for Session {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.key = stentor_runtime::new_session(context.address().recipient(), self.user.as_ref());
        self.set_login_timer();
        if matches!(self.transport, SessionTransport::Handshake(_)) {
            self.set_handshake_timer();
        }
        // A session that has moved to its user's arbiter is authenticated already.
        self.watch_certificate_login(context);
        context.spawn(pump::SessionPump);
    }

    fn stopped(&mut self, _: &mut Self::Context) {
        self.end_login();
        self.detach(StreamEnd::Lost);
        if let Some(key) = self.key {
            stentor_runtime::remove_session(key);
        }
    }
}

impl Handler<SessionMessage> for Session {
    type Result = ();

    fn handle(&mut self, message: SessionMessage, context: &mut Self::Context) {
        match message {
            SessionMessage::User(grant @ (ToSession::Bound { .. } | ToSession::Resumed(_))) => {
                self.on_session_granted(grant, context)
            }
            SessionMessage::User(message) => self.on_user_message(message),
            SessionMessage::Timer(timer) => self.on_timer(timer),
            SessionMessage::Lost => self.disconnect_cleanly(),
            SessionMessage::Shutdown { is_resumable } => self.shut_down(is_resumable),
        }
        // The pump is polled next, and writes the results.
        if self.phase == ConnectionPhase::Closed {
            context.stop();
        }
    }
}
