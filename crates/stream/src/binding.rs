//! Resource binding (RFC 6120 7), or the resumption of an earlier session in its place (XEP-0198 5).

use std::mem;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_xml::{ElementBuilder, RawElement, escape_attribute};
use stentor_xmpp::{BareJid, Condition, FullJid, StanzaError, ns};

use crate::action::Action;
use crate::bound::{Bound, Greeting};
use crate::features::{self, Offered};
use crate::limits::RESOURCE_BYTES;
use crate::settings::Host;
use crate::stage::{Next, Shared, Stage};
use crate::xep_0198::{self, Command, Malformed};
use crate::xep_0388::{Inline, SessionWishes};
use crate::xep_0484;

/// The stage of a client that has authenticated, but has no resource yet.
#[derive(Debug)]
pub(crate) struct Binding {
    host: Arc<Host>,
    account: BareJid,
    asked: Asked,
    /// Requests that the client sent with its authentication. They are answered together with it (XEP-0388).
    inline: Option<Box<Inline>>,
}

/// The question to the caller that has no answer yet.
#[derive(Debug)]
enum Asked {
    Nothing,
    /// To bind a resource, for an iq with this id.
    Bind(String),
    /// To resume the session with this id.
    Resume(String),
    /// To store the client's installation, and its next token.
    Client(Option<String>),
    /// Bind the resource that the client requested in its authentication. Then enable stream management if it was
    /// requested, and start the session with these options.
    Inline(Option<(bool, Option<u32>)>, SessionWishes),
}

impl Binding {
    pub(crate) fn new(host: Arc<Host>, account: BareJid) -> Self {
        Self { host, account, asked: Asked::Nothing, inline: None }
    }

    /// The stage of a client that waits for the answer to its authentication and the requests that came with it.
    pub(crate) fn inline(host: Arc<Host>, account: BareJid, inline: Box<Inline>) -> Self {
        Self { host, account, asked: Asked::Nothing, inline: Some(inline) }
    }

    /// True if the request must be handled before the client's next input.
    pub(crate) fn is_due(&self) -> bool {
        self.inline.is_some() && !self.is_waiting()
    }

    /// Handles these requests in the order of XEP-0386 3.2, and answers after the last one.
    pub(crate) fn proceed(&mut self, shared: &mut Shared, out: &mut Vec<u8>) {
        let Some(inline) = &mut self.inline else { return };
        if let Some(client) = inline.client.take() {
            self.asked = Asked::Client(client.token(&self.account, shared));
            shared.action = Some(Action::Client(Box::new(client)));
            return;
        }
        if let Some((previd, h)) = inline.resume.take() {
            if self.host.stream_management {
                self.asked = Asked::Resume(previd.clone());
                shared.action = Some(Action::Resume { previd, h });
                return;
            }
            xep_0198::write_failed(Condition::FeatureNotImplemented, None, &mut inline.failed);
        }
        if let Some(bind) = inline.bind.take()
            && let Some(jid) = bind.jid(&self.account, shared)
        {
            self.asked = Asked::Inline(bind.enable.filter(|_| self.host.stream_management), bind.session);
            shared.action = Some(Action::Bind { jid });
            return;
        }
        inline.write_success(self.account.as_str(), "", shared, out);
        features::authenticated(&self.host, Offered::Binding, shared, out);
        self.inline = None;
    }

    /// The caller has stored the client's installation. `ends` is when its token expires. `None` if it gets no token.
    pub(crate) fn client_noted(&mut self, ends: Option<&str>) {
        let Asked::Client(token) = &mut self.asked else { return };
        if let (Some(inline), Some(token), Some(ends)) = (&mut self.inline, token.take(), ends) {
            inline.token = xep_0484::token(&token, ends);
        }
        self.asked = Asked::Nothing;
    }

    pub(crate) fn account(&self) -> &BareJid {
        &self.account
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !matches!(self.asked, Asked::Nothing)
    }

    pub(crate) fn element(
        &mut self,
        element: &RawElement<'_>,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        let is_bind = element.is("iq", ns::CLIENT)
            && element.attribute("type").is_some_and(|kind| kind == "set")
            && element.child("bind", ns::BIND).is_some();
        if is_bind {
            return self.bind(element, shared, out);
        }
        if element.is("resume", ns::STREAM_MANAGEMENT) {
            return self.resume(element, shared, out);
        }
        shared.unexpected(element, out)
    }

