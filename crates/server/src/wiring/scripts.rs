//! The scripts of the entities, and their metrics.

use stentor_admin::operations::scripts::ScriptEntry;
use stentor_config::Config;
use stentor_engine::FormatLevel;
use stentor_entities::Hosts;
use stentor_entities::scripts::QUEUE_PREFIX;
use stentor_entities::webhooks::Webhook;
use stentor_http::{Metric, MetricKind};

use crate::limits::SCRIPT_BACKLOG_BYTES_MAX;

/// The queues for the actions of each script.
pub(super) fn queues(config: &Config) -> impl Iterator<Item = Webhook> {
    config.scripts.iter().map(|script| Webhook {
        name: format!("{QUEUE_PREFIX}{}", script.name),
        kinds: Vec::new(),
        domains: Default::default(),
        has_text: true,
        backlog_bytes_max: SCRIPT_BACKLOG_BYTES_MAX,
    })
}

/// Says so if the scripts of the settings do not run yet.
pub(crate) fn warn_of_level(hosts: &Hosts) {
    if let Some(error) =
        hosts.level.require(FormatLevel::V3, "running scripts").err().filter(|_| !hosts.scripts.is_empty())
    {
        tracing::warn!(%error, "no script runs yet");
    }
}

/// The metrics of this member's scripts. Without a script, there are none.
pub(super) fn metrics(hosts: &Hosts) -> Vec<Metric> {
    let scripts = ScriptEntry::all(hosts);
    let of = |name, help, count: fn(&ScriptEntry) -> u64| {
        let samples =
            scripts.iter().map(|it| (Some(("script", it.name.clone())), count(it) as f64)).collect();
        Metric { name, help, kind: MetricKind::Counter, samples }
    };
    let own = scripts.iter().flat_map(|it| {
        it.counters
            .iter()
            .map(|(name, count)| (Some(("counter", format!("{}.{name}", it.name))), *count as f64))
    });
    let all = [
        of("stentor_script_calls_total", "Calls of a script's hooks", |it| it.calls),
        of("stentor_script_refusals_total", "Calls that refused", |it| it.refusals),
        of("stentor_script_failures_total", "Calls and actions that failed", |it| it.failures),
        Metric {
            name: "stentor_script_tallies_total",
            help: "The scripts' own counters",
            kind: MetricKind::Counter,
            samples: own.collect(),
        },
    ];
    all.into_iter().filter(|metric| !metric.samples.is_empty()).collect()
}
