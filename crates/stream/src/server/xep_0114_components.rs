//! XEP-0114 Jabber Component Protocol, version 1.6: the stream of a component that connects to this server. This
//! server does not connect to components itself (`jabber:component:connect`).

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_auth::ComponentSecret;
use stentor_xml::{Framer, RawElement, XmlFrame, XmlLimits, escape_attribute};
use stentor_xmpp::{InvalidStanzaError, Jid, Stanza, StreamCondition, StreamError, ns, prepare_domainpart};

use super::{PeerOutputState, PeerStreamProgress, read_stanza};
use crate::EntropySource;
use crate::limits::STREAM_ID_BYTES;
use crate::stage::append;

/// The settings of a component that may connect.
#[derive(Clone, Debug)]
pub struct ComponentCredentials {
    /// The secret that the component shares with this server.
    pub secret: ComponentSecret,
    /// Further domains of the component, prepared.
    pub names: Vec<Box<str>>,
}

/// The components, by the domains with which they connect, prepared.
pub type ComponentCredentialsMap = Arc<BTreeMap<Box<str>, ComponentCredentials>>;

/// A request to the caller.
#[derive(Debug)]
pub enum ComponentAction {
    /// The component has proved these domains. The one with which it connected comes first. Call
    /// [`accept_handshake`](ComponentStream::accept_handshake) when stanzas can be delivered to it.
    Authenticated(Vec<Box<str>>),
    /// A stanza from an address of the component's domain.
    Stanza(Stanza),
    /// The error response to a malformed stanza.
    ErrorResponse(Box<Stanza>),
    /// The component closed its stream.
    Closed,
    /// The stream ended with this error. It is this server's, which is in the output, or the component's.
    Failed(StreamError),
}

/// The stream of a component.
#[derive(Debug)]
pub struct ComponentStream {
    framer: Framer,
    stage: ComponentStage,
    shared: ComponentContext,
}

#[derive(Debug)]
enum ComponentStage {
    Header,
    /// The component must prove this domain.
    Handshake(Box<str>),
    /// The stream is open, for these domains.
    Open(Vec<Box<str>>),
    Ended,
}

#[derive(Debug)]
struct ComponentContext {
    known: ComponentCredentialsMap,
    id: String,
    sent: PeerOutputState,
    action: Option<ComponentAction>,
}

impl ComponentStream {
    /// The stream on an accepted connection.
    pub fn new(known: ComponentCredentialsMap, mut entropy: EntropySource) -> Self {
        let mut id = [0; STREAM_ID_BYTES];
        entropy(&mut id);
        Self {
            framer: Framer::new(XmlLimits::BEFORE_AUTHENTICATION),
            stage: ComponentStage::Header,
            shared: ComponentContext {
                known,
                id: URL_SAFE_NO_PAD.encode(id),
                sent: PeerOutputState::Nothing,
                action: None,
            },
        }
    }

    /// Reads from `input` and advances it. Appends bytes for the component to `out`.
    pub fn receive(&mut self, input: &mut &[u8], out: &mut Vec<u8>) -> PeerStreamProgress<ComponentAction> {
        loop {
            if let Some(action) = self.shared.action.take() {
                return PeerStreamProgress::Action(action);
            }
            if matches!(self.stage, ComponentStage::Ended) {
                return PeerStreamProgress::Ended;
            }
            let mut rest = *input;
            let next = match self.framer.next(&mut rest) {
                Ok(None) => {
                    *input = rest;
                    return PeerStreamProgress::More;
                }
                Ok(Some(frame)) => self.shared.on_frame(&self.stage, frame, out),
                Err(error) => Err(error.into()),
            };
            *input = rest;
            match next {
                Ok(None) => {}
                Ok(Some(stage)) => {
                    if matches!(stage, ComponentStage::Open(_)) {
                        self.framer.set_limits(XmlLimits::SERVER);
                        self.framer.share();
                    }
                    self.stage = stage;
                }
                Err(error) => self.fail(error, out),
            }
        }
    }

    /// XEP-0114 3: the component may send stanzas from here on.
    pub fn accept_handshake(&self, out: &mut Vec<u8>) {
        if self.shared.sent == PeerOutputState::Header {
            out.extend_from_slice(b"<handshake/>");
        }
    }

