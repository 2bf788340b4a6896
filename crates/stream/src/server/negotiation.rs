//! The negotiation of a stream that we opened, stage by stage, from its header until stanzas can be sent.

use std::collections::VecDeque;
use std::fmt::Write;
use std::mem;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use stentor_auth::DialbackSecret;
use stentor_xml::RawElement;
use stentor_xmpp::{StreamCondition, ns};

use super::dialback::{self, DialbackElement, DialbackKind, DialbackVerdict};
use super::initiating::{InitiatingAction, StreamPurpose};
use super::{PeerOutputState, PeerRejection, header, xep_0288_bidi};
use crate::limits::PEER_EARLY_MAX;
use crate::stage::append;
use crate::xep_0198::{self, SmElement};

#[derive(Debug)]
pub(super) enum InitiatingStage {
    /// This server's header is written. The other's has not arrived.
    Header(InitiatingSecurity),
    /// The other's header has arrived, but not its features.
    Features(InitiatingSecurity),
    /// `<starttls/>` is written.
    Starting,
    Handshake,
    /// `<auth/>` is written. The features are those that came before it.
    Authenticating(PeerFeatures),
    /// A dialback key is written.
    Dialback(PeerFeatures),
    /// `<enable/>` is written.
    Enabling(PeerFeatures),
    /// The request to verify a dialback key is written.
    Verifying,
    Ready,
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InitiatingSecurity {
    Clear,
    Tls,
    Authenticated,
}

/// The features of the other server.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PeerFeatures {
    has_external: bool,
    has_management: bool,
    has_bidi: bool,
    stanza_bytes_max: Option<u32>,
}

#[derive(Debug)]
pub(super) struct OutgoingStreamParameters {
    pub(super) from: Box<str>,
    pub(super) to: Box<str>,
    pub(super) secret: DialbackSecret,
    pub(super) purpose: StreamPurpose,
    pub(super) sent: PeerOutputState,
    /// The stream's id, made by the other server.
    pub(super) id: Box<str>,
    /// True if the peer may send stanzas after we have proved our identity.
    pub(super) is_bidirectional: bool,
    pub(super) actions: VecDeque<InitiatingAction>,
    /// Stanzas that were received before our side was ready.
    pub(super) early: VecDeque<InitiatingAction>,
    /// The number of stanzas that were received before our side was ready. The peer does not count them.
    pub(super) uncounted: u32,
}

pub(super) type InitiatingTransition = Result<Option<InitiatingStage>, PeerRejection>;

impl OutgoingStreamParameters {
    pub(super) fn open(&mut self, out: &mut Vec<u8>) {
        append(out, |out| header::write(Some(&self.from), Some(&self.to), None, out));
        self.sent = PeerOutputState::Header;
    }

    pub(super) fn close(&mut self, out: &mut Vec<u8>) {
        if mem::replace(&mut self.sent, PeerOutputState::Close) == PeerOutputState::Header {
            out.extend_from_slice(b"</stream:stream>");
        }
    }

