//! The results of a failover run, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::FailoverTracker;
use super::tracker::{EXAMPLES_MAX, FailoverState};
use crate::report::LatencyPercentiles;

/// A report of how clients lost their connections and reconnected.
#[derive(Debug, Serialize)]
pub(crate) struct FailoverReport {
    /// The number of clients that lost their connection, and how often connections were lost.
    affected: usize,
    connections_lost: u64,
    resumed: u64,
    /// The numbers of failed resumptions: with the server's count `h` of handled stanzas, and without. `impossible_h`
    /// counts those whose `h` is less than the server had acknowledged, or more than was sent.
    failed_with_h: u64,
    failed_without_h: u64,
    impossible_h: u64,
    /// The number of messages that were sent again after a failed resumption.
    sent_again: u64,
    /// The number of messages that arrived again after a failed resumption, marked as delayed (XEP-0203). The client
    /// had received them on its first stream, but could not acknowledge them.
    repeated: u64,
    /// The time from the loss of a client's connection until it had a stream again.
    back_milliseconds: Option<LatencyPercentiles>,
    /// The time from the loss of a client's connection until all stanzas that it had sent were acknowledged.
    settled_milliseconds: Option<LatencyPercentiles>,
    /// The time from a request for an acknowledgement to the response on the same connection, since the first loss. It
    /// also shows the waiting of clients that kept their connection while another member was lost.
    acknowledged_milliseconds: Option<LatencyPercentiles>,
    /// The time from the first loss of any connection until the first client was settled as in
    /// `settled_milliseconds`, and until the last one was.
    first_success_milliseconds: Option<f64>,
    last_success_milliseconds: Option<f64>,
    unavailable: UnavailablePresenceStats,
    /// For each client that lost its connection: the outcome of each reconnection.
    returns: BTreeMap<String, Vec<&'static str>>,
    losses: BTreeMap<String, u64>,
    failed_attempts: BTreeMap<String, u64>,
    /// Examples of messages that did not arrive: sender, recipient and number.
    missed: Vec<String>,
}

/// Statistics of the unavailable presence that contacts received about clients.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct UnavailablePresenceStats {
    /// The notifications about clients that stayed away.
    away: NotificationCounts,
    /// The notifications about other clients whose stream was not resumed.
    afresh: NotificationCounts,
    /// The number of notifications about clients that resumed their stream. It should be 0.
    of_resumed: u64,
    /// The number of notifications about clients that never lost their connection. It should be 0.
    of_others: u64,
    /// The number of pairs of a client and a contact where the client is available, but the contact received
    /// unavailable last.
    last: usize,
    /// Examples of unavailable presence that should not have been sent, or only once.
    examples: Vec<String>,
}

/// How often contacts were informed that clients are unavailable.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
struct NotificationCounts {
    clients: usize,
    /// The number of pairs of such a client and a contact that kept or resumed its stream. Each such contact should
    /// be informed once.
    expected: usize,
    once: usize,
    never: usize,
    /// The number of pairs informed twice or more.
    repeatedly: usize,
}

impl FailoverReport {
    pub(crate) fn new(tracker: &FailoverTracker) -> Self {
        let state = tracker.state();
        let milliseconds = |time: std::time::Duration| time.as_secs_f64() * 1e3;
        let percentiles = |times: &Histogram<u64>| LatencyPercentiles::new(times);
        Self {
            affected: state.affected.len(),
            connections_lost: state.connections_lost,
            resumed: state.resumed,
            failed_with_h: state.failed_with_h,
            failed_without_h: state.failed_without_h,
            impossible_h: state.impossible_h,
            sent_again: state.resent,
            repeated: state.duplicates,
            back_milliseconds: percentiles(&state.reconnect_times),
            settled_milliseconds: percentiles(&state.settled),
            acknowledged_milliseconds: percentiles(&state.acknowledged),
            first_success_milliseconds: state.first_success.map(milliseconds),
            last_success_milliseconds: state.last_success.map(milliseconds),
            unavailable: UnavailablePresenceStats::new(&state),
            returns: state.reconnects.clone(),
            losses: state.losses.clone(),
            failed_attempts: state.failed_attempts.clone(),
            missed: state.missed.clone(),
        }
    }

