//! A client's session: the actor of one connection. After login, it lives on the arbiter of its user.

mod actions;
mod admission;
mod attaching;
mod clients;
mod invitations;
mod management;
mod moving;
mod password_reset;
mod passwords;
mod providers;
mod pump;
mod register;
mod scripts;
mod services;
mod silence;
mod turns;
mod user;
mod websocket;
mod xep_0352;

pub use register::invitation_label;
pub use services::{Services, SessionLimits};

use crate::addresses::{Entered, Unauthenticated};
use crate::listener::Security;
use crate::tls::Handshake;
use crate::transport::Transport;
use actix::{Actor, ActorContext, AsyncContext, Context, Handler};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use stentor_engine::{Asking, Attachment, FromSession, Key, SessionKey};
use stentor_runtime::{EndReason, SessionMessage};
use stentor_stream::rfc_6455::WebSocket;
use stentor_stream::{ClientStream, Connection, RateLimit};
use stentor_xmpp::{BareJid, Stanza, StreamCondition};
use tokio::net::TcpStream;

/// The actor of one connection.
pub(crate) struct Session {
    services: Arc<Services>,
    limits: Arc<SessionLimits>,
    /// None until the actor has started.
    key: Option<SessionKey>,
    transport: Transport,
    /// The WebSocket between transport and stream, if there is one.
    websocket: Option<Box<WebSocket>>,
    /// `None` until the initial TLS handshake has ended.
    stream: Option<Box<ClientStream>>,
    /// Input that the stream has not accepted yet, because it waits for an answer or for room.
    input: Vec<u8>,
    /// Bytes to write.
    output: Vec<u8>,
    written: usize,
    /// The key of the session's user.
    user: Option<Key>,
    attachment: Option<Attachment>,
    /// Since when the session waits for its user's next entity to accept it.
    attaching: Option<Duration>,
    /// Stanzas of this read, which are sent to the user together.
    batch: Vec<Stanza>,
    /// The number of sent stanzas of this attachment, and the number that was reported to the user.
    outbound: u64,
    reported: u64,
    unreported_bytes: usize,
    /// Bytes of a resumed stream that are sent again. They do not mean that the client is slow to read.
    excused: usize,
    acks: management::Acks,
    rate: Option<Box<RateLimit>>,
    is_held: bool,
    /// The host for which TLS begins once `output` is written.
    starting: Option<String>,
    /// The certificates of the handshake under way.
    handshake: Option<Box<Handshake>>,
    /// True if the client has authenticated, and its user lives on another arbiter.
    is_moving: bool,
    /// True if the client has closed its stream. The server's stream is closed after the user's last answer.
    is_closing: bool,
    /// True if the client's input has ended.
    is_at_end: bool,
    /// True if the stream's state machine must be called again without input, because it may have ended or has more
    /// actions.
    is_settling: bool,
    /// Bytes received since the stream ended.
    lingered: usize,
    /// The token of the client's invitation (XEP-0445).
    invitation: Option<Box<str>>,
    /// The installation that has logged in, until it binds a resource.
    installation: Option<Box<clients::Installation>>,
    /// The request to the user for a resource, until it is answered.
    asking: Option<Box<Asking>>,
    /// Wakes the pump from another future.
    waker: Option<std::task::Waker>,
    silence: silence::Silence,
    /// `None` once the client has a resource.
    login: Option<Box<admission::Login>>,
    /// The session's turn to hand over stanzas.
    turn: turns::Turn,
    client_state: xep_0352::ClientState,
    phase: Phase,
    unauthenticated: Option<Unauthenticated>,
    address: IpAddr,
    entered: Option<Entered>,
    _load: Arc<AtomicUsize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    /// Write the remaining output, then shut down.
    Ending,
    /// Everything is written. The client may still send.
    Lingering,
    /// Close the connection without writing the rest.
    Leaving,
    /// Nothing is read or written any more.
    Over,
}

