//! The receiving side of a stream between servers. The other server sends stanzas, and this one receives them.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::mem;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_auth::DialbackSecret;
use stentor_xml::{Frame, Framer, Limits, RawElement};
use stentor_xmpp::{Stanza, StreamCondition, StreamError, ns};

use super::dialback::{self, DialbackVerdict, Kind};
use super::open::Open;
use super::{PeerRule, PeerRules, Sent, Step, header};
use crate::Entropy;
use crate::limits::STREAM_ID_BYTES;
use crate::stage::append;
use crate::xep_0198;

/// Checks whether the certificate of a connection proves a domain. The error is the reason in plain English.
pub type Judge = Arc<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

/// The domains of this server that other servers can reach. They can change while a stream is open.
pub trait OwnDomains: fmt::Debug + Send + Sync {
    /// True if this prepared domain is one of them.
    fn contains(&self, domain: &str) -> bool;

    /// The domain that answers a stream header without `to`.
    fn first(&self) -> Option<Box<str>>;
}

/// Domains that never change.
impl OwnDomains for BTreeSet<Box<str>> {
    fn contains(&self, domain: &str) -> bool {
        self.get(domain).is_some()
    }

    fn first(&self) -> Option<Box<str>> {
        self.iter().next().cloned()
    }
}

/// The settings for streams from other servers. They are shared. A stream keeps the settings with which it began.
#[derive(Clone, Debug)]
pub struct ReceivingSettings {
    /// The domains of this server.
    pub hosts: Arc<dyn OwnDomains>,
    /// The proofs that each domain must give.
    pub rules: PeerRules,
    /// Makes and checks the dialback keys of this server.
    pub secret: DialbackSecret,
    /// The limits after a domain is proved.
    pub proved_limits: Limits,
    /// The limits before that.
    pub unproved_limits: Limits,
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
    /// Ask the servers of the domain `from` whether they have made this key (XEP-0220 2.1.2), and answer with
    /// [`checked`](ReceivingStream::checked). The stream continues meanwhile.
    Check {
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
    Proved {
        /// The domain.
        domain: Box<str>,
        /// True if a certificate proved the domain, and not dialback.
        by_certificate: bool,
    },
    /// XEP-0288: stanzas from the first domain, which is ours, to the second, which the peer has proved, may be sent
    /// on this stream, as long as it [accepts them](ReceivingStream::takes_stanzas).
    Both(Box<str>, Box<str>),
    /// A stanza from a proved domain to a domain of this server.
    Stanza(Stanza),
    /// A malformed stanza, which counts as received. Send the answer, if there is one, on a stream that this server
    /// initiates.
    Answered(Option<Box<Stanza>>),
    /// XEP-0198 3: count the stanzas from here on.
    Enabled,
    /// XEP-0198 4, `<r/>`: answer at once with [`handled`](ReceivingStream::handled), because some servers close a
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
    stage: Stage,
    shared: Shared,
}

#[derive(Debug)]
pub(super) enum Stage {
    Header(Layer),
    Clear(Option<Box<str>>),
    Handshake,
    Open(Box<Open>),
    PeerClosed,
    Ended,
}

/// The security of the connection before the next header.
pub(super) enum Layer {
    Clear,
    Tls(Judge),
    /// TLS and SASL: the domain that the peer has proved, and whether it accepts stanzas on this stream.
    Authenticated(Judge, Box<str>, bool),
}

pub(super) type Next = Result<Option<Stage>, StreamError>;

/// The common state of all stages.
pub(super) struct Shared {
    pub(super) settings: Arc<ReceivingSettings>,
    entropy: Entropy,
    pub(super) sent: Sent,
    /// The stream's id since its last header.
    pub(super) id: Box<str>,
    pub(super) actions: VecDeque<ReceivingAction>,
}

impl ReceivingStream {
    /// An accepted connection. `tls` is set if it has TLS already (XEP-0368).
    pub fn new(settings: Arc<ReceivingSettings>, tls: Option<Judge>, entropy: Entropy) -> Self {
        Self {
            framer: Framer::new(settings.unproved_limits),
            stage: Stage::Header(tls.map_or(Layer::Clear, Layer::Tls)),
            shared: Shared {
                settings,
                entropy,
                sent: Sent::Nothing,
                id: Box::default(),
                actions: VecDeque::new(),
            },
        }
    }

