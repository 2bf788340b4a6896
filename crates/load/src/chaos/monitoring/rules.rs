//! Lets Prometheus's `promtool` evaluate the shipped alert rules on the recorded metrics.
//!
//! Its only way to do that is a unit test. The test expects no critical alert at any second, and its failures name
//! those that fire. Alerts of lower severity report the last minutes on purpose, so they do not count.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use serde_json::json;

const RULES: &str = include_str!("../../../../../packaging/monitoring/alerts.yml");
/// The value of each result is the second of the query.
const FIRING: &str = r#"timestamp(ALERTS{alertstate="firing", severity="critical"})"#;

/// The name of an alert, and the seconds in which it fires.
type FiringAlert = (String, Range<u64>);

/// The series of one target, as Prometheus would store them. Each has its values by their second. `None` marks it stale.
#[derive(Default)]
pub(super) struct TargetSeries(BTreeMap<String, BTreeMap<u64, Option<f64>>>);

impl TargetSeries {
    /// Adds the metrics that the rules name. A scrape that failed has no `metrics`.
    pub(super) fn add_scrape(&mut self, second: u64, instance: &str, metrics: Option<&str>) {
        for values in self.0.values_mut() {
            values.insert(second, None);
        }
        let up = if metrics.is_some() { "up 1" } else { "up 0" };
        for line in metrics.unwrap_or_default().lines().chain([up]) {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            if !line.starts_with('#') && RULES.contains(name) {
                let series = format!(r#"{name}{{job="stentor",instance="{instance}",{labels}"#);
                self.0.entry(series).or_default().insert(second, value.parse().ok());
            }
        }
    }
}

/// Returns the critical alerts that fire up to the second `last`, or `None` if `promtool` is missing. This blocks.
pub(super) fn evaluate<'a>(
    folder: &Path,
    targets: impl Iterator<Item = &'a TargetSeries>,
    last: u64,
) -> Result<Option<Vec<FiringAlert>>, String> {
    let test = unit_test(targets, last);
    for (name, text) in [("alerts.yml", RULES), ("recorded.yml", &test)] {
        let file = folder.join(name);
        std::fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    let output =
        match Command::new("promtool").args(["test", "rules", "recorded.yml"]).current_dir(folder).output() {
            Ok(output) => output,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("cannot start promtool: {error}")),
        };
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match parse_failures(&text) {
        Some(firing) if firing.is_empty() == output.status.success() => Ok(Some(firing)),
        _ => Err(format!("promtool ended with {}: {text}", output.status)),
    }
}

/// The test in JSON, which is also YAML.
fn unit_test<'a>(targets: impl Iterator<Item = &'a TargetSeries>, last: u64) -> String {
    let mut input_series = Vec::new();
    for (series, values) in targets.flat_map(|target| &target.0) {
        let word = |second| match values.get(&second) {
            Some(Some(value)) => value.to_string(),
            Some(None) => "stale".to_owned(),
            None => "_".to_owned(),
        };
        let words: Vec<String> = (0..=last).map(word).collect();
        input_series.push(json!({ "series": series, "values": words.join(" ") }));
    }
    let queries: Vec<_> =
        (0..=last).map(|second| json!({ "expr": FIRING, "eval_time": format!("{second}s") })).collect();
    let test = json!({ "interval": "1s", "input_series": input_series, "promql_expr_test": queries });
    json!({ "rule_files": ["alerts.yml"], "evaluation_interval": "1s", "tests": [test] }).to_string()
}

/// Reads results such as `{alertname="StentorUnavailable", job="stentor"} 1.2E+01`, in the order of their seconds.
fn parse_failures(output: &str) -> Option<Vec<FiringAlert>> {
    let mut firing = Vec::<FiringAlert>::new();
    for result in output.split("alertname=\"").skip(1) {
        let (name, rest) = result.split_once('"')?;
        let (_, rest) = rest.split_once("} ")?;
        let second = rest.split([',', '\n']).next()?.trim().parse::<f64>().ok()? as u64;
        match firing.iter_mut().rfind(|(other, seconds)| other == name && seconds.end >= second) {
            Some((_, seconds)) => seconds.end = second + 1,
            None => firing.push((name.to_owned(), second..second + 1)),
        }
    }
    Some(firing)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The alerts for a server that is scraped every two seconds.
    fn firing(scrape: fn(u64) -> Option<String>) -> Vec<FiringAlert> {
        let mut series = TargetSeries::default();
        for second in (0..=80).step_by(2) {
            series.add_scrape(second, "a", scrape(second).as_deref());
        }
        let folder = tempfile::tempdir().unwrap();
        evaluate(folder.path(), [&series].into_iter(), 80).unwrap().expect("promtool is installed")
    }

    fn metrics(write_age: u64) -> Option<String> {
        Some(format!(
            "# TYPE stentor_ready gauge\nstentor_ready 1\nstentor_store_oldest_write_seconds {write_age}\n"
        ))
    }

    #[test]
    #[ignore = "needs promtool"]
    fn shipped_rules_fire_during_an_outage_and_only_then() {
        assert_eq!(firing(|_| metrics(0)), []);
        let stalled = firing(|second| metrics(if (40..70).contains(&second) { second - 40 } else { 0 }));
        assert_eq!(stalled, [("StentorWritesStalled".to_owned(), 50..70)]);
        let down = firing(|second| if second < 60 { metrics(0) } else { None });
        assert_eq!(down, [("StentorUnavailable".to_owned(), 70..81)]);
    }
}
