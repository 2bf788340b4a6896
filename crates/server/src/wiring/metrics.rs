//! Counters and histograms since the start of the process, as metrics.

use stentor_engine::Histogram;
use stentor_http::{Kind, Metric};
use stentor_runtime::{Administration, Figure, Latency};

/// A metric's name, its description, the label of its samples, and the samples: the label's value, and the counter.
type Row = (&'static str, &'static str, Option<&'static str>, &'static [(&'static str, Figure)]);

const ROWS: &[Row] = &[
    (
        "stentor_stanzas_received_total",
        "Stanzas from clients",
        Some("kind"),
        &[
            ("message", Figure::MessagesReceived),
            ("presence", Figure::PresenceReceived),
            ("iq", Figure::IqReceived),
        ],
    ),
    (
        "stentor_stanzas_sent_total",
        "Stanzas to clients",
        Some("kind"),
        &[("message", Figure::MessagesSent), ("presence", Figure::PresenceSent), ("iq", Figure::IqSent)],
    ),
    (
        "stentor_authentications_total",
        "Login attempts of clients",
        Some("outcome"),
        &[("succeeded", Figure::Authenticated), ("failed", Figure::NotAuthenticated)],
    ),
    ("stentor_resources_bound_total", "Bound resources of clients", None, &[("", Figure::Bound)]),
    (
        "stentor_resumptions_total",
        "Attempts of clients to resume a stream",
        Some("outcome"),
        &[("resumed", Figure::Resumed), ("failed", Figure::NotResumed)],
    ),
    (
        "stentor_events_refused_total",
        "Messages and requests that were refused because too many were waiting",
        None,
        &[("", Figure::Refused)],
    ),
    (
        "stentor_limits_reached_total",
        "Times that something was left out because of a limit, while no user could be told",
        None,
        &[("", Figure::LimitsReached)],
    ),
    (
        "stentor_reports_total",
        "Addresses that users blocked and reported",
        Some("reason"),
        &[("spam", Figure::ReportedSpam), ("abuse", Figure::ReportedAbuse), ("other", Figure::ReportedOther)],
    ),
    (
        "stentor_store_unreadable_total",
        "Stored values that could not be read",
        Some("reason"),
        &[("newer", Figure::NewerValues), ("damaged", Figure::DamagedValues)],
    ),
    (
        "stentor_store_write_sets_total",
        "Groups of writes to the store, by their result",
        Some("outcome"),
        &[
            ("committed", Figure::Committed),
            ("conflicting", Figure::Conflicting),
            ("fenced", Figure::Fenced),
            ("failed", Figure::Failed),
        ],
    ),
];

const OF_CLUSTER: &[Row] = &[
    (
        "stentor_cluster_events_total",
        "Events and messages between members; stale ones came from a former owner of a slot, and were dropped",
        Some("way"),
        &[("sent", Figure::SentToMembers), ("taken", Figure::TakenFromMembers), ("stale", Figure::Stale)],
    ),
    (
        "stentor_cluster_effects_withheld_total",
        "Outgoing messages and answers that were held back because this member's lease had run out",
        None,
        &[("", Figure::Withheld)],
    ),
    (
        "stentor_cluster_effects_released_total",
        "Held back messages and answers that were sent after the lease was renewed",
        None,
        &[("", Figure::Released)],
    ),
];

/// All metrics. The metrics of a cluster are included only if this is a member.
pub(crate) fn metrics(administration: &Administration, is_member: bool) -> Vec<Metric> {
    let rows = ROWS.iter().chain(OF_CLUSTER.iter().filter(|_| is_member));
    let counter = |&(name, help, label, figures): &Row| {
        let sample = |&(value, figure): &(&str, Figure)| {
            (label.map(|label| (label, value.to_owned())), administration.figure(figure) as f64)
        };
        Metric { name, help, kind: Kind::Counter, samples: figures.iter().map(sample).collect() }
    };
    rows.map(counter).chain(histograms(administration)).collect()
}

fn histograms(administration: &Administration) -> [Metric; 3] {
    let metric = |name, help, of: &Histogram| Metric::histogram(name, help, of.buckets(), of.sum_seconds());
    [
        metric(
            "stentor_acknowledgement_seconds",
            "From a client's request for an acknowledgement to the answer",
            &administration.histogram(Latency::Acknowledgement),
        ),
        metric(
            "stentor_login_seconds",
            "From a client's connection to its bound resource or resumed stream",
            &administration.histogram(Latency::Login),
        ),
        metric(
            "stentor_store_commit_seconds",
            "The time that the store takes for a batch of writes",
            administration.store().commit_times(),
        ),
    ]
}
