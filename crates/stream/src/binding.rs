//! Resource binding (RFC 6120 7), or the resumption of an earlier session instead (XEP-0198 5).

use std::mem;
use std::sync::Arc;

use stentor_xml::{ElementBuilder, RawElement, escape_attribute};
use stentor_xmpp::{BareJid, FullJid, StanzaCondition, StanzaError, ns, unnamed_resource};

use crate::action::ClientStreamAction;
use crate::bound::{BoundStage, PendingSasl2Success};
use crate::features::{self, RemainingFeatures};
use crate::settings::VirtualHost;
use crate::stage::{ClientStage, ClientStreamContext, ClientTransition};
use crate::xep_0198::{self, SmElement, SmParseError};
use crate::xep_0388::{InlineRequests, SessionOptions, random_resource_id};
use crate::xep_0484;

/// The stage of a client that has authenticated, but has no resource yet.
#[derive(Debug)]
pub(crate) struct BindingStage {
    host: Arc<VirtualHost>,
    account: BareJid,
    pending: PendingBindRequest,
    /// Requests that the client sent with its authentication. Their results are part of its response (XEP-0388).
    inline: Option<Box<InlineRequests>>,
}

/// The request to the caller that has no response yet.
#[derive(Debug)]
enum PendingBindRequest {
    Nothing,
    /// To bind a resource, for an iq with this id.
    Bind(String),
    /// To resume the session with this id.
    Resume(String),
    /// To store the client's installation, and its next token.
    Client(Option<String>),
    /// Bind the resource that the client requested in its authentication. Then enable stream management if it was
    /// requested, and start the session with these options.
    Inline(Option<(bool, Option<u32>)>, SessionOptions),
}

impl BindingStage {
    pub(crate) fn new(host: Arc<VirtualHost>, account: BareJid) -> Self {
        Self { host, account, pending: PendingBindRequest::Nothing, inline: None }
    }

    /// The stage of a client that waits for the response to its authentication and its inline requests.
    pub(crate) fn inline(host: Arc<VirtualHost>, account: BareJid, inline: Box<InlineRequests>) -> Self {
        Self { host, account, pending: PendingBindRequest::Nothing, inline: Some(inline) }
    }

    /// True until the authentication and its inline requests have their response.
    pub(crate) fn has_inline_requests(&self) -> bool {
        self.inline.is_some()
    }

    /// True if an inline request must be handled before the client's next input.
    pub(crate) fn is_due(&self) -> bool {
        self.has_inline_requests() && !self.is_waiting()
    }

    /// Handles the inline requests in the order of XEP-0386 3.2, and responds after the last one.
    pub(crate) fn proceed(&mut self, context: &mut ClientStreamContext, out: &mut Vec<u8>) {
        let Some(inline) = &mut self.inline else { return };
        if let Some(client) = inline.client.take() {
            self.pending = PendingBindRequest::Client(client.token(&self.account, context));
            context.action = Some(ClientStreamAction::RecordClient(Box::new(client)));
            return;
        }
        if let Some((previd, h)) = inline.resume.take() {
            if self.host.stream_management {
                self.pending = PendingBindRequest::Resume(previd.clone());
                context.action = Some(ClientStreamAction::Resume { previd, h });
                return;
            }
            xep_0198::write_failed(StanzaCondition::FeatureNotImplemented, None, &mut inline.failed);
        }
        if let Some(bind) = inline.bind.take()
            && let Some(jid) = bind.jid(&self.account, context)
        {
            let enable = if self.host.stream_management { bind.enable } else { None };
            self.pending = PendingBindRequest::Inline(enable, bind.session);
            context.action = Some(ClientStreamAction::Bind { jid });
            return;
        }
        inline.write_success(self.account.as_str(), "", context, out);
        features::write_authenticated_features(&self.host, RemainingFeatures::Binding, context, out);
        self.inline = None;
    }

    /// The caller has stored the client's installation. `ends` is when its token expires. `None` if it gets no token.
    pub(crate) fn on_client_recorded(&mut self, ends: Option<&str>) {
        let PendingBindRequest::Client(token) = &mut self.pending else { return };
        if let (Some(inline), Some(token), Some(ends)) = (&mut self.inline, token.take(), ends) {
            inline.token = xep_0484::token(&token, ends);
        }
        self.pending = PendingBindRequest::Nothing;
    }

    pub(crate) fn account(&self) -> &BareJid {
        &self.account
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !matches!(self.pending, PendingBindRequest::Nothing)
    }

    pub(crate) fn on_element(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let is_bind = element.is("iq", ns::CLIENT)
            && element.attribute("type").is_some_and(|kind| kind == "set")
            && element.child("bind", ns::BIND).is_some();
        if is_bind {
            return self.bind(element, context, out);
        }
        if element.is("resume", ns::STREAM_MANAGEMENT) {
            return self.resume(element, context, out);
        }
        context.on_unexpected_element(element, out)
    }