    /// Returns whether no server reported an impossible count of handled stanzas.
    pub(crate) fn is_clean(&self) -> bool {
        self.impossible_h == 0
    }
}

impl UnavailablePresenceStats {
    fn new(state: &FailoverState) -> Self {
        let is_new_stream = |jid: &&String| !state.away.contains(*jid);
        // A client that starts another stream may receive an unavailable presence of a contact before the available
        // one. So its own observations are not counted.
        let is_kept = |to: &str| !state.away.contains(to) && !state.new_streams.contains(to);
        let notifications = || state.unavailable.iter().filter(|((_, to), _)| is_kept(to));
        let count = |is_one: &dyn Fn(&str) -> bool| {
            notifications().filter(|((from, _), _)| is_one(from)).map(|(_, count)| count).sum()
        };
        let is_wrong = |from: &str, count: u64| {
            count > 1 || !state.away.contains(from) && !state.new_streams.contains(from)
        };
        let wrong = notifications().filter(|((from, _), count)| is_wrong(from, **count));
        let examples = wrong.map(|((from, to), count)| format!("{count} x {from} to {to}"));
        let is_resumed = |jid: &str| {
            state.affected.contains(jid) && !state.away.contains(jid) && !state.new_streams.contains(jid)
        };
        let is_there = |jid: &str| !state.away.contains(jid) || state.reconnects.contains_key(jid);
        Self {
            away: NotificationCounts::new(state, state.away.iter()),
            afresh: NotificationCounts::new(state, state.new_streams.iter().filter(is_new_stream)),
            of_resumed: count(&is_resumed),
            of_others: count(&|jid| !state.affected.contains(jid)),
            examples: examples.take(EXAMPLES_MAX).collect(),
            last: state.last_unavailable.iter().filter(|(from, _)| is_there(from)).count(),
        }
    }
}

impl NotificationCounts {
    fn new<'a>(state: &FailoverState, clients: impl Iterator<Item = &'a String>) -> Self {
        let mut counts = Self::default();
        for from in clients {
            counts.clients += 1;
            for to in state.contacts_to_notify(from) {
                counts.expected += 1;
                match state.unavailable.get(&(from.clone(), to.to_owned())) {
                    None => counts.never += 1,
                    Some(1) => counts.once += 1,
                    Some(_) => counts.repeatedly += 1,
                }
            }
        }
        counts
    }
}

impl fmt::Display for NotificationCounts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, expected, once, never, repeatedly } = self;
        write!(out, "{clients}: {expected} to be told, {once} once, {repeatedly} repeatedly, {never} never")
    }
}

