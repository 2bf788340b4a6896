//! `stentor push`: lists the configured apps, and sends a test notification to an account's devices.

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::protocol::push::{ListAppRegistrations, PushNotification, PushRequest, PushVerdict};
use stentor_jobs::push::result_name;

use crate::cli::table;
use crate::inputs::AccountJid;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the apps that get push notifications from this server
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListPushApps {}

/// The apps of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PushAppList {
    /// One entry for each.
    pub entries: Vec<PushAppEntry>,
}

/// An app.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PushAppEntry {
    /// The app's name.
    pub name: String,
    /// `fcm`, `apns` or `webpush`.
    pub service: String,
    /// For Web Push: the key with which a browser subscribes.
    pub public_key: Option<String>,
    /// The push service's response, if it rejected this server's last notification.
    pub failure: Option<String>,
}

impl Operation for ListPushApps {
    const METADATA: OperationMetadata =
        OperationMetadata::new("push.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = PushAppList;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<PushAppList> {
        let entry = |app: &stentor_config::PushAppConfig| PushAppEntry {
            name: app.name.clone(),
            service: app.calls.service.name().to_owned(),
            public_key: context.push_apps.public_key(&app.name),
            failure: context.push_apps.last_rejection(&app.name),
        };
        Ok(PushAppList { entries: context.config().push_apps.iter().map(entry).collect() })
    }

    fn format_output(&self, list: &PushAppList) -> Vec<String> {
        if list.entries.is_empty() {
            return vec!["the configuration has no [[push_app]]".to_owned()];
        }
        let row = |app: &PushAppEntry| {
            let state = app.failure.as_deref().unwrap_or("ok");
            let key = app.public_key.as_deref().unwrap_or("-");
            [&app.name, &app.service, state, key].map(str::to_owned).to_vec()
        };
        table(&["NAME", "SERVICE", "STATE", "PUBLIC KEY"], &list.entries.iter().map(row).collect::<Vec<_>>())
    }
}

/// Send a notification to each device of an account, and show the push service's response
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TestPushApp {
    /// The account's address, such as juliet@example.org
    pub jid: AccountJid,
}

/// The push services' responses for an account's devices.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PushTested")]
pub struct PushTestReport {
    /// One entry for each device.
    pub entries: Vec<PushTestResult>,
}

/// A push service's response.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PushAnswer")]
pub struct PushTestResult {
    /// The resource of the client.
    pub resource: String,
    /// The client's app.
    pub app: String,
    /// The meaning of the response: `accepted`, `gone`, `later` or `misconfigured`.
    pub verdict: String,
    /// The verdict as the metrics count it, which tells `device-rejected` and `message-rejected` from `misconfigured`.
    #[serde(default)]
    pub result: Option<String>,
    /// The response's status and reason, or why there was no response.
    pub answer: String,
}

impl Operation for TestPushApp {
    const METADATA: OperationMetadata =
        OperationMetadata::new("push.test", AdminRole::Administer, OperationEffect::Changes);
    type Output = PushTestReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<PushTestReport> {
        let account = self.jid.to_string();
        let devices = context.send_request(&self.jid, ListAppRegistrations {}).await?.0;
        if devices.is_empty() {
            return Err(ControlError::not_found(format!(
                "no client of {account} has registered with a [[push_app]]; log in with the app, \
                     and allow notifications"
            )));
        }
        let last_message_body = Some("Test notification".to_owned());
        let notification = PushNotification {
            kind: "test".to_owned(),
            account,
            last_message_body,
            ..PushNotification::default()
        };
        let calls = devices
            .into_iter()
            .map(|to| PushRequest { to, notification: notification.clone(), number: 0 })
            .map(|call| async move {
                let (verdict, answer) = context.push_apps.send(&call).await;
                let result = Some(result_name(verdict).to_owned());
                let verdict = match verdict {
                    PushVerdict::Accepted => "accepted",
                    PushVerdict::Gone => "gone",
                    PushVerdict::Later(_) | PushVerdict::MessageLater(_) => "later",
                    PushVerdict::Misconfigured
                    | PushVerdict::MessageRejected
                    | PushVerdict::DeviceRejected => "misconfigured",
                };
                PushTestResult {
                    resource: call.to.resource,
                    app: call.to.app,
                    verdict: verdict.to_owned(),
                    result,
                    answer,
                }
            });
        Ok(PushTestReport { entries: join_all(calls).await })
    }

    fn format_output(&self, tested: &PushTestReport) -> Vec<String> {
        let row = |result: &PushTestResult| {
            let verdict = result.result.as_ref().unwrap_or(&result.verdict);
            [&result.resource, &result.app, verdict, &result.answer].map(String::clone).to_vec()
        };
        table(&["CLIENT", "APP", "VERDICT", "ANSWER"], &tested.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn failure(&self, tested: &PushTestReport) -> Option<ControlError> {
        let refused = tested.entries.iter().find(|result| result.verdict != "accepted")?;
        Some(ControlError::refused(format!("{}: {}", refused.resource, refused.answer)))
    }
}
