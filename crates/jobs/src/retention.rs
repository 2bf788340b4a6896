//! Makes accounts and rooms remove their old messages. The store lists them by the day of their oldest message, so only
//! those with something to remove are loaded, and a changed setting applies at the next search.
//!
//! One member searches for each domain: the owner of the domain's slot.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::{ArchiveRetention, HostProfile, Hosts, ServedDomain};
use stentor_runtime::RuntimeHandle;
use stentor_runtime::limits::OWNERS_PAGE_SIZE;
use stentor_store::{OwnerList, StoreError};
use tokio::time::{sleep, timeout};

use crate::job::{Job, is_in_charge};
use crate::limits::{CONCURRENT_EXPIRIES_MAX, EXPIRY_DELAY, RETENTION_INTERVAL};
use crate::{ControlError, ControlResult, JobContext};

/// The job that searches whenever this member has gained slots or reloaded its settings, and then regularly.
struct RetentionJob<'a>(&'a JobContext);

impl JobContext {
    pub(crate) async fn expire_messages(&self) {
        let _ = timeout(RETENTION_INTERVAL, self.administration.wait_for_preload()).await;
        self.run_job("retention", None, RetentionJob(self)).await;
    }
}

impl Job for RetentionJob<'_> {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        search(&self.0.administration).await.map(|()| RETENTION_INTERVAL).map_err(ControlError::internal)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::warn!(fault = %error, "could not look for old messages; retrying in an hour");
        RETENTION_INTERVAL
    }

    async fn wait_for_wakeup(&mut self) {
        tokio::select! {
            () = self.0.administration.wait_for_preload() => {}
            () = self.0.catalog_sync.reloaded.notified() => {}
        }
    }
}

async fn search(runtime_handle: &RuntimeHandle) -> Result<(), StoreError> {
    let hosts = runtime_handle.hosts();
    let today = u32::try_from(hosts.expiry_time(JobContext::now()) / (24 * 3_600_000)).unwrap_or(u32::MAX);
    let has_limit =
        |profile: &HostProfile| profile.keep && matches!(profile.archive, ArchiveRetention::Days(_));
    for ServedDomain { host, profile, .. } in hosts.domains.hosts_with(has_limit) {
        let ArchiveRetention::Days(days) = profile.archive else { continue };
        for domain in [&*host.domain].into_iter().chain(hosts.muc_domain(&host.domain)) {
            let list = OwnerList::Before { domain: domain.into(), day: today.saturating_sub(days) };
            expire_all(runtime_handle, &hosts, domain, list).await?;
        }
    }
    expire_all(runtime_handle, &hosts, "", OwnerList::Expired(today)).await
}

/// Sends the command to all owners of a list, as long as this member is in charge of `name`. An owner that fails stays
/// in the list for the next search.
async fn expire_all(
    runtime_handle: &RuntimeHandle,
    hosts: &Hosts,
    name: &str,
    list: OwnerList,
) -> Result<(), StoreError> {
    let mut after = None;
    let expire = |key| async move {
        runtime_handle.request(key, EntityCommand::Expire).await;
        sleep(EXPIRY_DELAY).await;
    };
    while is_in_charge(runtime_handle, name).await {
        let mut page = runtime_handle.index_entries(list.clone(), after, OWNERS_PAGE_SIZE).await?;
        let keys =
            page.iter().filter_map(|entry| EntityKey::from_parts(entry.owner.kind, &entry.owner.address));
        stream::iter(keys.filter(|key| has_archive(hosts, key)))
            .for_each_concurrent(CONCURRENT_EXPIRIES_MAX, expire)
            .await;
        if page.len() < OWNERS_PAGE_SIZE {
            break;
        }
        after = page.pop();
    }
    Ok(())
}

/// False for a room whose host has turned the archive off, or is not served. Its own limit does not apply then.
fn has_archive(hosts: &Hosts, key: &EntityKey) -> bool {
    let EntityKey::Room(room) = key else { return true };
    hosts.room_service_host(room.domain()).is_some_and(|host| host.has_archive())
}
