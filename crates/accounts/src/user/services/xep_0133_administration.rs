//! XEP-0133 Service Administration, version 1.3.1: the account's side. The crate `admin` has the commands.
//!
//! An account that an operator has given a role has a record, so the role ends with the account. Such an account passes
//! its administrators' commands to the server, which checks the role, and responds to the client.

use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use stentor_engine::{Effects, Now};
use stentor_entity_core::account_model::ROLE;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::account_model::status::RoleScope;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::SetRole;
use stentor_entity_core::state::stored;
use stentor_entity_core::{OPERATION_NODES, STANDARD_NODES};
use stentor_xml::Element;
use stentor_xmpp::StanzaCondition;

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    requests: &[(IqTarget::Operator, SetRole::NAMESPACE, set_role)],
    records: &[(ROLE, |user, record| user.role = Some(decode_scope(record)))],
    on_removed: |user, _, _| user.role = None,
    ..ProtocolFeature::named("XEP-0133", "Service Administration", "1.3.1")
};

impl User {
    /// True if the account has a role that has not ended.
    pub(crate) fn has_role(&self, now: Now) -> bool {
        self.role.as_ref().is_some_and(|scope| !scope.has_ended(&self.hosts.domains, now.unix))
    }
}

/// Decodes the scope in the record [`ROLE`]. A damaged record counts as a role that does not end.
fn decode_scope(record: &[u8]) -> Box<RoleScope> {
    stored::decode(record).unwrap_or_default()
}

fn set_role(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let SetRole { record } = request.decode()?;
    if record.is_empty() {
        user.role = None;
        effects.delete(STATE, ROLE);
    } else {
        user.role = Some(decode_scope(record.as_bytes()));
        effects.put(STATE, ROLE, record);
    }
    Ok(HandlerResponse::Empty)
}

/// True if a node is that of an administrators' command.
pub(super) fn is_admin_node(node: &str) -> bool {
    node.starts_with(STANDARD_NODES) || node.starts_with(OPERATION_NODES)
}

/// Forwards a request of one of the account's clients to the server. A request for the command list carries the
/// account's own `menu`.
pub(super) fn forward_to_server(
    user: &User,
    request: &IqRequest<'_>,
    menu: Option<&Element>,
    effects: &mut Effects,
) -> HandlerResult {
    // 6
    if !user.has_role(request.now) {
        return Err(StanzaCondition::Forbidden.into());
    }
    let mut stanza = request.stanza.clone();
    if let Some(menu) = menu {
        stanza.push(menu);
    }
    effects.call(stanza);
    Ok(HandlerResponse::Deferred)
}
