//! The report as one HTML file, without scripts or outside resources.

use std::fmt::{self, Formatter, Write};

use super::ChaosReport;
use super::timeline::TimelineSample;
use crate::element::escape;

/// The chart's geometry, in its own units.
const LEFT: f64 = 56.0;
const WIDTH: f64 = 930.0;
const PLOT_HEIGHT: f64 = 110.0;
const TITLE_HEIGHT: f64 = 28.0;
const ROW_HEIGHT: f64 = 19.0;
const CHARACTER_WIDTH: f64 = 6.2;
/// The axis of latencies has one step for each of these.
const LATENCIES: [&str; 6] = ["1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s"];

pub(super) struct HtmlReport<'a>(pub(super) &'a ChaosReport);

impl fmt::Display for HtmlReport<'_> {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let report = self.0;
        writeln!(out, "<!DOCTYPE html>\n<html lang='en'><head><meta charset='utf-8'>")?;
        writeln!(out, "<meta name='viewport' content='width=device-width, initial-scale=1'>")?;
        writeln!(
            out,
            "<title>Chaos run {}</title><style>{}</style></head><body>",
            report.seed,
            include_str!("report.css")
        )?;
        writeln!(out, "<h1 class='{}'>{}</h1>", class(report.verdict.passed), escape(&report.headline()))?;
        writeln!(out, "<p>{}</p>", escape(&report.summary()))?;
        for line in report.monitoring_lines() {
            writeln!(out, "<p>{}</p>", escape(&line))?;
        }
        if let Some(command) = &report.repeat {
            writeln!(out, "<p>To repeat the schedule: <code>{}</code></p>", escape(command))?;
        }
        TimelineChart::new(report).write(out)?;
        self.write_checks(out)?;
        self.write_violations(out)?;
        self.write_tables(out)?;
        writeln!(out, "</body></html>")
    }
}

fn class(is_good: bool) -> &'static str {
    if is_good { "good" } else { "bad" }
}

impl HtmlReport<'_> {
    fn write_checks(&self, out: &mut Formatter<'_>) -> fmt::Result {
        writeln!(out, "<h2>Checks</h2><table><tr><th>check<th>violations<th>of<th class='words'>")?;
        for outcome in &self.0.verdict.checks {
            let (name, counted) = outcome.check.labels();
            let class = class(outcome.violations == 0);
            writeln!(
                out,
                "<tr><td>{name}<td class='{class}'>{}<td>{}<td class='words'>{counted}",
                outcome.violations, outcome.checked
            )?;
        }
        writeln!(out, "</table>")
    }

    fn write_violations(&self, out: &mut Formatter<'_>) -> fmt::Result {
        for outcome in self.0.verdict.checks.iter().filter(|outcome| outcome.violations > 0) {
            writeln!(out, "<h2 class='bad'>{} {}</h2>", outcome.violations, outcome.check.labels().0)?;
            for (kind, count) in &outcome.kinds {
                writeln!(out, "<p>{kind}: {count}</p>")?;
            }
            for example in &outcome.examples {
                writeln!(
                    out,
                    "<pre><b>{}</b>\n{}</pre>",
                    escape(&example.what),
                    escape(&example.life.join("\n"))
                )?;
            }
        }
        for remark in &self.0.remarks {
            writeln!(out, "<h2>Remark</h2><pre>{}</pre>", escape(remark))?;
        }
        Ok(())
    }

    fn write_tables(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let verdict = &self.0.verdict;
        writeln!(
            out,
            "<h2>Messages</h2><table><tr><th>kind<th>sent<th>acknowledged<th>refused<th>deliveries"
        )?;
        for (kind, counts) in &verdict.messages {
            writeln!(
                out,
                "<tr><td>{kind}<td>{}<td>{}<td>{}<td>{}",
                counts.sent, counts.acknowledged, counts.refused, counts.deliveries
            )?;
        }
        writeln!(out, "</table>")?;
        if verdict.faults.is_empty() {
            return Ok(());
        }
        writeln!(out, "<h2>Faults</h2><table><tr><th>fault<th>at<th>lasted<th>all clients served after")?;
        for fault in &verdict.faults {
            let at = fault.at_seconds;
            let lasted = fault.lasted_seconds;
            let served = fault.served_after_seconds;
            writeln!(out, "<tr><td>{}<td>{at:.1} s<td>{lasted:.1} s<td>{served:.1} s", escape(&fault.fault))?;
        }
        writeln!(out, "</table>")
    }
}

/// The faults on a timeline, over throughput and latency.
struct TimelineChart<'a> {
    report: &'a ChaosReport,
    seconds: f64,
    /// For each fault: the row of its name, so that no two names overlap.
    rows: Vec<usize>,
    /// The lower edges of the two plots.
    throughput: f64,
    latency: f64,
}

impl<'a> TimelineChart<'a> {
    fn new(report: &'a ChaosReport) -> Self {
        let ends = report.verdict.faults.iter().map(|fault| fault.at_seconds + fault.lasted_seconds);
        let seconds = ends.fold(report.timeline.len().max(1) as f64, f64::max);
        let mut chart = Self { report, seconds, rows: Vec::new(), throughput: 0.0, latency: 0.0 };
        let mut used_until = Vec::<f64>::new();
        for fault in &report.verdict.faults {
            let left = chart.name_x(fault.at_seconds, &fault.fault);
            let right = chart
                .x(fault.at_seconds + fault.lasted_seconds)
                .max(left + CHARACTER_WIDTH * fault.fault.len() as f64);
            let row = used_until.iter().position(|until| *until < left).unwrap_or(used_until.len());
            match used_until.get_mut(row) {
                Some(until) => *until = right,
                None => used_until.push(right),
            }
            chart.rows.push(row);
        }
        chart.throughput = ROW_HEIGHT * used_until.len() as f64 + TITLE_HEIGHT + PLOT_HEIGHT;
        chart.latency = chart.throughput + TITLE_HEIGHT + PLOT_HEIGHT;
        chart
    }

