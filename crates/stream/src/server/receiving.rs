//! The receiving side of a stream between servers. The other server sends stanzas, and this one receives them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::{fmt, mem};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_auth::DialbackSecret;
use stentor_xml::{Framer, RawElement, XmlFrame, XmlLimits};
use stentor_xmpp::{Stanza, StreamCondition, StreamError, ns};

use super::dialback::{self, DialbackKind, DialbackVerdict};
use super::secured::SecuredStage;
use super::{PeerOutputState, PeerRule, PeerRules, PeerStreamProgress, header};
use crate::limits::STREAM_ID_BYTES;
use crate::stage::append;
use crate::{EntropySource, xep_0198};

/// Checks whether the certificate of a connection proves a domain. The error is the reason in plain English.
pub type DomainVerifier = Arc<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

/// The domains of this server that other servers can reach. They can change while a stream is open.
pub trait LocalDomains: fmt::Debug + Send + Sync {
    /// True if this prepared domain is a domain of this server.
    fn contains(&self, domain: &str) -> bool;

    /// The domain that responds to a stream header without `to`.
    fn first(&self) -> Option<Box<str>>;
}

/// Domains that never change.
impl LocalDomains for BTreeSet<Box<str>> {
    fn contains(&self, domain: &str) -> bool {
        self.get(domain).is_some()
    }

    fn first(&self) -> Option<Box<str>> {
        self.iter().next().cloned()
    }
}

/// The settings for streams from other servers. They are shared. A stream keeps the settings with which it began.
#[derive(Clone, Debug)]
pub struct ReceivingStreamSettings {
    /// The domains of this server.
    pub hosts: Arc<dyn LocalDomains>,
    /// The proofs that each domain must give.
    pub rules: PeerRules,
    /// Makes and checks the dialback keys of this server.
    pub secret: DialbackSecret,
    /// The limits after a domain is proved.
    pub authenticated_limits: XmlLimits,
    /// The domains that serve block lists. Their responses may exceed `authenticated_limits`.
    pub block_list_sources: BTreeSet<Box<str>>,
    /// The limits before a domain is proved.
    pub unauthenticated_limits: XmlLimits,
    /// True if streams may be used in both directions (XEP-0288).
    pub is_bidirectional: bool,
}

/// A request to the caller.
#[derive(Debug)]
pub enum ReceivingAction {
    /// Write `output`, drop all input that was read, and perform the TLS handshake as the server. Ask for the other
    /// server's certificate, and call [`tls_established`](ReceivingStream::tls_established).
    StartTls {
        /// The domain of this server that the other one named. Use its certificate if there is no SNI.
        host: Option<Box<str>>,
    },
    /// Ask the servers of the domain `from` whether they have generated this key (XEP-0220 2.1.2), and respond with
    /// [`on_dialback_verdict`](ReceivingStream::on_dialback_verdict). The stream continues meanwhile.
    VerifyDialbackKey {
        /// The domain that the key must prove.
        from: Box<str>,
        /// The domain of this server to which the other one wants to send.
        to: Box<str>,
        /// The stream's id.
        id: Box<str>,
        /// The dialback key.
        key: String,
    },
    /// The other server has proved this domain, and may send from it.
    Authenticated {
        /// The domain.
        domain: Box<str>,
        /// True if a certificate proved the domain, and not dialback.
        by_certificate: bool,
    },
    /// XEP-0288: stanzas from the first domain, which is ours, to the second, which the peer has proved, may be sent
    /// on this stream, as long as it [accepts them](ReceivingStream::accepts_stanzas).
    Both(Box<str>, Box<str>),
    /// A stanza from a proved domain to a domain of this server.
    Stanza(Stanza),
    /// A malformed stanza, which counts as received. Send the error response, if there is one, on a stream that this
    /// server initiates.
    Answered(Option<Box<Stanza>>),
    /// XEP-0198 3: count the stanzas from here on.
    Enabled,
    /// XEP-0198 4, `<r/>`: respond at once with [`send_ack`](ReceivingStream::send_ack), because some servers close a
    /// stream if they have to wait.
    AckRequest,
    /// The other server has closed its stream. Call [`close`](ReceivingStream::close) once all its stanzas are
    /// handled.
    Closed,
    /// The stream ended with this error. It is this server's, which is in the output, or the other's.
    Failed(StreamError),
}

