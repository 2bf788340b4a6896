//! Alerts about the data in the store, which all members share. Only the member that serves the request checks them.

use tokio::time::timeout;

use super::alerts::{AlertSubject, HealthAlert, alert, summarize_names};
use crate::limits::{MEMBER_REPORT_TIMEOUT, REPORTS_PAGE_SIZE};
use crate::operations::{reports, webhooks};
use crate::providers::ldap::LdapSyncReport;
use crate::{AdminContext, Caller, Operation, OperationResult};

/// Finds the alerts. A check that fails or times out is skipped. A failure of the store is an alert of the process.
pub(super) async fn find(context: &AdminContext) -> Vec<HealthAlert> {
    async fn with_timeout(part: impl Future<Output = OperationResult<Vec<HealthAlert>>>) -> Vec<HealthAlert> {
        timeout(MEMBER_REPORT_TIMEOUT, part).await.ok().and_then(Result::ok).unwrap_or_default()
    }
    let (domains, webhooks, reports) = tokio::join!(
        with_timeout(domains(context)),
        with_timeout(webhooks(context)),
        with_timeout(reports(context))
    );
    [domains, webhooks, reports].concat()
}

/// The certificates and directories of the first page of domains. So the cost does not grow with their number.
async fn domains(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let (mut entries, _) = context.keystore.list_stored("").await?;
    entries.retain(|entry| {
        context.require_served(&entry.domain).and(context.require_open(&entry.domain)).is_ok()
    });
    let mut without_certificate = Vec::new();
    let mut failing = Vec::new();
    let mut unsynced = Vec::new();
    for entry in entries {
        if context.providers.for_domain(&entry.domain).is_some_and(|gate| gate.ldap().is_some())
            && LdapSyncReport::load_last(context, &entry.domain)
                .await?
                .is_some_and(|report| report.error.is_some())
        {
            unsynced.push(entry.domain.clone());
        }
        if entry.source == "none" {
            without_certificate.push(entry.domain);
        } else if entry.error.is_some() {
            failing.push(entry.domain);
        }
    }
    let found = [
        (
            AlertSubject::Certificate,
            true,
            "There is no certificate, so clients do not trust the server",
            without_certificate,
        ),
        (AlertSubject::Certificate, false, "The certificate cannot be renewed or read", failing),
        (AlertSubject::Directory, false, "The last round with the LDAP directory has failed", unsynced),
    ];
    let found = found.into_iter().filter(|(.., domains)| !domains.is_empty());
    Ok(found
        .map(|(subject, is_urgent, text, domains)| {
            alert(subject, is_urgent, format!("{text}: {}.", summarize_names(&domains)))
        })
        .collect())
}

async fn webhooks(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let list = webhooks::List {}.run(context, &Caller::operator()).await?;
    let failing = list.webhooks.into_iter().filter_map(|webhook| {
        Some(format!("The webhook {} gets no events: {}", webhook.name, webhook.failure?))
    });
    Ok(failing.map(|text| alert(AlertSubject::Webhook, false, text)).collect())
}

async fn reports(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let list = reports::List { host: None, about: None, after: None, limit: Some(REPORTS_PAGE_SIZE) };
    let page = list.run(context, &Caller::operator()).await?;
    let text = match (page.entries.len(), page.has_more) {
        (0, _) => return Ok(Vec::new()),
        (1, _) => "A report of spam or abuse is open.".to_owned(),
        (count, false) => format!("{count} reports of spam or abuse are open."),
        (count, true) => format!("At least {count} reports of spam or abuse are open."),
    };
    Ok(vec![alert(AlertSubject::Report, false, text)])
}
