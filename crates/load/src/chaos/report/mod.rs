//! The output for the user: the live view, and the verdict as text, JSON and HTML.

mod html;
mod live;
mod text;
mod timeline;

use std::io::Write;
use std::path::Path;

use serde::Serialize;

pub(super) use self::live::show_live;
use self::timeline::TimelineSample;
use super::history::{HostingSite, RunHistory, seconds};
use super::verdict::{ChaosVerdict, MonitoringVerdict};

/// The result of a run. Its fields are the keys of the JSON.
#[derive(Serialize)]
pub(super) struct ChaosReport {
    #[serde(flatten)]
    pub(super) verdict: ChaosVerdict,
    seed: u64,
    /// The command that replays the schedule.
    repeat: Option<String>,
    seconds: f64,
    clients: usize,
    streams: usize,
    resumptions: u64,
    pushes: u64,
    remarks: Vec<String>,
    timeline: Vec<TimelineSample>,
}

impl ChaosReport {
    pub(super) fn new(
        history: &RunHistory,
        verdict: ChaosVerdict,
        seed: u64,
        repeat: Option<String>,
        remarks: Vec<String>,
    ) -> Self {
        Self {
            verdict,
            seed,
            repeat,
            seconds: seconds(history.traffic.end - history.traffic.start),
            clients: history
                .topology
                .devices
                .iter()
                .filter(|device| history.topology.account_site(device.account) != HostingSite::Component)
                .count(),
            streams: history.streams.len(),
            resumptions: history.resumptions,
            pushes: history.pushes,
            remarks,
            timeline: timeline::from_history(history),
        }
    }

    pub(super) fn print(&self, is_json: bool) -> Result<(), String> {
        let text = match is_json {
            true => serde_json::to_string_pretty(self).map_err(|error| error.to_string())? + "\n",
            false => text::TextReport(self).to_string(),
        };
        std::io::stdout()
            .write_all(text.as_bytes())
            .map_err(|error| format!("cannot print the verdict: {error}"))
    }

    pub(super) fn save(&self, folder: &Path, schedule: &str) -> Result<(), String> {
        for (name, text) in [("schedule.txt", schedule), ("report.html", &html::HtmlReport(self).to_string())]
        {
            let file = folder.join(name);
            std::fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))?;
        }
        eprintln!("The report is {}", folder.join("report.html").display());
        Ok(())
    }

    /// The verdict in one sentence.
    fn headline(&self) -> String {
        let ChaosVerdict { passed, deliveries, faults, checks, .. } = &self.verdict;
        let failed = checks.iter().filter(|outcome| outcome.violations > 0);
        let failed: Vec<_> =
            failed.map(|outcome| format!("{} {}", outcome.violations, outcome.check.labels().0)).collect();
        let under = if faults.is_empty() { String::new() } else { format!(" under {} faults", faults.len()) };
        match passed {
            true => {
                format!("Passed: {deliveries} deliveries{under}, and none lost, doubled or out of order.")
            }
            false => format!("Failed: {}, in {deliveries} deliveries{under}.", failed.join(", ")),
        }
    }

    /// The verdict on the monitoring: its counts, and a line for each outage.
    fn monitoring_lines(&self) -> Vec<String> {
        let Some(MonitoringVerdict { samples, outages, misses, false_alarms }) = &self.verdict.monitoring
        else {
            return Vec::new();
        };
        let mut lines = vec![format!(
            "Monitoring: {} outages, {misses} misses and {false_alarms} false alarms, in {samples} samples.",
            outages.len()
        )];
        for outage in outages {
            let mut reports = Vec::new();
            for (channel, after) in &outage.reported_after_seconds {
                let when = after.map_or("never".to_owned(), |seconds| format!("after {seconds:.1} s"));
                reports.push(format!("{} {when}", channel.label()));
            }
            lines.push(format!(
                "The outage at {:.1} s lasted {:.1} s. It was reported by {}.",
                outage.at_seconds,
                outage.lasted_seconds,
                reports.join(", ")
            ));
        }
        lines
    }

    fn summary(&self) -> String {
        let Self { seed, seconds, clients, streams, resumptions, pushes, .. } = self;
        format!(
            "Seed {seed}: {clients} clients for {seconds:.0} s, with {streams} logins, {resumptions} resumptions and \
             {pushes} pushes. The longest wait of a client was {:.1} s. {} repeats were of the kind that the promise permits.",
            self.verdict.longest_wait_seconds, self.verdict.permitted_repeats
        )
    }
}
