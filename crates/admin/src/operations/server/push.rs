//! `stentor check push`: diagnoses why no push notifications reach the devices of an account.

use clap::Args;
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::protocol::accounts::RESOURCE_ID_PREFIX;
use stentor_xml::{ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, IqType, Jid, ns};

use super::status;
use crate::cli::{CliError, CliSession, duration};
use crate::inputs::{AccountJid, DomainInput};
use crate::operations::domains::s2s;
use crate::operations::people::devices::age;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Find out why an account's phones get no push notifications
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckPush {
    /// The account's address, such as juliet@example.org
    pub jid: AccountJid,
}

/// A client that is registered for push notifications.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PushEntry {
    /// The client's resource.
    pub resource: String,
    /// The `resource` that was given to `push.register`, if the client uses it as its Bind 2 tag.
    pub tag: Option<String>,
    /// For a registration by `push.register`: an id for `client.remove`, which never means another device's token.
    pub id: Option<String>,
    /// The client's push service.
    pub service: String,
    /// The client's state: `connected`, `resumable` or `away`.
    pub state: String,
    /// Seconds since the client registered.
    pub age_seconds: u64,
    /// Seconds since the client was sent a push notification. `null` if it has reconnected since.
    pub woken_seconds: Option<u64>,
    /// Seconds since the push service last responded.
    pub answered_seconds: Option<u64>,
    /// The error condition of that response, if it was an error.
    pub error: Option<String>,
    /// True if the push service has been refusing notifications for hours, and is retried only once a day.
    pub is_off: bool,
    /// True if that error is not followed by a retry, so that only the next message tries again.
    #[serde(default)]
    pub is_dropped: bool,
}

impl Operation for CheckPush {
    const METADATA: OperationMetadata =
        OperationMetadata::new("check.push", AdminRole::Read, OperationEffect::Reads);
    type Output = Vec<PushEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        registrations(context, &self.jid).await
    }

    fn format_output(&self, clients: &Self::Output) -> Vec<String> {
        clients.iter().map(|push| line(push, registration_problem(push))).collect()
    }

    fn failure(&self, clients: &Self::Output) -> Option<ControlError> {
        if clients.is_empty() {
            return Some(ControlError::not_found(format!(
                "no client of {} has registered for push: allow the app to show notifications, and log in with it again",
                self.jid
            )));
        }
        clients.iter().find_map(|push| {
            Some(ControlError::refused(format!("{}: {}", push.resource, registration_problem(push)?)))
        })
    }

    /// Also tries to reach each push service.
    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let clients = cli_session.call(&self)?;
        let status = cli_session.call(&status::ShowStatus {})?;
        let hosts = [status.hosts, status.services].concat();
        let why = |push: &PushEntry| {
            registration_problem(push).or_else(|| unreachable(cli_session, &push.service, &hosts))
        };
        let checked: Vec<_> = clients.iter().map(why).collect();
        let checked = || clients.iter().zip(&checked);
        cli_session
            .output
            .print(&clients, |_| checked().map(|(push, why)| line(push, why.clone())).collect())?;
        let fault = checked().find_map(|(push, why)| Some(format!("{}: {}", push.resource, why.as_ref()?)));
        let failure = fault.map(ControlError::refused).or_else(|| self.failure(&clients));
        failure.map_or(Ok(()), |failure| Err(failure.into()))
    }
}

/// The push registrations of an account.
pub(crate) async fn registrations(
    context: &AdminContext,
    account: &BareJid,
) -> OperationResult<Vec<PushEntry>> {
    let query = ElementBuilder::new("clients", ns::PUSH).build();
    let list = context.send_iq(EntityKey::User(account.clone()), IqType::Get, &query).await?;
    Ok(list.iter().flat_map(|list| list.children()).map(push).collect())
}

/// The name of a registration for which the backend has given no resource. `digest` is that of the device's token.
pub(crate) fn default_name(digest: &str) -> String {
    format!("push-{digest:.12}")
}

/// An id that depends on the device's token, whose SHA-256 is `hash`. A default name does so by itself.
fn registration_id(name: &str, hash: &str) -> String {
    let digest = HEXLOWER.encode(&BASE64URL_NOPAD.decode(hash.as_bytes()).unwrap_or_default());
    if name == default_name(&digest) {
        format!("{RESOURCE_ID_PREFIX}{name}")
    } else {
        format!("{RESOURCE_ID_PREFIX}{name}~{hash:.12}")
    }
}

fn push(item: ElementRef<'_>) -> PushEntry {
    let since = |name| item.attribute(name)?.parse().ok().map(age);
    let text = |name| item.attribute(name).unwrap_or_default().to_owned();
    let name = item.attribute("tag").or(item.attribute("resource")).unwrap_or_default();
    PushEntry {
        id: item.attribute("device").map(|hash| registration_id(name, hash)),
        resource: text("resource"),
        tag: item.attribute("tag").map(str::to_owned),
        service: text("service"),
        state: text("state"),
        age_seconds: since("since").unwrap_or(0),
        woken_seconds: since("woken"),
        answered_seconds: since("answered"),
        error: item.attribute("error").map(str::to_owned),
        is_off: item.attribute("off").is_some(),
        is_dropped: item.attribute("dropped").is_some(),
    }
}

fn line(push: &PushEntry, problem: Option<String>) -> String {
    format!("{} by {}: {}", push.resource, push.service, problem.unwrap_or_else(|| state(push)))
}

/// The problem with a client's registration, if there is one.
fn registration_problem(push: &PushEntry) -> Option<String> {
    let ago = |seconds: Option<u64>| duration(seconds.unwrap_or(0));
    match &push.error {
        Some(error) if push.is_off => Some(format!(
            "its push service refused it permanently ({error}, {} ago); the server tries once a day, until the app registers again",
            ago(push.answered_seconds)
        )),
        Some(error) if push.is_dropped => Some(format!(
            "its push service could not wake it ({error}, {} ago); the server has dropped that notification, and tries again at the next message",
            ago(push.answered_seconds)
        )),
        Some(error) => Some(format!(
            "its push service could not wake it ({error}, {} ago); the server tries again for an hour, and at the next message",
            ago(push.answered_seconds)
        )),
        None => None,
    }
}

/// Why the server of a push service cannot be reached. `None` if it can, or if it is this server.
fn unreachable(cli_session: &mut CliSession, service: &str, hosts: &[String]) -> Option<String> {
    let domain = Jid::parse(service).map(|jid| jid.domain().to_owned()).unwrap_or_default();
    if hosts.contains(&domain) {
        return None;
    }
    match cli_session.call(&s2s::CheckRemoteDomain { domain: DomainInput(domain.clone()) }) {
        Ok(report) => {
            Some(format!("the server of its push service, {domain}, cannot be reached: {}", report.failure?))
        }
        Err(failure) => {
            Some(format!("its push service, {domain}, is on another server: {}", failure.message))
        }
    }
}

fn state(push: &PushEntry) -> String {
    match (push.woken_seconds, push.state.as_str()) {
        (Some(woken), _) => format!(
            "woken {} ago, but has not connected since; until it does, each call wakes it, and one message in five minutes, or each message if its notifications have content",
            duration(woken)
        ),
        (None, "connected") => "connected; it is woken if it does not acknowledge a message".to_owned(),
        (None, _) => "asleep; the next message wakes it".to_owned(),
    }
}
