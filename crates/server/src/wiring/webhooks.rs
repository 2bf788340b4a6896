//! The settings of webhooks for the entities, and their metrics.

use stentor_admin::AdminContext;
use stentor_config::WebhookConfig;
use stentor_entity_core::webhooks::Webhook;
use stentor_http::{Metric, MetricKind};
use stentor_jobs::webhooks::{WebhookDispatcher, WebhookStats};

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
type WebhookMetricDefinition = (&'static str, &'static str, MetricKind, fn(&WebhookStats) -> u64);

const METRICS: &[WebhookMetricDefinition] = &[
    ("stentor_webhook_backlog_events", "Events queued for a webhook", MetricKind::Gauge, |stats| {
        stats.events
    }),
    ("stentor_webhook_backlog_bytes", "The size of the queued events", MetricKind::Gauge, |stats| {
        stats.bytes
    }),
    (
        "stentor_webhook_backlog_age_seconds",
        "How long the oldest event has waited",
        MetricKind::Gauge,
        |stats| stats.since.map_or(0, |since| AdminContext::now().saturating_sub(since) / 1_000),
    ),
    ("stentor_webhook_delivered_total", "Events that a receiver accepted", MetricKind::Counter, |stats| {
        stats.delivered
    }),
    (
        "stentor_webhook_failures_total",
        "Requests that a receiver did not accept",
        MetricKind::Counter,
        |stats| stats.failures,
    ),
    (
        "stentor_webhook_dropped_total",
        "Events that were dropped because the backlog was full",
        MetricKind::Counter,
        |stats| stats.dropped,
    ),
];

/// The metrics of the queues that this member sends. Without a webhook, there are none.
pub(super) fn metrics(dispatcher: &WebhookDispatcher) -> Vec<Metric> {
    let counts = dispatcher.stats();
    if counts.is_empty() {
        return Vec::new();
    }
    let metrics = METRICS.iter().map(|&(name, help, kind, value)| {
        let samples =
            counts.iter().map(|(name, stats)| (vec![("webhook", name.clone())], value(stats) as f64));
        Metric { name, help, kind, samples: samples.collect() }
    });
    metrics.collect()
}
