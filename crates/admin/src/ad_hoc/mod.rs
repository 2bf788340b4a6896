//! Ad-hoc commands (XEP-0050) for accounts that have a role: those of XEP-0133, and one for each other operation.
//!
//! The account passes its client's request to this module. Nothing is stored between the stages of a command: a request
//! without a form gets the form, and one with a form runs the command.

mod derived;
mod xep_0133;

use std::sync::Arc;

use stentor_entity_core::xep_0004_forms::SubmittedForm;
use stentor_entity_core::{OPERATION_NODES, STANDARD_NODES};
use stentor_runtime::CallHandler;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Stanza, StanzaCondition, StanzaError, ns};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::{AD_HOC_RESULT_BYTES_MAX, AD_HOC_ROLE_LOOKUPS_MAX};
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationEntry, OperationResult};
use xep_0133::{STANDARD_COMMANDS, StandardCommand};

/// The handler for the requests that accounts forward. They run on the caller's runtime.
pub(crate) fn request_handler(context: &AdminContext) -> CallHandler {
    let context = context.clone();
    let runtime = Handle::current();
    let lookup_permits = Arc::new(Semaphore::new(AD_HOC_ROLE_LOOKUPS_MAX));
    Box::new(move |request| {
        let Ok(lookup_permit) = Arc::clone(&lookup_permits).try_acquire_owned() else {
            return reply(&context, &request, Err(StanzaCondition::ResourceConstraint.into()));
        };
        let context = context.clone();
        runtime.spawn(async move {
            reply(&context, &request, handle_request(&context, &request, lookup_permit).await);
        });
    })
}

fn reply(context: &AdminContext, request: &Stanza, result: Result<Element, StanzaError>) {
    let reply = match result {
        Ok(payload) => Some(request.result_reply(Some(&payload))),
        Err(error) => request.error_reply(error).map(|mut reply| {
            if let Some(session) = command_without_form(request) {
                reply.push(&session);
            }
            reply
        }),
    };
    if let Some(reply) = reply {
        context.administration.respond_to_call(reply);
    }
}

/// The command of a request without its form. Clients such as slixmpp find the session of an error by it.
fn command_without_form(request: &Stanza) -> Option<Element> {
    let command = request.child("command", ns::COMMANDS)?;
    let session = ElementBuilder::new("command", ns::COMMANDS).attr("node", command.attribute("node")?);
    Some(session.attr("sessionid", command.attribute("sessionid")?).build())
}

