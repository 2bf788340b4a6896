//! The stream of one client, from its connection to its end.

use std::mem;
use std::sync::Arc;

use stentor_auth::{AuthBackendError, CredentialLookup, PasswordVerdict, ProviderVerdict, SaslFailure};
use stentor_xml::{Element, Framer, XmlFrame};
use stentor_xmpp::{
    BareJid, FullJid, Stanza, StanzaCondition, StanzaError, StreamCondition, StreamError,
    StreamManagementError, ns,
};

use crate::action::{ClientStreamAction, ClientStreamProgress, PostponeReason, StreamDeadline};
use crate::features;
use crate::framing::StreamFraming;
use crate::settings::{ClientStreamSettings, ConnectionKind, TlsInfo};
use crate::stage::{ClientOutputState, ClientSecurity, ClientStage, ClientStreamContext, ClientTransition};
use crate::xep_0198::{self, SmEnabledResponse};
use crate::xep_0484::TokenLookup;

/// Fills a buffer from the system's random number generator (in the simulator: from the seed).
pub type EntropySource = Box<dyn FnMut(&mut [u8]) + Send>;

/// One client's stream. The crate's documentation has the loop around it.
///
/// Responses for which there was no request are ignored.
#[derive(Debug)]
pub struct ClientStream {
    framer: Framer,
    stage: ClientStage,
    shared: ClientStreamContext,
}

impl ClientStream {
    /// Creates the stream of an accepted connection. For [`ConnectionKind::Tls`], it has TLS already.
    pub fn new(
        settings: Arc<ClientStreamSettings>,
        connection: ConnectionKind,
        entropy: EntropySource,
    ) -> Self {
        let framing = match connection {
            ConnectionKind::Clear | ConnectionKind::Tls(_) | ConnectionKind::Proxied => {
                StreamFraming::Document
            }
            ConnectionKind::WebSocket => StreamFraming::Messages,
        };
        let security = match connection {
            ConnectionKind::Clear => ClientSecurity::Clear,
            ConnectionKind::Tls(tls) => ClientSecurity::Tls { tls, host: None },
            ConnectionKind::Proxied | ConnectionKind::WebSocket => {
                ClientSecurity::Tls { tls: TlsInfo::default(), host: None }
            }
        };
        Self {
            framer: framing.framer(settings.unbound_limits),
            stage: ClientStage::Header(security),
            shared: ClientStreamContext::new(settings, entropy, framing),
        }
    }

    /// Reads from `input` and advances it. Appends bytes for the client to `out`. It stops at each action, so that
    /// the caller controls the pace.
    pub fn receive(&mut self, input: &mut &[u8], out: &mut Vec<u8>) -> ClientStreamProgress {
        loop {
            if let Some(action) = self.shared.action.take() {
                return ClientStreamProgress::Action(action);
            }
            if let Some(error) = self.shared.failed.take() {
                return ClientStreamProgress::Action(ClientStreamAction::Failed(*error));
            }
            if let ClientStage::Binding(stage) = &mut self.stage
                && stage.is_due()
            {
                stage.proceed(&mut self.shared, out);
                continue;
            }
            match &self.stage {
                ClientStage::Ended => return ClientStreamProgress::Ended,
                ClientStage::Handshake(_) => {
                    *input = &[];
                    return ClientStreamProgress::Wait;
                }
                ClientStage::PeerClosed => return ClientStreamProgress::Wait,
                stage if stage.is_waiting() => return ClientStreamProgress::Wait,
                _ => {}
            }
            let mut rest = *input;
            // RFC 6120 4.4: nothing is written after the server's `</stream:stream>`.
            let silent_from = (self.shared.sent == ClientOutputState::Close).then_some(out.len());
            let next = match self.framer.next(&mut rest) {
                Ok(None) => {
                    *input = rest;
                    return ClientStreamProgress::More;
                }
                Ok(Some(frame)) => Self::on_frame(&mut self.stage, frame, &mut self.shared, out),
                Err(error) => Err(error.into()),
            };
            *input = rest;
            self.transition(next, out);
            out.truncate(silent_from.unwrap_or(out.len()));
            if let ClientStage::Handshake(_) = self.stage {
                // RFC 6120 5.4.3.3: bytes that arrived without TLS are ignored after it.
                *input = &[];
            }
        }
    }

