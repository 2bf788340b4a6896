//! What needs attention in the store, which all members share. Only the member that is asked looks for it.

use tokio::time::timeout;

use super::concerns::{Concern, Subject, concern, some_of};
use crate::limits::{REPORT_TIME, REPORTS_PAGE};
use crate::operations::{reports, webhooks};
use crate::providers::ldap::Report;
use crate::{Answer, Caller, Context, Operation};

/// A part that fails or is late is left out. The failure of the store is a concern of the process.
pub(super) async fn find(context: &Context) -> Vec<Concern> {
    async fn soon(part: impl Future<Output = Answer<Vec<Concern>>>) -> Vec<Concern> {
        timeout(REPORT_TIME, part).await.ok().and_then(Result::ok).unwrap_or_default()
    }
    let (domains, webhooks, reports) =
        tokio::join!(soon(domains(context)), soon(webhooks(context)), soon(reports(context)));
    [domains, webhooks, reports].concat()
}

/// The certificates and directories of the first page of domains. So the cost does not grow with their number.
async fn domains(context: &Context) -> Answer<Vec<Concern>> {
    let (mut entries, _) = context.keystore.list_stored("").await?;
    entries
        .retain(|entry| context.expect_served(&entry.domain).and(context.expect_open(&entry.domain)).is_ok());
    let (mut bare, mut failing, mut unfollowed) = (Vec::new(), Vec::new(), Vec::new());
    for entry in entries {
        if context.providers.of(&entry.domain).is_some_and(|gate| gate.ldap().is_some())
            && Report::last(context, &entry.domain).await?.is_some_and(|report| report.error.is_some())
        {
            unfollowed.push(entry.domain.clone());
        }
        if entry.source == "none" {
            bare.push(entry.domain);
        } else if entry.error.is_some() {
            failing.push(entry.domain);
        }
    }
    let found = [
        (Subject::Certificate, true, "There is no certificate, so clients do not trust the server", bare),
        (Subject::Certificate, false, "The certificate cannot be renewed or read", failing),
        (Subject::Directory, false, "The last round with the LDAP directory has failed", unfollowed),
    ];
    let found = found.into_iter().filter(|(.., domains)| !domains.is_empty());
    Ok(found
        .map(|(subject, is_urgent, text, domains)| {
            concern(subject, is_urgent, format!("{text}: {}.", some_of(&domains)))
        })
        .collect())
}

async fn webhooks(context: &Context) -> Answer<Vec<Concern>> {
    let list = webhooks::List {}.run(context, &Caller::operator()).await?;
    let failing = list.webhooks.into_iter().filter_map(|webhook| {
        Some(format!("The webhook {} gets no events: {}", webhook.name, webhook.failure?))
    });
    Ok(failing.map(|text| concern(Subject::Webhook, false, text)).collect())
}

async fn reports(context: &Context) -> Answer<Vec<Concern>> {
    let list = reports::List { host: None, about: None, after: None, limit: Some(REPORTS_PAGE) };
    let page = list.run(context, &Caller::operator()).await?;
    let text = match (page.entries.len(), page.has_more) {
        (0, _) => return Ok(Vec::new()),
        (1, _) => "A report of spam or abuse is open.".to_owned(),
        (count, false) => format!("{count} reports of spam or abuse are open."),
        (count, true) => format!("At least {count} reports of spam or abuse are open."),
    };
    Ok(vec![concern(Subject::Report, false, text)])
}
