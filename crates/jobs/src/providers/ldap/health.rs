//! The health of the LDAP directories.

use stentor_logins::ldap::ACCOUNT_CONTROL;

use super::LdapSyncReport;
use super::limits::HEALTH_DOMAINS_MAX;
use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};
use crate::{ControlResult, JobContext};

const STATUS_COMMAND: &str = "stentor ldap status";

/// Reports the domains whose last round has failed.
pub(crate) const HEALTH: HealthCheck<JobContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(alerts(context)) };

/// The open domains that have a directory, among the configured and the first stored ones.
fn synchronized_domains(context: &JobContext) -> Vec<String> {
    let hosts = context.hosts();
    let configured = hosts.domains.configured().map(|served| served.host);
    let stored = hosts.domains.stored_after("").take(HEALTH_DOMAINS_MAX).map(|host| &**host);
    let mut domains: Vec<String> = configured.chain(stored).map(|host| host.domain.to_string()).collect();
    domains.sort();
    domains.dedup();
    domains.retain(|domain| {
        context.require_open(domain).is_ok()
            && context.providers.for_domain(domain).is_some_and(|provider| provider.ldap().is_some())
    });
    domains
}

async fn alerts(context: &JobContext) -> ControlResult<Vec<HealthAlert>> {
    let mut failing = Vec::new();
    let mut unconfirmed = Vec::new();
    for domain in synchronized_domains(context) {
        match LdapSyncReport::load_last(context, &domain).await? {
            Some(report) if !report.unconfirmed.is_empty() => unconfirmed.push(domain),
            Some(report) if report.error.is_some() => failing.push(domain),
            _ => {}
        }
    }
    let mut alerts = Vec::new();
    if !failing.is_empty() {
        let text = format!("The last LDAP sync failed: {}.", summarize_names(&failing));
        alerts.push(AlertSubject::Directory.warning(text).with_command(STATUS_COMMAND));
    }
    if !unconfirmed.is_empty() {
        let text = format!(
            "The LDAP sync cannot read {ACCOUNT_CONTROL}, so disabled users stay logged in: {}.",
            summarize_names(&unconfirmed)
        );
        alerts.push(AlertSubject::Directory.warning(text).with_command(STATUS_COMMAND));
    }
    Ok(alerts)
}
