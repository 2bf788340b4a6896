//! The health of groups.

use stentor_entity_core::groups::{CONTACTS_MAX, GroupRecord, MEMBERS_MAX};

use crate::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope, summarize_names};
use crate::limits::GROUP_HEALTH_DOMAINS_MAX;
use crate::{ControlResult, JobContext};

/// Reports the groups that are too large for shared contacts, or for the next new account.
pub(crate) const HEALTH: HealthCheck<JobContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(alerts(context)) };

/// The first domains: the configured ones, and then the stored ones.
fn checked_domains(context: &JobContext) -> Vec<String> {
    let hosts = context.hosts();
    let configured = hosts.domains.configured().map(|served| served.host);
    let stored = hosts.domains.stored_after("").map(|host| &**host);
    let open = configured.chain(stored).take(GROUP_HEALTH_DOMAINS_MAX).filter(|host| !host.state.is_closed());
    open.map(|host| host.domain.to_string()).collect()
}

fn is_large(_: &str, group: &GroupRecord) -> bool {
    group.exists && !group.is_dormant && !group.has_contacts()
}

async fn alerts(context: &JobContext) -> ControlResult<Vec<HealthAlert>> {
    let mut large = Vec::new();
    let mut full = Vec::new();
    for domain in checked_domains(context) {
        for (id, group) in context.group_heads(&domain, None, usize::MAX, is_large).await? {
            let name = format!("{} ({id}@{domain})", group.name);
            if group.has_everybody && group.size >= MEMBERS_MAX {
                full.push(name.clone());
            }
            large.push(name);
        }
    }
    let mut alerts = Vec::new();
    if !large.is_empty() {
        alerts.push(AlertSubject::Group.warning(format!(
            "With more than {CONTACTS_MAX} members, a group does not put them on each other's contact lists: {}. \
             If they need these contacts, add them to smaller groups.",
            summarize_names(&large)
        )));
    }
    if !full.is_empty() {
        alerts.push(AlertSubject::Group.warning(format!(
            "New accounts cannot join a group of everybody that has {MEMBERS_MAX} members: {}.",
            summarize_names(&full)
        )));
    }
    Ok(alerts)
}