    /// Reads from `input` and advances it. Appends bytes for the other server to `out`.
    pub fn receive(&mut self, input: &mut &[u8], out: &mut Vec<u8>) -> Step<ReceivingAction> {
        loop {
            if let Some(action) = self.shared.actions.pop_front() {
                return Step::Action(action);
            }
            match &self.stage {
                Stage::Ended => return Step::Ended,
                Stage::Handshake | Stage::PeerClosed => {
                    *input = &[];
                    return Step::More;
                }
                _ => {}
            }
            let mut rest = *input;
            let next = match self.framer.next(&mut rest) {
                Ok(None) => {
                    *input = rest;
                    return Step::More;
                }
                Ok(Some(frame)) => Self::frame(&mut self.stage, frame, &mut self.shared, out),
                Err(error) => Err(error.into()),
            };
            *input = rest;
            match next {
                Ok(None) => {}
                Ok(Some(stage)) => {
                    if matches!(stage, Stage::Header(_)) {
                        self.restart();
                    }
                    self.stage = stage;
                    if matches!(self.stage, Stage::Handshake) {
                        // RFC 6120 5.4.3.3: bytes that arrived without TLS are ignored after it.
                        *input = &[];
                    }
                }
                Err(error) => self.end(error, out),
            }
            self.raise_limits();
        }
    }

    fn frame(stage: &mut Stage, frame: Frame<'_>, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        match frame {
            Frame::Header(root) => match mem::replace(stage, Stage::Ended) {
                Stage::Header(layer) => shared.header(layer, &root, out).map(Some),
                _ => Err(StreamCondition::InvalidXml.into()),
            },
            Frame::Element(element) if element.is("error", ns::STREAM) => {
                let error = StreamError::parse(element.to_element().root());
                let error = error.unwrap_or_else(|| StreamCondition::UndefinedCondition.into());
                shared.actions.push_back(ReceivingAction::Failed(error));
                Ok(Some(shared.peer_closed()))
            }
            Frame::Element(element) => match stage {
                Stage::Clear(host) if element.is("starttls", ns::TLS) => {
                    append(out, |out| out.push_str("<proceed xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"));
                    shared.actions.push_back(ReceivingAction::StartTls { host: host.take() });
                    Ok(Some(Stage::Handshake))
                }
                // S032, XEP-0220 2.5: without TLS, no domain can be proved, and no question is answered.
                Stage::Clear(_) => Err(StreamError::new(StreamCondition::PolicyViolation)
                    .with_text("TLS is required before anything else.")),
                Stage::Open(open) => open.element(&element, shared, out),
                _ => Ok(None),
            },
            Frame::End => Ok(Some(shared.peer_closed())),
        }
    }

    fn restart(&mut self) {
        self.framer.restart();
        self.shared.sent = Sent::Nothing;
    }

    fn raise_limits(&mut self) {
        if matches!(&self.stage, Stage::Open(open) if open.is_proved()) {
            self.framer.set_limits(self.shared.settings.proved_limits);
        }
    }

    /// The TLS handshake has succeeded. This answers [`ReceivingAction::StartTls`].
    pub fn tls_established(&mut self, judge: Judge) {
        if matches!(self.stage, Stage::Handshake) {
            self.restart();
            self.stage = Stage::Header(Layer::Tls(judge));
        }
    }

    /// The result of a check. This answers [`ReceivingAction::Check`]. An answer without a question is ignored.
    pub fn checked(&mut self, from: &str, to: &str, verdict: &DialbackVerdict, out: &mut Vec<u8>) {
        if let Stage::Open(open) = &mut self.stage
            && open.take_check(from, to)
            && self.shared.sent == Sent::Header
        {
            append(out, |out| dialback::write_verdict(Kind::Result, to, from, None, verdict, out));
            match verdict {
                DialbackVerdict::Valid => self.shared.prove(open, from, to, false),
                // XEP-0220 2.2.1: the stream is closed after an invalid key, unless the other server has proved
                // another domain on it.
                DialbackVerdict::Invalid if !open.is_proved() => self.close(out),
                DialbackVerdict::Invalid | DialbackVerdict::Error(_) => {}
            }
            self.raise_limits();
        }
    }

    /// Appends `<a/>` with the number of the other server's stanzas that were handled.
    pub fn handled(&self, h: u32, out: &mut Vec<u8>) {
        if self.shared.sent == Sent::Header {
            xep_0198::write_answer(h, out);
        }
    }

    /// True if the peer accepts stanzas on this stream now, after it has requested this (XEP-0288).
    pub fn takes_stanzas(&self) -> bool {
        self.shared.sent == Sent::Header && self.is_proved()
    }

