//! Checks that the alert rules, the dashboard and the Helm chart agree with the server. The long tests that run them
//! are in `scripts/test.d/`.

use crate::assert_none;
use crate::repository::{members, rust_files, texts};
use std::collections::BTreeSet;

const RULES: &str = "packaging/monitoring/alerts.yml";
const MANUAL: &str = "docs/metrics.md";

fn content(path: &str) -> &'static str {
    &texts().iter().find(|text| text.path == path).expect("the file exists").content
}

/// The words of a text that begin with `prefix`, and have more after it.
fn words<'t>(text: &'t str, prefix: &str) -> BTreeSet<&'t str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(|word| word.starts_with(prefix) && *word != prefix).collect()
}

/// The names of the series that the manual lists, and for which the server's source has a metric.
fn series() -> BTreeSet<String> {
    let code = rust_files()
        .filter(|text| text.crate_name() == Some("server"))
        .flat_map(|text| text.code().production);
    let literals: BTreeSet<&str> = code.flat_map(|(_, line)| line.split('"').skip(1).step_by(2)).collect();
    let mut series = BTreeSet::new();
    for row in content(MANUAL).lines().filter_map(|line| line.strip_prefix("| `")) {
        let Some(name) = row.split(['`', '{']).next().filter(|name| literals.contains(name)) else {
            continue;
        };
        let suffixes: &[&str] =
            if row.contains("| histogram |") { &["_bucket", "_sum", "_count"] } else { &[""] };
        series.extend(suffixes.iter().map(|suffix| format!("{name}{suffix}")));
    }
    series
}

#[test]
fn rules_and_dashboard_name_existing_metrics() {
    let series = series();
    for path in [RULES, "packaging/monitoring/dashboard.json"] {
        let named = words(content(path), "stentor_");
        assert!(named.contains("stentor_ready"), "{path} has no queries");
        let unknown = named.into_iter().filter(|name| !series.contains(*name));
        let broken: Vec<_> = unknown.map(|name| format!("{path}: {name}")).collect();
        assert_none("the server has no such metric, or the manual lacks it", &broken);
    }
}

#[test]
fn each_alert_is_tested_and_documented() {
    let alerts = words(content(RULES), "Stentor");
    assert!(alerts.contains("StentorDown"));
    for path in ["packaging/monitoring/alerts.test.yml", MANUAL] {
        assert_eq!(words(content(path), "Stentor"), alerts, "{path}");
    }
}

#[test]
#[ignore = "needs cargo"]
fn chart_has_the_version_of_the_server() {
    let server = members().into_iter().find(|package| package.name.as_str() == "stentor-server");
    let line = format!("appVersion: \"{}\"\n", server.expect("it is a member").version);
    assert!(content("packaging/helm/Chart.yaml").contains(&line), "Chart.yaml lacks {line}");
}

/// Without this policy, Compose asks a public registry for `stentor` before it builds that image.
#[test]
fn compose_never_pulls_the_image_that_it_builds() {
    for path in ["compose.yaml", "compose.cluster.yaml"] {
        let count = |wanted: &str| content(path).lines().filter(|line| line.trim() == wanted).count();
        assert_eq!(count("pull_policy: never"), count("image: stentor"), "{path}");
    }
}

/// The server is its own dev-dependency. With the package's name before a feature, cargo turns on that dependency's
/// feature, and silently builds the program without it.
#[test]
fn builds_name_server_features_without_the_package() {
    const PREFIX: &str = "stentor-server/";
    let is_wrong = |line: &str| line.contains("--features") && line.contains(PREFIX);
    let wrong: Vec<_> =
        texts().iter().filter(|text| text.content.lines().any(is_wrong)).map(|text| &text.path).collect();
    assert!(wrong.is_empty(), "{wrong:?}");
}
