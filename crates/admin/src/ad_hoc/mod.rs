//! Ad-hoc commands (XEP-0050) for accounts that have a role: those of XEP-0133, and one for each other operation.
//!
//! The account passes its client's request to this module. Nothing is stored between the stages of a command: without a
//! form it is answered by the form, and with one it runs.

mod derived;
mod xep_0133;

use std::sync::Arc;

use stentor_entities::user::{OPERATION_NODES, STANDARD_NODES};
use stentor_entities::xep_0004_forms::Submitted;
use stentor_runtime::OnCall;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{Condition, IqType, Stanza, StanzaError, ns};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::{AD_HOC_ARRIVING_MAX, AD_HOC_RESULT_BYTES_MAX};
use crate::{Answer, Caller, Context, ControlError, ControlErrorKind, Entry};
use xep_0133::{STANDARD, Standard};

/// The receiver of the requests that accounts pass on. They run on the caller's thread.
pub(crate) fn receiver(context: &Context) -> OnCall {
    let (context, thread, arriving) =
        (context.clone(), Handle::current(), Arc::new(Semaphore::new(AD_HOC_ARRIVING_MAX)));
    Box::new(move |request| {
        let Ok(arriving) = Arc::clone(&arriving).try_acquire_owned() else {
            return reply(&context, &request, Err(Condition::ResourceConstraint.into()));
        };
        let context = context.clone();
        thread.spawn(async move {
            reply(&context, &request, answer(&context, &request, arriving).await);
        });
    })
}

fn reply(context: &Context, request: &Stanza, answer: Result<Element, StanzaError>) {
    let reply = match answer {
        Ok(payload) => Some(request.result_reply(Some(&payload))),
        Err(error) => request.error_reply(error).map(|mut reply| {
            session_of(request).iter().for_each(|session| reply.push(session));
            reply
        }),
    };
    reply.into_iter().for_each(|reply| context.administration.answer_call(reply));
}

/// The command of a request without its form. Clients such as slixmpp find the session of an error by it.
fn session_of(request: &Stanza) -> Option<Element> {
    let command = request.child("command", ns::COMMANDS)?;
    let session = ElementBuilder::new("command", ns::COMMANDS).attr("node", command.attribute("node")?);
    Some(session.attr("sessionid", command.attribute("sessionid")?).build())
}