    /// Closes our direction of the stream. The peer's stanzas are still read until it closes its own.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        if self.shared.sent == Sent::Header && matches!(self.stage, Stage::Open(_)) {
            out.extend_from_slice(b"</stream:stream>");
            self.shared.sent = Sent::Close;
        }
    }

    /// Closes the stream. Further input is ignored.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if self.shared.sent == Sent::Header && !matches!(self.stage, Stage::Handshake) {
            out.extend_from_slice(b"</stream:stream>");
        }
        self.shared.sent = Sent::Close;
        self.stage = Stage::Ended;
    }

    /// Ends the stream with an error. [`ReceivingAction::Failed`] follows.
    pub fn fail(&mut self, error: impl Into<StreamError>, out: &mut Vec<u8>) {
        if !matches!(self.stage, Stage::Ended) {
            self.end(error.into(), out);
        }
    }

    fn end(&mut self, error: StreamError, out: &mut Vec<u8>) {
        if !matches!(self.stage, Stage::Handshake) && self.shared.sent != Sent::Close {
            if self.shared.sent == Sent::Nothing {
                self.shared.open(None, None, out);
            }
            append(out, |out| {
                error.write_to(out);
                out.push_str("</stream:stream>");
            });
        }
        self.shared.sent = Sent::Close;
        self.stage = Stage::Ended;
        self.shared.actions.push_back(ReceivingAction::Failed(error));
    }

    /// True if the other server has proved a domain. Until then it has little time.
    pub fn is_proved(&self) -> bool {
        matches!(&self.stage, Stage::Open(open) if open.is_proved())
    }
}

impl Shared {
    /// Writes this server's header, with another id.
    fn open(&mut self, from: Option<&str>, to: Option<&str>, out: &mut Vec<u8>) {
        let mut id = [0; STREAM_ID_BYTES];
        (self.entropy)(&mut id);
        self.id = URL_SAFE_NO_PAD.encode(id).into();
        append(out, |out| header::write(from, to, Some(&self.id), out));
        self.sent = Sent::Header;
    }

    fn header(
        &mut self,
        layer: Layer,
        root: &RawElement<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Stage, StreamError> {
        let header = header::Header::read(root)?;
        // A stream that only asks about a dialback key may have neither address.
        if header.to.as_ref().is_some_and(|to| !self.settings.hosts.contains(to)) {
            return Err(StreamCondition::HostUnknown.into());
        }
        let host = header.to.clone().or_else(|| self.settings.hosts.first());
        self.open(host.as_deref(), header.from.as_deref(), out);
        if !header.has_version {
            let text = "Streams before XMPP 1.0 have no TLS.";
            return Err(StreamError::new(StreamCondition::UnsupportedVersion).with_text(text));
        }
        if header.from.as_ref().is_some_and(|from| self.settings.rules.of(from) == PeerRule::Blocked) {
            let text = "This server does not speak with your domain.";
            return Err(StreamError::new(StreamCondition::PolicyViolation).with_text(text));
        }
        let (judge, proved) = match layer {
            Layer::Clear => {
                append(out, |out| {
                    out.push_str(
                        "<stream:features><starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'><required/>",
                    );
                    out.push_str("</starttls></stream:features>");
                });
                return Ok(Stage::Clear(host));
            }
            Layer::Tls(judge) => (judge, None),
            Layer::Authenticated(judge, domain, is_both) => {
                if header.from.as_ref().is_some_and(|from| *from != domain) {
                    return Err(StreamCondition::InvalidFrom.into());
                }
                let proved = ReceivingAction::Proved { domain: domain.clone(), by_certificate: true };
                self.actions.push_back(proved);
                // XEP-0288 2.2: this is valid for the two domains in the stream's header.
                if let Some(from) = header.to.filter(|_| is_both) {
                    self.actions.push_back(ReceivingAction::Both(from, domain.clone()));
                }
                (judge, Some(domain))
            }
        };
        let open = Open::new(judge, header.from, proved);
        append(out, |out| open.write_features(&self.settings, out));
        Ok(Stage::Open(Box::new(open)))
    }

    /// The peer has proved a domain, so that it can send to one of ours.
    pub(super) fn prove(&mut self, open: &mut Open, domain: &str, to: &str, by_certificate: bool) {
        open.proved(domain);
        self.actions.push_back(ReceivingAction::Proved { domain: domain.into(), by_certificate });
        if open.is_both {
            self.actions.push_back(ReceivingAction::Both(to.into(), domain.into()));
        }
    }

    fn peer_closed(&mut self) -> Stage {
        if self.sent == Sent::Close {
            return Stage::Ended;
        }
        self.actions.push_back(ReceivingAction::Closed);
        Stage::PeerClosed
    }
}

impl fmt::Debug for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Clear => "Clear",
            Self::Tls(_) => "Tls",
            Self::Authenticated(..) => "Authenticated",
        })
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("sent", &self.sent).field("id", &self.id).finish_non_exhaustive()
    }
}
