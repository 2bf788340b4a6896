//! A stream with a resource: stanzas, stream management, and requests about the stream itself.

use std::sync::Arc;

use stentor_xml::{Element, RawElement};
use stentor_xmpp::{
    FullJid, InvalidStanzaError, IqType, Jid, Stanza, StanzaCondition, StanzaKind, StreamCondition, ns,
};

use crate::action::ClientStreamAction;
use crate::features::{self, RemainingFeatures};
use crate::settings::VirtualHost;
use crate::stage::{ClientStreamContext, ClientTransition};
use crate::xep_0198::{SmElement, SmParseError};
use crate::xep_0388::{self, InlineRequests, SessionOptions};

/// The stage of a client with a resource.
#[derive(Debug)]
pub(crate) struct BoundStage {
    host: Arc<VirtualHost>,
    jid: FullJid,
    management: StreamManagementState,
    was_resumed: bool,
    /// The response to the authentication. It is sent when the session has started.
    pending_success: Option<Box<PendingSasl2Success>>,
}

/// The response to an authentication in which the client requested a session (XEP-0386 3.2).
#[derive(Debug)]
pub(crate) struct PendingSasl2Success {
    inline: Box<InlineRequests>,
    session: SessionOptions,
    /// The result of stream management, if the client requested it.
    management: Option<String>,
    /// Output since the session has started. It is sent after the response.
    held: Vec<u8>,
}

impl PendingSasl2Success {
    pub(crate) fn new(inline: Box<InlineRequests>, session: SessionOptions) -> Self {
        Self { inline, session, management: None, held: Vec::new() }
    }

    /// The last action before the response is sent.
    fn begin(&self) -> ClientStreamAction {
        let SessionOptions { carbons, is_active } = self.session;
        ClientStreamAction::BeginSession { carbons, is_active }
    }
}

/// The state of stream management (XEP-0198 3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamManagementState {
    Off,
    /// The caller was asked to enable it.
    Requested,
    /// It was enabled or refused. A client has only one attempt.
    Decided {
        is_on: bool,
    },
}

impl BoundStage {
    pub(crate) fn new(host: Arc<VirtualHost>, jid: FullJid, was_resumed: bool) -> Self {
        let management = if was_resumed {
            StreamManagementState::Decided { is_on: true }
        } else {
            StreamManagementState::Off
        };
        Self { host, jid, management, was_resumed, pending_success: None }
    }

    /// A stream whose authentication gets its response when the session has started. If `enable` is set, stream
    /// management is enabled first.
    pub(crate) fn with_pending_success(
        host: Arc<VirtualHost>,
        jid: FullJid,
        pending_success: PendingSasl2Success,
        enable: Option<(bool, Option<u32>)>,
        context: &mut ClientStreamContext,
    ) -> Self {
        let (management, action) = match enable {
            Some((resume, max)) => {
                (StreamManagementState::Requested, ClientStreamAction::EnableSm { resume, max })
            }
            None => (StreamManagementState::Off, pending_success.begin()),
        };
        context.action = Some(action);
        Self { host, jid, management, was_resumed: false, pending_success: Some(Box::new(pending_success)) }
    }

    /// Writes the result of stream management, alone or as part of the pending authentication response.
    pub(crate) fn write_sm_result(
        &mut self,
        management: String,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) {
        match &mut self.pending_success {
            Some(pending_success) => {
                pending_success.management = Some(management);
                context.action = Some(pending_success.begin());
            }
            None => context.write(out, |out| out.push_str(&management)),
        }
    }

    /// Writes the response to the authentication, after the session has started.
    pub(crate) fn on_session_started(
        &mut self,
        metadata: Option<&Element>,
        context: &ClientStreamContext,
        out: &mut Vec<u8>,
    ) {
        let Some(pending_success) = self.pending_success.take() else { return };
        let mut done = String::new();
        if let Some(metadata) = metadata {
            metadata.write_to(ns::BIND2, &mut done);
        }
        done.extend(pending_success.management.as_deref());
        pending_success.inline.write_success(self.jid.as_str(), &xep_0388::bound(&done), context, out);
        let features = if pending_success.management.is_some() {
            RemainingFeatures::Rest
        } else {
            RemainingFeatures::Management
        };
        features::write_authenticated_features(&self.host, features, context, out);
        out.extend_from_slice(&pending_success.held);
    }

    /// The buffer for stanzas that must not be sent before the response to the authentication.
    pub(crate) fn held(&mut self) -> Option<&mut Vec<u8>> {
        // Neither side counts stanzas that come before stream management is enabled.
        if self.management == StreamManagementState::Requested {
            return None;
        }
        self.pending_success.as_mut().map(|pending_success| &mut pending_success.held)
    }

