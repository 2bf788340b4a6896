//! The stream of one client, from its connection to its end.

use std::mem;
use std::sync::Arc;

use stentor_auth::{Fault, Found, PlainVerdict, ProviderVerdict, SaslFailure};
use stentor_xml::{Element, Frame, Framer};
use stentor_xmpp::{
    BareJid, Condition, FullJid, Stanza, StanzaError, StreamCondition, StreamError, StreamManagementError, ns,
};

use crate::action::{Action, Deadline, Postponed, Progress};
use crate::features;
use crate::framing::Framing;
use crate::settings::{Connection, Settings, TlsInfo};
use crate::stage::{Layer, Next, Sent, Shared, Stage};
use crate::xep_0198::{self, Enabled};
use crate::xep_0484::FoundClient;

/// Fills a buffer from the system's random number generator (in the simulator: from the seed).
pub type Entropy = Box<dyn FnMut(&mut [u8]) + Send>;

/// One client's stream. The crate's documentation has the loop around it.
///
/// Answers without a question are ignored.
#[derive(Debug)]
pub struct ClientStream {
    framer: Framer,
    stage: Stage,
    shared: Shared,
}

impl ClientStream {
    /// An accepted connection. For [`Connection::Tls`], it has TLS already.
    pub fn new(settings: Arc<Settings>, connection: Connection, entropy: Entropy) -> Self {
        let framing = match connection {
            Connection::Clear | Connection::Tls(_) | Connection::Proxied => Framing::Document,
            Connection::WebSocket => Framing::Messages,
        };
        let layer = match connection {
            Connection::Clear => Layer::Clear,
            Connection::Tls(tls) => Layer::Tls { tls, host: None },
            Connection::Proxied | Connection::WebSocket => Layer::Tls { tls: TlsInfo::default(), host: None },
        };
        Self {
            framer: framing.framer(settings.unbound_limits),
            stage: Stage::Header(layer),
            shared: Shared::new(settings, entropy, framing),
        }
    }

    /// Reads from `input` and advances it. Appends bytes for the client to `out`. It stops at each action, so that
    /// the caller controls the pace.
    pub fn receive(&mut self, input: &mut &[u8], out: &mut Vec<u8>) -> Progress {
        loop {
            if let Some(action) = self.shared.action.take() {
                return Progress::Action(action);
            }
            if let Some(error) = self.shared.failed.take() {
                return Progress::Action(Action::Failed(*error));
            }
            if let Stage::Binding(stage) = &mut self.stage
                && stage.is_due()
            {
                stage.proceed(&mut self.shared, out);
                continue;
            }
            match &self.stage {
                Stage::Ended => return Progress::Ended,
                Stage::Handshake(_) => {
                    *input = &[];
                    return Progress::Wait;
                }
                Stage::PeerClosed => return Progress::Wait,
                stage if stage.is_waiting() => return Progress::Wait,
                _ => {}
            }
            let mut rest = *input;
            // RFC 6120 4.4: nothing is written after the server's `</stream:stream>`.
            let silent_from = (self.shared.sent == Sent::Close).then_some(out.len());
            let next = match self.framer.next(&mut rest) {
                Ok(None) => {
                    *input = rest;
                    return Progress::More;
                }
                Ok(Some(frame)) => Self::frame(&mut self.stage, frame, &mut self.shared, out),
                Err(error) => Err(error.into()),
            };
            *input = rest;
            self.go(next, out);
            out.truncate(silent_from.unwrap_or(out.len()));
            if let Stage::Handshake(_) = self.stage {
                // RFC 6120 5.4.3.3: bytes that arrived without TLS are ignored after it.
                *input = &[];
            }
        }
    }

