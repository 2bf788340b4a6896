//! Waits until all members of a cluster know the catalog. A member that joins later reads it when it starts.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::ClusterMemberId;
use stentor_runtime::cluster::{ClusterHandle, JoinedClusterMember};

use super::CatalogSync;
use crate::limits::{DOMAIN_CHANGE_TIMEOUT, DOMAIN_RETRY_DELAY};
use crate::members::{ClusterMemberAdminRequest, request_from_all_members};
use crate::{ControlError, ControlResult};

/// This process as a member of a cluster.
pub struct LocalClusterMember {
    id: ClusterMemberId,
    pub(super) cluster: ClusterHandle,
    /// The digest of its settings in the routing table. It stays the same while members run.
    pub settings_digest: u64,
}

impl LocalClusterMember {
    /// The member that has joined.
    pub fn from_joined(joined: &JoinedClusterMember) -> Self {
        let settings_digest =
            joined.table().member(joined.member()).map_or(0, |member| member.info.settings_digest);
        Self { id: joined.member(), cluster: joined.handle(), settings_digest }
    }
}

/// The response of a member that has applied all changes of the catalog.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ClusterMemberSyncState {
    /// The digest of the hosts and profiles in its configuration.
    pub(super) digest: u64,
    /// A profile of stored domains that its configuration lacks.
    pub(super) missing_profile: Option<String>,
}

/// A change that the other members have to learn of. If the guard is dropped, the worker notifies them.
pub(super) struct AnnounceGuard<'a>(Option<&'a CatalogSync>);

impl AnnounceGuard<'_> {
    /// Notifies the other members now, by [`CatalogSync::sync_members`].
    pub(super) async fn announce(mut self) -> ControlResult<Vec<(Box<str>, ClusterMemberSyncState)>> {
        let Some(catalog_sync) = self.0 else { return Ok(Vec::new()) };
        let sync_states = catalog_sync.sync_members().await?;
        self.0 = None;
        Ok(sync_states)
    }

    /// Disarms the guard, because nothing was changed.
    pub(super) fn cancel(mut self) {
        self.0 = None;
    }
}

impl Drop for AnnounceGuard<'_> {
    fn drop(&mut self) {
        if let Some(catalog_sync) = self.0 {
            catalog_sync.is_unannounced.store(true, Ordering::SeqCst);
            catalog_sync.worker_wakeup.notify_one();
        }
    }
}

impl CatalogSync {
    /// Handles [`Self::sync_members`] of another member. The response is empty if the store failed.
    pub(crate) async fn handle_sync_request(&self) -> Bytes {
        let Ok(known) = self.catch_up().await else { return Bytes::new() };
        let missing_profile =
            self.administration.hosts().domains.missing_profile().map(|(name, _)| name.to_owned());
        serde_json::to_vec(&ClusterMemberSyncState { digest: known.digest, missing_profile })
            .unwrap_or_default()
            .into()
    }

    pub(super) fn announce_guard(&self) -> AnnounceGuard<'_> {
        AnnounceGuard(Some(self))
    }

    /// Makes all other members apply the changes that the store has now. Returns their names and responses.
    ///
    /// # Errors
    /// A member did not respond in time, and is still a member.
    pub(super) async fn sync_members(&self) -> ControlResult<Vec<(Box<str>, ClusterMemberSyncState)>> {
        let Some(membership) = &self.member else { return Ok(Vec::new()) };
        let times = (DOMAIN_RETRY_DELAY, DOMAIN_CHANGE_TIMEOUT);
        let administration = &self.administration;
        let LocalClusterMember { id, cluster, .. } = membership;
        let responses = request_from_all_members(
            administration,
            cluster,
            |entry| entry.0 != id,
            ClusterMemberAdminRequest::Domains,
            |_| true,
            times,
        );
        let then = "the change continues automatically once it responds or has left the cluster";
        responses
            .await
            .map_err(|silent| ControlError::timed_out(format!("{silent} does not respond; {then}")))
    }
}
