//! XEP-0012 Last Activity, version 2.0: of an account whose user is offline, and the server's uptime.

use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, require_get};
use serde_json::Value;
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::stored;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Stanza, StanzaCondition, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::LAST_ACTIVITY],
    account_features: &[ns::LAST_ACTIVITY],
    requests: &[
        (IqTarget::OwnAccount, ns::LAST_ACTIVITY, |user, request, _| user.last_activity(request)),
        (IqTarget::Account, ns::LAST_ACTIVITY, |user, request, _| user.last_activity(request)),
        (IqTarget::Server, ns::LAST_ACTIVITY, |user, request, _| user.server_uptime(request)),
    ],
    records: &[(LAST, |user, record| user.last_activity = read(record))],
    on_removed: |user, _, _| user.last_activity = None,
    ..ProtocolFeature::named("XEP-0012", "Last Activity", "2.0")
};

/// The name of the record of the last logout, in the collection `state`.
const LAST: &str = "last";

/// The time and the status text of the last logout.
fn read(record: &[u8]) -> Option<(u64, Box<str>)> {
    let record: Value = stored::decode(record)?;
    let status = record.get("status").and_then(Value::as_str).unwrap_or_default();
    Some((record.get("at")?.as_u64()?, status.into()))
}

impl User {
    /// Remembers when the last resource ended.
    pub(crate) fn record_last_activity(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.resources.iter().any(|resource| resource.presence.is_some()) {
            return;
        }
        self.put_last_activity(now.unix, &stanza.child_text("status").unwrap_or_default(), effects);
    }

    /// Stores the time and the status text of the last logout.
    pub(crate) fn put_last_activity(&mut self, at: u64, status: &str, effects: &mut Effects) {
        self.last_activity = Some((at, status.into()));
        effects.put(STATE, LAST, serde_json::json!({ "v": 1, "at": at, "status": status }).to_string());
    }

    /// Seconds since the account was last available (3), for those who see its presence.
    fn last_activity(&self, request: &IqRequest<'_>) -> HandlerResult {
        require_get(request)?;
        // Section 3 requires `forbidden`, and RFC 6121 8.5.1 requires `service-unavailable` for an account that does
        // not exist. Both cases get the latter, so that nobody can tell them apart.
        self.check_trusted(request)?;
        let is_online = !self.resources.is_empty();
        let (seconds, status) = match &self.last_activity {
            _ if is_online => (0, ""),
            Some((at, status)) => (request.now.unix.saturating_sub(*at) / 1_000, &**status),
            None => return Err(StanzaCondition::ItemNotFound.into()),
        };
        let query = ElementBuilder::new("query", ns::LAST_ACTIVITY).attr("seconds", seconds.to_string());
        Ok(HandlerResponse::Payload(query.text(status).build()))
    }

    /// Seconds since the server started (5).
    fn server_uptime(&self, request: &IqRequest<'_>) -> HandlerResult {
        require_get(request)?;
        let seconds = request.now.unix.saturating_sub(self.hosts.started) / 1_000;
        let query = ElementBuilder::new("query", ns::LAST_ACTIVITY).attr("seconds", seconds.to_string());
        Ok(HandlerResponse::Payload(query.build()))
    }
}