/// The receiving side of a stream.
#[derive(Debug)]
pub struct ReceivingStream {
    framer: Framer,
    stage: ReceivingStage,
    shared: ReceivingContext,
}

#[derive(Debug)]
pub(super) enum ReceivingStage {
    Header(ReceivingSecurity),
    Clear(Option<Box<str>>),
    Handshake,
    Open(Box<SecuredStage>),
    PeerClosed,
    Ended,
}

/// The security of the connection before the next header.
pub(super) enum ReceivingSecurity {
    Clear,
    Tls(DomainVerifier),
    /// TLS and SASL: the domain that the peer has proved, and whether it accepts stanzas on this stream.
    Authenticated(DomainVerifier, Box<str>, bool),
}

pub(super) type ReceivingTransition = Result<Option<ReceivingStage>, StreamError>;

/// The common state of all stages.
pub(super) struct ReceivingContext {
    pub(super) settings: Arc<ReceivingStreamSettings>,
    entropy: EntropySource,
    pub(super) sent: PeerOutputState,
    /// The stream's id since its last header.
    pub(super) id: Box<str>,
    pub(super) actions: VecDeque<ReceivingAction>,
}

impl ReceivingStream {
    /// An accepted connection. `tls` is set if it has TLS already (XEP-0368).
    pub fn new(
        settings: Arc<ReceivingStreamSettings>,
        tls: Option<DomainVerifier>,
        entropy: EntropySource,
    ) -> Self {
        Self {
            framer: Framer::new(settings.unauthenticated_limits),
            stage: ReceivingStage::Header(tls.map_or(ReceivingSecurity::Clear, ReceivingSecurity::Tls)),
            shared: ReceivingContext {
                settings,
                entropy,
                sent: PeerOutputState::Nothing,
                id: Box::default(),
                actions: VecDeque::new(),
            },
        }
    }

    /// Reads from `input` and advances it. Appends bytes for the other server to `out`.
    pub fn receive(&mut self, input: &mut &[u8], out: &mut Vec<u8>) -> PeerStreamProgress<ReceivingAction> {
        loop {
            if let Some(action) = self.shared.actions.pop_front() {
                return PeerStreamProgress::Action(action);
            }
            match &self.stage {
                ReceivingStage::Ended => return PeerStreamProgress::Ended,
                ReceivingStage::Handshake | ReceivingStage::PeerClosed => {
                    *input = &[];
                    return PeerStreamProgress::More;
                }
                _ => {}
            }
            let mut rest = *input;
            let next = match self.framer.next(&mut rest) {
                Ok(None) => {
                    *input = rest;
                    return PeerStreamProgress::More;
                }
                Ok(Some(frame)) => Self::on_frame(&mut self.stage, frame, &mut self.shared, out),
                Err(error) => Err(error.into()),
            };
            *input = rest;
            match next {
                Ok(None) => {}
                Ok(Some(stage)) => {
                    if matches!(stage, ReceivingStage::Header(_)) {
                        self.restart();
                    }
                    self.stage = stage;
                    if matches!(self.stage, ReceivingStage::Handshake) {
                        // RFC 6120 5.4.3.3: bytes that arrived without TLS are ignored after it.
                        *input = &[];
                    }
                }
                Err(error) => self.end(error, out),
            }
            self.raise_limits();
        }
    }

    fn on_frame(
        stage: &mut ReceivingStage,
        frame: XmlFrame<'_>,
        context: &mut ReceivingContext,
        out: &mut Vec<u8>,
    ) -> ReceivingTransition {
        match frame {
            XmlFrame::Header(root) => match mem::replace(stage, ReceivingStage::Ended) {
                ReceivingStage::Header(security) => context.on_header(security, &root, out).map(Some),
                _ => Err(StreamCondition::InvalidXml.into()),
            },
            XmlFrame::Element(element) if element.is("error", ns::STREAM) => {
                let error = StreamError::parse(element.to_element().root());
                let error = error.unwrap_or_else(|| StreamCondition::UndefinedCondition.into());
                context.actions.push_back(ReceivingAction::Failed(error));
                Ok(Some(context.peer_closed()))
            }
            XmlFrame::Element(element) => match stage {
                ReceivingStage::Clear(host) if element.is("starttls", ns::TLS) => {
                    append(out, |out| out.push_str("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"));
                    context.actions.push_back(ReceivingAction::StartTls { host: host.take() });
                    Ok(Some(ReceivingStage::Handshake))
                }
                // S032, XEP-0220 2.5: without TLS, no domain can be proved, and no request gets a response.
                ReceivingStage::Clear(_) => Err(StreamError::new(StreamCondition::PolicyViolation)
                    .with_text("TLS is required before anything else.")),
                ReceivingStage::Open(open) => open.on_element(&element, context, out),
                _ => Ok(None),
            },
            XmlFrame::End => Ok(Some(context.peer_closed())),
        }
    }

