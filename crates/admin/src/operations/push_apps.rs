//! `stentor push`: the apps of the settings, and a trial with an account's devices.

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::protocol::push::{ListRegistered, Notification, Notify, Verdict};

use crate::cli::{Failure, Terminal, table};
use crate::inputs::Account;
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Operation, Role, Target,
};

/// List the apps that get push notifications from this server
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {}

/// The apps of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PushAppList {
    /// One entry for each.
    pub entries: Vec<PushAppEntry>,
}

/// An app.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PushAppEntry {
    /// Its name.
    pub name: String,
    /// `fcm`, `apns` or `webpush`.
    pub service: String,
    /// For Web Push: the key with which a browser subscribes.
    pub public_key: Option<String>,
    /// The service's answer, if it has not accepted this member's last notification.
    pub failure: Option<String>,
}

impl Operation for List {
    const ABOUT: About = About::new("push.list", Role::Read, Effect::Reads);
    type Output = PushAppList;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<PushAppList> {
        let entry = |app: &stentor_config::PushAppConfig| PushAppEntry {
            name: app.name.clone(),
            service: app.calls.service.name().to_owned(),
            public_key: context.push_apps.public_key(&app.name),
            failure: context.push_apps.refusal(&app.name),
        };
        Ok(PushAppList { entries: context.config().push_apps.iter().map(entry).collect() })
    }

    fn lines(&self, list: &PushAppList) -> Vec<String> {
        if list.entries.is_empty() {
            return vec!["the configuration has no [[push_app]]".to_owned()];
        }
        let row = |it: &PushAppEntry| {
            let [state, key] =
                [(&it.failure, "ok"), (&it.public_key, "-")].map(|(it, none)| it.as_deref().unwrap_or(none));
            [&it.name, &it.service, state, key].map(str::to_owned).to_vec()
        };
        table(&["NAME", "SERVICE", "STATE", "PUBLIC KEY"], &list.entries.iter().map(row).collect::<Vec<_>>())
    }
}

/// Send a notification to each device of an account, and show what its service answers
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Test {
    /// The account's address, such as juliet@example.org
    pub jid: Account,
}

/// The answers for an account's devices.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PushTested {
    /// One entry for each device.
    pub entries: Vec<PushAnswer>,
}

/// A service's answer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PushAnswer {
    /// The resource of the client.
    pub resource: String,
    /// Its app.
    pub app: String,
    /// The meaning of the answer: `accepted`, `gone`, `later` or `misconfigured`.
    pub verdict: String,
    /// The answer's status and reason, or why there is none.
    pub answer: String,
}

impl Operation for Test {
    const ABOUT: About = About::new("push.test", Role::Administer, Effect::Changes);
    type Output = PushTested;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<PushTested> {
        let (account, devices) = (self.jid.to_string(), context.tell(&self.jid, ListRegistered {}).await?.0);
        if devices.is_empty() {
            return Err(ControlError::not_found(format!(
                "no client of {account} has registered with a [[push_app]]"
            )));
        }
        let last_message_body = Some("Test notification".to_owned());
        let notification =
            Notification { kind: "test".to_owned(), account, last_message_body, ..Notification::default() };
        let calls = devices.into_iter().map(|to| Notify { to, notification: notification.clone() }).map(
            |call| async move {
                let (verdict, answer) = context.push_apps.send(&call).await;
                let verdict = match verdict {
                    Verdict::Accepted => "accepted",
                    Verdict::Gone => "gone",
                    Verdict::Later(_) => "later",
                    Verdict::Misconfigured => "misconfigured",
                };
                PushAnswer {
                    resource: call.to.resource,
                    app: call.to.app,
                    verdict: verdict.to_owned(),
                    answer,
                }
            },
        );
        Ok(PushTested { entries: join_all(calls).await })
    }

    fn lines(&self, tested: &PushTested) -> Vec<String> {
        let row =
            |it: &PushAnswer| [&it.resource, &it.app, &it.verdict, &it.answer].map(String::clone).to_vec();
        table(&["CLIENT", "APP", "VERDICT", "ANSWER"], &tested.entries.iter().map(row).collect::<Vec<_>>())
    }

    /// Fails unless each service has accepted its notification.
    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        let tested = terminal.call(&self)?;
        terminal.output.print(&tested, |tested| self.lines(tested))?;
        let refused = tested.entries.iter().find(|it| it.verdict != "accepted");
        refused.map_or(Ok(()), |it| {
            Err(Failure::new(ControlErrorKind::Refused, format!("{}: {}", it.resource, it.answer)))
        })
    }
}
