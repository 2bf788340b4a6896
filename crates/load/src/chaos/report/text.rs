//! The verdict for the terminal.

use std::fmt;

use super::ChaosReport;

pub(super) struct TextReport<'a>(pub(super) &'a ChaosReport);

impl fmt::Display for TextReport<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = self.0;
        let verdict = &self.0.verdict;
        for outcome in &verdict.checks {
            for example in &outcome.examples {
                writeln!(out, "\n{}: {}", outcome.check.labels().0, example.what)?;
                for line in &example.life {
                    writeln!(out, "  {line}")?;
                }
            }
        }
        for remark in &report.remarks {
            writeln!(out, "\nremark: {remark}")?;
        }
        if !verdict.faults.is_empty() {
            writeln!(out, "\n{:34} {:>8} {:>8} {:>18}", "fault", "at", "lasted", "all served after")?;
        }
        for fault in &verdict.faults {
            let at = fault.at_seconds;
            let lasted = fault.lasted_seconds;
            let served = fault.served_after_seconds;
            writeln!(out, "{:34} {at:6.1} s {lasted:6.1} s {served:16.1} s", fault.fault)?;
        }
        writeln!(
            out,
            "\n{:28} {:>8} {:>13} {:>8} {:>11}",
            "messages", "sent", "acknowledged", "refused", "deliveries"
        )?;
        for (kind, counts) in &verdict.messages {
            writeln!(
                out,
                "{kind:28} {:8} {:13} {:8} {:11}",
                counts.sent, counts.acknowledged, counts.refused, counts.deliveries
            )?;
        }
        writeln!(out)?;
        for outcome in &verdict.checks {
            let (name, counted) = outcome.check.labels();
            writeln!(out, "{name:24} {:6}  of {} {counted}", outcome.violations, outcome.checked)?;
            for (kind, count) in &outcome.kinds {
                writeln!(out, "{count:31}  {kind}")?;
            }
        }
        if verdict.lost_but_archived + verdict.doubled_by_sender > 0 {
            let archived = verdict.lost_but_archived;
            let resent = verdict.doubled_by_sender;
            writeln!(out, "\n{archived} of the lost deliveries are in an archive that the client can read.")?;
            writeln!(out, "{resent} of the duplicates are of messages that their sender resent.")?;
        }
        writeln!(out, "\n{}", report.summary().replace(". ", ".\n"))?;
        for line in report.monitoring_lines() {
            writeln!(out, "{line}")?;
        }
        if let Some(command) = &report.repeat {
            writeln!(out, "To repeat the schedule: {command}")?;
        }
        writeln!(out, "\n{}", report.headline())
    }
}