    /// Ends the stream with an error. [`ComponentAction::Failed`] follows.
    pub fn fail(&mut self, error: impl Into<StreamError>, out: &mut Vec<u8>) {
        if matches!(self.stage, ComponentStage::Ended) {
            return;
        }
        let error = error.into();
        if self.shared.sent == PeerOutputState::Nothing {
            self.shared.open(None, out);
        }
        append(out, |out| error.write_to(out));
        self.close(out);
        self.shared.action = Some(ComponentAction::Failed(error));
    }

    /// Closes the stream.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if std::mem::replace(&mut self.shared.sent, PeerOutputState::Close) == PeerOutputState::Header {
            out.extend_from_slice(b"</stream:stream>");
        }
        self.stage = ComponentStage::Ended;
    }
}

type ComponentTransition = Result<Option<ComponentStage>, StreamError>;

impl ComponentContext {
    fn open(&mut self, from: Option<&str>, out: &mut Vec<u8>) {
        append(out, |out| {
            let _ =
                write!(out, "<?xml version='1.0'?><stream:stream xmlns='{}' id='{}'", ns::COMPONENT, self.id);
            let _ = write!(out, " xmlns:stream='{}'", ns::STREAM);
            if let Some(from) = from {
                out.push_str(" from='");
                escape_attribute(from, out);
                out.push('\'');
            }
            out.push('>');
        });
        self.sent = PeerOutputState::Header;
    }

    fn on_frame(
        &mut self,
        stage: &ComponentStage,
        frame: XmlFrame<'_>,
        out: &mut Vec<u8>,
    ) -> ComponentTransition {
        match (stage, frame) {
            (ComponentStage::Header, XmlFrame::Header(root)) => self.on_header(&root, out).map(Some),
            (_, XmlFrame::Header(_)) => Err(StreamCondition::InvalidXml.into()),
            (_, XmlFrame::End) => {
                self.action = Some(ComponentAction::Closed);
                if std::mem::replace(&mut self.sent, PeerOutputState::Close) == PeerOutputState::Header {
                    out.extend_from_slice(b"</stream:stream>");
                }
                Ok(Some(ComponentStage::Ended))
            }
            (_, XmlFrame::Element(element)) if element.is("error", ns::STREAM) => {
                let error = StreamError::parse(element.to_element().root());
                let error = error.unwrap_or_else(|| StreamCondition::UndefinedCondition.into());
                self.action = Some(ComponentAction::Failed(error));
                Ok(Some(ComponentStage::Ended))
            }
            (ComponentStage::Handshake(domain), XmlFrame::Element(element)) => {
                self.on_handshake(domain, &element).map(Some)
            }
            (ComponentStage::Open(domains), XmlFrame::Element(element)) => {
                self.on_stanza(domains, &element).map(|()| None)
            }
            (ComponentStage::Header | ComponentStage::Ended, XmlFrame::Element(_)) => Ok(None),
        }
    }

    fn on_header(&mut self, root: &RawElement<'_>, out: &mut Vec<u8>) -> Result<ComponentStage, StreamError> {
        if root.default_namespace() != ns::COMPONENT || !root.is("stream", ns::STREAM) {
            return Err(StreamCondition::InvalidNamespace.into());
        }
        let domain =
            root.attribute("to").and_then(|to| prepare_domainpart(&to).ok().map(|to| to.to_string()));
        let domain = domain.filter(|domain| self.known.contains_key(domain.as_str()));
        let Some(domain) = domain else {
            let text = "No component of this name is configured: see the setting components.secrets.";
            return Err(StreamError::new(StreamCondition::HostUnknown).with_text(text));
        };
        self.open(Some(&domain), out);
        Ok(ComponentStage::Handshake(domain.into()))
    }

    fn on_handshake(
        &mut self,
        domain: &str,
        element: &RawElement<'_>,
    ) -> Result<ComponentStage, StreamError> {
        let known = if element.is("handshake", ns::COMPONENT) { self.known.get(domain) } else { None };
        let text = element.to_element().text();
        let Some(known) = known.filter(|known| known.secret.verify_handshake(&text, &self.id)) else {
            return Err(StreamCondition::NotAuthorized.into());
        };
        let domains: Vec<Box<str>> = [domain.into()].into_iter().chain(known.names.iter().cloned()).collect();
        self.action = Some(ComponentAction::Authenticated(domains.clone()));
        Ok(ComponentStage::Open(domains))
    }

