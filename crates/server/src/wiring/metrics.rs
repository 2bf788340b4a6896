//! Counters and histograms since the start of the process, as metrics.

use stentor_engine::Histogram;
use stentor_http::{Metric, MetricKind};
use stentor_runtime::{LatencyMetric, RuntimeCounter, RuntimeHandle};

/// A metric's name, its description, the label of its samples, and the samples: the label's value, and the counter.
type CounterDefinition =
    (&'static str, &'static str, Option<&'static str>, &'static [(&'static str, RuntimeCounter)]);

const COUNTERS: &[CounterDefinition] = &[
    (
        "stentor_stanzas_received_total",
        "Stanzas from clients",
        Some("kind"),
        &[
            ("message", RuntimeCounter::MessagesReceived),
            ("presence", RuntimeCounter::PresenceReceived),
            ("iq", RuntimeCounter::IqReceived),
        ],
    ),
    (
        "stentor_stanzas_sent_total",
        "Stanzas to clients",
        Some("kind"),
        &[
            ("message", RuntimeCounter::MessagesSent),
            ("presence", RuntimeCounter::PresenceSent),
            ("iq", RuntimeCounter::IqSent),
        ],
    ),
    (
        "stentor_authentications_total",
        "Login attempts of clients",
        Some("outcome"),
        &[("succeeded", RuntimeCounter::Authenticated), ("failed", RuntimeCounter::NotAuthenticated)],
    ),
    (
        "stentor_registrations_total",
        "Accounts that people registered themselves",
        None,
        &[("", RuntimeCounter::Registered)],
    ),
    ("stentor_resources_bound_total", "Bound resources of clients", None, &[("", RuntimeCounter::Bound)]),
    (
        "stentor_resumptions_total",
        "Attempts of clients to resume a stream",
        Some("outcome"),
        &[("resumed", RuntimeCounter::Resumed), ("failed", RuntimeCounter::NotResumed)],
    ),
    (
        "stentor_entity_events_total",
        "Events that reached a user, a room or a node from another one, or from an operation",
        None,
        &[("", RuntimeCounter::EntityEvents)],
    ),
    (
        "stentor_entity_event_bytes_total",
        "The size of the stanzas in those events",
        None,
        &[("", RuntimeCounter::EntityEventBytes)],
    ),
    (
        "stentor_events_refused_total",
        "Messages and requests that were refused because a queue was full",
        None,
        &[("", RuntimeCounter::Refused)],
    ),
    (
        "stentor_limits_reached_total",
        "Times that data was dropped because of a limit, and no user could be notified",
        None,
        &[("", RuntimeCounter::LimitsReached)],
    ),
    (
        "stentor_reports_total",
        "Addresses that users blocked and reported",
        Some("reason"),
        &[
            ("spam", RuntimeCounter::ReportedSpam),
            ("abuse", RuntimeCounter::ReportedAbuse),
            ("other", RuntimeCounter::ReportedOther),
        ],
    ),
    (
        "stentor_store_unreadable_total",
        "Stored values that could not be read",
        Some("reason"),
        &[("newer", RuntimeCounter::NewerValues), ("damaged", RuntimeCounter::DamagedValues)],
    ),
    (
        "stentor_store_write_sets_total",
        "Write batches sent to the store, by result",
        Some("outcome"),
        &[
            ("committed", RuntimeCounter::Committed),
            ("conflicting", RuntimeCounter::Conflicting),
            ("fenced", RuntimeCounter::Fenced),
            ("failed", RuntimeCounter::Failed),
        ],
    ),
];

const CLUSTER_COUNTERS: &[CounterDefinition] = &[
    (
        "stentor_cluster_events_total",
        "Events and messages between cluster members; stale ones came from a former owner of a \
             slot, and were dropped",
        Some("way"),
        &[
            ("sent", RuntimeCounter::SentToMembers),
            ("taken", RuntimeCounter::TakenFromMembers),
            ("stale", RuntimeCounter::Stale),
        ],
    ),
    (
        "stentor_cluster_effects_withheld_total",
        "Outgoing messages and responses that were held back because this cluster member's lease \
             had expired",
        None,
        &[("", RuntimeCounter::Withheld)],
    ),
    (
        "stentor_cluster_effects_released_total",
        "Held-back messages and responses that were sent after the lease was renewed",
        None,
        &[("", RuntimeCounter::Released)],
    ),
];

/// All metrics. The metrics of a cluster are included only if this is a member.
pub(crate) fn metrics(runtime_handle: &RuntimeHandle, is_member: bool) -> Vec<Metric> {
    let cluster_counters: &[CounterDefinition] = if is_member { CLUSTER_COUNTERS } else { &[] };
    let rows = COUNTERS.iter().chain(cluster_counters);
    let counter = |&(name, help, label, metrics): &CounterDefinition| {
        let sample = |&(value, metric): &(&str, RuntimeCounter)| {
            (
                Vec::from_iter(label.map(|label| (label, value.to_owned()))),
                runtime_handle.counter(metric) as f64,
            )
        };
        Metric { name, help, kind: MetricKind::Counter, samples: metrics.iter().map(sample).collect() }
    };
    rows.map(counter).chain(histograms(runtime_handle)).collect()
}

fn histograms(runtime_handle: &RuntimeHandle) -> [Metric; 3] {
    let metric = |name, help, of: &Histogram| Metric::histogram(name, help, of.buckets(), of.sum_seconds());
    [
        metric(
            "stentor_acknowledgement_seconds",
            "Time from a client's acknowledgement request to the response",
            &runtime_handle.histogram(LatencyMetric::Acknowledgement),
        ),
        metric(
            "stentor_login_seconds",
            "Time from a client's connection until it binds a resource or resumes its stream",
            &runtime_handle.histogram(LatencyMetric::Login),
        ),
        metric(
            "stentor_store_commit_seconds",
            "The time that the store takes for a batch of writes",
            runtime_handle.store().commit_times(),
        ),
    ]
}
