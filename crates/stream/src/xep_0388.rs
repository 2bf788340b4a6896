//! XEP-0388 Extensible SASL Profile, version 1.0.4, and XEP-0386 Bind 2, version 1.1.0. With a single request, a
//! client authenticates, and either resumes its stream, or binds a resource and starts a session. There is a single
//! response for all of this.
//!
//! Tasks after the authentication (2.6.3) are not implemented.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use stentor_auth::{MechanismOffer, SaslFailure, payload};
use stentor_xml::{Element, RawElement, escape_text};
use stentor_xmpp::{BareJid, FullJid, ns, resource_id, unnamed_resource};

use crate::limits::{RESOURCE_BYTES, TAG_BYTES_MAX};
use crate::stage::ClientStreamContext;
use crate::xep_0198::SmElement;
use crate::xep_0484::{self, ClientLogin, FastTokenRequest};

/// The requests that a client sends with its authentication, and their results so far.
#[derive(Debug, Default)]
pub(crate) struct InlineRequests {
    /// The stream to resume, and the number of stanzas that the client has handled on it.
    pub(crate) resume: Option<(String, u32)>,
    pub(crate) bind: Option<Bind2Request>,
    /// The last data of the SASL exchange.
    pub(crate) data: Option<String>,
    /// `<failed/>`, if the stream could not be resumed.
    pub(crate) failed: String,
    /// The client's installation, if it names one.
    pub(crate) client: Option<ClientLogin>,
    pub(crate) token_request: FastTokenRequest,
    /// `<token/>`, if the client gets one.
    pub(crate) token: String,
}

/// A request for a resource (XEP-0386 3.2).
#[derive(Debug)]
pub(crate) struct Bind2Request {
    tag: Option<String>,
    /// The id of the client's installation. Its resource is always the same, so that its next session replaces the
    /// last one.
    agent: Option<String>,
    /// The request for stream management: whether the stream shall be resumable, and for how long.
    pub(crate) enable: Option<(bool, Option<u32>)>,
    pub(crate) session: SessionOptions,
}

/// The client's options for its new session (XEP-0386 3.2).
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionOptions {
    /// True if the client wants copies of the messages of its account's other clients (XEP-0280).
    pub(crate) carbons: bool,
    /// True if somebody is using the client (XEP-0352).
    pub(crate) is_active: bool,
}

impl InlineRequests {
    /// Reads `<authenticate/>`. Returns the requests and the initial response.
    pub(crate) fn parse(element: &RawElement<'_>) -> Result<(Self, Option<Vec<u8>>), SaslFailure> {
        let element = element.to_element();
        let response = element.child("initial-response", ns::SASL2).map(|response| response.text());
        let response = response.map(|text| payload::decode_response(text.trim())).transpose()?;
        let client = ClientLogin::parse(&element);
        let mut inline = Self {
            resume: command(&element, "resume").and_then(|sm_element| match sm_element {
                SmElement::Resume { previd, h } => Some((previd, h)),
                _ => None,
            }),
            bind: element.child("bind", ns::BIND2).map(|bind| {
                let tag = bind
                    .child("tag", ns::BIND2)
                    .map(|tag| tag.text())
                    .filter(|tag| tag.len() <= TAG_BYTES_MAX);
                let enable = match command(&bind.to_element(), "enable") {
                    Some(SmElement::Enable { resume, max }) => Some((resume, max)),
                    _ => None,
                };
                let session = SessionOptions {
                    carbons: bind.child("enable", ns::CARBONS).is_some(),
                    is_active: bind.child("inactive", ns::CLIENT_STATE).is_none(),
                };
                let agent = client.as_ref().map(|client| client.id.clone());
                Bind2Request { tag: tag.filter(|tag| !tag.is_empty()), agent, enable, session }
            }),
            token_request: FastTokenRequest::parse(&element),
            client,
            ..Self::default()
        };
        if let Some((client, bind)) = inline.client.as_mut().zip(inline.bind.as_ref()) {
            client.tag.clone_from(&bind.tag);
        }
        Ok((inline, response))
    }

