//! Subscriptions that wait for an owner's approval (XEP-0060 8.7). With an ad-hoc command (XEP-0050), an owner first
//! asks for the list of their nodes, and then chooses one. The chosen node resends its pending requests. The
//! server stores nothing between the two steps.

use super::NodeService;
use super::user_relations::{UserRelations, owned_nodes};
use crate::pubsub::model::{PubSubError, address};
use crate::stanza::response::{IqResponse, IqResult};
use crate::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use crate::xep_0115_caps::with_features;
use stentor_engine::{Effects, EntityEvent, EntityKey};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError, ns};

/// The node name of the command.
const GET_PENDING: &str = "http://jabber.org/protocol/pubsub#get-pending";
/// The type of the form with which an owner approves a subscription.
pub(crate) const AUTHORIZATION: &str = "http://jabber.org/protocol/pubsub#subscribe_authorization";

/// True if this name in a service discovery request means the service's commands, and not a node.
pub(crate) fn is_command(name: &str) -> bool {
    matches!(name, ns::COMMANDS | GET_PENDING)
}

/// The response to service discovery about the service's commands (XEP-0050 2.2, 2.3).
pub(super) fn command_disco(payload: &Element, service: &str) -> Option<Element> {
    let name = payload.attribute("node").filter(|name| is_command(name))?;
    let query = ElementBuilder::new("query", payload.namespace()).attr("node", name);
    if payload.namespace() == ns::DISCO_ITEMS {
        let item = query.open("item", ns::DISCO_ITEMS).attr("jid", service).attr("node", GET_PENDING);
        let item = item.attr("name", "Subscriptions awaiting your approval").close();
        return Some(
            if name == ns::COMMANDS { item } else { ElementBuilder::new("query", ns::DISCO_ITEMS) }.build(),
        );
    }
    let kind = if name == ns::COMMANDS { "command-list" } else { "command-node" };
    let query =
        query.open("identity", ns::DISCO_INFO).attr("category", "automation").attr("type", kind).close();
    Some(with_features(query, [ns::COMMANDS, ns::DATA_FORMS]).build())
}

/// One stage of the command, with a form to fill in or a note, if there is one.
pub(crate) fn command_stage(session: &str, status: &str, form: Option<&Element>) -> Element {
    let command = ElementBuilder::new("command", ns::COMMANDS).attr("node", GET_PENDING);
    let command = command.attr("sessionid", session).attr("status", status);
    form.into_iter().map(Element::root).fold(command, ElementBuilder::child).build()
}

/// The form that lists the nodes of an owner.
pub(super) fn form(session: &str, own: &UserRelations) -> Result<Element, StanzaError> {
    let nodes: Vec<&str> = owned_nodes(own).collect();
    if nodes.is_empty() {
        return Err(PubSubError::Forbidden.into());
    }
    let field = FormField {
        options: &nodes,
        is_required: true,
        ..FormField::new("pubsub#node", "list-single", "Node")
    };
    let form = forms::write("form", AUTHORIZATION, [field]);
    Ok(command_stage(session, "executing", Some(&form)))
}

impl NodeService {
    /// Handles a `<command/>` request.
    pub(super) fn handle_command(
        &mut self,
        stanza: &Stanza,
        payload: &Element,
        effects: &mut Effects,
    ) -> IqResult {
        if payload.attribute("node") != Some(GET_PENDING) {
            return Err(StanzaCondition::ItemNotFound.into());
        }
        let form = SubmittedForm::find_in(payload.root());
        let is_cancelled = form.as_ref().is_some_and(SubmittedForm::is_cancelled);
        if is_cancelled || payload.attribute("action") == Some("cancel") {
            return Ok(IqResponse::Payload(command_stage(
                &self.hosts.command_session_id(Some(payload)),
                "canceled",
                None,
            )));
        }
        let Some(form) = form else { return self.look_up(stanza, payload, effects) };
        let node = form.value("pubsub#node").ok_or(StanzaCondition::BadRequest)?;
        let node = address::node_address(&self.service, node).ok_or(StanzaCondition::ItemNotFound)?;
        effects.send(EntityKey::Node(node), EntityEvent::Relay(stanza.clone()));
        Ok(IqResponse::Deferred)
    }
}