    fn restart(&mut self) {
        self.framer.restart();
        self.shared.sent = PeerOutputState::Nothing;
    }

    fn raise_limits(&mut self) {
        let ReceivingStage::Open(open) = &self.stage else { return };
        if !open.is_proved() {
            return;
        }
        let settings = &self.shared.settings;
        if open.proved_domains().iter().any(|domain| settings.block_list_sources.contains(domain)) {
            self.framer.set_limits(super::block_lists::SOURCE_LIMITS);
        } else {
            self.framer.set_limits(settings.authenticated_limits);
        }
        self.framer.share();
    }

    /// Responds to [`ReceivingAction::StartTls`] after the TLS handshake has succeeded.
    pub fn tls_established(&mut self, verifier: DomainVerifier) {
        if matches!(self.stage, ReceivingStage::Handshake) {
            self.restart();
            self.stage = ReceivingStage::Header(ReceivingSecurity::Tls(verifier));
        }
    }

    /// Responds to [`ReceivingAction::VerifyDialbackKey`] with the verdict. A verdict without a request is ignored.
    pub fn on_dialback_verdict(
        &mut self,
        from: &str,
        to: &str,
        verdict: &DialbackVerdict,
        out: &mut Vec<u8>,
    ) {
        if let ReceivingStage::Open(open) = &mut self.stage
            && open.take_check(from, to)
            && self.shared.sent == PeerOutputState::Header
        {
            append(out, |out| dialback::write_verdict(DialbackKind::Result, to, from, None, verdict, out));
            match verdict {
                DialbackVerdict::Valid => self.shared.authenticate_domain(open, from, to, false),
                // XEP-0220 2.2.1: the stream is closed after an invalid key, unless the other server has proved
                // another domain on it.
                DialbackVerdict::Invalid if !open.is_proved() => self.close(out),
                DialbackVerdict::Invalid | DialbackVerdict::Error(_) => {}
            }
            self.raise_limits();
        }
    }

    /// Appends `<a/>` with the number of the other server's stanzas that were handled.
    pub fn send_ack(&self, h: u32, out: &mut Vec<u8>) {
        if self.shared.sent == PeerOutputState::Header {
            xep_0198::write_ack(h, out);
        }
    }

    /// True if the peer accepts stanzas on this stream now, after it has requested this (XEP-0288).
    pub fn accepts_stanzas(&self) -> bool {
        self.shared.sent == PeerOutputState::Header && self.is_authenticated()
    }

    /// Closes our direction of the stream. The peer's stanzas are still read until it closes its own.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        if self.shared.sent == PeerOutputState::Header && matches!(self.stage, ReceivingStage::Open(_)) {
            out.extend_from_slice(b"</stream:stream>");
            self.shared.sent = PeerOutputState::Close;
        }
    }

    /// Closes the stream. Further input is ignored.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if self.shared.sent == PeerOutputState::Header && !matches!(self.stage, ReceivingStage::Handshake) {
            out.extend_from_slice(b"</stream:stream>");
        }
        self.shared.sent = PeerOutputState::Close;
        self.stage = ReceivingStage::Ended;
    }

    /// Ends the stream with an error. [`ReceivingAction::Failed`] follows.
    pub fn fail(&mut self, error: impl Into<StreamError>, out: &mut Vec<u8>) {
        if !matches!(self.stage, ReceivingStage::Ended) {
            self.end(error.into(), out);
        }
    }

    fn end(&mut self, error: StreamError, out: &mut Vec<u8>) {
        if !matches!(self.stage, ReceivingStage::Handshake) && self.shared.sent != PeerOutputState::Close {
            if self.shared.sent == PeerOutputState::Nothing {
                self.shared.open(None, None, out);
            }
            append(out, |out| {
                error.write_to(out);
                out.push_str("</stream:stream>");
            });
        }
        self.shared.sent = PeerOutputState::Close;
        self.stage = ReceivingStage::Ended;
        self.shared.actions.push_back(ReceivingAction::Failed(error));
    }

    /// True if the other server has proved a domain. Until then, a short timeout applies.
    pub fn is_authenticated(&self) -> bool {
        matches!(&self.stage, ReceivingStage::Open(open) if open.is_proved())
    }
}

