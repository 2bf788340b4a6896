//! The verdict: a pure function of the history. It checks the promise of `docs/promise.md` and the monitoring, and
//! nothing that the manual leaves open. Each rule names what it permits.

mod archives;
mod events;
mod messages;
mod monitoring;
mod pushes;
mod recovery;
mod rooms;
mod scripts;
mod subscribers;
#[cfg(test)]
mod tests;
mod trace;

use std::collections::{BTreeMap, HashSet};

use serde::Serialize;

pub(crate) use self::monitoring::{MonitoringVerdict, QUIET_WITHIN};
pub(crate) use self::recovery::FaultRecovery;
pub(crate) use self::scripts::SCRIPT;
use super::history::{
    ArchiveOwner, HostingSite, MessageDestination, Millis, RunHistory, TrackedMessage, seconds,
};

/// The number of violations of one check that are shown in full. All are counted.
const EXAMPLES_MAX: usize = 4;

/// One part of the promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum InvariantCheck {
    Lost,
    Doubled,
    OutOfOrder,
    Misdelivered,
    DeliveredAndRefused,
    Refused,
    Archive,
    Ghosts,
    ThrownOut,
    Events,
    Pushes,
    Unread,
    Scripts,
    Recovery,
    MissedOutage,
    FalseAlarm,
    Evidence,
}

impl InvariantCheck {
    const ALL: [Self; 17] = [
        Self::Lost,
        Self::Doubled,
        Self::OutOfOrder,
        Self::Misdelivered,
        Self::DeliveredAndRefused,
        Self::Refused,
        Self::Archive,
        Self::Ghosts,
        Self::ThrownOut,
        Self::Events,
        Self::Pushes,
        Self::Unread,
        Self::Scripts,
        Self::Recovery,
        Self::MissedOutage,
        Self::FalseAlarm,
        Self::Evidence,
    ];

    /// The name of a violation, and what the check counts.
    pub(crate) fn labels(self) -> (&'static str, &'static str) {
        match self {
            Self::Lost => ("lost", "deliveries that were due"),
            Self::Doubled => ("doubled", "arrivals, errors and archive entries"),
            Self::OutOfOrder => ("out of order", "arrivals and archive entries"),
            Self::Misdelivered => ("misdelivered", "arrivals"),
            Self::DeliveredAndRefused => ("delivered and refused", "refused messages"),
            Self::Refused => ("refused without a cause", "refused messages"),
            Self::Archive => ("archive differs", "comparisons with live messages"),
            Self::Ghosts => ("ghosts", "entries of occupant lists"),
            Self::ThrownOut => ("thrown out", "stays in rooms"),
            Self::Events => ("wrong events", "checks of the webhook's events"),
            Self::Pushes => ("not woken", "sleeps of phones"),
            Self::Unread => ("wrong unread count", "chats in lists"),
            Self::Scripts => ("script disobeyed", "checks of the script's work"),
            Self::Recovery => ("not served again", "clients and recoveries"),
            Self::MissedOutage => ("outage missed", "reports of outages that were due"),
            Self::FalseAlarm => ("false alarm", "alarms"),
            Self::Evidence => ("too little traffic", "minimums"),
        }
    }
}