    pub(crate) fn jid(&self) -> &FullJid {
        &self.jid
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.management == StreamManagementState::Requested || self.pending_success.is_some()
    }

    pub(crate) fn on_element(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        match element.namespace() {
            ns::CLIENT => self.on_stanza(element, context),
            ns::STREAM_MANAGEMENT => self.management(element, context, out),
            ns::CLIENT_STATE if matches!(element.name(), "active" | "inactive") => {
                context.action =
                    Some(ClientStreamAction::ClientState { is_active: element.name() == "active" });
                Ok(None)
            }
            _ => context.on_unexpected_element(element, out),
        }
    }

    fn on_stanza(&self, element: &RawElement<'_>, context: &mut ClientStreamContext) -> ClientTransition {
        let action = match Stanza::from_raw(element, ns::CLIENT) {
            Ok(mut stanza) => {
                // RFC 6120 8.1.2.1: 'from' is the full or bare JID of this resource, or absent.
                if stanza.from().is_some_and(|from| !self.is_own(from)) {
                    return Err(StreamCondition::InvalidFrom.into());
                }
                // RFC 6120 8.1.5: a stanza without a language has the stream's.
                if let Some(lang) = context.lang.as_deref()
                    && stanza.lang().is_none()
                {
                    stanza.set_lang(Some(lang));
                }
                match self.handle_stream_request(&stanza) {
                    Some(response) => ClientStreamAction::HandledByStream(response.map(Box::new)),
                    None => ClientStreamAction::Stanza(stanza),
                }
            }
            Err(InvalidStanzaError::Stanza(response)) => ClientStreamAction::HandledByStream(Some(response)),
            Err(InvalidStanzaError::Drop) => ClientStreamAction::HandledByStream(None),
            Err(InvalidStanzaError::Stream(error)) => return Err(error),
        };
        context.action = Some(action);
        Ok(None)
    }

    /// True if this `from` is allowed. A web page that was reloaded resumes its stream, but may name the resource
    /// that it would have bound. The user entity writes the right one in any case.
    fn is_own(&self, address: &Jid) -> bool {
        let is_account = address.to_bare().as_str() == self.jid.bare();
        is_account && (self.was_resumed || address.is_bare() || address.as_str() == self.jid.as_str())
    }

    /// Responds to requests about the stream. Returns `None` for all other stanzas.
    fn handle_stream_request(&self, stanza: &Stanza) -> Option<Option<Stanza>> {
        let is_for_server =
            stanza.to().is_none_or(|to| to.as_str() == self.jid.domain() || to.as_str() == self.jid.bare());
        if stanza.kind() != StanzaKind::Iq || stanza.iq_type() != IqType::Set || !is_for_server {
            return None;
        }
        if stanza.has_child("bind", ns::BIND) {
            // RFC 6120 7.6.2.2: the client has a resource already.
            return Some(stanza.error_reply(StanzaCondition::NotAllowed.into()));
        }
        // RFC 3921 3: this request has no effect any more.
        stanza.has_child("session", ns::SESSION).then(|| Some(stanza.result_reply(None)))
    }

    fn management(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let is_on = self.management == StreamManagementState::Decided { is_on: true };
        let sm_element = match SmElement::parse(element) {
            Ok(sm_element) => sm_element,
            Err(SmParseError::Reject) => return context.reject_sm_request(StanzaCondition::BadRequest, out),
            Err(SmParseError::Fatal(condition)) => return Err(condition.into()),
        };
        let action = match sm_element {
            SmElement::AckRequest if is_on => ClientStreamAction::AckRequest,
            SmElement::Ack { h } if is_on => ClientStreamAction::Ack(h),
            SmElement::Enable { .. } if !self.host.stream_management => {
                return context.reject_sm_request(StanzaCondition::FeatureNotImplemented, out);
            }
            SmElement::Enable { resume, max } if self.management == StreamManagementState::Off => {
                self.management = StreamManagementState::Requested;
                ClientStreamAction::EnableSm { resume, max }
            }
            _ => return context.reject_sm_request(StanzaCondition::UnexpectedRequest, out),
        };
        context.action = Some(action);
        Ok(None)
    }

    /// Records that the caller has enabled or refused stream management. Returns whether that was requested.
    pub(crate) fn set_sm_result(&mut self, is_on: bool) -> bool {
        let was_requested = self.management == StreamManagementState::Requested;
        if was_requested {
            self.management = StreamManagementState::Decided { is_on };
        }
        was_requested
    }
}
