//! XEP-0050 Ad-Hoc Commands, version 1.3.0: things that the server does for an account. Clients show them as a menu.
//!
//! The server stores nothing between the stages of a command. If a command needs a form and comes without one, the
//! server sends the form. If it comes with the form, the server runs it. So no command can expire, and a client
//! cannot go back to an earlier stage. All texts are in English, whatever language the client asks for.

use super::xep_0133_administration as administration;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqHandler, IqRequest, require_get};
use crate::user::{User, account};
use stentor_engine::Effects;
use stentor_entity_core::stanza::xep_0004_forms as forms;
use stentor_entity_core::stanza::xep_0115_caps::with_features;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, StanzaCondition, StanzaError, ns};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::COMMANDS],
    requests: &[(IqTarget::Server, ns::COMMANDS, run), (IqTarget::OwnAccount, ns::COMMANDS, run)],
    ..ProtocolFeature::named("XEP-0050", "Ad-Hoc Commands", "1.3.0")
};

/// All commands, in the order of the menu.
const COMMANDS: &[&AdHocCommand] = &[&account::INVITE, &account::LIST_DEVICES, &account::REMOVE_DEVICE];

/// A command that an account can run.
pub(crate) struct AdHocCommand {
    /// The node by which clients request the command.
    pub node: &'static str,
    /// The name in the menu.
    pub name: &'static str,
    /// The function that runs the command. It responds with [`completed`] or [`form_response`].
    pub run: IqHandler,
}

/// True if the sender has commands here. Accounts have commands at their own server. Guests have none.
fn is_served(user: &User, request: &IqRequest<'_>) -> bool {
    let is_own_client = request.origin.client().is_some() && request.to_domain == user.jid.domain();
    is_own_client && !stentor_xmpp::is_guest(&user.jid)
}

/// 2.2: the list of commands.
pub(super) fn list_commands(user: &User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    require_get(request)?;
    let query = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", ns::COMMANDS);
    let commands: &[&AdHocCommand] = if is_served(user, request) { COMMANDS } else { &[] };
    let menu = commands.iter().fold(query, |query, command| {
        let item = query.open("item", ns::DISCO_ITEMS).attr("jid", user.jid.domain());
        item.attr("node", command.node).attr("name", command.name).close()
    });
    if user.has_role(request.now) && is_served(user, request) {
        return administration::forward_to_server(user, request, Some(&menu.build()), effects);
    }
    Ok(HandlerResponse::Payload(menu.build()))
}

/// 2.2: service discovery about the list of commands, or about one command. `None` for any other node.
pub(super) fn disco_info(
    user: &User,
    request: &IqRequest<'_>,
    node: &str,
    effects: &mut Effects,
) -> Option<HandlerResult> {
    let (kind, name) = match COMMANDS.iter().find(|command| command.node == node) {
        Some(_) if !is_served(user, request) => return Some(Err(StanzaCondition::Forbidden.into())),
        Some(command) => ("command-node", command.name),
        None if node == ns::COMMANDS => ("command-list", "Commands"),
        None if !administration::is_admin_node(node) => return None,
        None if !is_served(user, request) => return Some(Err(StanzaCondition::Forbidden.into())),
        None => return Some(administration::forward_to_server(user, request, None, effects)),
    };
    let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", node);
    let query = query.open("identity", ns::DISCO_INFO).attr("category", "automation");
    let query = query.attr("type", kind).attr("name", name).close();
    let query = with_features(query, [ns::COMMANDS, ns::DATA_FORMS]);
    Some(require_get(request).map(|()| HandlerResponse::Payload(query.build())).map_err(Into::into))
}

/// 2.4: executes a command.
fn run(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    if !is_served(user, request) {
        return Err(StanzaCondition::Forbidden.into());
    }
    let node = if request.kind == IqType::Set { request.payload.attribute("node") } else { None };
    let node = node.ok_or(StanzaCondition::BadRequest)?;
    if administration::is_admin_node(node) {
        return administration::forward_to_server(user, request, None, effects);
    }
    let command =
        COMMANDS.iter().find(|command| command.node == node).ok_or(StanzaCondition::ItemNotFound)?;
    if forms::cancels_command(request.payload.root()) {
        return Ok(HandlerResponse::Payload(response_builder(user, request, "canceled").build()));
    }
    match request.payload.attribute("action") {
        None | Some("execute" | "next" | "complete") => (command.run)(user, request, effects),
        Some("prev") => Err(command_error("bad-action")),
        Some(_) => Err(command_error("malformed-action")),
    }
}

/// 4.4: the error for a request that is not valid. `what` is the specific condition.
pub(crate) fn command_error(what: &str) -> StanzaError {
    StanzaError::new(StanzaCondition::BadRequest)
        .with_application(format!("<{what} xmlns='{}'/>", ns::COMMANDS))
}

/// The response when the command is done. `content` is shown to the person: a form of type `result`, or a note.
pub(crate) fn completed(user: &mut User, request: &IqRequest<'_>, content: &Element) -> Element {
    response_builder(user, request, "completed").child(content.root()).build()
}

/// The response that asks the client to fill in a form.
pub(crate) fn form_response(user: &mut User, request: &IqRequest<'_>, form: &Element) -> Element {
    let response = response_builder(user, request, "executing")
        .open("actions", ns::COMMANDS)
        .attr("execute", "complete");
    response.open("complete", ns::COMMANDS).close().close().child(form.root()).build()
}

/// 4.3: a text for the person. `kind` is `info`, `warn` or `error`.
pub(crate) fn note(kind: &str, text: &str) -> Element {
    ElementBuilder::new("note", ns::COMMANDS).attr("type", kind).text(text).build()
}

/// Starts a response. It has the session id that the client sent, or a new one.
fn response_builder(user: &mut User, request: &IqRequest<'_>, status: &str) -> ElementBuilder {
    let given = |name| request.payload.attribute(name).filter(|value| !value.is_empty());
    let fresh = || user.client_of(request).map(crate::user::Resource::next_iq_id);
    let session = given("sessionid").map(str::to_owned).or_else(fresh).unwrap_or_default();
    let builder =
        ElementBuilder::new("command", ns::COMMANDS).attr("node", given("node").unwrap_or_default());
    builder.attr("sessionid", &session).attr("status", status)
}
