//! XEP-0215 External Service Discovery, version 1.0.0: STUN and TURN servers, which calls need to connect, with
//! temporary passwords. Updates are not pushed (3.2), since a password outlives the sessions of most clients.

use crate::stanza::xep_0203_delay::timestamp;
use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use std::fmt;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{StanzaCondition, is_guest, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::EXTERNAL_SERVICES],
    requests: &[(IqTarget::Server, ns::EXTERNAL_SERVICES, |user, request, _| handle_request(user, request))],
    ..ProtocolFeature::named("XEP-0215", "External Service Discovery", "1.0.0")
};

/// How long a password is valid. A call that begins with it may be long.
const CREDENTIAL_TTL_SECONDS: u64 = 7 * 24 * 3_600;
/// How long a guest's password is valid. Anybody can be a guest, so the password must not be worth taking away.
const GUEST_CREDENTIAL_TTL_SECONDS: u64 = 3_600;

/// A server for calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IceServer {
    /// `stun`, `stuns`, `turn` or `turns`.
    pub kind: Box<str>,
    /// Its name or IP address.
    pub host: Box<str>,
    /// Its port.
    pub port: u16,
    /// `udp` or `tcp`.
    pub transport: Box<str>,
}

/// The servers for calls.
#[derive(Clone, Default)]
pub struct IceServers {
    /// The servers that clients get.
    pub servers: Vec<IceServer>,
    /// The secret that TURN servers share with this one (coturn's `static-auth-secret`). Without it, they need no
    /// password.
    pub secret: Option<Box<[u8]>>,
}

impl fmt::Debug for IceServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CallServers").field(&self.servers).finish()
    }
}

impl IceServers {
    /// Returns a username and a password for the TURN servers, if there is a secret. `expires` is in Unix seconds.
    ///
    /// The username has the time at which it expires, and the password is its signature. coturn calls this the TURN REST
    /// API. The username also has a hash of the account. So a TURN server can count by users, but the other side of a
    /// call, which may see the name, does not learn the account.
    pub fn credentials(&self, account: &str, expires: u64) -> Option<(String, String)> {
        let secret = self.secret.as_deref()?;
        let mut hidden = data_encoding::HEXLOWER.encode(&sign(secret, account));
        hidden.truncate(16);
        let name = format!("{expires}:{hidden}");
        let password = STANDARD.encode(sign(secret, &name));
        Some((name, password))
    }
}

impl IceServer {
    /// True for a TURN server, which takes credentials. A STUN server takes none.
    pub fn has_passwords(&self) -> bool {
        self.kind.starts_with("turn")
    }
}

fn handle_request(user: &User, request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    // 3: only clients of this server may use the servers for calls.
    if request.origin.client().is_none() {
        return Err(StanzaCondition::Forbidden.into());
    }
    let all = &user.hosts.calls;
    let payload = &request.payload;
    let (name, requested) = match payload.name() {
        "services" => ("services", payload.root()),
        "credentials" => {
            // 3.3: the request must have both.
            let service = payload.child("service", ns::EXTERNAL_SERVICES);
            let service =
                service.filter(|service| service.attribute("host").and(service.attribute("type")).is_some());
            ("credentials", service.ok_or(StanzaCondition::BadRequest)?)
        }
        _ => return Err(StanzaCondition::BadRequest.into()),
    };
    let is_requested = |server: &&IceServer| {
        let is = |attribute, value: &str| requested.attribute(attribute).is_none_or(|wanted| wanted == value);
        is("type", &server.kind) && is("host", &server.host) && is("port", &server.port.to_string())
    };
    let mut found = all.servers.iter().filter(is_requested).peekable();
    if name == "credentials" && found.peek().is_none() {
        return Err(StanzaCondition::ItemNotFound.into());
    }
    let mut response = ElementBuilder::new(name, ns::EXTERNAL_SERVICES);
    if let Some(kind) = payload.attribute("type") {
        response = response.attr("type", kind);
    }
    let valid_for = if is_guest(&user.jid) { GUEST_CREDENTIAL_TTL_SECONDS } else { CREDENTIAL_TTL_SECONDS };
    let expires = request.now.unix / 1_000 + valid_for;
    for server in found {
        let IceServer { kind, host, port, transport } = server;
        response = response.open("service", ns::EXTERNAL_SERVICES).attr("type", kind).attr("host", host);
        response = response.attr("port", port.to_string()).attr("transport", transport);
        if server.has_passwords()
            && let Some((name, password)) = all.credentials(user.jid.as_str(), expires)
        {
            response = response.attr("username", &name).attr("password", &password);
            response = response.attr("expires", timestamp(expires * 1_000)).attr("restricted", "true");
        }
        response = response.close();
    }
    Ok(HandlerResponse::Payload(response.build()))
}

fn sign(secret: &[u8], text: &str) -> [u8; 20] {
    let mut mac = Hmac::<Sha1>::new_from_slice(secret).expect("HMAC takes keys of any length");
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().into()
}