    /// Handles a request for a resource (7.6.1, 7.7.1).
    fn bind(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let id = element.attribute("id");
        let request = element.child_element("bind", ns::BIND);
        let resource =
            request.as_ref().and_then(|bind| bind.child("resource", ns::BIND)).map(|node| node.text());
        // gloox sends an empty `<resource/>` if it wants the server to choose.
        let jid = match resource.filter(|resource| !resource.is_empty()) {
            None => self.account.with_resource(&unnamed_resource(&random_resource_id(context))),
            Some(resource) => self.account.with_resource(&resource),
        };
        match (jid, id) {
            (Ok(jid), Some(id)) if element.children().len() == 1 => {
                self.pending = PendingBindRequest::Bind(id.into_owned());
                context.action = Some(ClientStreamAction::Bind { jid });
                Ok(None)
            }
            // 7.7.2.1; 8.1.3 for a request without an id.
            (_, id) => {
                write_bind_error(id.as_deref(), &StanzaCondition::BadRequest.into(), context, out);
                context.count_rejection()
            }
        }
    }

    fn resume(
        &mut self,
        element: &RawElement<'_>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        if !self.host.stream_management {
            return context.reject_sm_request(StanzaCondition::FeatureNotImplemented, out);
        }
        match SmElement::parse(element) {
            Ok(SmElement::Resume { previd, h }) => {
                self.pending = PendingBindRequest::Resume(previd.clone());
                context.action = Some(ClientStreamAction::Resume { previd, h });
                Ok(None)
            }
            Ok(_) | Err(SmParseError::Reject) => context.reject_sm_request(StanzaCondition::BadRequest, out),
            Err(SmParseError::Fatal(condition)) => Err(condition.into()),
        }
    }

    /// The caller has bound a resource. Returns `None` if that was not requested.
    pub(crate) fn on_bound(
        &mut self,
        jid: &FullJid,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> Option<ClientStage> {
        if let (PendingBindRequest::Inline(enable, session), Some(inline)) = (&self.pending, &mut self.inline)
        {
            // The response to the authentication is sent when all of this is done.
            let success = PendingSasl2Success::new(mem::take(inline), *session);
            let bound = BoundStage::with_pending_success(
                Arc::clone(&self.host),
                jid.clone(),
                success,
                *enable,
                context,
            );
            return Some(ClientStage::Bound(Box::new(bound)));
        }
        let PendingBindRequest::Bind(id) = &self.pending else { return None };
        let bind = ElementBuilder::new("bind", ns::BIND).open("jid", ns::BIND).text(jid.as_str()).build();
        context.write(out, |out| {
            write_iq("result", Some(id), out);
            bind.write_to(ns::CLIENT, out);
            out.push_str("</iq>");
        });
        Some(ClientStage::Bound(Box::new(BoundStage::new(Arc::clone(&self.host), jid.clone(), false))))
    }

    /// The caller has refused the resource.
    pub(crate) fn on_bind_rejected(
        &mut self,
        error: &StanzaError,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let PendingBindRequest::Bind(id) = mem::replace(&mut self.pending, PendingBindRequest::Nothing)
        else {
            return Ok(None);
        };
        write_bind_error(Some(&id), error, context, out);
        context.count_rejection()
    }

    /// The caller has resumed the session.
    pub(crate) fn on_resumed(
        &mut self,
        jid: &FullJid,
        h: u32,
        context: &ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> Option<ClientStage> {
        let PendingBindRequest::Resume(previd) = &self.pending else { return None };
        if let Some(inline) = &self.inline {
            let mut done = String::new();
            xep_0198::write_resumed(previd, h, &mut done);
            // XEP-0388 2.6.1: the full JID, because a resource is bound. XEP-0198 9.2: no stream features follow. But
            // Dino waits for one more element and ignores it. So the server sends a request for an acknowledgement,
            // and no message is lost.
            inline.write_success(jid.as_str(), &done, context, out);
            context.framing.write_bytes(out, xep_0198::write_ack_request);
            return Some(ClientStage::Bound(Box::new(BoundStage::new(
                Arc::clone(&self.host),
                jid.clone(),
                true,
            ))));
        }
        context.write(out, |out| xep_0198::write_resumed(previd, h, out));
        Some(ClientStage::Bound(Box::new(BoundStage::new(Arc::clone(&self.host), jid.clone(), true))))
    }

    /// The caller could not resume the session. The client may bind a resource instead.
    pub(crate) fn on_resume_failed(
        &mut self,
        condition: StanzaCondition,
        h: Option<u32>,
        context: &mut ClientStreamContext,
        out: &mut Vec<u8>,
    ) -> ClientTransition {
        let PendingBindRequest::Resume(_) = mem::replace(&mut self.pending, PendingBindRequest::Nothing)
        else {
            return Ok(None);
        };
        if let Some(inline) = &mut self.inline {
            // XEP-0386 3.2: the response contains this failure, and the resource that is bound instead.
            xep_0198::write_failed(condition, h, &mut inline.failed);
            return Ok(None);
        }
        context.write(out, |out| xep_0198::write_failed(condition, h, out));
        context.count_rejection()
    }
}

fn write_bind_error(id: Option<&str>, error: &StanzaError, context: &ClientStreamContext, out: &mut Vec<u8>) {
    context.write(out, |out| {
        write_iq("error", id, out);
        error.write_to(out);
        out.push_str("</iq>");
    });
}

/// Writes the start tag of a response to the client, which has no address yet.
fn write_iq(kind: &str, id: Option<&str>, out: &mut String) {
    for part in ["<iq type='", kind, "'"] {
        out.push_str(part);
    }
    if let Some(id) = id {
        out.push_str(" id='");
        escape_attribute(id, out);
        out.push('\'');
    }
    out.push('>');
}