    /// Appends the response (XEP-0388 2.6.1). `done` reports the bound resource or the resumed stream.
    pub(crate) fn write_success(
        &self,
        identity: &str,
        done: &str,
        context: &ClientStreamContext,
        out: &mut Vec<u8>,
    ) {
        context.write(out, |out| {
            for part in ["<success xmlns='", ns::SASL2, "'>"] {
                out.push_str(part);
            }
            if let Some(data) = &self.data {
                for part in ["<additional-data>", data, "</additional-data>"] {
                    out.push_str(part);
                }
            }
            out.push_str("<authorization-identifier>");
            escape_text(identity, out);
            for part in ["</authorization-identifier>", &self.failed, done, &self.token, "</success>"] {
                out.push_str(part);
            }
        });
    }
}

impl Bind2Request {
    /// The address with its resource. The resource has the client's tag, and a part that nobody can guess (XEP-0386
    /// 3.2.1).
    pub(crate) fn jid(&self, account: &BareJid, context: &mut ClientStreamContext) -> Option<FullJid> {
        let id = match &self.agent {
            Some(agent) => resource(account, agent, context),
            None => random_resource_id(context),
        };
        let tagged = self.tag.as_ref().and_then(|tag| account.with_resource(&format!("{tag}/{id}")).ok());
        tagged.or_else(|| account.with_resource(&unnamed_resource(&id)).ok())
    }
}

/// The suffix of all resources of an installation.
pub(crate) fn resource(account: &BareJid, agent: &str, context: &ClientStreamContext) -> String {
    let derived = context.settings.secret.derive(&format!("resource\0{account}\0{agent}"));
    resource_id(URL_SAFE_NO_PAD.encode(derived.get(..RESOURCE_BYTES).unwrap_or(&derived)))
}

/// The suffix of a resource whose client names no installation.
pub(crate) fn random_resource_id(context: &mut ClientStreamContext) -> String {
    resource_id(URL_SAFE_NO_PAD.encode(context.random::<RESOURCE_BYTES>()))
}

/// Reads a child element of stream management. `None` if it is absent or malformed.
fn command(parent: &Element, name: &str) -> Option<SmElement> {
    let child = parent.child(name, ns::STREAM_MANAGEMENT)?;
    SmElement::from_node(child).ok()
}

/// `<bound/>`, with the results of the requested features.
pub(crate) fn bound(features: &str) -> String {
    format!("<bound xmlns='{}'>{features}</bound>", ns::BIND2)
}

/// Encodes SASL data. An empty value is still present (XEP-0388 2.2).
pub(crate) fn encode(data: &[u8]) -> String {
    STANDARD.encode(data)
}

/// Appends the stream feature (XEP-0388 2.1, XEP-0386 3.1).
pub(crate) fn write_feature(offer: &MechanismOffer, has_management: bool, out: &mut String) {
    if offer.mechanisms().is_empty() {
        return;
    }
    for part in ["<authentication xmlns='", ns::SASL2, "'>"] {
        out.push_str(part);
    }
    for mechanism in offer.mechanisms() {
        for part in ["<mechanism>", mechanism.name(), "</mechanism>"] {
            out.push_str(part);
        }
    }
    let sm = if has_management { "<sm xmlns='urn:xmpp:sm:3'/>" } else { "" };
    for part in ["<inline>", sm, "<bind xmlns='", ns::BIND2, "'><inline>"] {
        out.push_str(part);
    }
    let features = [ns::CARBONS, ns::CLIENT_STATE].into_iter();
    for feature in features.chain(has_management.then_some(ns::STREAM_MANAGEMENT)) {
        for part in ["<feature var='", feature, "'/>"] {
            out.push_str(part);
        }
    }
    out.push_str("</inline></bind>");
    xep_0484::write_feature(offer, out);
    out.push_str("</inline></authentication>");
}

/// Appends `<failure/>` (XEP-0388 2.6.2).
pub(crate) fn write_failure(failure: SaslFailure, out: &mut String) {
    for part in ["<failure xmlns='", ns::SASL2, "'><", failure.name(), " xmlns='", ns::SASL, "'/></failure>"]
    {
        out.push_str(part);
    }
}