    fn x(&self, second: f64) -> f64 {
        LEFT + WIDTH * second / self.seconds
    }

    /// The x coordinate at which a fault's name begins, so that it ends within the chart.
    fn name_x(&self, second: f64, name: &str) -> f64 {
        self.x(second).min(LEFT + WIDTH - CHARACTER_WIDTH * name.len() as f64)
    }

    fn write(&self, out: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            out,
            "<svg viewBox='0 0 1000 {}' role='img' aria-label='Faults, deliveries and latency over time'>",
            self.latency + 20.0
        )?;
        for (fault, row) in self.report.verdict.faults.iter().zip(&self.rows) {
            let left = self.x(fault.at_seconds);
            let top = ROW_HEIGHT * *row as f64 + 13.0;
            let geometry =
                format!("x='{left:.1}' y='{top}' width='{:.1}'", WIDTH * fault.lasted_seconds / self.seconds);
            writeln!(
                out,
                "<rect class='band' {geometry} height='{}'/><rect class='fault' {geometry} height='3'/>",
                self.latency - top
            )?;
            writeln!(
                out,
                "<text x='{:.1}' y='{}'>{}</text>",
                self.name_x(fault.at_seconds, &fault.fault),
                top - 3.0,
                escape(&fault.fault)
            )?;
        }
        self.write_throughput(out)?;
        self.write_latency(out)?;
        let step = round_up(self.seconds / 12.0);
        for second in (0..).map(|tick| f64::from(tick) * step).take_while(|second| *second <= self.seconds) {
            writeln!(
                out,
                "<text x='{:.1}' y='{}' text-anchor='middle'>{second} s</text>",
                self.x(second),
                self.latency + 15.0
            )?;
        }
        writeln!(out, "</svg>")
    }

    fn write_throughput(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let most = self.report.timeline.iter().map(|second| second.deliveries).max().unwrap_or(0);
        let step = round_up(most as f64 / 4.0);
        let labels: Vec<String> = (0..=(most as f64 / step).ceil().max(1.0) as u32)
            .map(|tick| (f64::from(tick) * step).to_string())
            .collect();
        write_axis(out, "Deliveries a second", self.throughput, &labels)?;
        let top = step * (labels.len() - 1) as f64;
        write!(out, "<path class='bars' d='M{LEFT} {}", self.throughput)?;
        for (index, second) in self.report.timeline.iter().enumerate() {
            write!(
                out,
                "V{:.1}H{:.1}",
                self.throughput - PLOT_HEIGHT * second.deliveries as f64 / top,
                self.x(index as f64 + 1.0)
            )?;
        }
        writeln!(out, "V{}Z'/>", self.throughput)
    }

    fn write_latency(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write_axis(
            out,
            "From sending to arrival: median, and 99th percentile (dashed)",
            self.latency,
            &LATENCIES.map(str::to_owned),
        )?;
        writeln!(out, "<path class='p99' d='{}'/>", self.curve(|second| second.latency_p99_ms)?)?;
        writeln!(out, "<path class='median' d='{}'/>", self.curve(|second| second.latency_median_ms)?)
    }

    /// A line of latencies, with gaps where nothing arrived.
    fn curve(&self, latency: fn(&TimelineSample) -> Option<u64>) -> Result<String, fmt::Error> {
        let mut path = String::new();
        let mut pen = 'M';
        let steps = (LATENCIES.len() - 1) as f64;
        for (index, sample) in self.report.timeline.iter().enumerate() {
            let Some(time) = latency(sample) else {
                pen = 'M';
                continue;
            };
            let y = self.latency - PLOT_HEIGHT * (time.max(1) as f64).log10().min(steps) / steps;
            write!(path, "{pen}{:.1} {y:.1}", self.x(index as f64 + 0.5))?;
            pen = 'L';
        }
        Ok(path)
    }
}

/// Writes the title of a plot, and its evenly spaced grid lines, beginning with the lowest.
fn write_axis(out: &mut Formatter<'_>, title: &str, bottom: f64, labels: &[String]) -> fmt::Result {
    writeln!(out, "<text class='title' x='{LEFT}' y='{}'>{title}</text>", bottom - PLOT_HEIGHT - 7.0)?;
    for (index, label) in labels.iter().enumerate() {
        let y = bottom - PLOT_HEIGHT * index as f64 / (labels.len() - 1) as f64;
        writeln!(out, "<path class='grid' d='M{LEFT} {y:.1}h{WIDTH}'/>")?;
        writeln!(out, "<text x='{}' y='{:.1}' text-anchor='end'>{label}</text>", LEFT - 6.0, y + 4.0)?;
    }
    Ok(())
}

/// Rounds up to the next of 1, 2, 5, 10, 20, and so on.
fn round_up(number: f64) -> f64 {
    let power = 10_f64.powf(number.max(1.0).log10().floor());
    [1.0, 2.0, 5.0]
        .into_iter()
        .map(|digit| digit * power)
        .find(|round| *round >= number)
        .unwrap_or(10.0 * power)
}