    /// Section 3: a stanza needs both addresses. The sender's must be in one of the component's domains.
    fn on_stanza(&mut self, domains: &[Box<str>], element: &RawElement<'_>) -> Result<(), StreamError> {
        let is_own = |name: &str| domains.iter().any(|domain| **domain == *name);
        let check_sender = |from: Option<&Jid>| match from {
            Some(from) if is_own(from.domain()) => Ok(()),
            _ => {
                let domains = domains.join(" or ");
                let text =
                    format!("The sender must be an address of {domains}: see the setting components.names.");
                Err(StreamError::new(StreamCondition::InvalidFrom).with_text(text))
            }
        };
        match read_stanza(element, ns::COMPONENT, is_own) {
            Ok(stanza) => {
                check_sender(stanza.from())?;
                if stanza.to().is_none() {
                    return Err(StreamCondition::ImproperAddressing.into());
                }
                self.action = Some(ComponentAction::Stanza(stanza));
            }
            Err(InvalidStanzaError::Stanza(response)) => {
                check_sender(response.to())?;
                self.action = Some(ComponentAction::ErrorResponse(response));
            }
            Err(InvalidStanzaError::Drop) => {}
            Err(InvalidStanzaError::Stream(error)) => return Err(error),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "<stream:stream xmlns='jabber:component:accept' \
                          xmlns:stream='http://etherx.jabber.org/streams' to='irc.example'>";

    /// Sends a header, this handshake and these bytes. Compares the resulting actions in short form, or the error of
    /// the stream.
    fn check(handshake: &str, sent: &str, expected: &[&str]) {
        let secret = ComponentSecret::new(b"secret");
        let known = ComponentCredentials { secret, names: vec!["people.example".into()] };
        let known = Arc::new(BTreeMap::from([("irc.example".into(), known)]));
        let mut stream = ComponentStream::new(known, Box::new(|id| id.fill(0)));
        let bytes = format!("{HEADER}{handshake}{sent}");
        let mut out = Vec::new();
        let mut actions = Vec::new();
        let mut input = bytes.as_bytes();
        while let PeerStreamProgress::Action(action) = stream.receive(&mut input, &mut out) {
            actions.push(match action {
                ComponentAction::Authenticated(domains) => domains.concat(),
                ComponentAction::Stanza(stanza) => format!("{} sent", stanza.id().unwrap_or("?")),
                ComponentAction::ErrorResponse(response) => {
                    format!("{} answered", response.id().unwrap_or("?"))
                }
                ComponentAction::Closed => "closed".to_owned(),
                ComponentAction::Failed(error) => error.condition.name().to_owned(),
            });
        }
        assert_eq!(actions, expected, "{handshake}{sent}");
    }

    #[test]
    fn components_prove_their_domain_and_send_in_its_name() {
        // The handshake for the stream id `AAAAAAAAAAAAAAAAAAAAAA`.
        let right = "<handshake>c4016d88874cef7f8e62c52f7e098f22677a68d5</handshake>";
        let message = |from| format!("<message id='1' from='{from}' to='juliet@example'/>");
        check(right, &message("#a%b@irc.example/x"), &["irc.examplepeople.example", "1 sent"]);
        // A bridge for rooms and people needs two domains on one connection.
        check(right, &message("a@people.example"), &["irc.examplepeople.example", "1 sent"]);
        check(right, &message("romeo@example"), &["irc.examplepeople.example", "invalid-from"]);
        let invalid_then_valid = message("a@irc.example/\u{202E}x") + &message("a@irc.example/x");
        check(right, &invalid_then_valid, &["irc.examplepeople.example", "1 answered", "1 sent"]);
        check(right, &message("Ann Lee@irc.example"), &["irc.examplepeople.example", "1 answered"]);
        check(right, &message("Ann Lee@example"), &["irc.examplepeople.example", "invalid-from"]);
        check(right, "<message id='1' to='juliet@example'/>", &["irc.examplepeople.example", "invalid-from"]);
        check(
            right,
            "<message id='1' from='irc.example'/>",
            &["irc.examplepeople.example", "improper-addressing"],
        );
        check(
            right,
            "<iq type='get' id='1' from='irc.example' to='a'/>",
            &["irc.examplepeople.example", "1 answered"],
        );
        check(right, "</stream:stream>", &["irc.examplepeople.example", "closed"]);
        check("<handshake>x</handshake>", "", &["not-authorized"]);
        check("", &message("irc.example"), &["not-authorized"]);
    }
}