impl fmt::Display for FailoverReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            affected, connections_lost, resumed, failed_with_h, failed_without_h, impossible_h, ..
        } = self;
        writeln!(out, "  affected         {affected} clients, {connections_lost} connections lost")?;
        writeln!(
            out,
            "  came back        {resumed} resumed, {failed_with_h} failed with h, {failed_without_h} without, \
             {impossible_h} with one that cannot be"
        )?;
        writeln!(out, "  again            {} sent, {} received", self.sent_again, self.repeated)?;
        let times = [
            ("stream, ms", &self.back_milliseconds),
            ("settled, ms", &self.settled_milliseconds),
            ("acknowledged, ms", &self.acknowledged_milliseconds),
        ];
        for (title, times) in times {
            if let Some(LatencyPercentiles { p50, p90, p99, max, .. }) = times {
                writeln!(out, "  {title:<16} p50 {p50:.0}  p90 {p90:.0}  p99 {p99:.0}  max {max:.0}")?;
            }
        }
        if let (Some(first), Some(last)) = (self.first_success_milliseconds, self.last_success_milliseconds) {
            writeln!(
                out,
                "  success, ms      first {first:.0}, last {last:.0}, since the first loss of all"
            )?;
        }
        let UnavailablePresenceStats { away, afresh, of_resumed, of_others, last, examples } =
            &self.unavailable;
        writeln!(out, "  unavailable      stayed away {away}")?;
        writeln!(out, "                   came back afresh {afresh}")?;
        writeln!(
            out,
            "                   {of_resumed} of clients that resumed, {of_others} of others, {last} for good"
        )?;
        for example in examples {
            writeln!(out, "                   {example}")?;
        }
        for missed in &self.missed {
            writeln!(out, "  missed           {missed}")?;
        }
        for (title, texts) in [("loss", &self.losses), ("attempt", &self.failed_attempts)] {
            for (text, count) in texts {
                writeln!(out, "  {title:<16} {count} x {text}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::super::ReconnectPolicy;
    use super::*;
    use crate::link::ClientError;
    use crate::resume::ResumeOutcome;
    use crate::target::ResumptionPolicy;

    /// The clients are four contacts of each other. The first two lose their connections, and the first one stays
    /// away.
    #[test]
    fn each_contact_must_be_notified_once() {
        let no = Duration::ZERO;
        let resumption = ResumptionPolicy { seconds: 1, stay_away: 10, away_seconds: 1 };
        let policy = ReconnectPolicy {
            resumption,
            away_max: no,
            attempt_timeout: no,
            give_up_timeout: no,
            silence_timeout: no,
        };
        let tracker = FailoverTracker::new(policy);
        let all = ["a@x", "b@x", "c@x", "d@x"];
        for own in all {
            let others: Vec<_> = all.iter().filter(|jid| **jid != own).map(|jid| (*jid).to_owned()).collect();
            tracker.register_client(&format!("{own}/load"), &others);
        }
        let now = Instant::now();
        assert!(tracker.record_loss("a@x/load", 10, &ClientError::Closed, now));
        assert!(!tracker.record_loss("b@x/load", 11, &ClientError::Closed, now));
        tracker.record_reconnect("b@x/load", now, &ResumeOutcome::Resumed, false);
        tracker.record_settled(now);
        let receive_presence = |from: &str, to: &str, is_available| {
            let kind = if is_available { "" } else { " type='unavailable'" };
            tracker
                .record_presence(&format!("{to}@x/load"), &format!("<presence from='{from}@x/load'{kind}/>"));
        };
        receive_presence("a", "b", false);
        let names = ["a", "b", "c", "d"];
        for (from, to) in names.into_iter().flat_map(|from| names.map(|to| (from, to))) {
            receive_presence(from, to, true);
        }
        for (from, to) in [("a", "b"), ("a", "c"), ("a", "c"), ("b", "c"), ("c", "d")] {
            assert!(!tracker.are_contacts_notified("a@x/load"));
            receive_presence(from, to, false);
        }
        receive_presence("b", "c", true);
        let away = NotificationCounts { clients: 1, expected: 3, once: 1, never: 1, repeatedly: 1 };
        let examples =
            vec!["2 x a@x to c@x".to_owned(), "1 x b@x to c@x".to_owned(), "1 x c@x to d@x".to_owned()];
        let none = UnavailablePresenceStats::default();
        let expected =
            UnavailablePresenceStats { away, of_resumed: 1, of_others: 1, last: 1, examples, ..none };
        let report = FailoverReport::new(&tracker);
        assert_eq!(report.unavailable, expected);
        receive_presence("a", "d", false);
        assert!(tracker.are_contacts_notified("a@x/load"));
        assert_eq!((report.affected, report.connections_lost, report.resumed), (2, 2, 1));
        assert!(report.first_success_milliseconds.is_some() && report.is_clean());
        tracker.record_reconnect(
            "a@x/load",
            now,
            &ResumeOutcome::Rejected { h: None, unsent: vec![Vec::new()] },
            true,
        );
        let report = FailoverReport::new(&tracker);
        assert_eq!((report.failed_without_h, report.sent_again), (1, 1));
        assert_eq!(report.unavailable.last, 4);
    }
}
