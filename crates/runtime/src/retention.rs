//! Makes accounts and rooms remove their old messages. The store lists them by the day of their oldest message, so only
//! those with something to remove are loaded, and a changed setting applies at the next search.
//!
//! One member searches for each domain: the owner of the domain's slot.

use crate::limits::{EXPIRING_MAX, EXPIRING_PAUSE, OWNERS_PAGE, RETENTION_PAUSE};
use crate::start::{Administration, Shared};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use stentor_engine::{Command, Key};
use stentor_entities::{Archive, Hosts, Profile, Served};
use stentor_store::{Fault, List};
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

/// Searches whenever this member has gained slots, and then regularly.
pub(crate) fn start(shared: &Arc<Shared>) {
    let administration = Administration { shared: Arc::clone(shared) };
    shared.place_on(0, move || {
        spawn_local(async move {
            loop {
                let _ = timeout(RETENTION_PAUSE, administration.shared.waking.woken.notified()).await;
                if let Err(fault) = search(&administration).await {
                    tracing::warn!(%fault, "could not look for old messages; trying again in an hour");
                }
            }
        });
    });
}

async fn search(administration: &Administration) -> Result<(), Fault> {
    let hosts = administration.hosts();
    let today = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() / (24 * 3_600);
    let today = u32::try_from(today).unwrap_or(u32::MAX);
    let has_limit = |profile: &Profile| profile.keep && matches!(profile.archive, Archive::Days(_));
    for Served { host, profile, .. } in hosts.domains.hosts_with(has_limit) {
        let Archive::Days(days) = profile.archive else { continue };
        for domain in [&*host.domain].into_iter().chain(hosts.rooms_of(&host.domain)) {
            let list = List::Before { domain: domain.into(), day: today.saturating_sub(days) };
            expire_all(administration, &hosts, domain, list).await?;
        }
    }
    expire_all(administration, &hosts, "", List::Due(today)).await
}

/// Sends the command to all owners of a list, as long as this member is in charge of `name`. An owner that fails stays
/// in the list for the next search.
async fn expire_all(
    administration: &Administration,
    hosts: &Hosts,
    name: &str,
    list: List,
) -> Result<(), Fault> {
    let (mut expiring, mut after) = (JoinSet::new(), None);
    while administration.is_in_charge_of(name).await {
        let mut page = administration.shared.page(list.clone(), after, OWNERS_PAGE).await?;
        let keys = page.iter().filter_map(|mark| Key::from_parts(mark.owner.kind, &mark.owner.address));
        for key in keys.filter(|key| has_archive(hosts, key)) {
            if expiring.len() >= EXPIRING_MAX {
                expiring.join_next().await;
            }
            let administration = administration.clone();
            expiring.spawn_local(async move {
                administration.ask(key, Command::Expire).await;
                sleep(EXPIRING_PAUSE).await;
            });
        }
        if page.len() < OWNERS_PAGE {
            break;
        }
        after = page.pop();
    }
    while expiring.join_next().await.is_some() {}
    Ok(())
}

/// False for a room whose host has turned the archive off, or is not served. Its own limit does not apply then.
fn has_archive(hosts: &Hosts, key: &Key) -> bool {
    let Key::Room(room) = key else { return true };
    hosts.host_of_rooms(room.domain()).is_some_and(|host| host.has_archive())
}
