//! Watches the members as their operator would, by `stentor status`, the metrics and the alert rules. It only records
//! their alarms. The verdict compares these with what the clients saw.

mod rules;

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::timeout;

use self::rules::TargetSeries;
use super::history::{AlarmInterval, Millis, MonitoringChannel, MonitoringRecord, RunClock, pause};
use super::testbed::{ChaosTestbed, TestbedServer};
use super::verdict::QUIET_WITHIN;

/// The pause between two samples of a member.
const SAMPLE_PAUSE: Millis = 2_000;
/// A member that takes longer does not respond. One whose database hangs needs three seconds for its metrics.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
const DATABASE_ALERTS: &str = r#"stentor_health_alerts{subject="database",urgent="true"}"#;

/// The samples of all members of a run.
pub(super) struct MonitoringRecorder<'a> {
    testbed: &'a ChaosTestbed,
    clock: RunClock,
    began: Millis,
    members: Vec<RefCell<ClusterMemberSamples>>,
}

#[derive(Default)]
struct ClusterMemberSamples {
    /// The time of each result, with its alarm.
    status: Vec<(Millis, Option<String>)>,
    metrics: Vec<(Millis, Option<String>)>,
    series: TargetSeries,
}

impl<'a> MonitoringRecorder<'a> {
    pub(super) fn new(testbed: &'a ChaosTestbed, clock: RunClock) -> Self {
        let members = testbed.members().iter().map(|_| RefCell::default()).collect();
        Self { testbed, clock, began: clock.now(), members }
    }

    /// Takes samples until the future is dropped. A member that hangs does not hold up the others.
    pub(super) async fn record(&self) -> Infallible {
        let members = self.testbed.members().iter().zip(&self.members);
        join_all(members.map(|(member, samples)| self.record_member(member, samples))).await;
        std::future::pending().await
    }

    async fn record_member(&self, member: &TestbedServer, samples: &RefCell<ClusterMemberSamples>) {
        loop {
            let (status, metrics) = tokio::join!(
                timeout(SAMPLE_TIMEOUT, member.run_command(&["--json", "status"])),
                timeout(SAMPLE_TIMEOUT, member.get("/metrics"))
            );
            let metrics = metrics.ok().flatten();
            let status_alarm = match status {
                Ok(result) => status_alarm(result),
                Err(_) if metrics.is_none() => Some("no response".to_owned()),
                // The member runs, so `status` has to respond.
                Err(_) => None,
            };
            let now = self.clock.now();
            {
                let mut samples = samples.borrow_mut();
                samples.status.push((now, status_alarm));
                samples.metrics.push((now, metrics_alarm(metrics.as_deref())));
                samples.series.add_scrape(self.second(now), &member.name, metrics.as_deref());
            }
            pause(SAMPLE_PAUSE).await;
        }
    }

    /// The first second of the recording that is not before this time.
    fn second(&self, time: Millis) -> u64 {
        (time - self.began).div_ceil(1_000)
    }

    /// Goes on until all alarms have ended, or have lasted too long, and returns them.
    pub(super) async fn finish(&self) -> Result<MonitoringRecord, String> {
        let deadline = self.clock.now() + QUIET_WITHIN;
        loop {
            let now = self.clock.now();
            let record = self.evaluate(now)?;
            if now > deadline || record.alarms.values().flatten().all(|alarm| alarm.until < now) {
                if !record.alarms.contains_key(&MonitoringChannel::Rules) {
                    self.testbed.add_remark(
                        "the alert rules were not checked, because promtool is missing".to_owned(),
                    );
                }
                return Ok(record);
            }
            let Err(_) = timeout(SAMPLE_TIMEOUT + Duration::from_secs(1), self.record()).await;
        }
    }