    fn frame(stage: &mut Stage, frame: Frame<'_>, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        match shared.framing.read(frame)? {
            Frame::Header(root) => match mem::replace(stage, Stage::Ended) {
                Stage::Header(layer) => features::header(layer, &root, shared, out).map(Some),
                // The framer returns only one header until it is restarted.
                _ => Err(StreamCondition::InvalidXml.into()),
            },
            Frame::Element(element) => match stage {
                // RFC 7395 3.4: `<open/>` comes first. Over TCP, the framer checks that.
                Stage::Header(_) => Err(StreamCondition::InvalidXml.into()),
                Stage::Clear(host) => {
                    if element.is("starttls", ns::TLS) {
                        // RFC 6120 5.4.2.1
                        shared.write(out, |out| {
                            out.push_str("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>")
                        });
                        shared.action = Some(Action::StartTls { host: host.domain.clone() });
                        return Ok(Some(Stage::Handshake(Arc::clone(host))));
                    }
                    if element.is("auth", ns::SASL) {
                        shared.write(out, |out| SaslFailure::EncryptionRequired.write_to(out));
                        return shared.refused();
                    }
                    shared.unexpected(&element, out)
                }
                Stage::Authenticating(stage) => stage.element(&element, shared, out),
                Stage::Binding(stage) => stage.element(&element, shared, out),
                Stage::Bound(stage) => stage.element(&element, shared, out),
                _ => Ok(None),
            },
            Frame::End => Ok(Some(shared.peer_closed())),
        }
    }

    /// Enters the next stage.
    fn go(&mut self, next: Next, out: &mut Vec<u8>) {
        match next {
            Ok(None) => {}
            Ok(Some(stage)) => {
                match &stage {
                    Stage::Header(_) => self.restart(),
                    Stage::Authenticating(stage) => self.framer.set_limits(stage.limits(&self.shared)),
                    Stage::Bound(_) => self.framer.set_limits(self.shared.settings.bound_limits),
                    _ => {}
                }
                self.stage = stage;
            }
            Err(error) => self.end(error, out),
        }
    }

    /// RFC 6120 4.3.3: a stream begins again on the same connection. Nothing of the old one is kept.
    fn restart(&mut self) {
        self.shared.framing.restart(&mut self.framer, self.shared.settings.unbound_limits);
        self.shared.sent = Sent::Nothing;
    }

    /// The TLS handshake has succeeded. This answers [`Action::StartTls`].
    pub fn tls_established(&mut self, tls: TlsInfo) {
        if let Stage::Handshake(host) = &self.stage {
            let host = Some(Arc::clone(host));
            self.restart();
            self.stage = Stage::Header(Layer::Tls { tls, host });
        }
    }

    /// The result of the look-up. This answers [`Action::NeedCredentials`]. For an account that does not exist, the
    /// exchange continues as if it did, and fails at the end.
    pub fn credentials(&mut self, found: Result<Found, Fault>, out: &mut Vec<u8>) {
        if let Stage::Authenticating(stage) = &mut self.stage {
            let next = stage.credentials(found, &mut self.shared, out);
            self.go(next, out);
        }
    }

    /// The result of the password check. This answers [`Action::Verify`].
    pub fn verified(&mut self, verdict: PlainVerdict, out: &mut Vec<u8>) {
        if let Stage::Authenticating(stage) = &mut self.stage {
            let next = stage.verified(verdict, &mut self.shared, out);
            self.go(next, out);
        }
    }

    /// The provider's answer. This answers [`Action::AskProvider`].
    pub fn provided(&mut self, verdict: ProviderVerdict, out: &mut Vec<u8>) {
        if let Stage::Authenticating(stage) = &mut self.stage {
            let next = stage.provided(verdict, &mut self.shared, out);
            self.go(next, out);
        }
    }

    /// The stored data of the client, if there is any. This answers [`Action::NeedClient`].
    pub fn client_found(&mut self, found: Result<Option<FoundClient>, Fault>, out: &mut Vec<u8>) {
        if let Stage::Authenticating(stage) = &mut self.stage {
            let next = stage.client_found(found, &mut self.shared, out);
            self.go(next, out);
        }
    }

    /// The client's installation is stored. This answers [`Action::Client`]. `ends` is when its token expires
    /// (XEP-0082). Without it the client gets no token, but still logs in.
    pub fn client_noted(&mut self, ends: Option<&str>) {
        if let Stage::Binding(stage) = &mut self.stage {
            stage.client_noted(ends);
        }
    }

    /// Ends the stream of a client that may log in later, but not now. This also answers
    /// [`Action::NeedCredentials`], [`Action::NeedClient`], [`Action::Verify`] and [`Action::AskProvider`].
    pub fn postpone_authentication(&mut self, why: Postponed, out: &mut Vec<u8>) {
        if let Stage::Authenticating(stage) = &mut self.stage {
            let next = stage.postpone(why, &mut self.shared);
            self.go(next, out);
        }
    }

    /// Answers [`Action::Register`] with the form, an empty result, or an error. Then the client may authenticate, or
    /// ask again a few times.
    pub fn registration_answered(&mut self, answer: &Stanza, out: &mut Vec<u8>) {
        if let Stage::Authenticating(stage) = &mut self.stage {
            stage.registered(answer, &mut self.shared, out);
        }
    }

    /// The resource is bound. This answers [`Action::Bind`], with the requested JID or another one of the same
    /// account.
    pub fn bound(&mut self, jid: &FullJid, out: &mut Vec<u8>) {
        if let Stage::Binding(stage) = &mut self.stage {
            let next = Ok(stage.bound(jid, &mut self.shared, out));
            self.go(next, out);
        }
    }

    /// The resource is refused (RFC 6120 7.6.2, 7.7.2: `resource-constraint`, `not-allowed`, `conflict`). This also
    /// answers [`Action::Bind`]. The client may try again.
    pub fn bind_refused(&mut self, error: &StanzaError, out: &mut Vec<u8>) {
        if let Stage::Binding(stage) = &mut self.stage {
            let next = stage.refuse(error, &mut self.shared, out);
            self.go(next, out);
        }
    }

    /// The session is resumed. This answers [`Action::Resume`]. `h` is the number of the client's stanzas that were
    /// handled. After this, send the stanzas that the client did not handle, in order.
    pub fn resumed(&mut self, jid: &FullJid, h: u32, out: &mut Vec<u8>) {
        if let Stage::Binding(stage) = &mut self.stage {
            let next = Ok(stage.resumed(jid, h, &self.shared, out));
            self.go(next, out);
        }
    }

    /// The session cannot be resumed. This also answers [`Action::Resume`]. The condition is `item-not-found`. `h` is
    /// the number of the client's stanzas that were handled, if it is still known. The client may bind a resource.
    pub fn resume_failed(&mut self, condition: Condition, h: Option<u32>, out: &mut Vec<u8>) {
        if let Stage::Binding(stage) = &mut self.stage {
            let next = stage.resume_failed(condition, h, &mut self.shared, out);
            self.go(next, out);
        }
    }

    /// Stream management is enabled. This answers [`Action::Enable`].
    pub fn management_enabled(&mut self, enabled: &Enabled<'_>, out: &mut Vec<u8>) {
        if let Stage::Bound(stage) = &mut self.stage
            && stage.decide(true)
            && self.shared.sent == Sent::Header
        {
            let mut text = String::new();
            enabled.write_to(&mut text);
            stage.tell(text, &mut self.shared, out);
        }
    }

    /// Stream management is refused. This also answers [`Action::Enable`].
    pub fn management_refused(&mut self, condition: Condition, out: &mut Vec<u8>) {
        if let Stage::Bound(stage) = &mut self.stage
            && stage.decide(false)
            && self.shared.sent == Sent::Header
        {
            let mut text = String::new();
            xep_0198::write_failed(condition, None, &mut text);
            stage.tell(text, &mut self.shared, out);
        }
    }

    /// The session has started: answers [`Action::Begin`]. `metadata` describes the account's archive (XEP-0313 5),
    /// if it has one.
    pub fn begun(&mut self, metadata: Option<&Element>, out: &mut Vec<u8>) {
        if let Stage::Bound(stage) = &mut self.stage
            && self.shared.sent == Sent::Header
        {
            stage.begun(metadata, &self.shared, out);
        }
    }

    /// Appends a stanza, in the form of `Stanza::write_to`.
    pub fn stanza(&mut self, stanza: &[u8], out: &mut Vec<u8>) {
        self.shared.framing.element(stanza, self.stage.output(out));
    }

    /// Appends `<a/>` with the number of the client's stanzas that were handled.
    pub fn handled(&mut self, h: u32, out: &mut Vec<u8>) {
        if self.shared.sent == Sent::Header {
            self.shared.framing.bytes(self.stage.output(out), |out| xep_0198::write_answer(h, out));
        }
    }

    /// Appends `<r/>`, which asks the client how many stanzas it has handled.
    pub fn request_ack(&mut self, out: &mut Vec<u8>) {
        if self.shared.sent == Sent::Header {
            self.shared.framing.bytes(self.stage.output(out), xep_0198::write_request);
        }
    }

    /// Ends the stream, because the client acknowledged more stanzas than were sent (XEP-0198 6).
    pub fn handled_count_too_high(&mut self, error: StreamManagementError, out: &mut Vec<u8>) {
        self.fail(xep_0198::handled_count_too_high(error), out);
    }

    /// Closes the server's stream (RFC 6120 4.4). Nothing can be sent after it. The client's stream is read until it
    /// ends, and its stanzas are still returned if it has a resource.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        let was_open = self.shared.sent == Sent::Header && !matches!(self.stage, Stage::Handshake(_));
        if was_open {
            self.shared.framing.close(out);
        }
        self.shared.sent = Sent::Close;
        self.stage = match mem::replace(&mut self.stage, Stage::Ended) {
            Stage::Bound(stage) => Stage::Bound(stage),
            Stage::PeerClosed | Stage::Ended => Stage::Ended,
            _ if was_open => Stage::Closing,
            _ => Stage::Ended,
        };
    }

    /// Ends the stream with an error: the server's header if none was written yet, the error, and `</stream:stream>`.
    /// An authenticated client can be sent to another member in this way, by `see-other-host` (RFC 6120 4.9.3.19).
    /// Actions that were not fetched are dropped, and [`Action::Failed`] follows.
    pub fn fail(&mut self, error: impl Into<StreamError>, out: &mut Vec<u8>) {
        if !matches!(self.stage, Stage::Ended) {
            self.shared.action = None;
            self.end(error.into(), out);
        }
    }

    fn end(&mut self, error: StreamError, out: &mut Vec<u8>) {
        let is_handshake = matches!(self.stage, Stage::Handshake(_));
        if self.shared.sent == Sent::Nothing {
            self.shared.open(None, None, out);
        }
        if self.shared.sent == Sent::Header && !is_handshake {
            self.shared.write(out, |out| error.write_to(out));
            self.shared.framing.close(out);
        }
        self.shared.sent = Sent::Close;
        self.stage = Stage::Ended;
        self.shared.failed = Some(Box::new(error));
    }

    /// The deadline that the caller must watch. It may change with every call.
    pub fn deadline(&self) -> Deadline {
        match &self.stage {
            Stage::Handshake(_) => Deadline::Handshake,
            Stage::PeerClosed | Stage::Closing | Stage::Ended => Deadline::Close,
            Stage::Bound(_) if self.shared.sent == Sent::Close => Deadline::Close,
            Stage::Bound(_) if self.framer.is_partial() => Deadline::Element,
            Stage::Bound(_) => Deadline::None,
            _ => Deadline::Negotiation,
        }
    }

    /// The client's address, once it has a resource.
    pub fn jid(&self) -> Option<&FullJid> {
        match &self.stage {
            Stage::Bound(stage) => Some(stage.jid()),
            _ => None,
        }
    }

    /// The account, once the client has authenticated.
    pub fn account(&self) -> Option<BareJid> {
        match &self.stage {
            Stage::Header(Layer::Authenticated { account, .. }) => Some(account.clone()),
            Stage::Binding(stage) => Some(stage.account().clone()),
            Stage::Bound(stage) => Some(stage.jid().to_bare()),
            _ => None,
        }
    }
}

impl Stage {
    /// The buffer to which stanzas are written. Until the answer to the authentication has been sent, it is a
    /// separate one.
    fn output<'a>(&'a mut self, out: &'a mut Vec<u8>) -> &'a mut Vec<u8> {
        match self {
            Self::Bound(stage) => stage.held().unwrap_or(out),
            _ => out,
        }
    }

    fn is_waiting(&self) -> bool {
        match self {
            Self::Authenticating(stage) => stage.is_waiting(),
            Self::Binding(stage) => stage.is_waiting(),
            Self::Bound(stage) => stage.is_waiting(),
            _ => false,
        }
    }
}
