//! A client stream with a caller that responds correctly, and a log of its output and its actions.

use std::sync::{Arc, LazyLock};

use rcgen::{CertificateParams, KeyPair, OtherNameValue, SanType};
use stentor_auth::limits::TOKEN_TTL_MILLISECONDS;
use stentor_auth::{
    AuthBackendError, ChannelBindings, ClientIdentities, Credential, CredentialLookup, Iterations,
    KnownClient, MechanismFamily, PasswordCheck, Salts, ServerSecret, TokenRecord,
};
use stentor_stream::{
    ClientStream, ClientStreamAction, ClientStreamProgress, ClientStreamSettings, ConnectionKind,
    SmEnabledResponse, TlsInfo, TokenLookup, VirtualHost,
};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{
    FullJid, Stanza, StanzaCondition, StanzaError, StreamCondition, StreamManagementError, ns,
};

/// An event of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TranscriptEvent {
    /// The stream wrote this text.
    Sent(String),
    /// The stream requested this action from its caller.
    Action(String),
    /// The stream has ended.
    Ended,
}

/// The state in which a test starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InitialState {
    /// A connection without TLS.
    Clear,
    /// A connection with TLS.
    Tls,
    /// A WebSocket. Each of its messages is an event.
    WebSocket,
    /// TLS. The stream has offered SASL.
    Mechanisms,
    /// TLS at chat.example.org. The stream has offered SASL and registration.
    Registration,
    /// TLS at guests.example.com. The stream has offered SASL, also for guests.
    Guests,
    /// TLS. The client has presented Juliet's certificate.
    Certificate,
    /// TLS. Juliet has authenticated, and has not opened the stream again yet.
    Authenticated,
    /// Juliet has authenticated. The stream has offered resource binding.
    Features,
    /// Juliet has the resource `juliet@im.example.com/balcony`.
    Bound,
    /// Juliet has her resource, and stream management is enabled.
    Managed,
}

impl InitialState {
    pub(crate) fn from_name(name: &str) -> Self {
        match name {
            "clear" => Self::Clear,
            "tls" => Self::Tls,
            "websocket" => Self::WebSocket,
            "mechanisms" => Self::Mechanisms,
            "registration" => Self::Registration,
            "guests" => Self::Guests,
            "certificate" => Self::Certificate,
            "authenticated" => Self::Authenticated,
            "features" => Self::Features,
            "bound" => Self::Bound,
            "managed" => Self::Managed,
            _ => panic!("given: {name}?"),
        }
    }
}

/// The stream header of a client for the usual host.
pub(crate) const HEADER: &str = "<?xml version='1.0'?><stream:stream to='im.example.com' version='1.0' xml:lang='en' \
    xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>";

const AUTH: &str = "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>";
const BIND: &str = "<iq id='b' type='set'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'>\
    <resource>balcony</resource></bind></iq>";

/// A stream with its unread input and its log.
pub(crate) struct StreamHarness {
    pub(crate) stream: ClientStream,
    pub(crate) events: Vec<TranscriptEvent>,
    /// Everything that the stream has written.
    pub(crate) written: String,
    unread: Vec<u8>,
    is_websocket: bool,
    check: Option<PasswordCheck>,
    bind: Option<FullJid>,
    request: Option<Box<Stanza>>,
}

