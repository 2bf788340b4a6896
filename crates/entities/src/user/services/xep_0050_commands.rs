//! XEP-0050 Ad-Hoc Commands, version 1.3.0: things that the server does for an account. Clients show them as a menu.
//!
//! The server stores nothing between the stages of a command. If a command needs a form and comes without one, the
//! server sends the form. If it comes with the form, the server runs it. So no command can expire, and a client
//! cannot go back to an earlier stage. All texts are in English, whatever language the client asks for.

use super::xep_0133_administration as administration;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Handler, Reply, Request, only_get};
use crate::user::{User, account};
use crate::xep_0115_caps::with_features;
use stentor_engine::Effects;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, IqType, StanzaError, ns};

pub(crate) const FEATURE: Feature = Feature {
    server_features: &[ns::COMMANDS],
    requests: &[(Asked::Server, ns::COMMANDS, run), (Asked::OwnAccount, ns::COMMANDS, run)],
    ..Feature::named("XEP-0050", "Ad-Hoc Commands", "1.3.0")
};

/// All commands, in the order of the menu.
const COMMANDS: &[&Command] = &[&account::INVITE, &account::LIST, &account::REMOVE];

/// A command that an account can run.
pub(crate) struct Command {
    /// The node by which clients request the command.
    pub node: &'static str,
    /// The name in the menu.
    pub name: &'static str,
    /// The function that runs the command. It answers with [`completed`] or [`asks`].
    pub run: Handler,
}

/// True if the sender has commands here. Accounts have commands at their own server. Guests have none.
fn is_served(user: &User, request: &Request<'_>) -> bool {
    let is_own_client = request.origin.client().is_some() && request.to_domain == user.jid.domain();
    is_own_client && !stentor_xmpp::is_guest(&user.jid)
}

/// 2.2: the list of commands.
pub(super) fn menu(user: &User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    only_get(request)?;
    let query = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", ns::COMMANDS);
    let commands = COMMANDS.iter().filter(|_| is_served(user, request));
    let menu = commands.fold(query, |query, command| {
        let item = query.open("item", ns::DISCO_ITEMS).attr("jid", user.jid.domain());
        item.attr("node", command.node).attr("name", command.name).close()
    });
    if user.has_role && is_served(user, request) {
        return administration::pass_on(user, request, Some(&menu.build()), effects);
    }
    Ok(Reply::With(menu.build()))
}

/// 2.2: service discovery about the list of commands, or about one command. `None` for any other node.
pub(super) fn about(user: &User, request: &Request<'_>, node: &str, effects: &mut Effects) -> Option<Answer> {
    let (kind, name) = match COMMANDS.iter().find(|command| command.node == node) {
        Some(_) if !is_served(user, request) => return Some(Err(Condition::Forbidden.into())),
        Some(command) => ("command-node", command.name),
        None if node == ns::COMMANDS => ("command-list", "Commands"),
        None if !administration::is_node(node) => return None,
        None if !is_served(user, request) => return Some(Err(Condition::Forbidden.into())),
        None => return Some(administration::pass_on(user, request, None, effects)),
    };
    let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", node);
    let query = query.open("identity", ns::DISCO_INFO).attr("category", "automation");
    let query = query.attr("type", kind).attr("name", name).close();
    let query = with_features(query, [ns::COMMANDS, ns::DATA_FORMS]);
    Some(only_get(request).map(|()| Reply::With(query.build())).map_err(Into::into))
}

/// 2.4
fn run(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    if !is_served(user, request) {
        return Err(Condition::Forbidden.into());
    }
    let node = request.payload.attribute("node").filter(|_| request.kind == IqType::Set);
    let node = node.ok_or(Condition::BadRequest)?;
    if administration::is_node(node) {
        return administration::pass_on(user, request, None, effects);
    }
    let command = COMMANDS.iter().find(|command| command.node == node).ok_or(Condition::ItemNotFound)?;
    match request.payload.attribute("action") {
        None | Some("execute" | "next" | "complete") => (command.run)(user, request, effects),
        Some("cancel") => Ok(Reply::With(answer(user, request, "canceled").build())),
        Some("prev") => Err(refusal("bad-action")),
        Some(_) => Err(refusal("malformed-action")),
    }
}

/// 4.4: the error for a request that is not valid. `what` is the specific condition.
pub(crate) fn refusal(what: &str) -> StanzaError {
    StanzaError::new(Condition::BadRequest).with_application(format!("<{what} xmlns='{}'/>", ns::COMMANDS))
}

/// The answer when the command is done. `said` is shown to the person: a form of type `result`, or a note.
pub(crate) fn completed(user: &mut User, request: &Request<'_>, said: &Element) -> Element {
    answer(user, request, "completed").child(said.root()).build()
}

/// The answer that asks the client to fill in a form.
pub(crate) fn asks(user: &mut User, request: &Request<'_>, form: &Element) -> Element {
    let answer = answer(user, request, "executing").open("actions", ns::COMMANDS).attr("execute", "complete");
    answer.open("complete", ns::COMMANDS).close().close().child(form.root()).build()
}

/// 4.3: a text for the person. `kind` is `info`, `warn` or `error`.
pub(crate) fn note(kind: &str, text: &str) -> Element {
    ElementBuilder::new("note", ns::COMMANDS).attr("type", kind).text(text).build()
}

/// Starts an answer. It has the session id that the client sent, or a new one.
fn answer(user: &mut User, request: &Request<'_>, status: &str) -> ElementBuilder {
    let given = |name| request.payload.attribute(name).filter(|value| !value.is_empty());
    let fresh = || user.client_of(request).map(crate::user::Resource::next_iq_id);
    let session = given("sessionid").map(str::to_owned).or_else(fresh).unwrap_or_default();
    let answer = ElementBuilder::new("command", ns::COMMANDS).attr("node", given("node").unwrap_or_default());
    answer.attr("sessionid", &session).attr("status", status)
}