    fn on_frame(
        stage: &mut ClientStage,
        frame: XmlFrame<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        match context.framing.read(frame)? {
            XmlFrame::Header(root) => match mem::replace(stage, ClientStage::Ended) {
                ClientStage::Header(security) => features::header(security, &root, context, out).map(Some),
                // The framer returns only one header until it is restarted.
                _ => Err(StreamCondition::InvalidXml.into()),
            },
            XmlFrame::Element(element) => match stage {
                // RFC 7395 3.4: `<open/>` comes first. Over TCP, the framer checks that.
                ClientStage::Header(_) => Err(StreamCondition::InvalidXml.into()),
                ClientStage::Clear(host) => {
                    if element.is("starttls", ns::TLS) {
                        // RFC 6120 5.4.2.1
                        context.write(out, |out| {
                            out.push_str("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>")
                        });
                        context.action = Some(ClientStreamAction::StartTls { host: host.domain.clone() });
                        return Ok(Some(ClientStage::Handshake(Arc::clone(host))));
                    }
                    if element.is("auth", ns::SASL) {
                        context.write(out, |out| SaslFailure::EncryptionRequired.write_to(out));
                        return context.count_rejection();
                    }
                    context.on_unexpected_element(&element, out)
                }
                ClientStage::Authenticating(stage) => stage.on_element(&element, context, out),
                ClientStage::Binding(stage) => stage.on_element(&element, context, out),
                ClientStage::Bound(stage) => stage.on_element(&element, context, out),
                _ => Ok(None),
            },
            XmlFrame::End => Ok(Some(context.peer_closed())),
        }
    }

