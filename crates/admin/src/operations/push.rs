//! `stentor check push`: why no notifications reach the devices of an account.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Key;
use stentor_xml::{ElementBuilder, Node};
use stentor_xmpp::{IqType, Jid, ns};

use super::devices::age;
use super::{s2s, server};
use crate::cli::{Failure, Terminal, duration};
use crate::inputs::{Account, Domain};
use crate::{About, Answer, Caller, Context, ControlErrorKind, Effect, Operation, Role, Target};

/// Find out why an account's phones get no push notifications
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// The account's address, such as juliet@example.org
    pub jid: Account,
}

/// A client that can be woken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PushEntry {
    /// Its resource.
    pub resource: String,
    /// The service that wakes it.
    pub service: String,
    /// The client's state: `connected`, `resumable` or `away`.
    pub state: String,
    /// Seconds since it registered.
    pub age_seconds: u64,
    /// Seconds since it was woken. `None` if it has come back.
    pub woken_seconds: Option<u64>,
    /// Seconds since the service last answered.
    pub answered_seconds: Option<u64>,
    /// The error condition of that answer, if it was an error.
    pub error: Option<String>,
    /// True if the service has refused for hours, and is only tried once a day.
    pub is_off: bool,
}

impl Operation for Check {
    const ABOUT: About = About::new("check.push", Role::Read, Effect::Reads).level(1);
    type Output = Vec<PushEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let query = ElementBuilder::new("clients", ns::PUSH).build();
        let list = context.request(Key::User(self.jid.0), IqType::Get, &query).await?;
        Ok(list.iter().flat_map(|list| list.children()).map(push).collect())
    }

    fn lines(&self, clients: &Self::Output) -> Vec<String> {
        clients.iter().map(|push| line(push, why_silent(push))).collect()
    }

    /// Also tries to reach each push service.
    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        let clients = terminal.call(&self)?;
        let status = terminal.call(&server::Status {})?;
        let hosts = [status.hosts, status.services].concat();
        let why =
            |push: &PushEntry| why_silent(push).or_else(|| unreachable(terminal, &push.service, &hosts));
        let checked: Vec<_> = clients.iter().map(why).collect();
        let checked = || clients.iter().zip(&checked);
        terminal
            .output
            .print(&clients, |_| checked().map(|(push, why)| line(push, why.clone())).collect())?;
        if clients.is_empty() {
            let message = format!(
                "no client of {} has registered for push: an app does so when it logs in, if it may show notifications",
                self.jid
            );
            return Err(Failure::new(ControlErrorKind::NotFound, message));
        }
        let fault = checked().find_map(|(push, why)| Some(format!("{}: {}", push.resource, why.as_ref()?)));
        fault.map_or(Ok(()), |why| Err(Failure::new(ControlErrorKind::Refused, why)))
    }
}

fn push(item: Node<'_>) -> PushEntry {
    let since = |name| item.attribute(name)?.parse().ok().map(age);
    let text = |name| item.attribute(name).unwrap_or_default().to_owned();
    PushEntry {
        resource: text("resource"),
        service: text("service"),
        state: text("state"),
        age_seconds: since("since").unwrap_or(0),
        woken_seconds: since("woken"),
        answered_seconds: since("answered"),
        error: item.attribute("error").map(str::to_owned),
        is_off: item.attribute("off").is_some(),
    }
}

fn line(push: &PushEntry, problem: Option<String>) -> String {
    format!("{} by {}: {}", push.resource, push.service, problem.unwrap_or_else(|| state(push)))
}

/// The problem with a client's registration, if there is one.
fn why_silent(push: &PushEntry) -> Option<String> {
    let ago = |seconds: Option<u64>| duration(seconds.unwrap_or(0));
    match &push.error {
        Some(error) if push.is_off => Some(format!(
            "its push service refused it permanently ({error}, {} ago); the server tries once a day, until the app registers again",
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
fn unreachable(terminal: &mut Terminal, service: &str, hosts: &[String]) -> Option<String> {
    let domain = Jid::parse(service).map(|jid| jid.domain().to_owned()).unwrap_or_default();
    if hosts.contains(&domain) {
        return None;
    }
    match terminal.call(&s2s::Check { domain: Domain(domain.clone()) }) {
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
            "woken {} ago, but has not connected since; until it does, only calls wake it, and one message a day",
            duration(woken)
        ),
        (None, "connected") => "connected; it is woken if it does not acknowledge a message".to_owned(),
        (None, _) => "asleep; the next message wakes it".to_owned(),
    }
}
