//! The scripts of the entities, and their metrics.

use stentor_admin::operations::programs::scripts::ScriptEntry;
use stentor_config::Config;
use stentor_entity_core::Hosts;
use stentor_entity_core::scripts::QUEUE_PREFIX;
use stentor_entity_core::webhooks::Webhook;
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

/// The metrics of this member's scripts. Without a script, there are none.
pub(super) fn metrics(hosts: &Hosts) -> Vec<Metric> {
    let scripts = ScriptEntry::all(hosts);
    let of = |name, help, count: fn(&ScriptEntry) -> u64| {
        let samples = scripts
            .iter()
            .map(|script| (vec![("script", script.name.clone())], count(script) as f64))
            .collect();
        Metric { name, help, kind: MetricKind::Counter, samples }
    };
    let own = scripts.iter().flat_map(|script| {
        script
            .counters
            .iter()
            .map(|(name, count)| (vec![("counter", format!("{}.{name}", script.name))], *count as f64))
    });
    let all = [
        of("stentor_script_calls_total", "Calls of a script's hooks", |script| script.calls),
        of("stentor_script_refusals_total", "Hook calls that refused the action", |script| script.refusals),
        of("stentor_script_failures_total", "Calls and actions that failed", |script| script.failures),
        Metric {
            name: "stentor_script_tallies_total",
            help: "The scripts' own counters",
            kind: MetricKind::Counter,
            samples: own.collect(),
        },
    ];
    all.into_iter().filter(|metric| !metric.samples.is_empty()).collect()
}