    pub(super) fn on_element(
        &mut self,
        stage: &mut InitiatingStage,
        element: &RawElement<'_>,
        out: &mut Vec<u8>,
    ) -> InitiatingTransition {
        match stage {
            InitiatingStage::Features(security) if element.is("features", ns::STREAM) => {
                let security = *security;
                self.on_features(security, element, out).map(Some)
            }
            InitiatingStage::Starting if element.is("proceed", ns::TLS) => {
                self.actions.push_back(InitiatingAction::StartTls);
                Ok(Some(InitiatingStage::Handshake))
            }
            InitiatingStage::Starting => Err(PeerRejection::NoTls),
            InitiatingStage::Authenticating(_) if element.is("success", ns::SASL) => {
                self.open(out);
                Ok(Some(InitiatingStage::Header(InitiatingSecurity::Authenticated)))
            }
            // XEP-0178 3: after a refused certificate, this server tries dialback.
            InitiatingStage::Authenticating(features) if element.is("failure", ns::SASL) => {
                Ok(Some(self.send_dialback_key(*features, out)))
            }
            InitiatingStage::Dialback(features) if element.is("result", ns::DIALBACK) => {
                let features = *features;
                self.on_dialback_result(element, features, out)
            }
            InitiatingStage::Verifying if element.is("verify", ns::DIALBACK) => {
                self.on_dialback_verify(element);
                Ok(None)
            }
            InitiatingStage::Enabling(features) if element.is("enabled", ns::STREAM_MANAGEMENT) => {
                Ok(Some(self.ready(true, features.stanza_bytes_max)))
            }
            InitiatingStage::Enabling(features) if element.is("failed", ns::STREAM_MANAGEMENT) => {
                Ok(Some(self.ready(false, features.stanza_bytes_max)))
            }
            InitiatingStage::Ready if element.is("a", ns::STREAM_MANAGEMENT) => {
                if let Ok(SmElement::Ack { h }) = SmElement::parse(element) {
                    self.actions.push_back(InitiatingAction::Ack(h));
                }
                Ok(None)
            }
            InitiatingStage::Ready if self.is_bidirectional && element.is("r", ns::STREAM_MANAGEMENT) => {
                self.actions.push_back(InitiatingAction::AckRequest);
                Ok(None)
            }
            InitiatingStage::Ready | InitiatingStage::Enabling(_)
                if self.is_bidirectional && element.namespace() == ns::SERVER =>
            {
                let action =
                    xep_0288_bidi::read(element, &self.from, &self.to).map_err(PeerRejection::Unreadable)?;
                self.queue_action(matches!(stage, InitiatingStage::Ready), action)
            }
            InitiatingStage::Ready if self.is_bidirectional && element.namespace() == ns::DIALBACK => {
                xep_0288_bidi::reject_key(element, out);
                Ok(None)
            }
            _ if element.is("r", ns::STREAM_MANAGEMENT) => {
                // The number is always zero, because the other server must not send stanzas on this stream.
                xep_0198::write_ack(0, out);
                Ok(None)
            }
            // RFC 6120 8: the other server sends stanzas only on streams that it initiates. Other elements are
            // ignored here.
            _ => Ok(None),
        }
    }

    fn on_features(
        &mut self,
        security: InitiatingSecurity,
        element: &RawElement<'_>,
        out: &mut Vec<u8>,
    ) -> Result<InitiatingStage, PeerRejection> {
        let features = PeerFeatures::parse(element);
        match security {
            InitiatingSecurity::Clear if element.child("starttls", ns::TLS).is_none() => {
                Err(PeerRejection::NoTls)
            }
            InitiatingSecurity::Clear => {
                append(out, |out| out.push_str("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>"));
                Ok(InitiatingStage::Starting)
            }
            InitiatingSecurity::Tls => Ok(match &self.purpose {
                // 2.2: this must come before SASL and before dialback.
                StreamPurpose::Bidirectional if features.has_bidi && !self.is_bidirectional => {
                    self.is_bidirectional = true;
                    out.extend_from_slice(xep_0288_bidi::REQUEST.as_bytes());
                    return self.on_features(security, element, out);
                }
                StreamPurpose::Verify { id, key } => {
                    append(out, |out| {
                        dialback::write_key(DialbackKind::Verify, &self.from, &self.to, Some(id), key, out);
                    });
                    InitiatingStage::Verifying
                }
                StreamPurpose::Stanzas | StreamPurpose::Bidirectional if features.has_external => {
                    append(out, |out| {
                        let _ = write!(out, "<auth xmlns='{}' mechanism='EXTERNAL'>", ns::SASL);
                        let _ = write!(out, "{}</auth>", STANDARD.encode(self.from.as_bytes()));
                    });
                    InitiatingStage::Authenticating(features)
                }
                StreamPurpose::Stanzas | StreamPurpose::Bidirectional => {
                    self.send_dialback_key(features, out)
                }
            }),
            InitiatingSecurity::Authenticated => Ok(self.on_authenticated(features, out)),
        }
    }