impl StreamHarness {
    pub(crate) fn begin(initial_state: InitialState) -> Self {
        let connection = match initial_state {
            InitialState::Clear => ConnectionKind::Clear,
            InitialState::WebSocket => ConnectionKind::WebSocket,
            InitialState::Tls
            | InitialState::Mechanisms
            | InitialState::Registration
            | InitialState::Guests => ConnectionKind::Tls(tls(None)),
            _ => ConnectionKind::Tls(TlsInfo { client: Some(JULIET.clone()), ..tls(None) }),
        };
        let mut session = Self {
            stream: ClientStream::new(Arc::clone(&SETTINGS), connection, Box::new(|bytes| bytes.fill(0))),
            events: Vec::new(),
            written: String::new(),
            unread: Vec::new(),
            is_websocket: initial_state == InitialState::WebSocket,
            check: None,
            bind: None,
            request: None,
        };
        let script: &[(InitialState, &str, &[&str])] = &[
            (InitialState::Mechanisms, HEADER, &[]),
            (InitialState::Authenticated, AUTH, &["credentials"]),
            (InitialState::Features, HEADER, &[]),
            (InitialState::Bound, BIND, &["bound"]),
            (InitialState::Managed, "<enable xmlns='urn:xmpp:sm:3' resume='true'/>", &["enabled"]),
        ];
        let order = [
            InitialState::Mechanisms,
            InitialState::Authenticated,
            InitialState::Features,
            InitialState::Bound,
            InitialState::Managed,
        ];
        let reached =
            order.iter().position(|state| *state == initial_state).map_or(0, |position| position + 1);
        for (state, input, responses) in script {
            if order.iter().take(reached).any(|reached| reached == state) {
                session.feed(input.as_bytes());
                for response in responses.iter() {
                    session.respond(response);
                }
            }
        }
        if initial_state == InitialState::Registration {
            session.feed(HEADER.replace("im.example.com", "chat.example.org").as_bytes());
        }
        if initial_state == InitialState::Guests {
            session.feed(HEADER.replace("im.example.com", "guests.example.com").as_bytes());
        }
        session.events.clear();
        session
    }

