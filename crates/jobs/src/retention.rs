//! Makes accounts and rooms remove their old messages. The store lists them by the day of their oldest message, so only
//! those with something to remove are loaded, and a changed setting applies at the next search.
//!
//! One member searches for each domain: the owner of the domain's slot.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use stentor_engine::{Command, Key};
use stentor_entities::{Archive, Hosts, Profile, Served};
use stentor_runtime::Administration;
use stentor_runtime::limits::OWNERS_PAGE;
use stentor_store::{Fault, List};
use tokio::time::{sleep, timeout};

use crate::job::{Job, is_in_charge};
use crate::limits::{EXPIRING_MAX, EXPIRING_PAUSE, RETENTION_PAUSE};
use crate::{Answer, Context, ControlError};

/// The job that searches whenever this member has gained slots or reloaded its settings, and then regularly.
struct Retention<'a>(&'a Context);

impl Context {
    pub(crate) async fn expire_messages(&self) {
        let _ = timeout(RETENTION_PAUSE, self.administration.gained_slots()).await;
        self.run("retention", None, Retention(self)).await;
    }
}

impl Job for Retention<'_> {
    async fn round(&mut self) -> Answer<Duration> {
        search(&self.0.administration).await.map(|()| RETENTION_PAUSE).map_err(ControlError::fault)
    }

    fn failed(&self, fault: &ControlError, _: bool) -> Duration {
        tracing::warn!(%fault, "could not look for old messages; trying again in an hour");
        RETENTION_PAUSE
    }

    async fn woken(&mut self) {
        tokio::select! {
            () = self.0.administration.gained_slots() => {}
            () = self.0.keeper.reloaded.notified() => {}
        }
    }
}

async fn search(administration: &Administration) -> Result<(), Fault> {
    let hosts = administration.hosts();
    let today = u32::try_from(Context::now() / (24 * 3_600_000)).unwrap_or(u32::MAX);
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
    let mut after = None;
    let expire = |key| async move {
        administration.ask(key, Command::Expire).await;
        sleep(EXPIRING_PAUSE).await;
    };
    while is_in_charge(administration, name).await {
        let mut page = administration.marks(list.clone(), after, OWNERS_PAGE).await?;
        let keys = page.iter().filter_map(|mark| Key::from_parts(mark.owner.kind, &mark.owner.address));
        stream::iter(keys.filter(|key| has_archive(hosts, key)))
            .for_each_concurrent(EXPIRING_MAX, expire)
            .await;
        if page.len() < OWNERS_PAGE {
            break;
        }
        after = page.pop();
    }
    Ok(())
}

/// False for a room whose host has turned the archive off, or is not served. Its own limit does not apply then.
fn has_archive(hosts: &Hosts, key: &Key) -> bool {
    let Key::Room(room) = key else { return true };
    hosts.host_of_rooms(room.domain()).is_some_and(|host| host.has_archive())
}
