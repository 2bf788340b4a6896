//! The health of the stored certificates, and of the domains that need one.

use super::Keystore;
use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};
use crate::{ControlResult, JobContext, without_final_period};

const LIST_COMMAND: &str = "stentor certificate list";

/// Reports the stored certificates that expire soon.
pub(crate) const EXPIRY_HEALTH: HealthCheck<JobContext> = HealthCheck {
    scope: HealthScope::Process,
    run: |context| {
        let alert = |warning: String| {
            let warning = without_final_period(warning);
            let text = format!("Renewal is overdue: {warning}.");
            AlertSubject::Certificate.urgent(text).with_command(LIST_COMMAND)
        };
        Box::pin(std::future::ready(Ok(context.keystore.warnings().into_iter().map(alert).collect())))
    },
};

/// Reports the domains that have no usable certificate. It looks at their first page, so that its cost does not grow
/// with their number.
pub(crate) const DOMAIN_HEALTH: HealthCheck<JobContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(domain_alerts(context)) };

/// The alert for domains whose certificates are self-signed. `localhost` can have no other.
pub fn self_signed_alert(mut domains: Vec<String>) -> Option<HealthAlert> {
    domains.retain(|domain| domain != "localhost" && !domain.ends_with(".localhost"));
    let text = format!(
        "The certificate is self-signed, so apps and other servers do not trust it: {}. Get a \
         certificate from a CA such as Let's Encrypt.",
        summarize_names(&domains)
    );
    (!domains.is_empty()).then(|| AlertSubject::Certificate.warning(text))
}

impl Keystore {
    fn has_self_signed(&self, domain: &str) -> bool {
        self.entry_for(domain).is_some_and(|(_, entry)| {
            let certificate = entry.record.certificate.as_ref();
            certificate.is_some_and(|certificate| stentor_config::is_self_signed(&certificate.leaf()))
        })
    }
}

async fn domain_alerts(context: &JobContext) -> ControlResult<Vec<HealthAlert>> {
    let mut missing = Vec::new();
    let mut failing = Vec::new();
    let mut self_signed = Vec::new();
    for entry in context.keystore.list_stored("").await?.0 {
        if context.require_served(&entry.domain).and(context.require_open(&entry.domain)).is_err() {
            continue;
        }
        if entry.source == "none" {
            missing.push(entry.domain);
        } else if entry.error.is_some() {
            failing.push(entry.domain);
        } else if context.keystore.has_self_signed(&entry.domain) {
            self_signed.push(entry.domain);
        }
    }
    let mut alerts = Vec::new();
    if !missing.is_empty() {
        let text = format!(
            "There is no certificate, so clients do not trust the server: {}. Set acme = true, or add one.",
            summarize_names(&missing)
        );
        alerts.push(AlertSubject::Certificate.urgent(text).with_command("stentor certificate add"));
    }
    if !failing.is_empty() {
        let text = format!("The certificate cannot be renewed or read: {}.", summarize_names(&failing));
        alerts.push(AlertSubject::Certificate.warning(text).with_command(LIST_COMMAND));
    }
    alerts.extend(self_signed_alert(self_signed));
    Ok(alerts)
}