    /// Feeds bytes as one read from the socket.
    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        self.unread.extend_from_slice(bytes);
        self.pump();
    }

    /// Runs the stream until it needs input or a response.
    fn pump(&mut self) {
        let unread = std::mem::take(&mut self.unread);
        let mut input = unread.as_slice();
        loop {
            let mut out = Vec::new();
            let progress = self.stream.receive(&mut input, &mut out);
            self.record_output(&out);
            match progress {
                ClientStreamProgress::Action(action) => {
                    let is_tls = matches!(action, ClientStreamAction::StartTls { .. });
                    assert!(!is_tls || input.is_empty(), "S030: {} bytes in clear are left", input.len());
                    self.handle_action(action);
                }
                ClientStreamProgress::Ended => {
                    if self.events.last() != Some(&TranscriptEvent::Ended) {
                        self.events.push(TranscriptEvent::Ended);
                    }
                    return;
                }
                ClientStreamProgress::More => {
                    assert!(input.is_empty(), "it wants more, and left {} bytes", input.len());
                    return;
                }
                ClientStreamProgress::Wait => break,
            }
        }
        self.unread = input.to_vec();
    }

    fn record_output(&mut self, out: &[u8]) {
        if self.is_websocket {
            self.events.extend(messages(out).map(TranscriptEvent::Sent));
            return;
        }
        let text = std::str::from_utf8(out).expect("output is UTF-8");
        self.written.push_str(text);
        match self.events.last_mut() {
            _ if text.is_empty() => {}
            Some(TranscriptEvent::Sent(earlier)) => earlier.push_str(text),
            _ => self.events.push(TranscriptEvent::Sent(text.to_owned())),
        }
    }

    fn handle_action(&mut self, action: ClientStreamAction) {
        let description = match action {
            ClientStreamAction::StartTls { host } => format!("StartTls {host}"),
            ClientStreamAction::NeedCredentials { account } => format!("NeedCredentials {account}"),
            ClientStreamAction::CheckWithProvider(login) => format!("AskProvider {}", login.domain),
            ClientStreamAction::Verify(check) => {
                self.check = Some(check);
                "Verify".to_owned()
            }
            ClientStreamAction::Authenticated { account, mechanism } => {
                format!("Authenticated {account} {}", mechanism.name())
            }
            ClientStreamAction::NeedClient { account, id } => format!("NeedClient {account} {id}"),
            ClientStreamAction::RecordClient(login) => {
                let token = login.token.map(|(_, mechanism)| mechanism.name());
                format!("Client {} used={:?} token={token:?}", login.id, login.used)
            }
            ClientStreamAction::AuthenticationFailed { account, refusal } => {
                let account = account.map_or("-".to_owned(), |account| account.to_string());
                format!("AuthenticationFailed {account} {}", refusal.condition().name())
            }
            ClientStreamAction::Register { host, request } => {
                let description = format!("Register {host} {}", text(&request.to_bytes()));
                self.request = Some(request);
                description
            }
            ClientStreamAction::Bind { jid } => {
                self.bind = Some(jid.clone());
                format!("Bind {jid}")
            }
            ClientStreamAction::Resume { previd, h } => format!("Resume {previd} {h}"),
            ClientStreamAction::EnableSm { resume, max } => format!("Enable resume={resume} max={max:?}"),
            ClientStreamAction::BeginSession { carbons, is_active } => {
                format!("Begin carbons={carbons} active={is_active}")
            }
            ClientStreamAction::Stanza(stanza) => format!("Stanza {}", text(&stanza.to_bytes())),
            ClientStreamAction::HandledByStream(None) => "Answered".to_owned(),
            ClientStreamAction::HandledByStream(Some(response)) => {
                format!("Answered {}", text(&response.to_bytes()))
            }
            ClientStreamAction::AckRequest => "AckRequest".to_owned(),
            ClientStreamAction::Ack(h) => format!("Ack {h}"),
            ClientStreamAction::ClientState { is_active } => format!("ClientState {is_active}"),
            ClientStreamAction::Closed => "Closed".to_owned(),
            ClientStreamAction::Failed(error) => format!("Failed {}", error.condition.name()),
        };
        self.events.push(TranscriptEvent::Action(description));
    }

    /// Gives the stream a response, or calls a method on it without a request.
    pub(crate) fn respond(&mut self, response: &str) {
        let mut out = Vec::new();
        let (verb, argument) = response.split_once(' ').unwrap_or((response, ""));
        let stream = &mut self.stream;
        match verb {
            "tls" => stream.tls_established(tls(Some(argument).filter(|name| !name.is_empty()))),
            "credentials" => {
                stream.on_credentials(Ok(CredentialLookup::Account(CREDENTIAL.clone())), &mut out)
            }
            "no-credentials" => stream.on_credentials(Ok(CredentialLookup::not_found()), &mut out),
            "fault" => stream.on_credentials(Err(AuthBackendError::new("the store is away")), &mut out),
            "verified" => {
                let verdict = self.check.take().expect("a check was asked for").run();
                stream.on_password_verdict(verdict, &mut out);
            }
            "client" => {
                let lookup = (argument != "unknown").then(|| known_client(argument));
                stream.on_client_lookup(Ok(lookup), &mut out);
            }
            "noted" => stream.on_client_recorded(Some(argument).filter(|ends| !ends.is_empty())),
            "registered" => {
                let response = self.request.take().expect("a registration was asked for").result_reply(None);
                stream.send_registration_response(&response, &mut out);
            }
            "refuse" => {
                stream.postpone_authentication(stentor_stream::PostponeReason::TooManyFailures, &mut out)
            }
            "bound" => {
                let jid = if argument.is_empty() {
                    self.bind.clone().expect("a bind was asked for")
                } else {
                    FullJid::parse(argument).expect("a full JID")
                };
                stream.on_bound(&jid, &mut out);
            }
            "bind-refused" => {
                let condition = StanzaCondition::from_name(argument).expect("a condition");
                stream.on_bind_rejected(&StanzaError::new(condition), &mut out);
            }
            "resumed" => {
                let h = argument.parse().expect("a count");
                let jid = FullJid::parse("juliet@im.example.com/balcony").expect("a full JID");
                stream.on_resumed(&jid, h, &mut out);
            }
            "resume-failed" => {
                stream.on_resume_failed(StanzaCondition::ItemNotFound, argument.parse().ok(), &mut out)
            }
            "enabled" => {
                let enabled =
                    SmEnabledResponse { id: Some("some-long-sm-id"), max: Some(300), location: None };
                stream.on_sm_enabled(&enabled, &mut out);
            }
            "begun" if argument.is_empty() => stream.on_session_started(None, &mut out),
            "begun" => {
                stream.on_session_started(Some(&Element::parse(argument, "").expect("an element")), &mut out)
            }
            "stanza" => stream.send_stanza(argument.as_bytes(), &mut out),
            "enabled-unresumable" => stream.on_sm_enabled(&SmEnabledResponse::default(), &mut out),
            "enable-refused" => stream.on_sm_rejected(StanzaCondition::ResourceConstraint, &mut out),
            "handled" => stream.send_ack(argument.parse().expect("a count"), &mut out),
            "request-ack" => stream.request_ack(&mut out),
            "too-high" => {
                let error = StreamManagementError { h: 10, sent: 8 };
                stream.handled_count_too_high(error, &mut out);
            }
            "close" => stream.close(&mut out),
            "fail" => stream.fail(StreamCondition::from_name(argument).expect("a condition"), &mut out),
            _ => panic!("do: {response}?"),
        }
        self.record_output(&out);
        self.pump();
    }
}