impl ReceivingContext {
    /// Writes this server's header, with a new id.
    fn open(&mut self, from: Option<&str>, to: Option<&str>, out: &mut Vec<u8>) {
        let mut id = [0; STREAM_ID_BYTES];
        (self.entropy)(&mut id);
        self.id = URL_SAFE_NO_PAD.encode(id).into();
        append(out, |out| header::write(from, to, Some(&self.id), out));
        self.sent = PeerOutputState::Header;
    }

    fn on_header(
        &mut self,
        security: ReceivingSecurity,
        root: &RawElement<'_>,
        out: &mut Vec<u8>,
    ) -> Result<ReceivingStage, StreamError> {
        let header = header::S2sStreamHeader::parse(root)?;
        // A stream that only asks about a dialback key may have neither address.
        if header.to.as_ref().is_some_and(|to| !self.settings.hosts.contains(to)) {
            return Err(StreamCondition::HostUnknown.into());
        }
        let host = header.to.clone().or_else(|| self.settings.hosts.first());
        self.open(host.as_deref(), header.from.as_deref(), out);
        if !header.has_version {
            let text =
                "Streams before XMPP 1.0 are not supported, because they have no TLS. Use version 1.0.";
            return Err(StreamError::new(StreamCondition::UnsupportedVersion).with_text(text));
        }
        if header.from.as_ref().is_some_and(|from| self.settings.rules.for_domain(from) == PeerRule::Blocked)
        {
            let text = "This server does not federate with your domain.";
            return Err(StreamError::new(StreamCondition::PolicyViolation).with_text(text));
        }
        let (verifier, proved) = match security {
            ReceivingSecurity::Clear => {
                append(out, |out| {
                    out.push_str(
                        "<stream:features><starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'><required/>",
                    );
                    out.push_str("</starttls></stream:features>");
                });
                return Ok(ReceivingStage::Clear(host));
            }
            ReceivingSecurity::Tls(verifier) => (verifier, None),
            ReceivingSecurity::Authenticated(verifier, domain, is_bidirectional) => {
                if header.from.as_ref().is_some_and(|from| *from != domain) {
                    return Err(StreamCondition::InvalidFrom.into());
                }
                let proved = ReceivingAction::Authenticated { domain: domain.clone(), by_certificate: true };
                self.actions.push_back(proved);
                // XEP-0288 2.2: this is valid for the two domains in the stream's header.
                if is_bidirectional && let Some(from) = header.to {
                    self.actions.push_back(ReceivingAction::Both(from, domain.clone()));
                }
                (verifier, Some(domain))
            }
        };
        let secured_stage = SecuredStage::new(verifier, header.from, proved);
        append(out, |out| secured_stage.write_features(&self.settings, out));
        Ok(ReceivingStage::Open(Box::new(secured_stage)))
    }

    /// Records that the peer has proved a domain, so that it can send to one of ours.
    pub(super) fn authenticate_domain(
        &mut self,
        secured_stage: &mut SecuredStage,
        domain: &str,
        to: &str,
        by_certificate: bool,
    ) {
        secured_stage.proved(domain);
        self.actions.push_back(ReceivingAction::Authenticated { domain: domain.into(), by_certificate });
        if secured_stage.is_bidirectional {
            self.actions.push_back(ReceivingAction::Both(to.into(), domain.into()));
        }
    }

    fn peer_closed(&mut self) -> ReceivingStage {
        if self.sent == PeerOutputState::Close {
            return ReceivingStage::Ended;
        }
        self.actions.push_back(ReceivingAction::Closed);
        ReceivingStage::PeerClosed
    }
}

impl fmt::Debug for ReceivingSecurity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Clear => "Clear",
            Self::Tls(_) => "Tls",
            Self::Authenticated(..) => "Authenticated",
        })
    }
}

impl fmt::Debug for ReceivingContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("sent", &self.sent).field("id", &self.id).finish_non_exhaustive()
    }
}
