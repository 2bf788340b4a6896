//! Outages and alarms. Times are in seconds.

use super::*;

const CHANNELS: [MonitoringChannel; 3] =
    [MonitoringChannel::Status, MonitoringChannel::Metrics, MonitoringChannel::Rules];

/// A run of 200 seconds in which Ann's messages are acknowledged each second, except from the 10th on for `outage`
/// seconds. The other server always acknowledges. Each channel has these alarms.
fn run(outage: u64, alarms: &[(u64, u64)]) -> RunHistory {
    let mut history = valid_history();
    let to = MessageDestination::Room(0);
    for second in 0..200 {
        let is_held_up = (11..10 + outage).contains(&second);
        for (stream, acknowledged) in
            [(ANN_LAPTOP, if is_held_up { 10 + outage } else { second }), (REMOTE_LAPTOP, second)]
        {
            let message = history.record_sent(stream, to, 1_000 * second);
            history.record_ack(message, 1_000 * acknowledged);
        }
    }
    history.waits.push(WaitInterval { from: 10_000, until: 1_000 * (10 + outage) });
    let alarm = |(from, until): &(u64, u64)| AlarmInterval {
        from: 1_000 * from,
        until: 1_000 * until,
        what: String::new(),
    };
    let alarms = CHANNELS.map(|channel| (channel, alarms.iter().map(alarm).collect()));
    history.monitoring = Some(MonitoringRecord { samples: 100, alarms: alarms.into() });
    history
}

/// The numbers of outages, misses and false alarms.
fn counts(history: &RunHistory) -> (usize, usize, usize) {
    let verdict = evaluate(history, &VerdictThresholds::default()).monitoring.unwrap();
    (verdict.outages.len(), verdict.misses, verdict.false_alarms)
}

#[test]
fn outage_must_be_reported_in_time_and_throughout() {
    for (situation, outage, alarms, expected) in [
        ("a short wait needs no alarm", 14, &[][..], (0, 0, 0)),
        ("but may have one", 14, &[(20, 26)], (0, 0, 0)),
        ("reported", 40, &[(22, 52)], (1, 0, 0)),
        ("by one member after another", 40, &[(22, 35), (33, 52)], (1, 0, 0)),
        ("never reported", 15, &[], (1, 3, 0)),
        ("too late", 40, &[(31, 52)], (1, 3, 0)),
        ("quiet too early", 40, &[(22, 35)], (1, 3, 0)),
        ("interrupted", 40, &[(22, 35), (38, 52)], (1, 3, 0)),
    ] {
        assert_eq!(counts(&run(outage, alarms)), expected, "{situation}");
    }
}

#[test]
fn each_channel_must_report_an_outage() {
    for channel in CHANNELS {
        let mut history = run(40, &[(22, 52)]);
        history.monitoring.as_mut().unwrap().alarms.insert(channel, Vec::new());
        assert_eq!(counts(&history), (1, 1, 0), "{channel:?}");
        assert!(failed(&history, &VerdictThresholds::default()).contains(&InvariantCheck::MissedOutage));
    }
}

#[test]
fn pause_of_the_traffic_is_no_outage() {
    let mut history = run(40, &[]);
    history.waits.clear();
    assert_eq!(counts(&history), (0, 0, 0));
}

#[test]
fn alarm_needs_a_cause_and_must_end_after_it() {
    assert_eq!(counts(&run(0, &[])), (0, 0, 0));
    assert_eq!(counts(&run(40, &[(22, 71)])), (1, 0, 3), "it stays");
    for (is_client_fault, false_alarms) in [(true, 3), (false, 0)] {
        let mut history = run(0, &[(100, 110)]);
        history.faults.push(FaultRecord {
            name: String::new(),
            is_client_fault,
            from: 99_000,
            until: Some(105_000),
        });
        assert_eq!(counts(&history), (0, 0, false_alarms));
    }
}

#[test]
fn false_alarm_fails_a_run_without_faults() {
    let mut history = valid_history();
    let alarm = AlarmInterval { from: 100, until: 200, what: String::new() };
    history.monitoring =
        Some(MonitoringRecord { samples: 1, alarms: [(MonitoringChannel::Rules, vec![alarm])].into() });
    assert_eq!(failed(&history, &VerdictThresholds::default()), [InvariantCheck::FalseAlarm]);
}