/// A known client with one token. Its random bytes are all zero.
fn known_client(token: &str) -> TokenLookup {
    let now = 1_700_000_000_000;
    let lifetime = match token {
        "new" => TOKEN_TTL_MILLISECONDS,
        "old" => TOKEN_TTL_MILLISECONDS / 3,
        _ => 0,
    };
    let mut client = KnownClient::new(now);
    client.current = Some(TokenRecord {
        number: "A".repeat(16).into(),
        mechanism: "HT-SHA-256-NONE".into(),
        ends: now + lifetime,
        credential: CREDENTIAL.digest().into(),
    });
    TokenLookup { client, credential: CREDENTIAL.clone(), now }
}

/// The text messages in these WebSocket frames (RFC 6455 5.2). There are no other frames. Each message is a document
/// (RFC 7395 3.3.3).
fn messages(mut out: &[u8]) -> impl Iterator<Item = String> {
    std::iter::from_fn(move || {
        let (length, rest) = match out {
            [] => return None,
            [0x81, 126, high, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
            [0x81, length @ 0..126, rest @ ..] => (u16::from(*length), rest),
            _ => panic!("no whole message of text: {out:02x?}"),
        };
        let (message, next) = rest.split_at(usize::from(length));
        out = next;
        roxmltree::Document::parse(text(message)).expect("a document of its own");
        Some(text(message).to_owned())
    })
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).expect("stanzas are UTF-8")
}

pub(crate) fn tls(sni: Option<&str>) -> TlsInfo {
    let bindings = ChannelBindings::new(Some([7; 32]), Some(b"certificate".to_vec()));
    TlsInfo { bindings, client: None, sni: sni.map(str::to_owned) }
}

/// Several hosts: one with PLAIN in addition to SCRAM, one with registration, one that has moved, one with almost no
/// features, one with SASL2, and one for guests.
static SETTINGS: LazyLock<Arc<ClientStreamSettings>> = LazyLock::new(|| {
    let mut first = VirtualHost::new("im.example.com");
    first.authentication.families.push(MechanismFamily::Plain);
    first.features = vec![feature("ver", ns::ROSTER_VERSIONING), feature("sub", ns::PRE_APPROVAL)];
    let mut second = VirtualHost::new("chat.example.org");
    second.stream_management = false;
    second.registration = true;
    let mut third = VirtualHost::new("moved.example.net");
    third.see_other_host = Some("[2001:db8::7]:5222".to_owned());
    let mut fourth = VirtualHost::new("plain.example.com");
    fourth.stream_management = false;
    fourth.authentication.families = vec![MechanismFamily::Plain];
    let mut fifth = VirtualHost::new("sasl2.example.com");
    fifth.sasl2 = true;
    fifth.authentication.families = vec![MechanismFamily::Plain];
    let mut sixth = VirtualHost::new("guests.example.com");
    sixth.authentication.families.push(MechanismFamily::Anonymous);
    let hosts = [first, second, third, fourth, fifth, sixth];
    let mut settings = ClientStreamSettings::new(ServerSecret::new([3; 32]), hosts);
    settings.idle_seconds = Some(600);
    settings.unbound_idle_seconds = Some(30);
    Arc::new(settings)
});

fn feature(name: &str, namespace: &str) -> Element {
    ElementBuilder::new(name, namespace).build()
}

/// Juliet's credentials. Her password is r0m30myr0m30 (RFC 6120 9.1).
static CREDENTIAL: LazyLock<Credential> = LazyLock::new(|| {
    let iterations = Iterations::new(4_096).expect("the fewest that are allowed");
    Credential::derive("r0m30myr0m30", &Salts::from_random([[1; 16]; 3]), iterations)
        .expect("a good password")
});

/// The addresses in Juliet's certificate.
static JULIET: LazyLock<ClientIdentities> = LazyLock::new(|| {
    let xmpp_address = vec![1, 3, 6, 1, 5, 5, 7, 8, 5];
    let name = OtherNameValue::Utf8String("juliet@im.example.com".to_owned());
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::OtherName((xmpp_address, name))];
    let certificate = params.self_signed(&KeyPair::generate().expect("a key")).expect("a certificate");
    ClientIdentities::from_certificate(certificate.der(), []).expect("identities")
});