    /// Enters the next stage.
    fn transition(&mut self, transition: ClientTransition, out: &mut Vec<u8>) {
        match transition {
            Ok(None) => {}
            Ok(Some(stage)) => {
                match &stage {
                    ClientStage::Header(_) => self.restart(),
                    ClientStage::Authenticating(stage) => self.framer.set_limits(stage.limits(&self.shared)),
                    ClientStage::Bound(_) => self.framer.set_limits(self.shared.settings.bound_limits),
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
        self.shared.sent = ClientOutputState::Nothing;
    }

    /// The TLS handshake has succeeded. This responds to [`ClientStreamAction::StartTls`].
    pub fn tls_established(&mut self, tls: TlsInfo) {
        if let ClientStage::Handshake(host) = &self.stage {
            let host = Some(Arc::clone(host));
            self.restart();
            self.stage = ClientStage::Header(ClientSecurity::Tls { tls, host });
        }
    }

    /// Responds to [`ClientStreamAction::NeedCredentials`] with the result of the look-up. For an account that does not
    /// exist, the exchange continues as if it did, and fails at the end.
    pub fn on_credentials(&mut self, lookup: Result<CredentialLookup, AuthBackendError>, out: &mut Vec<u8>) {
        if let ClientStage::Authenticating(stage) = &mut self.stage {
            let next = stage.on_credentials(lookup, &mut self.shared, out);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::Verify`] with the result of the password check.
    pub fn on_password_verdict(&mut self, verdict: PasswordVerdict, out: &mut Vec<u8>) {
        if let ClientStage::Authenticating(stage) = &mut self.stage {
            let next = stage.on_password_verdict(verdict, &mut self.shared, out);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::CheckWithProvider`] with the provider's verdict.
    pub fn on_provider_verdict(&mut self, verdict: ProviderVerdict, out: &mut Vec<u8>) {
        if let ClientStage::Authenticating(stage) = &mut self.stage {
            let next = stage.on_provider_verdict(verdict, &mut self.shared, out);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::NeedClient`] with the stored data of the client, if there is any.
    pub fn on_client_lookup(
        &mut self,
        found: Result<Option<TokenLookup>, AuthBackendError>,
        out: &mut Vec<u8>,
    ) {
        if let ClientStage::Authenticating(stage) = &mut self.stage {
            let next = stage.on_client_lookup(found, &mut self.shared, out);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::RecordClient`] after the client's installation is stored. `ends` is when its
    /// token expires (XEP-0082). Without it the client gets no token, but still logs in.
    pub fn on_client_recorded(&mut self, ends: Option<&str>) {
        if let ClientStage::Binding(stage) = &mut self.stage {
            stage.on_client_recorded(ends);
        }
    }

    /// Ends the stream of a client that may log in later, but not now. This also responds to
    /// [`ClientStreamAction::NeedCredentials`], [`ClientStreamAction::NeedClient`], [`ClientStreamAction::Verify`] and
    /// [`ClientStreamAction::CheckWithProvider`].
    pub fn postpone_authentication(&mut self, reason: PostponeReason, out: &mut Vec<u8>) {
        if let ClientStage::Authenticating(stage) = &mut self.stage {
            let next = stage.postpone(reason, &mut self.shared);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::Register`] with the form, an empty result, or an error. Then the client may
    /// authenticate, or retry a few times.
    pub fn send_registration_response(&mut self, response: &Stanza, out: &mut Vec<u8>) {
        if let ClientStage::Authenticating(stage) = &mut self.stage {
            stage.on_registration_response(response, &mut self.shared, out);
        }
    }

    /// Responds to [`ClientStreamAction::Bind`] after the resource is bound, with the requested JID or another one of
    /// the same account.
    pub fn on_bound(&mut self, jid: &FullJid, out: &mut Vec<u8>) {
        if let ClientStage::Binding(stage) = &mut self.stage {
            let next = Ok(stage.on_bound(jid, &mut self.shared, out));
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::Bind`] if the resource is refused (RFC 6120 7.6.2, 7.7.2:
    /// `resource-constraint`, `not-allowed`, `conflict`). The client may try again.
    pub fn on_bind_rejected(&mut self, error: &StanzaError, out: &mut Vec<u8>) {
        if let ClientStage::Binding(stage) = &mut self.stage {
            let next = stage.on_bind_rejected(error, &mut self.shared, out);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::Resume`] after the session is resumed. `h` is the number of the client's
    /// stanzas that were handled. After this, send the stanzas that the client did not handle, in order.
    pub fn on_resumed(&mut self, jid: &FullJid, h: u32, out: &mut Vec<u8>) {
        if let ClientStage::Binding(stage) = &mut self.stage {
            let next = Ok(stage.on_resumed(jid, h, &self.shared, out));
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::Resume`] if the session cannot be resumed. The condition is `item-not-found`.
    /// `h` is the number of the client's stanzas that were handled, if it is still known. The client may bind a
    /// resource.
    pub fn on_resume_failed(&mut self, condition: StanzaCondition, h: Option<u32>, out: &mut Vec<u8>) {
        if let ClientStage::Binding(stage) = &mut self.stage {
            let next = stage.on_resume_failed(condition, h, &mut self.shared, out);
            self.transition(next, out);
        }
    }

    /// Responds to [`ClientStreamAction::EnableSm`] after stream management is enabled.
    pub fn on_sm_enabled(&mut self, enabled: &SmEnabledResponse<'_>, out: &mut Vec<u8>) {
        if let ClientStage::Bound(stage) = &mut self.stage
            && stage.set_sm_result(true)
            && self.shared.sent == ClientOutputState::Header
        {
            let mut text = String::new();
            enabled.write_to(&mut text);
            stage.write_sm_result(text, &mut self.shared, out);
        }
    }

    /// Responds to [`ClientStreamAction::EnableSm`] if stream management is refused.
    pub fn on_sm_rejected(&mut self, condition: StanzaCondition, out: &mut Vec<u8>) {
        if let ClientStage::Bound(stage) = &mut self.stage
            && stage.set_sm_result(false)
            && self.shared.sent == ClientOutputState::Header
        {
            let mut text = String::new();
            xep_0198::write_failed(condition, None, &mut text);
            stage.write_sm_result(text, &mut self.shared, out);
        }
    }

    /// Responds to [`ClientStreamAction::BeginSession`] after the session has started. `metadata` describes the
    /// account's archive (XEP-0313 5), if it has one.
    pub fn on_session_started(&mut self, metadata: Option<&Element>, out: &mut Vec<u8>) {
        if let ClientStage::Bound(stage) = &mut self.stage
            && self.shared.sent == ClientOutputState::Header
        {
            stage.on_session_started(metadata, &self.shared, out);
        }
    }

    /// Appends a stanza, in the form of `Stanza::write_to`.
    pub fn send_stanza(&mut self, stanza: &[u8], out: &mut Vec<u8>) {
        self.shared.framing.write_element(stanza, self.stage.output(out));
    }

    /// Appends `<a/>` with the number of the client's stanzas that were handled.
    pub fn send_ack(&mut self, h: u32, out: &mut Vec<u8>) {
        if self.shared.sent == ClientOutputState::Header {
            self.shared.framing.write_bytes(self.stage.output(out), |out| xep_0198::write_ack(h, out));
        }
    }

    /// Appends `<r/>`, which asks the client how many stanzas it has handled.
    pub fn request_ack(&mut self, out: &mut Vec<u8>) {
        if self.shared.sent == ClientOutputState::Header {
            self.shared.framing.write_bytes(self.stage.output(out), xep_0198::write_ack_request);
        }
    }

    /// Ends the stream, because the client acknowledged more stanzas than were sent (XEP-0198 6).
    pub fn handled_count_too_high(&mut self, error: StreamManagementError, out: &mut Vec<u8>) {
        self.fail(xep_0198::handled_count_too_high(error), out);
    }

    /// Closes the server's stream (RFC 6120 4.4). Nothing can be sent after it. The client's stream is read until it
    /// ends, and its stanzas are still returned if it has a resource.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        let was_open =
            self.shared.sent == ClientOutputState::Header && !matches!(self.stage, ClientStage::Handshake(_));
        if was_open {
            self.shared.framing.close(out);
        }
        self.shared.sent = ClientOutputState::Close;
        self.stage = match mem::replace(&mut self.stage, ClientStage::Ended) {
            ClientStage::Bound(stage) => ClientStage::Bound(stage),
            ClientStage::PeerClosed | ClientStage::Ended => ClientStage::Ended,
            _ if was_open => ClientStage::Closing,
            _ => ClientStage::Ended,
        };
    }

    /// Ends the stream with an error: the server's header if none was written yet, the error, and `</stream:stream>`.
    /// An authenticated client can be sent to another member in this way, by `see-other-host` (RFC 6120 4.9.3.19).
    /// Actions that were not fetched are dropped, and [`ClientStreamAction::Failed`] follows.
    pub fn fail(&mut self, error: impl Into<StreamError>, out: &mut Vec<u8>) {
        if !matches!(self.stage, ClientStage::Ended) {
            self.shared.action = None;
            self.end(error.into(), out);
        }
    }

    fn end(&mut self, error: StreamError, out: &mut Vec<u8>) {
        let is_handshake = matches!(self.stage, ClientStage::Handshake(_));
        if self.shared.sent == ClientOutputState::Nothing {
            self.shared.open(None, None, out);
        }
        if self.shared.sent == ClientOutputState::Header && !is_handshake {
            self.shared.write(out, |out| error.write_to(out));
            self.shared.framing.close(out);
        }
        self.shared.sent = ClientOutputState::Close;
        self.stage = ClientStage::Ended;
        self.shared.failed = Some(Box::new(error));
    }

    /// The deadline that the caller must watch. It may change with every call.
    pub fn deadline(&self) -> StreamDeadline {
        match &self.stage {
            ClientStage::Handshake(_) => StreamDeadline::Handshake,
            ClientStage::PeerClosed | ClientStage::Closing | ClientStage::Ended => StreamDeadline::Close,
            ClientStage::Bound(_) if self.shared.sent == ClientOutputState::Close => StreamDeadline::Close,
            ClientStage::Bound(_) if self.framer.is_partial() => StreamDeadline::Element,
            ClientStage::Bound(_) => StreamDeadline::None,
            _ => StreamDeadline::Negotiation,
        }
    }

    /// True if the client has authenticated by SASL2 (XEP-0388), has no resource yet, and still waits for `<success/>`.
    pub fn has_inline_requests(&self) -> bool {
        matches!(&self.stage, ClientStage::Binding(stage) if stage.has_inline_requests())
    }

    /// The client's address, once it has a resource.
    pub fn jid(&self) -> Option<&FullJid> {
        match &self.stage {
            ClientStage::Bound(stage) => Some(stage.jid()),
            _ => None,
        }
    }

    /// The account, once the client has authenticated.
    pub fn account(&self) -> Option<BareJid> {
        match &self.stage {
            ClientStage::Header(ClientSecurity::Authenticated { account, .. }) => Some(account.clone()),
            ClientStage::Binding(stage) => Some(stage.account().clone()),
            ClientStage::Bound(stage) => Some(stage.jid().to_bare()),
            _ => None,
        }
    }
}

impl ClientStage {
    /// The buffer to which stanzas are written. Until the response to the authentication has been sent, it is a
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