/// A command in the menu.
#[derive(Clone, Copy)]
enum AdHocCommand {
    Standard(&'static StandardCommand),
    Derived(&'static OperationEntry),
}

impl AdHocCommand {
    fn all() -> impl Iterator<Item = Self> {
        STANDARD_COMMANDS.iter().map(Self::Standard).chain(derived::exposed_operations().map(Self::Derived))
    }

    fn node(self) -> String {
        match self {
            Self::Standard(command) => format!("{STANDARD_NODES}{}", command.node),
            Self::Derived(entry) => format!("{OPERATION_NODES}{}", entry.metadata.name),
        }
    }

    fn name(self) -> String {
        match self {
            Self::Standard(command) => command.name.to_owned(),
            Self::Derived(entry) => format!("{}: {}", entry.metadata.command(), entry.summary()),
        }
    }

    fn is_allowed_for(self, caller: &Caller) -> bool {
        match self {
            Self::Standard(command) => {
                OperationEntry::find(command.operation).is_ok_and(|entry| caller.may_call(&entry.metadata))
            }
            Self::Derived(entry) => caller.may_call(&entry.metadata),
        }
    }

    /// True if the caller's menu has this command.
    fn is_offered_to(self, caller: &Caller) -> bool {
        match self {
            Self::Standard(_) => self.is_allowed_for(caller),
            Self::Derived(entry) => caller.is_offered(&entry.metadata),
        }
    }

    async fn form(self, context: &AdminContext, caller: &Caller, domain: &str) -> OperationResult<Element> {
        match self {
            Self::Standard(command) => command.form(context, caller, domain).await,
            Self::Derived(entry) => Ok(derived::form(entry)),
        }
    }

    async fn run(
        self,
        context: &AdminContext,
        caller: &Caller,
        domain: &str,
        form: &SubmittedForm,
    ) -> OperationResult<Element> {
        match self {
            Self::Standard(command) => command.run(context, caller, domain, form).await,
            Self::Derived(entry) => derived::run(entry, context, caller, domain, form).await,
        }
    }
}

async fn handle_request(
    context: &AdminContext,
    request: &Stanza,
    lookup_permit: OwnedSemaphorePermit,
) -> Result<Element, StanzaError> {
    let (payload, from) = request.payload().zip(request.from()).ok_or(StanzaCondition::BadRequest)?;
    let caller = context.caller_for_account(&from.to_bare()).await.map_err(to_stanza_error)?;
    // An XMPP client has authenticated only with the password.
    let has_factor = context.second_factor_since(&from.to_bare()).await.map_err(to_stanza_error)?.is_some();
    let caller = match caller {
        Some(caller) if !has_factor && !context.config().admin.second_factor_required => {
            Some(context.admit(caller).map_err(to_stanza_error)?)
        }
        _ => None,
    };
    drop(lookup_permit);
    if payload.namespace() == ns::DISCO_ITEMS {
        return Ok(menu(request, from.domain(), caller.as_ref()));
    }
    let caller = caller.ok_or(StanzaCondition::Forbidden)?;
    let node = payload.attribute("node").unwrap_or_default();
    // XEP-0133 5
    let command = AdHocCommand::all()
        .find(|command| command.node() == node)
        .ok_or(StanzaCondition::FeatureNotImplemented)?;
    if !command.is_allowed_for(&caller) {
        return Err(StanzaCondition::Forbidden.into());
    }
    if payload.namespace() == ns::DISCO_INFO {
        return if request.iq_type() == IqType::Get {
            Ok(info(command))
        } else {
            Err(StanzaCondition::NotAllowed.into())
        };
    }
    let session = &context.hosts().command_session_id(Some(&payload));
    let stage = |status| {
        ElementBuilder::new("command", ns::COMMANDS)
            .attr("node", node)
            .attr("sessionid", session)
            .attr("status", status)
    };
    let invalid = |what| {
        StanzaError::new(StanzaCondition::BadRequest)
            .with_application(format!("<{what} xmlns='{}'/>", ns::COMMANDS))
    };
    // An account can address only its own domain, but its role may be limited to another.
    let domain = caller.domain.as_deref().unwrap_or_else(|| request.to().unwrap_or(from).domain());
    let is_complete = matches!(command, AdHocCommand::Standard(command) if !command.has_form());
    let form = SubmittedForm::find_in(payload.root()).or_else(|| is_complete.then(SubmittedForm::default));
    match (payload.attribute("action").unwrap_or("execute"), form) {
        ("cancel", _) => Ok(stage("canceled").build()),
        ("execute" | "next" | "complete", Some(form)) if form.is_cancelled() => Ok(stage("canceled").build()),
        ("execute" | "next" | "complete", Some(form)) => {
            let result = command.run(context, &caller, domain, &form).await.map_err(to_stanza_error)?;
            Ok(stage("completed").child(result.root()).build())
        }
        ("execute" | "next" | "complete", None) => {
            let form = command.form(context, &caller, domain).await.map_err(to_stanza_error)?;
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
    let commands =
        AdHocCommand::all().filter(|command| caller.is_some_and(|caller| command.is_offered_to(caller)));
    let item = |query: ElementBuilder, command: AdHocCommand| {
        let item = query.open("item", ns::DISCO_ITEMS).attr("jid", domain);
        item.attr("node", command.node()).attr("name", command.name()).close()
    };
    commands.fold(query, item).build()
}

/// XEP-0050 2.3
fn info(command: AdHocCommand) -> Element {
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

/// The first lines of an output that fit into a stanza. A final line says if there are more.
fn truncate_lines(lines: &[String], has_more: bool) -> Vec<&str> {
    let mut bytes = 0;
    let fits = |line: &&String| {
        // Each may be in an element of its own.
        bytes += line.len() + 16;
        bytes <= AD_HOC_RESULT_BYTES_MAX
    };
    let mut shown: Vec<_> = lines.iter().take_while(fits).map(String::as_str).collect();
    if has_more || shown.len() < lines.len() {
        shown.push(
            "The list may be incomplete. Use the command line or the admin console to see all entries.",
        );
    }
    shown
}

/// XEP-0050 4.3: a text for the person.
fn note(text: &str) -> Element {
    ElementBuilder::new("note", ns::COMMANDS).attr("type", "info").text(text).build()
}

fn to_stanza_error(error: ControlError) -> StanzaError {
    let condition = match error.kind {
        ControlErrorKind::BadRequest => StanzaCondition::BadRequest,
        ControlErrorKind::Forbidden => StanzaCondition::Forbidden,
        ControlErrorKind::NotFound => StanzaCondition::ItemNotFound,
        ControlErrorKind::Conflict => StanzaCondition::Conflict,
        ControlErrorKind::Refused => StanzaCondition::NotAcceptable,
        ControlErrorKind::Unavailable if error.is_permanent => StanzaCondition::NotAllowed,
        ControlErrorKind::Unavailable | ControlErrorKind::TooManyRequests => {
            StanzaCondition::ResourceConstraint
        }
        ControlErrorKind::TimedOut | ControlErrorKind::Fault => StanzaCondition::InternalServerError,
    };
    StanzaError::new(condition).with_text(error.to_string())
}