/// The initial state of a session, on the arbiter that accepted it or on its user's.
struct Parts {
    services: Arc<Services>,
    limits: Arc<SessionLimits>,
    transport: Transport,
    websocket: Option<Box<WebSocket>>,
    stream: Option<Box<ClientStream>>,
    handshake: Option<Box<Handshake>>,
    input: Vec<u8>,
    output: Vec<u8>,
    user: Option<Key>,
    rate: Option<Box<RateLimit>>,
    login: Option<Box<admission::Login>>,
    unauthenticated: Option<Unauthenticated>,
    address: IpAddr,
    entered: Option<Entered>,
    load: Arc<AtomicUsize>,
}

impl From<Parts> for Session {
    fn from(parts: Parts) -> Self {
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
            attaching: None,
            batch: Vec::new(),
            outbound: 0,
            reported: 0,
            unreported_bytes: 0,
            excused: 0,
            acks: management::Acks::default(),
            rate: parts.rate,
            is_held: false,
            starting: None,
            handshake: parts.handshake,
            is_moving: false,
            is_closing: false,
            is_at_end: false,
            is_settling: false,
            lingered: 0,
            invitation: None,
            installation: None,
            asking: None,
            waker: None,
            silence: silence::Silence::new(pump::uptime()),
            login: parts.login,
            turn: turns::Turn::default(),
            client_state: xep_0352::ClientState::default(),
            phase: Phase::Open,
            unauthenticated: parts.unauthenticated,
            address: parts.address,
            entered: parts.entered,
            _load: parts.load,
        }
    }
}

impl Parts {
    /// The state for an accepted connection.
    fn first(
        transport: Transport,
        stream: Option<Box<ClientStream>>,
        address: IpAddr,
        (entered, unauthenticated): (Entered, Unauthenticated),
        services: Arc<Services>,
        load: Arc<AtomicUsize>,
    ) -> Self {
        let limits = services.limits.load_full();
        let rate = limits.stranger_rate(pump::uptime());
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
            login: Some(admission::Login::new()),
            unauthenticated: Some(unauthenticated),
            address,
            entered: Some(entered),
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
    pub(super) const REQUEST: u64 = 5;
    pub(super) const ANSWER: u64 = 6;
    pub(super) const ATTACH: u64 = 7;
}

impl Session {
    /// Starts the session on this arbiter.
    pub(crate) fn start(
        socket: TcpStream,
        address: IpAddr,
        security: Security,
        (entered, unauthenticated): (Entered, Unauthenticated),
        services: Arc<Services>,
        load: Arc<AtomicUsize>,
    ) {
        let mut transport = Transport::clear(socket);
        let (stream, handshake) = match security {
            Security::StartTls => (Some(new_stream(&services, Connection::Clear)), None),
            Security::Proxied => (Some(new_stream(&services, Connection::Proxied)), None),
            Security::Direct => {
                let handshake = services.certificates.direct();
                transport.start_tls(handshake.config());
                (None, Some(Box::new(handshake)))
            }
        };
        let parts = Parts::first(transport, stream, address, (entered, unauthenticated), services, load);
        Actor::start(Self::from(Parts { handshake, ..parts }));
    }

    /// Starts a session on this arbiter for a WebSocket. `answer` opens the WebSocket, and `read` has the bytes that
    /// followed its request.
    pub(crate) fn start_websocket(
        transport: Transport,
        (answer, mut read): (Vec<u8>, Vec<u8>),
        address: IpAddr,
        entered: (Entered, Unauthenticated),
        services: Arc<Services>,
        load: Arc<AtomicUsize>,
    ) {
        let stream = Some(new_stream(&services, Connection::WebSocket));
        let parts = Parts::first(transport, stream, address, entered, services, load);
        let (mut websocket, mut output) = (WebSocket::default(), answer);
        let text = websocket.read(&mut read, &mut output);
        read.truncate(text);
        let websocket = Some(Box::new(websocket));
        Actor::start(Self::from(Parts { websocket, output, input: read, ..parts }));
    }

