//! The metrics of health alerts, backups and push notifications.

use stentor_admin::AdminContext;
use stentor_admin::backups::BackupStatus;
use stentor_admin::monitor::{AlertSubject, HealthAlert};
use stentor_http::{Metric, MetricKind};

/// The number of alerts of each subject and severity. Each has a sample, so that a rule sees an alert end.
pub(super) async fn alert_metric(context: &AdminContext) -> Metric {
    let alerts = context.alerts_for_metrics().await;
    let mut samples = Vec::new();
    for (subject, name, _) in AlertSubject::ALL {
        for is_urgent in [false, true] {
            let is_counted = |alert: &&HealthAlert| alert.subject == *subject && alert.is_urgent == is_urgent;
            let labels = vec![("subject", (*name).to_owned()), ("urgent", is_urgent.to_string())];
            samples.push((labels, alerts.iter().filter(is_counted).count() as f64));
        }
    }
    let help = "Problems that need attention, as `stentor status` lists them";
    Metric { name: "stentor_health_alerts", help, kind: MetricKind::Gauge, samples }
}

/// The state of the scheduled backups. A server that makes none has no such metrics.
pub(super) fn backup_metrics(context: &AdminContext) -> Vec<Metric> {
    let Some(status) = BackupStatus::collect(context) else { return Vec::new() };
    let help = "Whether the backup that is due has failed, or is late";
    let mut metrics =
        vec![Metric::gauge("stentor_backup_overdue", help, f64::from(u8::from(status.is_overdue)))];
    if let Some(seconds) = status.age_seconds {
        metrics.push(Metric::gauge(
            "stentor_backup_age_seconds",
            "The age of the last good backup",
            seconds as f64,
        ));
    }
    if let Some(bytes) = status.free_bytes {
        let help = "The disk space that backups may still use";
        metrics.push(Metric::gauge("stentor_backup_free_bytes", help, bytes as f64));
    }
    metrics
}

/// The calls to push services. Without a push app, there is no such metric.
pub(super) fn push_metric(context: &AdminContext) -> Option<Metric> {
    let mut samples = Vec::new();
    for app in &context.config().push_apps {
        for (result, count) in context.push_apps.result_counts(&app.name) {
            let service = app.calls.service.name().to_owned();
            let labels = vec![("app", app.name.clone()), ("service", service), ("result", result.to_owned())];
            samples.push((labels, count as f64));
        }
    }
    let name = "stentor_push_notifications_total";
    let help = "Notifications that were sent to push services";
    (!samples.is_empty()).then_some(Metric { name, help, kind: MetricKind::Counter, samples })
}
