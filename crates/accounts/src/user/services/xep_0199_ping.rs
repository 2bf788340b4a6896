//! XEP-0199 XMPP Ping, version 2.0.1: responds to pings from the account's own clients, and to pings from anybody to
//! the server.

use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use stentor_xmpp::ns;

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::PING],
    requests: &[
        (IqTarget::OwnAccount, ns::PING, |_, request, _| pong(request)),
        (IqTarget::Server, ns::PING, |_, request, _| pong(request)),
    ],
    ..ProtocolFeature::named("XEP-0199", "XMPP Ping", "2.0.1")
};

/// 4.1, 4.2: responds to a ping.
fn pong(request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    Ok(HandlerResponse::Empty)
}
