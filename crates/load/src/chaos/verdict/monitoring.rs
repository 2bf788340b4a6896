//! The monitoring must report each outage, and be quiet without a cause.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;

use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{
    AlarmInterval, HostingSite, Millis, MonitoringChannel, MonitoringRecord, RunHistory, seconds,
};

/// The time without any acknowledgement from which clients have an outage.
const OUTAGE_MIN: Millis = 15_000;
/// The time by which the samples may lag behind the members.
const SAMPLING_DELAY: Millis = 5_000;
/// The time after its cause in which an alarm must end.
pub(crate) const QUIET_WITHIN: Millis = 20_000;
/// An alarm is true if a client waits as long, also without a fault. The machine may be overloaded.
const ALARMING_WAIT: Millis = 2_000;

/// The verdict on the monitoring.
#[derive(Debug, Serialize)]
pub(crate) struct MonitoringVerdict {
    /// The samples of all members.
    pub(crate) samples: usize,
    pub(crate) outages: Vec<ClientOutage>,
    /// An outage counts once for each channel that has missed it.
    pub(crate) misses: usize,
    pub(crate) false_alarms: usize,
}

/// A time in which the cluster's clients waited, and no message of theirs was acknowledged.
#[derive(Debug, Serialize)]
pub(crate) struct ClientOutage {
    /// Since the traffic began.
    pub(crate) at_seconds: f64,
    pub(crate) lasted_seconds: f64,
    /// From the start of the outage until the first alarm of each channel, if it had one.
    pub(crate) reported_after_seconds: BTreeMap<MonitoringChannel, Option<f64>>,
}

pub(super) fn check(history: &RunHistory, findings: &mut CheckFindings) -> Option<MonitoringVerdict> {
    let record = history.monitoring.as_ref()?;
    let outages =
        outages(history).iter().map(|outage| check_outage(history, record, outage, findings)).collect();
    check_alarms(history, record, findings);
    let count = |check| findings.violations.iter().filter(|(of, ..)| *of == check).count();
    Some(MonitoringVerdict {
        samples: record.samples,
        outages,
        misses: count(InvariantCheck::MissedOutage),
        false_alarms: count(InvariantCheck::FalseAlarm),
    })
}

fn outages(history: &RunHistory) -> Vec<Range<Millis>> {
    let mut acknowledgements = vec![history.traffic.start];
    for message in &history.messages {
        if history.topology.account_site(history.account_of(message.stream)) == HostingSite::Cluster {
            acknowledgements.extend(message.acknowledged);
        }
    }
    acknowledgements.sort_unstable();
    // A pause of the traffic is no outage.
    let waits = merged(history.waits.iter().map(|wait| wait.from..wait.until));
    let mut outages = Vec::new();
    for (last, next) in acknowledgements.iter().zip(acknowledgements.iter().skip(1)) {
        if next - last >= OUTAGE_MIN {
            let overlaps = waits.iter().map(|wait| wait.start.max(*last)..wait.end.min(*next));
            outages.extend(overlaps.filter(|overlap| overlap.start + OUTAGE_MIN <= overlap.end));
        }
    }
    outages
}

/// Each channel must have an alarm by the time at which the wait becomes an outage, and from then on until its end.
fn check_outage(
    history: &RunHistory,
    record: &MonitoringRecord,
    outage: &Range<Millis>,
    findings: &mut CheckFindings,
) -> ClientOutage {
    let at_seconds = history.display_seconds(outage.start);
    let lasted_seconds = seconds(outage.end - outage.start);
    let due = outage.start + OUTAGE_MIN + SAMPLING_DELAY;
    // Clients need a moment to notice that the cluster is back.
    let rest = due..outage.end - SAMPLING_DELAY;
    let mut reported_after_seconds = BTreeMap::new();
    for (channel, alarms) in &record.alarms {
        let alarms = merged(alarms.iter().map(|alarm| alarm.from..alarm.until));
        let first = alarms.iter().find(|alarm| alarm.end > outage.start && alarm.start < outage.end.max(due));
        let is_in_time = first.is_some_and(|first| first.start <= due);
        let is_reported = is_in_time && (rest.is_empty() || is_covered(&rest, &alarms));
        findings.expect(InvariantCheck::MissedOutage, is_reported, None, || {
            let failure = match first {
                None => "no alarm",
                Some(_) if is_in_time => "an alarm for only a part of that time",
                Some(_) => "an alarm too late",
            };
            format!(
                "from {at_seconds:.1} s on, no message was acknowledged for {lasted_seconds:.1} s, and {} had {failure}",
                channel.label()
            )
        });
        reported_after_seconds
            .insert(*channel, first.map(|first| seconds(first.start.saturating_sub(outage.start))));
    }
    ClientOutage { at_seconds, lasted_seconds, reported_after_seconds }
}

/// An alarm needs a cause: a fault of the servers, or a client that waits.
fn check_alarms(history: &RunHistory, record: &MonitoringRecord, findings: &mut CheckFindings) {
    let faults = history.faults.iter().filter(|fault| !fault.is_client_fault);
    let faults = faults.map(|fault| fault.from..fault.until.unwrap_or(Millis::MAX));
    let waits = history.waits.iter().map(|wait| wait.from..wait.until);
    let causes = faults.chain(waits.filter(|wait| wait.start + ALARMING_WAIT <= wait.end));
    let permitted = merged(causes.map(|cause| cause.start..cause.end.saturating_add(QUIET_WITHIN)));
    for (channel, alarms) in &record.alarms {
        for AlarmInterval { from, until, what } in alarms {
            findings.expect(
                InvariantCheck::FalseAlarm,
                is_covered(&(*from..*until), &permitted),
                None,
                || {
                    let [from, until] = [from, until].map(|time| history.display_seconds(*time));
                    format!("{} had an alarm from {from:.1} s to {until:.1} s: {what}", channel.label())
                },
            );
        }
    }
}

/// The union of the periods, in order.
fn merged(periods: impl Iterator<Item = Range<Millis>>) -> Vec<Range<Millis>> {
    let mut periods: Vec<_> = periods.collect();
    periods.sort_by_key(|period| period.start);
    let mut union = Vec::<Range<Millis>>::new();
    for period in periods {
        match union.last_mut() {
            Some(last) if period.start <= last.end => last.end = last.end.max(period.end),
            _ => union.push(period),
        }
    }
    union
}

fn is_covered(period: &Range<Millis>, union: &[Range<Millis>]) -> bool {
    union.iter().any(|outer| outer.start <= period.start && period.end <= outer.end)
}