    /// Sends a dialback key (XEP-0220 2.1.1).
    fn send_dialback_key(&mut self, features: PeerFeatures, out: &mut Vec<u8>) -> InitiatingStage {
        let key = self.secret.key(&self.to, &self.from, &self.id);
        append(out, |out| dialback::write_key(DialbackKind::Result, &self.from, &self.to, None, &key, out));
        InitiatingStage::Dialback(features)
    }

    fn on_dialback_result(
        &mut self,
        element: &RawElement<'_>,
        features: PeerFeatures,
        out: &mut Vec<u8>,
    ) -> InitiatingTransition {
        let Some(response) = DialbackElement::parse(element).filter(|response| self.is_ours(response)) else {
            return Ok(None);
        };
        match response.verdict {
            Some(DialbackVerdict::Valid) => Ok(Some(self.on_authenticated(features, out))),
            Some(DialbackVerdict::Invalid) => {
                Err(PeerRejection::AuthenticationFailed("the dialback key is invalid".into()))
            }
            Some(DialbackVerdict::Error(error)) => {
                let text = error.text.map(|text| format!(" ({text})")).unwrap_or_default();
                Err(PeerRejection::AuthenticationFailed(format!("{}{text}", error.condition.name())))
            }
            None => Ok(None),
        }
    }

    fn on_dialback_verify(&mut self, element: &RawElement<'_>) {
        let response = DialbackElement::parse(element).filter(|response| self.is_ours(response));
        let requested_id = match &self.purpose {
            StreamPurpose::Verify { id, .. } => Some(id),
            StreamPurpose::Stanzas | StreamPurpose::Bidirectional => None,
        };
        if let Some(response) = response.filter(|response| Some(&response.id) == requested_id) {
            self.actions.extend(response.verdict.map(InitiatingAction::Verified));
        }
    }

    /// XEP-0220 4.1: a response is valid only for a request that was sent on this stream.
    fn is_ours(&self, response: &DialbackElement) -> bool {
        response.from == self.to && response.to == self.from
    }

    fn on_authenticated(&mut self, features: PeerFeatures, out: &mut Vec<u8>) -> InitiatingStage {
        if !features.has_management {
            return self.ready(false, features.stanza_bytes_max);
        }
        append(out, |out| {
            let _ = write!(out, "<enable xmlns='{}'/>", ns::STREAM_MANAGEMENT);
        });
        InitiatingStage::Enabling(features)
    }

    fn ready(&mut self, is_sm_enabled: bool, stanza_bytes_max: Option<u32>) -> InitiatingStage {
        self.actions.push_back(InitiatingAction::Ready { is_sm_enabled, stanza_bytes_max });
        self.uncounted = self.early.len() as u32;
        self.actions.append(&mut self.early);
        InitiatingStage::Ready
    }

    /// Queues a stanza. The peer may send as soon as we have proved our identity, which can be before it has responded
    /// to all our requests.
    fn queue_action(&mut self, is_ready: bool, action: InitiatingAction) -> InitiatingTransition {
        if is_ready {
            self.actions.push_back(action);
        } else if self.early.len() < PEER_EARLY_MAX {
            self.early.push_back(action);
        } else {
            return Err(PeerRejection::Unreadable(StreamCondition::PolicyViolation.into()));
        }
        Ok(None)
    }
}

impl PeerFeatures {
    fn parse(element: &RawElement<'_>) -> Self {
        let mechanisms = element.child_element("mechanisms", ns::SASL);
        let limits = element.child_element("limits", ns::STREAM_LIMITS);
        let max = limits.as_ref().and_then(|limits| limits.child("max-bytes", ns::STREAM_LIMITS));
        Self {
            has_external: mechanisms.as_ref().is_some_and(|mechanisms| {
                mechanisms.children().any(|mechanism| mechanism.text().trim() == "EXTERNAL")
            }),
            has_bidi: xep_0288_bidi::is_offered(element),
            has_management: element.child("sm", ns::STREAM_MANAGEMENT).is_some(),
            stanza_bytes_max: max.and_then(|max| max.text().trim().parse().ok()),
        }
    }
}