/// A command in the menu.
#[derive(Clone, Copy)]
enum Command {
    Standard(&'static Standard),
    Derived(&'static Entry),
}

impl Command {
    fn all() -> impl Iterator<Item = Self> {
        STANDARD.iter().map(Self::Standard).chain(derived::entries().map(Self::Derived))
    }

    fn node(self) -> String {
        match self {
            Self::Standard(command) => format!("{STANDARD_NODES}{}", command.node),
            Self::Derived(entry) => format!("{OPERATION_NODES}{}", entry.about.name),
        }
    }

    fn name(self) -> String {
        match self {
            Self::Standard(command) => command.name.to_owned(),
            Self::Derived(entry) => format!("{}: {}", entry.about.command(), entry.summary()),
        }
    }

    fn is_for(self, caller: &Caller) -> bool {
        match self {
            Self::Standard(command) => {
                Entry::named(command.operation).is_ok_and(|it| caller.may_call(&it.about))
            }
            Self::Derived(entry) => caller.may_call(&entry.about),
        }
    }

    async fn form(self, context: &Context, caller: &Caller, domain: &str) -> Answer<Element> {
        match self {
            Self::Standard(command) => command.form(context, caller, domain).await,
            Self::Derived(entry) => Ok(derived::form(entry)),
        }
    }

    async fn run(
        self,
        context: &Context,
        caller: &Caller,
        domain: &str,
        form: &Submitted,
    ) -> Answer<Element> {
        match self {
            Self::Standard(command) => command.run(context, caller, domain, form).await,
            Self::Derived(entry) => derived::run(entry, context, caller, form).await,
        }
    }
}

async fn answer(
    context: &Context,
    request: &Stanza,
    arriving: OwnedSemaphorePermit,
) -> Result<Element, StanzaError> {
    let (payload, from) = request.payload().zip(request.from()).ok_or(Condition::BadRequest)?;
    let caller = context.caller_of_account(&from.to_bare()).await.map_err(refusal)?;
    // A chat app has shown only the password.
    let has_factor = context.second_factor_since(&from.to_bare()).await.map_err(refusal)?.is_some();
    let caller = caller.filter(|_| !has_factor && !context.config().admin.second_factor_required);
    let caller = caller.map(|caller| context.admit(caller)).transpose().map_err(refusal)?;
    drop(arriving);
    if payload.namespace() == ns::DISCO_ITEMS {
        return Ok(menu(request, from.domain(), caller.as_ref()));
    }
    let (caller, node) = (caller.ok_or(Condition::Forbidden)?, payload.attribute("node").unwrap_or_default());
    // XEP-0133 5
    let command =
        Command::all().find(|command| command.node() == node).ok_or(Condition::FeatureNotImplemented)?;
    if !command.is_for(&caller) {
        return Err(Condition::Forbidden.into());
    }
    if payload.namespace() == ns::DISCO_INFO {
        return if request.iq_type() == IqType::Get {
            Ok(info(command))
        } else {
            Err(Condition::NotAllowed.into())
        };
    }
    let session = &context.hosts().session_of(Some(&payload));
    let stage = |status| {
        ElementBuilder::new("command", ns::COMMANDS)
            .attr("node", node)
            .attr("sessionid", session)
            .attr("status", status)
    };
    let invalid = |what| {
        StanzaError::new(Condition::BadRequest)
            .with_application(format!("<{what} xmlns='{}'/>", ns::COMMANDS))
    };
    let domain = request.to().unwrap_or(from).domain();
    let is_complete = matches!(command, Command::Standard(command) if !command.has_form());
    let form = Submitted::within(payload.root()).or_else(|| is_complete.then(Submitted::default));
    match (payload.attribute("action").unwrap_or("execute"), form) {
        ("cancel", _) => Ok(stage("canceled").build()),
        ("execute" | "next" | "complete", Some(form)) if form.is_cancelled() => Ok(stage("canceled").build()),
        ("execute" | "next" | "complete", Some(form)) => {
            let result = command.run(context, &caller, domain, &form).await.map_err(refusal)?;
            Ok(stage("completed").child(result.root()).build())
        }
        ("execute" | "next" | "complete", None) => {
            let form = command.form(context, &caller, domain).await.map_err(refusal)?;
            let actions = stage("executing").open("actions", ns::COMMANDS).attr("execute", "complete");
            Ok(actions.open("complete", ns::COMMANDS).close().close().child(form.root()).build())
        }
        ("prev", _) => Err(invalid("bad-action")),
        _ => Err(invalid("malformed-action")),
    }
}

/// XEP-0050 2.2: the account's own commands, which come with the request, and those that its role allows.
fn menu(request: &Stanza, domain: &str, caller: Option<&Caller>) -> Element {
    let own = request.children().last().map(|menu| request.element(menu));
    let query = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", ns::COMMANDS);
    let query = own.iter().flat_map(Element::children).fold(query, ElementBuilder::child);
    let commands = Command::all().filter(|command| caller.is_some_and(|caller| command.is_for(caller)));
    let item = |query: ElementBuilder, command: Command| {
        let item = query.open("item", ns::DISCO_ITEMS).attr("jid", domain);
        item.attr("node", command.node()).attr("name", command.name()).close()
    };
    commands.fold(query, item).build()
}

/// XEP-0050 2.3
fn info(command: Command) -> Element {
    let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", command.node());
    let identity =
        query.open("identity", ns::DISCO_INFO).attr("category", "automation").attr("type", "command-node");
    let feature =
        |query: ElementBuilder, name| query.open("feature", ns::DISCO_INFO).attr("var", name).close();
    [ns::COMMANDS, ns::DATA_FORMS]
        .into_iter()
        .fold(identity.attr("name", command.name()).close(), feature)
        .build()
}

/// The first lines of an answer that fit into a stanza. A last one says if there are more.
fn fitting(lines: &[String], has_more: bool) -> Vec<&str> {
    let mut bytes = 0;
    let fits = |line: &&String| {
        // Each may be in an element of its own.
        bytes += line.len() + 16;
        bytes <= AD_HOC_RESULT_BYTES_MAX
    };
    let mut shown: Vec<_> = lines.iter().take_while(fits).map(String::as_str).collect();
    if has_more || shown.len() < lines.len() {
        shown.push("There may be more. The command line and the console show everything.");
    }
    shown
}

/// XEP-0050 4.3: a text for the person.
fn note(text: &str) -> Element {
    ElementBuilder::new("note", ns::COMMANDS).attr("type", "info").text(text).build()
}

fn refusal(error: ControlError) -> StanzaError {
    let condition = match error.kind {
        ControlErrorKind::BadRequest => Condition::BadRequest,
        ControlErrorKind::Forbidden => Condition::Forbidden,
        ControlErrorKind::NotFound => Condition::ItemNotFound,
        ControlErrorKind::Conflict => Condition::Conflict,
        ControlErrorKind::Refused => Condition::NotAcceptable,
        ControlErrorKind::Unavailable if error.is_lasting => Condition::NotAllowed,
        ControlErrorKind::Unavailable | ControlErrorKind::TooManyRequests => Condition::ResourceConstraint,
        ControlErrorKind::TimedOut | ControlErrorKind::Fault => Condition::InternalServerError,
    };
    StanzaError::new(condition).with_text(error.message)
}