/// The requirements of the verdict besides the promise.
#[derive(Clone, Debug, Default)]
pub(crate) struct VerdictThresholds {
    /// A run with fewer acknowledged messages proves nothing.
    pub(crate) acknowledged_min: u64,
    /// The longest time from the start of a fault until all clients are served again.
    pub(crate) recovery_max: Option<Millis>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ChaosVerdict {
    pub(crate) passed: bool,
    pub(crate) deliveries: u64,
    pub(crate) messages: BTreeMap<&'static str, MessageKindCounts>,
    /// Duplicates between servers and to the component, which the promise permits.
    pub(crate) permitted_repeats: u64,
    /// Lost deliveries that the client can fetch from an archive. Stentor promises more, but the XEPs do not.
    pub(crate) lost_but_archived: u64,
    /// Duplicates of messages that their sender sent again. Stentor recognises these, but XEP-0198 permits them.
    pub(crate) doubled_by_sender: u64,
    pub(crate) checks: Vec<InvariantResult>,
    pub(crate) faults: Vec<FaultRecovery>,
    pub(crate) longest_wait_seconds: f64,
    /// `None` if the monitoring was not watched.
    pub(crate) monitoring: Option<MonitoringVerdict>,
}

/// The messages of one kind.
#[derive(Debug, Default, Serialize)]
pub(crate) struct MessageKindCounts {
    pub(crate) sent: u64,
    pub(crate) acknowledged: u64,
    pub(crate) refused: u64,
    pub(crate) deliveries: u64,
}

/// The result of one check.
#[derive(Debug, Serialize)]
pub(crate) struct InvariantResult {
    pub(crate) check: InvariantCheck,
    pub(crate) checked: u64,
    pub(crate) violations: u64,
    /// The violations that concern a message, by its kind.
    pub(crate) kinds: BTreeMap<&'static str, u64>,
    pub(crate) examples: Vec<InvariantViolation>,
}

#[derive(Debug, Serialize)]
pub(crate) struct InvariantViolation {
    pub(crate) what: String,
    /// All events of the message that it concerns.
    pub(crate) life: Vec<String>,
}

/// Evaluates a run that has ended.
pub(crate) fn evaluate(history: &RunHistory, thresholds: &VerdictThresholds) -> ChaosVerdict {
    let mut findings = CheckFindings::default();
    messages::check_due(history, &mut findings);
    messages::check_arrivals(history, &mut findings);
    scripts::check(history, &mut findings);
    scripts::check_due(history, &mut findings);
    scripts::check_arrivals(history, &mut findings);
    rooms::check_due(history, &mut findings);
    rooms::check_order(history, &mut findings);
    rooms::check_occupants(history, &mut findings);
    rooms::check_removals(history, &mut findings);
    subscribers::check_due(history, &mut findings);
    subscribers::check_order(history, &mut findings);
    subscribers::check_unread(history, &mut findings);
    archives::check(history, &mut findings);
    events::check_due(history, &mut findings);
    events::check_arrivals(history, &mut findings);
    pushes::check(history, &mut findings);
    let faults = recovery::check(history, thresholds, &mut findings);
    let monitoring = monitoring::check(history, &mut findings);
    let messages = count(history);
    check_evidence(&messages, thresholds, &mut findings);
    ChaosVerdict {
        passed: findings.violations.is_empty(),
        deliveries: history.arrivals,
        messages,
        permitted_repeats: findings.permitted_duplicates,
        lost_but_archived: count_archived(history, &findings.missed),
        doubled_by_sender: count_resent(history, &findings),
        checks: InvariantCheck::ALL.map(|check| findings.outcome(check, history)).into(),
        faults,
        monitoring,
        longest_wait_seconds: seconds(
            history.waits.iter().map(|wait| wait.until - wait.from).max().unwrap_or(0),
        ),
    }
}

/// The number of deliveries and events that are due and have not happened yet.
pub(crate) fn missing_deliveries(history: &RunHistory) -> usize {
    let mut findings = CheckFindings::default();
    messages::check_due(history, &mut findings);
    rooms::check_due(history, &mut findings);
    subscribers::check_due(history, &mut findings);
    events::check_due(history, &mut findings);
    scripts::check_due(history, &mut findings);
    findings.violations.len()
}

/// The number of wrong entries in the clients' lists of occupants.
pub(crate) fn wrong_occupants(history: &RunHistory) -> usize {
    let mut findings = CheckFindings::default();
    rooms::check_occupants(history, &mut findings);
    findings.violations.len()
}

#[derive(Default)]
struct CheckFindings {
    checked: BTreeMap<InvariantCheck, u64>,
    /// Each with the number of its message, if it concerns one.
    violations: Vec<(InvariantCheck, Option<usize>, String)>,
    permitted_duplicates: u64,
    /// The message of each lost delivery, and the archive in which the client would look for it.
    missed: Vec<(usize, ArchiveOwner)>,
    /// For each message that came too early, one that it has overtaken.
    overtaken: BTreeMap<usize, usize>,
}

impl CheckFindings {
    /// Counts one case of a check. `what` describes the violation if the case does not hold.
    fn expect(
        &mut self,
        check: InvariantCheck,
        holds: bool,
        message: Option<usize>,
        what: impl FnOnce() -> String,
    ) {
        *self.checked.entry(check).or_default() += 1;
        if !holds {
            self.violations.push((check, message, what()));
        }
    }

    /// Counts a case of [`InvariantCheck::OutOfOrder`]: the message has to come after the `earlier` one.
    fn expect_order(&mut self, holds: bool, message: usize, earlier: usize, what: impl FnOnce() -> String) {
        if !holds {
            self.overtaken.insert(message, earlier);
        }
        self.expect(InvariantCheck::OutOfOrder, holds, Some(message), what);
    }

    /// Counts a case of [`InvariantCheck::Lost`]. The client can look for the message in `archive`.
    fn expect_delivery(
        &mut self,
        has_arrived: bool,
        message: usize,
        archive: ArchiveOwner,
        what: impl FnOnce() -> String,
    ) {
        if !has_arrived {
            self.missed.push((message, archive));
        }
        self.expect(InvariantCheck::Lost, has_arrived, Some(message), what);
    }

    /// Counts a case of [`InvariantCheck::Doubled`].
    fn expect_once(
        &mut self,
        is_duplicate: bool,
        is_permitted: impl FnOnce() -> bool,
        message: usize,
        what: impl FnOnce() -> String,
    ) {
        let is_excused = is_duplicate && is_permitted();
        self.permitted_duplicates += u64::from(is_excused);
        self.expect(InvariantCheck::Doubled, !is_duplicate || is_excused, Some(message), what);
    }