    /// The alarms so far. Those that have not ended last until `now`.
    fn evaluate(&self, now: Millis) -> Result<MonitoringRecord, String> {
        let members: Vec<_> = self.members.iter().map(RefCell::borrow).collect();
        let mut record = MonitoringRecord::default();
        for (member, samples) in self.testbed.members().iter().zip(&members) {
            record.samples += samples.status.len();
            for (channel, results) in
                [(MonitoringChannel::Status, &samples.status), (MonitoringChannel::Metrics, &samples.metrics)]
            {
                record.alarms.entry(channel).or_default().extend(alarm_intervals(&member.name, results, now));
            }
        }
        let series = members.iter().map(|samples| &samples.series);
        if let Some(firing) = rules::evaluate(self.testbed.folder(), series, self.second(now))? {
            let time = |second: u64| now.min(self.began + 1_000 * second);
            let alarms = firing.into_iter().map(|(what, seconds)| AlarmInterval {
                from: time(seconds.start),
                until: time(seconds.end),
                what,
            });
            record.alarms.insert(MonitoringChannel::Rules, alarms.collect());
        }
        Ok(record)
    }
}

/// The alarm in a result of `stentor --json status`: its failure, or an urgent warning about the database. Other parts
/// have true warnings in any run, such as the webhook whose receiver refuses requests on purpose.
fn status_alarm(result: Result<String, String>) -> Option<String> {
    let Ok(output) = result else { return Some("the command fails".to_owned()) };
    let status: Value = serde_json::from_str(&output).unwrap_or_default();
    let Some(concerns) = status.get("concerns").and_then(Value::as_array) else {
        return Some(format!("unexpected output: {output}"));
    };
    let is_alarm = |concern: &&Value| concern["subject"] == "database" && concern["is_urgent"] == true;
    concerns.iter().find(is_alarm)?.get("text")?.as_str().map(str::to_owned)
}

/// The alarm in a response to `/metrics`.
fn metrics_alarm(metrics: Option<&str>) -> Option<String> {
    let Some(metrics) = metrics else { return Some("no response".to_owned()) };
    match metrics.lines().find_map(|line| line.strip_prefix(DATABASE_ALERTS)).map(str::trim) {
        Some("0") => None,
        Some(_) => Some(format!("{DATABASE_ALERTS} is above 0")),
        None => Some("the server is starting".to_owned()),
    }
}

/// Each result holds until the next one, and the last until `end`.
fn alarm_intervals(member: &str, results: &[(Millis, Option<String>)], end: Millis) -> Vec<AlarmInterval> {
    let mut intervals = Vec::new();
    let mut changes = results.chunk_by(|one, next| one.1 == next.1).filter_map(<[_]>::first).peekable();
    while let Some((from, alarm)) = changes.next() {
        if let Some(alarm) = alarm {
            let until = changes.peek().map_or(end, |(at, _)| *at);
            intervals.push(AlarmInterval { from: *from, until, what: format!("{member}: {alarm}") });
        }
    }
    intervals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_and_urgent_warnings_about_the_database_are_alarms() {
        let status = |subject, is_urgent| {
            let concern = serde_json::json!({ "subject": subject, "is_urgent": is_urgent, "text": "text" });
            status_alarm(Ok(serde_json::json!({ "concerns": [concern] }).to_string()))
        };
        assert_eq!(status("database", true).as_deref(), Some("text"));
        assert_eq!((status("database", false), status("webhook", true)), (None, None));
        assert!(status_alarm(Err("not running".to_owned())).is_some());

        let metrics = |count| metrics_alarm(Some(&format!("stentor_ready 1\n{DATABASE_ALERTS} {count}\n")));
        assert_eq!(
            [metrics(0), metrics(1), metrics_alarm(None)].map(|alarm| alarm.is_some()),
            [false, true, true]
        );
    }

    #[test]
    fn alarm_lasts_until_the_next_other_result() {
        let alarm = || Some("down".to_owned());
        let results = [(0, None), (2, alarm()), (4, alarm()), (6, None), (8, alarm())];
        let intervals = alarm_intervals("a", &results, 9);
        assert_eq!(intervals.iter().map(|alarm| alarm.from..alarm.until).collect::<Vec<_>>(), [2..6, 8..9]);
    }
}
