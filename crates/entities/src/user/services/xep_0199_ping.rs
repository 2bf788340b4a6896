//! XEP-0199 XMPP Ping, version 2.0.1: answers pings from the account's own clients, and pings from anybody to the
//! server.

use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request, only_get};
use stentor_xmpp::ns;

pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::PING],
    requests: &[
        (Asked::OwnAccount, ns::PING, |_, request, _| pong(request)),
        (Asked::Server, ns::PING, |_, request, _| pong(request)),
    ],
    ..Feature::named("XEP-0199", "XMPP Ping", "2.0.1")
};

/// 4.1, 4.2
fn pong(request: &Request<'_>) -> Answer {
    only_get(request)?;
    Ok(Reply::Done)
}