    /// Returns the result of one check. Its examples are the first violation of each kind of message.
    fn outcome(&self, check: InvariantCheck, history: &RunHistory) -> InvariantResult {
        let checked = self.checked.get(&check).copied().unwrap_or(0);
        let mut result =
            InvariantResult { check, checked, violations: 0, kinds: BTreeMap::new(), examples: Vec::new() };
        for (_, number, what) in self.violations.iter().filter(|(of, ..)| *of == check) {
            result.violations += 1;
            let is_new_kind = match number.and_then(|number| history.messages.get(number)) {
                Some(message) => {
                    let count = result.kinds.entry(kind(history, message)).or_default();
                    *count += 1;
                    *count == 1
                }
                None => true,
            };
            if is_new_kind && result.examples.len() < EXAMPLES_MAX {
                let mut life = Vec::new();
                if let Some(number) = number {
                    if check == InvariantCheck::OutOfOrder
                        && let Some(earlier) = self.overtaken.get(number)
                    {
                        life.extend(trace::message_trace(history, *earlier));
                    }
                    life.extend(trace::message_trace(history, *number));
                }
                result.examples.push(InvariantViolation { what: what.clone(), life });
            }
        }
        result
    }
}

fn kind(history: &RunHistory, message: &TrackedMessage) -> &'static str {
    let topology = &history.topology;
    let from = history.topology.account_site(history.account_of(message.stream));
    match message.to {
        MessageDestination::Chat(to) => match (from, topology.account_site(to.account)) {
            (HostingSite::Component, _) => "chats from the component",
            (_, HostingSite::Component) => "chats to the component",
            (HostingSite::Cluster, HostingSite::Cluster) => "chats in the cluster",
            (HostingSite::Cluster, _) => "chats to the other server",
            (_, HostingSite::Cluster) => "chats from the other server",
            _ => "chats at the other server",
        },
        MessageDestination::Room(room) if !topology.room_subscribers(room).is_empty() => {
            "rooms with subscribers"
        }
        MessageDestination::Room(room) if topology.room_site(room) == HostingSite::Cluster => {
            "rooms of the cluster"
        }
        MessageDestination::Room(_) => "rooms of the other server",
        MessageDestination::Occupant { .. } => "private messages in rooms",
        MessageDestination::Node(_) => "publications",
    }
}

fn count(history: &RunHistory) -> BTreeMap<&'static str, MessageKindCounts> {
    let mut kinds = BTreeMap::<_, MessageKindCounts>::new();
    for message in &history.messages {
        let counts = kinds.entry(kind(history, message)).or_default();
        counts.sent += 1;
        counts.acknowledged += u64::from(message.acknowledged.is_some());
        counts.refused += u64::from(!message.errors.is_empty());
        counts.deliveries += message.arrivals.len() as u64;
    }
    kinds
}

fn count_archived(history: &RunHistory, missed: &[(usize, ArchiveOwner)]) -> u64 {
    let mut absent: HashSet<_> = missed.iter().copied().collect();
    for archive in &history.archives {
        for (number, _) in &archive.entries {
            absent.remove(&(*number, archive.owner));
        }
    }
    missed.iter().filter(|delivery| !absent.contains(delivery)).count() as u64
}

fn count_resent(history: &RunHistory, findings: &CheckFindings) -> u64 {
    let duplicates = findings.violations.iter().filter(|(check, ..)| *check == InvariantCheck::Doubled);
    let messages = duplicates.filter_map(|(_, number, _)| history.messages.get((*number)?));
    messages.filter(|message| !message.resent.is_empty()).count() as u64
}

/// A server that accepts nothing, or refuses everything, loses nothing. Such a run must not pass.
fn check_evidence(
    messages: &BTreeMap<&'static str, MessageKindCounts>,
    thresholds: &VerdictThresholds,
    findings: &mut CheckFindings,
) {
    /// If a kind has fewer messages, most of them may be refused by chance.
    const SAMPLE_MIN: u64 = 20;
    let accepted: u64 =
        messages.values().map(|counts| counts.acknowledged.saturating_sub(counts.refused)).sum();
    let least = thresholds.acknowledged_min;
    findings.expect(InvariantCheck::Evidence, accepted >= least, None, || {
        format!("only {accepted} messages were acknowledged and not refused; a run needs {least} to prove anything")
    });
    for (kind, counts) in messages.iter().filter(|(_, counts)| counts.sent >= SAMPLE_MIN) {
        let what = || {
            format!(
                "{kind}: {} of {} were refused, and there were {} deliveries",
                counts.refused, counts.sent, counts.deliveries
            )
        };
        findings.expect(
            InvariantCheck::Evidence,
            2 * counts.refused <= counts.sent && counts.deliveries > 0,
            None,
            what,
        );
    }
}
