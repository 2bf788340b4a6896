//! XEP-0202 Entity Time, version 2.0: the time of the server, in UTC.

use crate::stanza::xep_0203_delay::timestamp;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request, only_get};
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::TIME],
    requests: &[(Asked::Server, ns::TIME, |_, request, _| time(request))],
    ..Feature::named("XEP-0202", "Entity Time", "2.0")
};

fn time(request: &Request<'_>) -> Answer {
    only_get(request)?;
    let time = ElementBuilder::new("time", ns::TIME).open("tzo", ns::TIME).text("+00:00").close();
    Ok(Reply::With(time.open("utc", ns::TIME).text(&timestamp(request.now.unix)).close().build()))
}
