//! `stentor webhook`: the state of the webhooks, and a trial of one.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use stentor_config::WebhookConfig;
use stentor_entities::webhooks::backlog::Head;
use stentor_entities::webhooks::{Event, QUEUES, queue_key};

use crate::cli::table;
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

/// List the webhooks, with the events that wait for each, and its last failure
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {}

/// The webhooks of the configuration.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WebhookList {
    /// One entry for each.
    pub webhooks: Vec<WebhookEntry>,
}

/// A webhook and its backlog in the whole cluster. Times have the format of RFC 3339.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WebhookEntry {
    /// Its name.
    pub name: String,
    /// The scheme, host and port of its URL.
    pub receiver: String,
    /// The kinds of events that it gets.
    pub events: Vec<String>,
    /// The events that wait.
    pub backlog_events: u64,
    /// Their size.
    pub backlog_bytes: u64,
    /// Since when the oldest of them waits.
    pub oldest: Option<String>,
    /// Dropped events of which the receiver has not been told yet.
    pub dropped: u64,
    /// When the receiver last accepted events.
    pub delivered: Option<String>,
    /// Since when requests fail.
    pub failing_since: Option<String>,
    /// Why they fail.
    pub failure: Option<String>,
}

async fn entry(context: &Context, webhook: &WebhookConfig) -> Answer<WebhookEntry> {
    let mut heads = Vec::new();
    for key in (0..QUEUES).filter_map(|number| queue_key(&webhook.name, number)) {
        let head = Head::read(&context.read(key, Head::queries()).await?);
        heads.push(
            head.ok_or_else(|| ControlError::fault(format!("a queue of {} is unreadable", webhook.name)))?,
        );
    }
    let failure = heads.iter().filter_map(|head| head.state.failure.clone()).min();
    Ok(WebhookEntry {
        name: webhook.name.clone(),
        receiver: webhook.url.origin().to_owned(),
        events: webhook.events.iter().map(|kind| kind.name().to_owned()).collect(),
        backlog_events: heads.iter().map(Head::events).sum(),
        backlog_bytes: heads.iter().map(Head::bytes).sum(),
        oldest: heads.iter().filter_map(Head::oldest_at).min().map(Context::timestamp),
        dropped: heads.iter().map(Head::dropped).sum(),
        delivered: heads.iter().filter_map(|head| head.state.delivered_at).max().map(Context::timestamp),
        failing_since: failure.as_ref().map(|(since, _)| Context::timestamp(*since)),
        failure: failure.map(|(_, reason)| reason),
    })
}

impl Operation for List {
    const ABOUT: About = About::new("webhook.list", Role::Read, Effect::Reads);
    type Output = WebhookList;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<WebhookList> {
        let mut webhooks = Vec::new();
        for webhook in &context.config().webhooks {
            webhooks.push(entry(context, webhook).await?);
        }
        Ok(WebhookList { webhooks })
    }

    fn lines(&self, list: &WebhookList) -> Vec<String> {
        if list.webhooks.is_empty() {
            return vec!["the configuration has no [[webhook]]".to_owned()];
        }
        let row = |it: &WebhookEntry| {
            let time = |time: &Option<String>| time.clone().unwrap_or_else(|| "-".to_owned());
            let state = match (&it.failing_since, &it.failure) {
                (Some(since), Some(reason)) => format!("failing since {since}: {reason}"),
                _ => "ok".to_owned(),
            };
            let [waiting, dropped] = [it.backlog_events, it.dropped].map(|count| count.to_string());
            vec![
                it.name.clone(),
                it.receiver.clone(),
                waiting,
                time(&it.oldest),
                dropped,
                time(&it.delivered),
                state,
            ]
        };
        let rows: Vec<_> = list.webhooks.iter().map(row).collect();
        table(&["NAME", "RECEIVER", "WAITING", "OLDEST", "DROPPED", "DELIVERED", "STATE"], &rows)
    }
}

/// Send the event webhook.test to a webhook, ahead of its backlog, and show the answer
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Test {
    /// The webhook's name
    pub name: String,
}

/// A receiver has accepted the event.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct WebhookTested {
    /// The id of the event.
    pub id: String,
    /// The HTTP status of the answer.
    pub status: u16,
}

impl Test {
    /// The name, as far as a webhook can have it.
    fn name(&self) -> String {
        self.name.chars().take(64).collect()
    }
}

impl Operation for Test {
    const ABOUT: About = About::new("webhook.test", Role::Administer, Effect::Changes).long();
    type Output = WebhookTested;

    fn target(&self) -> Target {
        Target::server().detail(self.name())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<WebhookTested> {
        let name = self.name();
        let unknown = || ControlError::not_found(format!("the configuration has no webhook {name:?}"));
        let endpoint = context.webhooks.endpoint(&name).ok_or_else(unknown)?;
        let random = getrandom::u64().map_err(ControlError::fault)?;
        let event =
            Event::new("webhook.test", &random.to_string(), Context::now(), json!({ "webhook": name }));
        match endpoint.post(std::slice::from_ref(&event)).await {
            Ok(status) => Ok(WebhookTested { id: event.id, status: status.as_u16() }),
            Err(failure) => {
                Err(ControlError::refused(format!("the event was not accepted: {}", failure.reason)))
            }
        }
    }

    fn lines(&self, tested: &WebhookTested) -> Vec<String> {
        vec![format!("the receiver has accepted the event {} with the status {}", tested.id, tested.status)]
    }
}
