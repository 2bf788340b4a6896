//! XEP-0012 Last Activity, version 2.0: of an account whose user is offline, and the server's uptime.

use crate::user::User;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request, only_get};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, ns};

/// See the module.
pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::LAST_ACTIVITY],
    account_features: &[ns::LAST_ACTIVITY],
    requests: &[
        (Asked::OwnAccount, ns::LAST_ACTIVITY, |user, request, _| user.last_activity(request)),
        (Asked::Account, ns::LAST_ACTIVITY, |user, request, _| user.last_activity(request)),
        (Asked::Server, ns::LAST_ACTIVITY, |user, request, _| user.server_uptime(request)),
    ],
    ..Feature::named("XEP-0012", "Last Activity", "2.0")
};

impl User {
    /// Seconds since the account was last available (3), for those who see its presence.
    fn last_activity(&self, request: &Request<'_>) -> Answer {
        only_get(request)?;
        // Section 3 requires `forbidden`, and RFC 6121 8.5.1 requires `service-unavailable` for an account that does
        // not exist. Both cases get the latter, so that nobody can tell them apart.
        self.check_trusted(request)?;
        let is_here = !self.resources.is_empty();
        let (seconds, status) = match &self.last_activity {
            _ if is_here => (0, ""),
            Some((at, status)) => (request.now.unix.saturating_sub(*at) / 1_000, &**status),
            None => return Err(Condition::ItemNotFound.into()),
        };
        let query = ElementBuilder::new("query", ns::LAST_ACTIVITY).attr("seconds", seconds.to_string());
        Ok(Reply::With(query.text(status).build()))
    }

    /// Seconds since the server started (5).
    fn server_uptime(&self, request: &Request<'_>) -> Answer {
        only_get(request)?;
        let seconds = request.now.unix.saturating_sub(self.hosts.started) / 1_000;
        let query = ElementBuilder::new("query", ns::LAST_ACTIVITY).attr("seconds", seconds.to_string());
        Ok(Reply::With(query.build()))
    }
}
