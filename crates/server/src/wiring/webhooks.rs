//! The settings of webhooks for the entities, and their metrics.

use stentor_admin::Context;
use stentor_config::WebhookConfig;
use stentor_entities::webhooks::Webhook;
use stentor_http::{Kind, Metric};
use stentor_jobs::webhooks::{Counts, Webhooks};

/// The part of a webhook's settings that entities need.
pub(super) fn for_entities(config: &WebhookConfig) -> Webhook {
    Webhook {
        name: config.name.clone(),
        kinds: config.events.clone(),
        domains: config.domains.iter().cloned().collect(),
        has_text: config.text,
        backlog_bytes_max: config.backlog_bytes_max,
    }
}

/// A metric's name, its description, its kind, and its value.
type Row = (&'static str, &'static str, Kind, fn(&Counts) -> u64);

const ROWS: &[Row] = &[
    ("stentor_webhook_backlog_events", "Events that wait for a webhook", Kind::Gauge, |it| it.events),
    ("stentor_webhook_backlog_bytes", "The size of the events that wait", Kind::Gauge, |it| it.bytes),
    ("stentor_webhook_backlog_age_seconds", "How long the oldest event has waited", Kind::Gauge, |it| {
        it.since.map_or(0, |since| Context::now().saturating_sub(since) / 1_000)
    }),
    ("stentor_webhook_delivered_total", "Events that a receiver accepted", Kind::Counter, |it| it.delivered),
    ("stentor_webhook_failures_total", "Requests that it did not accept", Kind::Counter, |it| it.failures),
    ("stentor_webhook_dropped_total", "Events that a full backlog dropped", Kind::Counter, |it| it.dropped),
];

/// The metrics of the queues that this member sends. Without a webhook, there are none.
pub(super) fn metrics(webhooks: &Webhooks) -> Vec<Metric> {
    let counts = webhooks.counts();
    let metrics = ROWS.iter().filter(|_| !counts.is_empty()).map(|&(name, help, kind, value)| {
        let samples = counts.iter().map(|(name, it)| (Some(("webhook", name.clone())), value(it) as f64));
        Metric { name, help, kind, samples: samples.collect() }
    });
    metrics.collect()
}
