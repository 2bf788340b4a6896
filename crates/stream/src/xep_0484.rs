//! XEP-0484 Fast Authentication Streamlining Tokens, version 0.2.0. A client that has logged in by XEP-0388 gets a
//! token. Until the token expires, the client can log in with it by one message. `stentor-auth` has the stored data
//! of tokens.
//!
//! Logins in the early data of TLS are not implemented, because no listener accepts early data.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_auth::limits::TOKEN_TTL_MILLISECONDS;
use stentor_auth::{Credential, KnownClient, Mechanism, MechanismOffer, TokenVerdict};
use stentor_xml::{Element, escape_attribute};
use stentor_xmpp::{BareJid, ns};

use crate::limits::{AGENT_NAME_BYTES_MAX, TOKEN_NUMBER_BYTES, USER_AGENT_BYTES_MAX};
use crate::stage::ClientStreamContext;

/// A login of a client that names its installation (XEP-0388 2.3).
#[derive(Clone, Debug, Default)]
pub struct ClientLogin {
    /// The id that the client has chosen.
    pub id: String,
    /// The name of the software.
    pub software: Option<String>,
    /// The name of the device.
    pub device: Option<String>,
    /// The suffix of the client's resources.
    pub resource: String,
    /// The prefix that the client wants for its resource (XEP-0386 3.2).
    pub tag: Option<String>,
    /// The number of the token that the client used to log in, and whether this token is revoked.
    pub used: Option<(String, bool)>,
    /// The number of the client's next token, and the token's mechanism.
    pub token: Option<(String, Mechanism)>,
}

/// The stored data of a client that says it has a token.
#[derive(Debug)]
pub struct TokenLookup {
    /// The client.
    pub client: KnownClient,
    /// The credentials of the account.
    pub credential: Credential,
    /// The current time, in milliseconds since 1970 UTC.
    pub now: u64,
}

/// A client's requests about tokens.
#[derive(Debug, Default)]
pub(crate) struct FastTokenRequest {
    /// True to revoke the client's token. `None` if the client does not log in by one.
    pub(crate) fast: Option<bool>,
    /// The mechanism for which it wants a token.
    request: Option<String>,
}

impl FastTokenRequest {
    /// Reads the requests from `<authenticate/>`.
    pub(crate) fn parse(element: &Element) -> Self {
        let fast = element.child("fast", ns::FAST);
        let is_true = |value: &str| matches!(value, "1" | "true");
        let request = element.child("request-token", ns::FAST);
        Self {
            fast: fast.map(|fast| fast.attribute("invalidate").is_some_and(is_true)),
            request: request.and_then(|request| request.attribute("mechanism")).map(str::to_owned),
        }
    }

    /// The mechanism of the client's next token, if it gets one. It does if it requested one, or if its token `old`
    /// must be renewed (3.5).
    pub(crate) fn next_token_mechanism(
        &self,
        offer: &MechanismOffer,
        old: Option<Mechanism>,
    ) -> Option<Mechanism> {
        let find_offered = |name: &String| offer.token_mechanisms().find(|offered| offered.name() == name);
        let renewed = if self.fast == Some(true) { None } else { old };
        self.request.as_ref().and_then(find_offered).or(renewed)
    }
}

impl ClientLogin {
    /// Reads `<user-agent/>`. `None` if it has no id, because then nothing is stored.
    pub(crate) fn parse(element: &Element) -> Option<Self> {
        let agent = element.child("user-agent", ns::SASL2)?;
        let id = agent.attribute("id").filter(|id| !id.is_empty() && id.len() <= USER_AGENT_BYTES_MAX)?;
        let text = |name| {
            let text = agent.child(name, ns::SASL2).map(|child| child.text());
            text.filter(|text| !text.is_empty() && text.len() <= AGENT_NAME_BYTES_MAX)
        };
        let software = text("software");
        let device = text("device");
        Some(Self { id: id.to_owned(), software, device, ..Self::default() })
    }

    /// Sets the next token, for this mechanism.
    pub(crate) fn grant(&mut self, mechanism: Option<Mechanism>, context: &mut ClientStreamContext) {
        self.token = mechanism
            .map(|mechanism| (URL_SAFE_NO_PAD.encode(context.random::<TOKEN_NUMBER_BYTES>()), mechanism));
    }

    /// The client's next token.
    pub(crate) fn token(&self, account: &BareJid, context: &ClientStreamContext) -> Option<String> {
        let (number, _) = self.token.as_ref()?;
        Some(context.settings.secret.token(account, &self.id, number))
    }
}

impl TokenLookup {
    /// Checks whether the client has proved one of its tokens.
    pub(crate) fn check(
        &self,
        proof: &stentor_auth::TokenProof,
        id: &str,
        context: &ClientStreamContext,
    ) -> TokenVerdict {
        let time = (self.now, TOKEN_TTL_MILLISECONDS);
        self.client.check(proof, id, &self.credential, &context.settings.secret, time)
    }
}

/// Appends the mechanisms for tokens, inside the feature of XEP-0388 (3.1).
pub(crate) fn write_feature(offer: &MechanismOffer, out: &mut String) {
    for part in ["<fast xmlns='", ns::FAST, "'>"] {
        out.push_str(part);
    }
    for mechanism in offer.token_mechanisms() {
        for part in ["<mechanism>", mechanism.name(), "</mechanism>"] {
            out.push_str(part);
        }
    }
    out.push_str("</fast>");
}

/// `<token/>` (3.3). `ends` is the time when it expires, in the format of XEP-0082.
pub(crate) fn token(token: &str, ends: &str) -> String {
    let mut out = format!("<token xmlns='{}' expiry='", ns::FAST);
    escape_attribute(ends, &mut out);
    for part in ["' token='", token, "'/>"] {
        out.push_str(part);
    }
    out
}
