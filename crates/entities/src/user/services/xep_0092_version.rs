//! XEP-0092 Software Version, version 1.1, of the server.

use crate::user::User;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request, only_get};
use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::VERSION],
    requests: &[(Asked::Server, ns::VERSION, |user, request, _| version(user, request))],
    ..Feature::named("XEP-0092", "Software Version", "1.1")
};

fn version(user: &User, request: &Request<'_>) -> Answer {
    only_get(request)?;
    let query = ElementBuilder::new("query", ns::VERSION).open("name", ns::VERSION).text("Stentor").close();
    Ok(Reply::With(query.open("version", ns::VERSION).text(&user.hosts.version).close().build()))
}