    fn after(&self, wait: Duration, token: u64) {
        if let Some(key) = self.key {
            stentor_runtime::after(key, wait, token);
        }
    }

    /// The session's number on its arbiter.
    fn serial(&self) -> u64 {
        self.key.map_or(0, |key| key.serial)
    }

    fn tell_user(&self, event: FromSession) {
        if let (Some(session), Some(user)) = (self.key, &self.user) {
            stentor_runtime::send(user.clone(), stentor_engine::Event::Session(session, event));
        }
    }

    /// Ends the stream with an error. The connection ends once that is written.
    fn fail(&mut self, error: impl Into<stentor_xmpp::StreamError>) {
        match &mut self.stream {
            Some(stream) => {
                stream.fail(error, &mut self.output);
                self.is_settling = true;
            }
            None => self.phase = Phase::Over,
        }
    }

    /// The connection is lost, or counts as lost. The user keeps the stream if it can be resumed and was not closed.
    fn lose(&mut self) {
        self.phase = Phase::Over;
        self.detach(EndReason::Lost);
    }

    /// The same, but with a proper end of TLS. A client would take an end without it for an attack.
    fn let_go(&mut self) {
        self.lose();
        self.phase = Phase::Leaving;
    }

    /// The process ends. All clients resume a stream after a lost connection, but not all do so after a stream error.
    fn shut_down(&mut self, user_goes_on: bool) {
        let is_resumable = self.attachment.as_ref().is_some_and(|attached| attached.stream().is_some());
        if user_goes_on && is_resumable {
            self.let_go();
        } else {
            self.fail(StreamCondition::SystemShutdown);
        }
    }

    fn detach(&mut self, why: EndReason) {
        if let Some(attachment) = self.attachment.take() {
            let why = if self.is_closing { EndReason::Closed } else { why };
            if let (Some(session), Some(user)) = (self.key, &self.user) {
                stentor_runtime::session_ends(session, user, &attachment, Some(self.address), why);
            }
        } else if self.asking.take().is_some() {
            self.tell_user(FromSession::Gone);
        }
    }

    fn timer(&mut self, timer: u64) {
        let deadline = self.stream.as_ref().map(|stream| stream.deadline());
        match timer {
            token::NEGOTIATION => self.check_login(deadline),
            token::HANDSHAKE => self.check_handshake(),
            token::CLOSE => self.detach_and_end(),
            token::RATE => self.is_held = false,
            token::IDLE => self.check_idle(deadline),
            token::REQUEST => self.request_acknowledgement(),
            token::ANSWER => self.check_answer(),
            token::ATTACH => self.check_attaching(),
            _ => {}
        }
    }

    fn detach_and_end(&mut self) {
        self.detach(EndReason::Closed);
        self.phase = Phase::Over;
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

fn new_stream(services: &Services, connection: Connection) -> Box<ClientStream> {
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
        self.time_login();
        if matches!(self.transport, Transport::Handshake(_)) {
            self.time_handshake();
        }
        context.spawn(pump::Pump);
    }

    fn stopped(&mut self, _: &mut Self::Context) {
        self.end_login();
        self.detach(EndReason::Lost);
        if let Some(key) = self.key {
            stentor_runtime::forget_session(key);
        }
    }
}

impl Handler<SessionMessage> for Session {
    type Result = ();

    fn handle(&mut self, message: SessionMessage, context: &mut Self::Context) {
        match message {
            SessionMessage::User(message) => self.user(message),
            SessionMessage::Timer(timer) => self.timer(timer),
            SessionMessage::Lost => self.let_go(),
            SessionMessage::Shutdown { user_goes_on } => self.shut_down(user_goes_on),
        }
        // The pump is polled next, and writes the results.
        if self.phase == Phase::Over {
            context.stop();
        }
    }
}