    /// Handles a request for a resource (7.6.1, 7.7.1).
    fn bind(&mut self, element: &RawElement<'_>, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        let id = element.attribute("id");
        let request = element.child_element("bind", ns::BIND);
        let resource =
            request.as_ref().and_then(|bind| bind.child("resource", ns::BIND)).map(|node| node.text());
        // gloox sends an empty `<resource/>` if it wants the server to choose.
        let jid = match resource.filter(|resource| !resource.is_empty()) {
            None => self.account.with_resource(&URL_SAFE_NO_PAD.encode(shared.random::<RESOURCE_BYTES>())),
            Some(resource) => self.account.with_resource(&resource),
        };
        match (jid, id) {
            (Ok(jid), Some(id)) if element.children().len() == 1 => {
                self.asked = Asked::Bind(id.into_owned());
                shared.action = Some(Action::Bind { jid });
                Ok(None)
            }
            // 7.7.2.1; 8.1.3 for a request without an id.
            (_, id) => {
                write_refusal(id.as_deref(), &Condition::BadRequest.into(), shared, out);
                shared.refused()
            }
        }
    }

    fn resume(&mut self, element: &RawElement<'_>, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        if !self.host.stream_management {
            return shared.refuse_management(Condition::FeatureNotImplemented, out);
        }
        match Command::read(element) {
            Ok(Command::Resume { previd, h }) => {
                self.asked = Asked::Resume(previd.clone());
                shared.action = Some(Action::Resume { previd, h });
                Ok(None)
            }
            Ok(_) | Err(Malformed::Refuse) => shared.refuse_management(Condition::BadRequest, out),
            Err(Malformed::Fatal(condition)) => Err(condition.into()),
        }
    }

    /// The caller has bound a resource. Returns `None` if it was not asked to.
    pub(crate) fn bound(&mut self, jid: &FullJid, shared: &mut Shared, out: &mut Vec<u8>) -> Option<Stage> {
        if let (Asked::Inline(enable, session), Some(inline)) = (&self.asked, &mut self.inline) {
            // The answer to the authentication is sent when all of this is done.
            let greeting = Greeting::new(mem::take(inline), *session);
            let bound = Bound::greeted(Arc::clone(&self.host), jid.clone(), greeting, *enable, shared);
            return Some(Stage::Bound(Box::new(bound)));
        }
        let Asked::Bind(id) = &self.asked else { return None };
        let bind = ElementBuilder::new("bind", ns::BIND).open("jid", ns::BIND).text(jid.as_str()).build();
        shared.write(out, |out| {
            write_iq("result", Some(id), out);
            bind.write_to(ns::CLIENT, out);
            out.push_str("</iq>");
        });
        Some(Stage::Bound(Box::new(Bound::new(Arc::clone(&self.host), jid.clone(), false))))
    }

    /// The caller has refused the resource.
    pub(crate) fn refuse(&mut self, error: &StanzaError, shared: &mut Shared, out: &mut Vec<u8>) -> Next {
        let Asked::Bind(id) = mem::replace(&mut self.asked, Asked::Nothing) else { return Ok(None) };
        write_refusal(Some(&id), error, shared, out);
        shared.refused()
    }

    /// The caller has resumed the session.
    pub(crate) fn resumed(
        &mut self,
        jid: &FullJid,
        h: u32,
        shared: &Shared,
        out: &mut Vec<u8>,
    ) -> Option<Stage> {
        let Asked::Resume(previd) = &self.asked else { return None };
        if let Some(inline) = &self.inline {
            let mut done = String::new();
            xep_0198::write_resumed(previd, h, &mut done);
            // XEP-0388 2.6.1: the full JID, because a resource is bound. XEP-0198 9.2: no stream features follow. But
            // Dino waits for one more element and ignores it. So the server sends a request for an acknowledgement,
            // and no message is lost.
            inline.write_success(jid.as_str(), &done, shared, out);
            shared.framing.bytes(out, xep_0198::write_request);
            return Some(Stage::Bound(Box::new(Bound::new(Arc::clone(&self.host), jid.clone(), true))));
        }
        shared.write(out, |out| xep_0198::write_resumed(previd, h, out));
        Some(Stage::Bound(Box::new(Bound::new(Arc::clone(&self.host), jid.clone(), true))))
    }

    /// The caller could not resume the session. The client may bind a resource instead.
    pub(crate) fn resume_failed(
        &mut self,
        condition: Condition,
        h: Option<u32>,
        shared: &mut Shared,
        out: &mut Vec<u8>,
    ) -> Next {
        let Asked::Resume(_) = mem::replace(&mut self.asked, Asked::Nothing) else { return Ok(None) };
        if let Some(inline) = &mut self.inline {
            // XEP-0386 3.2: the answer contains this failure, and the resource that is bound instead.
            xep_0198::write_failed(condition, h, &mut inline.failed);
            return Ok(None);
        }
        shared.write(out, |out| xep_0198::write_failed(condition, h, out));
        shared.refused()
    }
}

fn write_refusal(id: Option<&str>, error: &StanzaError, shared: &Shared, out: &mut Vec<u8>) {
    shared.write(out, |out| {
        write_iq("error", id, out);
        error.write_to(out);
        out.push_str("</iq>");
    });
}

/// Writes the start tag of an answer to the client, which has no address yet.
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
