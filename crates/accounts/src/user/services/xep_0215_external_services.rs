//! XEP-0215 External Service Discovery, version 1.0.0: STUN and TURN servers, which calls need to connect, with
//! temporary passwords. Updates are not pushed (3.2), since a password outlives the sessions of most clients.

use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use stentor_entity_core::IceServer;
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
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
