//! `stentor webhook`: shows the state of the webhooks, and sends a test event to one.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use stentor_config::WebhookConfig;
use stentor_entity_core::webhooks::backlog::QueueHead;
use stentor_entity_core::webhooks::{QUEUE_COUNT, WebhookEvent, queue_key};
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};

use crate::cli::table;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the webhooks, with their queued events and their last failure
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListWebhooks {}

/// The webhooks of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WebhookList {
    /// One entry for each.
    pub webhooks: Vec<WebhookEntry>,
}

/// A webhook and its backlog in the whole cluster. Times have the format of RFC 3339.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WebhookEntry {
    /// The webhook's name.
    pub name: String,
    /// The scheme, host and port of its URL.
    pub receiver: String,
    /// The event types that the webhook receives.
    pub events: Vec<String>,
    /// The number of queued events.
    pub backlog_events: u64,
    /// The size of the queued events in bytes.
    pub backlog_bytes: u64,
    /// When the oldest event was queued.
    pub oldest: Option<String>,
    /// Dropped events that have not been reported to the receiver yet.
    pub dropped: u64,
    /// All dropped events, also those that have been reported to the receiver.
    #[serde(default)]
    pub dropped_total: u64,
    /// When the receiver last accepted events.
    pub delivered: Option<String>,
    /// When requests began to fail.
    pub failing_since: Option<String>,
    /// Why the requests fail.
    pub failure: Option<String>,
    /// When the next request is made, while requests fail.
    pub next_attempt: Option<String>,
}

/// Reports the webhooks whose receivers accept no events.
pub(crate) const HEALTH: HealthCheck<AdminContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(alerts(context)) };

async fn alerts(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let mut alerts = Vec::new();
    for webhook in &context.config().webhooks {
        if let Some(failure) = entry(context, webhook).await?.failure {
            alerts.push(
                AlertSubject::Webhook
                    .warning(format!("The webhook {} gets no events: {failure}", webhook.name)),
            );
        }
    }
    Ok(alerts)
}

async fn entry(context: &AdminContext, webhook: &WebhookConfig) -> OperationResult<WebhookEntry> {
    let mut heads = Vec::new();
    for key in (0..QUEUE_COUNT).filter_map(|number| queue_key(&webhook.name, number)) {
        let head = QueueHead::from_rows(&context.read(key, QueueHead::queries()).await?);
        heads.push(head.ok_or_else(|| {
            ControlError::internal(format!(
                "a queue of {} is unreadable; run `stentor store check`",
                webhook.name
            ))
        })?);
    }
    let failure = heads.iter().filter_map(|head| head.state.failure.clone()).min();
    let dropped: u64 = heads.iter().map(QueueHead::dropped_count).sum();
    let reported_drops: u64 = heads.iter().filter_map(|head| head.state.reported_drops).sum();
    Ok(WebhookEntry {
        name: webhook.name.clone(),
        receiver: webhook.url.origin().to_owned(),
        events: webhook.events.iter().map(|kind| kind.name().to_owned()).collect(),
        backlog_events: heads.iter().map(QueueHead::event_count).sum(),
        backlog_bytes: heads.iter().map(QueueHead::bytes).sum(),
        oldest: heads.iter().filter_map(QueueHead::oldest_at).min().map(AdminContext::timestamp),
        dropped,
        dropped_total: dropped + reported_drops,
        next_attempt: heads.iter().filter_map(|head| head.state.retry_at).min().map(AdminContext::timestamp),
        delivered: heads.iter().filter_map(|head| head.state.delivered_at).max().map(AdminContext::timestamp),
        failing_since: failure.as_ref().map(|(since, _)| AdminContext::timestamp(*since)),
        failure: failure.map(|(_, reason)| reason),
    })
}

impl Operation for ListWebhooks {
    const METADATA: OperationMetadata =
        OperationMetadata::new("webhook.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = WebhookList;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<WebhookList> {
        let mut webhooks = Vec::new();
        for webhook in &context.config().webhooks {
            webhooks.push(entry(context, webhook).await?);
        }
        Ok(WebhookList { webhooks })
    }

    fn format_output(&self, list: &WebhookList) -> Vec<String> {
        if list.webhooks.is_empty() {
            return vec!["the configuration has no [[webhook]]".to_owned()];
        }
        let row = |webhook: &WebhookEntry| {
            let time = |time: &Option<String>| time.clone().unwrap_or_else(|| "-".to_owned());
            let state = match (&webhook.failing_since, &webhook.failure) {
                (Some(since), Some(reason)) => format!("failing since {since}: {reason}"),
                _ => "ok".to_owned(),
            };
            let [waiting, dropped] = [webhook.backlog_events, webhook.dropped].map(|count| count.to_string());
            vec![
                webhook.name.clone(),
                webhook.receiver.clone(),
                waiting,
                time(&webhook.oldest),
                dropped,
                time(&webhook.delivered),
                state,
            ]
        };
        let rows: Vec<_> = list.webhooks.iter().map(row).collect();
        table(&["NAME", "RECEIVER", "WAITING", "OLDEST", "DROPPED", "DELIVERED", "STATE"], &rows)
    }
}

/// Send the event webhook.test to a webhook, ahead of its backlog, and show the response
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TestWebhook {
    /// The webhook's name
    pub name: String,
}

/// A receiver has accepted the event.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WebhookTested")]
pub struct WebhookTestResult {
    /// The id of the event.
    pub id: String,
    /// The HTTP status of the response.
    pub status: u16,
}

impl TestWebhook {
    /// The name, truncated to the maximum length of a webhook's name.
    fn name(&self) -> String {
        self.name.chars().take(64).collect()
    }
}

impl Operation for TestWebhook {
    const METADATA: OperationMetadata =
        OperationMetadata::new("webhook.test", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = WebhookTestResult;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.name())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<WebhookTestResult> {
        let name = self.name();
        let unknown = || {
            ControlError::not_found(format!("the configuration has no webhook {name:?}"))
                .with_hint("`stentor webhook list` shows the names")
        };
        let endpoint = context.webhooks.endpoint(&name).ok_or_else(unknown)?;
        let random = getrandom::u64().map_err(ControlError::unexpected)?;
        let event = WebhookEvent::new(
            "webhook.test",
            &random.to_string(),
            AdminContext::now(),
            json!({ "webhook": name }),
        );
        match endpoint.post(std::slice::from_ref(&event)).await {
            Ok(status) => Ok(WebhookTestResult { id: event.id, status: status.as_u16() }),
            Err(failure) => Err(ControlError::refused(format!(
                "the event was not accepted: {}. Check the webhook's url and the service behind it, \
                     and test again",
                stentor_jobs::without_final_period(&failure.reason)
            ))),
        }
    }

    fn format_output(&self, tested: &WebhookTestResult) -> Vec<String> {
        vec![format!("the receiver has accepted the event {} with the status {}", tested.id, tested.status)]
    }
}
