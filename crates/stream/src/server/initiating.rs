//! The initiating side of a stream between servers. This server sends stanzas, and the other one receives them. Or
//! the other one only reports whether a dialback key is its own.

use std::collections::VecDeque;
use std::mem;

use stentor_auth::DialbackSecret;
use stentor_xml::{Framer, XmlFrame, XmlLimits};
use stentor_xmpp::{Stanza, StreamCondition, StreamError, ns};

use super::dialback::DialbackVerdict;
use super::negotiation::{
    InitiatingSecurity, InitiatingStage, InitiatingTransition, OutgoingStreamParameters,
};
use super::{PeerOutputState, PeerRejection, PeerStreamProgress, header};
use crate::stage::append;
use crate::xep_0198;

/// The purpose of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamPurpose {
    /// To send stanzas.
    Stanzas,
    /// To send stanzas, and to receive them on the same stream if the peer supports it (XEP-0288).
    Bidirectional,
    /// To ask whether the other server has generated this dialback key, which was received on a stream with this id
    /// (XEP-0220 2.1.2).
    Verify {
        /// The stream's id.
        id: Box<str>,
        /// The key.
        key: String,
    },
}

/// A request to the caller.
#[derive(Debug, PartialEq)]
pub enum InitiatingAction {
    /// Write `output`, drop all input that was read, and perform the TLS handshake as the client. Check the other
    /// server's certificate, and call [`tls_established`](InitiatingStream::tls_established).
    StartTls,
    /// The other server accepts stanzas from here on.
    Ready {
        /// XEP-0198 3: whether the other server counts the stanzas from the next one on, and acknowledges them.
        is_sm_enabled: bool,
        /// XEP-0478: the largest stanza that it accepts, in bytes, if it has named one.
        stanza_bytes_max: Option<u32>,
    },
    /// The result of [`StreamPurpose::Verify`].
    Verified(DialbackVerdict),
    /// XEP-0198 4: the other server has handled this number of stanzas.
    Ack(u32),
    /// XEP-0288: a stanza from the peer's domain to ours.
    Stanza(Stanza),
    /// A malformed stanza, which counts as received. If there is an error to send, send it to the peer.
    Answered(Option<Box<Stanza>>),
    /// XEP-0198 4, `<r/>`: respond at once with [`send_ack`](InitiatingStream::send_ack).
    AckRequest,
    /// The other server has closed its stream, and accepts no more stanzas.
    Closed,
    /// The stream could not be used, or ended with an error.
    Rejected(PeerRejection),
}

/// The initiating side of a stream.
#[derive(Debug)]
pub struct InitiatingStream {
    framer: Framer,
    /// The limits for stanzas that the peer sends on a bidirectional stream.
    stanza_limits: XmlLimits,
    stage: InitiatingStage,
    shared: OutgoingStreamParameters,
}

impl InitiatingStream {
    /// A stream from a domain of this server to another server's, on an open connection. `is_tls` says whether it has
    /// TLS already. The header is appended to `out`.
    pub fn new(
        (from, to): (&str, &str),
        purpose: StreamPurpose,
        secret: DialbackSecret,
        is_tls: bool,
        out: &mut Vec<u8>,
    ) -> Self {
        let mut context = OutgoingStreamParameters {
            from: from.into(),
            to: to.into(),
            secret,
            purpose,
            sent: PeerOutputState::Nothing,
            id: Box::default(),
            is_bidirectional: false,
            actions: VecDeque::new(),
            early: VecDeque::new(),
            uncounted: 0,
        };
        context.open(out);
        let security = if is_tls { InitiatingSecurity::Tls } else { InitiatingSecurity::Clear };
        Self {
            framer: Framer::new(XmlLimits::BEFORE_AUTHENTICATION),
            stanza_limits: XmlLimits::SERVER,
            stage: InitiatingStage::Header(security),
            shared: context,
        }
    }

    /// Lets the peer send responses that are large enough for a block list.
    pub fn accept_block_lists(&mut self) {
        self.stanza_limits = super::block_lists::SOURCE_LIMITS;
    }

