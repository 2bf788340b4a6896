//! XEP-0092 Software Version, version 1.1, of the server.

use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::VERSION],
    requests: &[(IqTarget::Server, ns::VERSION, |user, request, _| version(user, request))],
    ..ProtocolFeature::named("XEP-0092", "Software Version", "1.1")
};

fn version(user: &User, request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    let query = ElementBuilder::new("query", ns::VERSION).open("name", ns::VERSION).text("Stentor").close();
    Ok(HandlerResponse::Payload(query.open("version", ns::VERSION).text(&user.hosts.version).close().build()))
}
