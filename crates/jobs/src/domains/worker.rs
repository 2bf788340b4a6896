//! Finishes changes of domains in the background, also those whose command, or whose member, has ended.
//!
//! The member that owns the catalog's slot opens added domains, and erases removed ones. It does no harm if two members
//! believe so for a while. With nothing to finish, the worker reads the store only when the members change.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use stentor_engine::{ClusterMemberId, RoutingTable};
use stentor_entity_core::{DomainState, catalog};
use tokio::sync::watch;

use super::CatalogSync;
use crate::job::Job;
use crate::limits::{DOMAIN_WORK_DELAY, DOMAINS_PER_CHANGE_MAX};
use crate::{ControlError, ControlErrorKind, ControlResult, JobContext};

/// The job that follows the catalog. At the member in charge, it also opens and erases domains.
struct DomainWorker<'a> {
    catalog_sync: &'a CatalogSync,
    tables: Option<watch::Receiver<Arc<RoutingTable>>>,
    /// The members at the beginning of the last round.
    members: Option<ClusterMembershipSnapshot>,
}

impl JobContext {
    pub(crate) async fn run_domain_worker(&self) {
        let tables = self.catalog_sync.member.as_ref().map(|member| member.cluster.watch_table());
        let worker = DomainWorker { catalog_sync: &self.catalog_sync, tables, members: None };
        self.run_job("domains", Some(catalog::ADDRESS), worker).await;
    }
}

impl DomainWorker<'_> {
    async fn work(&mut self, is_in_charge: bool) -> ControlResult<Duration> {
        let catalog_sync = self.catalog_sync;
        self.members = self.tables.as_mut().map(|tables| membership_snapshot(&tables.borrow_and_update()));
        catalog_sync.catch_up().await?;
        if catalog_sync.is_unannounced.swap(false, Ordering::SeqCst) {
            catalog_sync.announce_guard().announce().await?;
        }
        let is_agreed = match catalog_sync.agree_on_config().await {
            Err(error) if error.kind == ControlErrorKind::Conflict => false,
            agreed => agreed.map(|()| true)?,
        };
        let transitional: Vec<_> =
            catalog_sync.administration.hosts().domains.transitional().cloned().collect();
        if is_in_charge && !transitional.is_empty() {
            let sync_states = catalog_sync.sync_members().await?;
            let added = transitional.iter().filter(|host| host.state == DomainState::Adding);
            let added: Vec<_> = added.map(|host| host.domain.to_string()).collect();
            let mut opened = Ok(());
            for domains in added.chunks(DOMAINS_PER_CHANGE_MAX) {
                opened = opened.and(catalog_sync.open_added(domains, &sync_states).await);
            }
            for host in &transitional {
                catalog_sync.erase(host).await?;
            }
            opened?;
        }
        let is_done =
            is_agreed && catalog_sync.administration.hosts().domains.transitional().next().is_none();
        Ok(if is_done { Duration::MAX } else { DOMAIN_WORK_DELAY })
    }
}

impl Job for DomainWorker<'_> {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        self.work(true).await
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        self.work(false).await
    }

    fn on_failure(&self, error: &ControlError, is_first: bool) -> Duration {
        if is_first {
            tracing::warn!(%error, "could not finish a domain change; retrying");
        }
        DOMAIN_WORK_DELAY
    }

    /// A member may have died before it announced its last change, so a membership change ends the pause too.
    async fn wait_for_wakeup(&mut self) {
        let changed = async {
            let (tables, before) = self.tables.as_mut().zip(self.members.take())?;
            tables.wait_for(|table| membership_snapshot(table) != before).await.ok().map(drop)
        };
        tokio::select! {
            () = self.catalog_sync.worker_wakeup.notified() => {}
            Some(()) = changed => {}
        }
    }
}

/// The members, and the owner of the catalog's slot.
type ClusterMembershipSnapshot = (Vec<ClusterMemberId>, Option<ClusterMemberId>);

fn membership_snapshot(table: &RoutingTable) -> ClusterMembershipSnapshot {
    (table.members().keys().copied().collect(), table.owner(catalog::key().slot()).member)
}