    /// Reads from `input` and advances it. Appends bytes for the other server to `out`.
    pub fn receive(&mut self, input: &mut &[u8], out: &mut Vec<u8>) -> PeerStreamProgress<InitiatingAction> {
        loop {
            if let Some(action) = self.shared.actions.pop_front() {
                return PeerStreamProgress::Action(action);
            }
            match &self.stage {
                InitiatingStage::Ended => return PeerStreamProgress::Ended,
                InitiatingStage::Handshake => {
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
                Err(error) => Err(PeerRejection::Unreadable(error.into())),
            };
            *input = rest;
            match next {
                Ok(None) => {}
                Ok(Some(stage)) => {
                    if matches!(stage, InitiatingStage::Header(_)) {
                        self.framer.restart();
                    }
                    self.stage = stage;
                    if self.shared.is_bidirectional
                        && matches!(self.stage, InitiatingStage::Enabling(_) | InitiatingStage::Ready)
                    {
                        self.framer.set_limits(self.stanza_limits);
                        self.framer.share();
                    }
                    if matches!(self.stage, InitiatingStage::Handshake) {
                        // RFC 6120 5.4.3.3: bytes that arrived without TLS are ignored after it.
                        *input = &[];
                    }
                }
                Err(peer_rejection) => self.fail(peer_rejection, out),
            }
        }
    }

    /// Ends the stream, with a stream error if the peer has sent something unacceptable. [`InitiatingAction::Rejected`]
    /// is the next action, so that no later stanza is acknowledged in place of a refused one.
    pub fn fail(&mut self, peer_rejection: PeerRejection, out: &mut Vec<u8>) {
        if let (PeerRejection::Unreadable(error), PeerOutputState::Header) =
            (&peer_rejection, self.shared.sent)
        {
            append(out, |out| error.write_to(out));
        }
        self.close(out);
        self.shared.actions.push_front(InitiatingAction::Rejected(peer_rejection));
    }

    fn on_frame(
        stage: &mut InitiatingStage,
        frame: XmlFrame<'_>,
        context: &mut OutgoingStreamParameters,
        out: &mut Vec<u8>,
    ) -> InitiatingTransition {
        match frame {
            XmlFrame::Header(root) => {
                let header = header::S2sStreamHeader::parse(&root).map_err(PeerRejection::Unreadable)?;
                context.id = header.id.unwrap_or_default();
                match mem::replace(stage, InitiatingStage::Ended) {
                    InitiatingStage::Header(_) if !header.has_version => Err(PeerRejection::NoTls),
                    InitiatingStage::Header(security) => Ok(Some(InitiatingStage::Features(security))),
                    _ => Err(PeerRejection::Unreadable(StreamCondition::InvalidXml.into())),
                }
            }
            XmlFrame::Element(element) if element.is("error", ns::STREAM) => {
                let error = StreamError::parse(element.to_element().root());
                Err(PeerRejection::Error(error.unwrap_or_else(|| StreamCondition::UndefinedCondition.into())))
            }
            XmlFrame::Element(element) => context.on_element(stage, &element, out),
            // The peer's stanzas must be acknowledged before we close our direction.
            XmlFrame::End if context.is_bidirectional && matches!(stage, InitiatingStage::Ready) => {
                context.actions.push_back(InitiatingAction::Closed);
                Ok(None)
            }
            XmlFrame::End => {
                context.actions.push_back(InitiatingAction::Closed);
                context.close(out);
                Ok(Some(InitiatingStage::Ended))
            }
        }
    }

    /// Responds to [`InitiatingAction::StartTls`] after a successful TLS handshake with an accepted certificate.
    pub fn tls_established(&mut self, out: &mut Vec<u8>) {
        if matches!(self.stage, InitiatingStage::Handshake) {
            self.framer.restart();
            self.shared.open(out);
            self.stage = InitiatingStage::Header(InitiatingSecurity::Tls);
        }
    }

    /// Appends `<r/>`, which asks how many stanzas the other server has handled.
    pub fn request_ack(&self, out: &mut Vec<u8>) {
        if matches!(self.stage, InitiatingStage::Ready) {
            xep_0198::write_ack_request(out);
        }
    }

    /// Appends `<a/>` with the number of the peer's stanzas that were handled.
    pub fn send_ack(&self, h: u32, out: &mut Vec<u8>) {
        if matches!(self.stage, InitiatingStage::Ready) && self.shared.sent == PeerOutputState::Header {
            xep_0198::write_ack(h.saturating_sub(self.shared.uncounted), out);
        }
    }

    /// Closes our direction of the stream. The peer's stanzas are still read until it closes its own.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        self.shared.close(out);
    }

    /// Closes the stream.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if !matches!(self.stage, InitiatingStage::Handshake) {
            self.shared.close(out);
        }
        self.stage = InitiatingStage::Ended;
    }
}
