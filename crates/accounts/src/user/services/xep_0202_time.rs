//! XEP-0202 Entity Time, version 2.0: the time of the server, in UTC.

use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::TIME],
    requests: &[(IqTarget::Server, ns::TIME, |_, request, _| time(request))],
    ..ProtocolFeature::named("XEP-0202", "Entity Time", "2.0")
};

fn time(request: &IqRequest<'_>) -> HandlerResult {
    require_get(request)?;
    let time = ElementBuilder::new("time", ns::TIME).open("tzo", ns::TIME).text("+00:00").close();
    Ok(HandlerResponse::Payload(
        time.open("utc", ns::TIME).text(&timestamp(request.now.unix)).close().build(),
    ))
}
