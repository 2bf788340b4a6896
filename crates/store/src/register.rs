//! A store that several members share. It keeps their leases and the routing table, and accepts writes only from the
//! owners of slots.

use crate::backend::{StoreBackend, StoreError};
use std::pin::Pin;
use stentor_engine::{ClusterMemberId, RegistryRequest, RegistryResponse, RoutingTableChange};

/// A writing connection of a member. A member has [`LANES_MAX`](crate::limits::LANES_MAX) lanes since it joined,
/// numbered from zero. Each counts its own batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaneId {
    /// The member.
    pub member: ClusterMemberId,
    /// The number of the lane.
    pub lane: u16,
}

/// Serves requests about leases and the routing table. It blocks, so it needs a thread of its own.
pub trait ClusterRegister: Send {
    /// Handles a request. Changes are on disk when this returns. [`RegistryResponse::Failed`] if there is no response
    /// within some seconds.
    fn request(&mut self, request: &RegistryRequest) -> RegistryResponse;

    /// A second register for another thread. Its requests do not wait for those of this one. `None` if they would have
    /// to wait anyway.
    fn try_clone(&self) -> Option<Box<dyn ClusterRegister>> {
        None
    }

    /// A renewer with a connection of its own. `None` if the store has only blocking calls.
    fn lease_renewer(&self) -> Option<Box<dyn LeaseRenewer>> {
        None
    }
}

/// Renews a lease without blocking, so that a renewal need not be handed to another thread and back.
pub trait LeaseRenewer: Send {
    /// Runs `work` on the current thread, in the tokio runtime to which the renewer's connection belongs.
    fn block_on(&self, work: Pin<Box<dyn Future<Output = ()> + '_>>);

    /// Handles [`RegistryRequest::Renew`] as [`ClusterRegister::request`] does. It must run within [`Self::block_on`].
    fn renew(&self, member: ClusterMemberId) -> Pin<Box<dyn Future<Output = RegistryResponse> + '_>>;
}

/// A store of several members.
pub trait SharedStore: ClusterRegister {
    /// The writing side of one lane. In addition to the rules of [`StoreBackend::commit`], a batch is accepted
    ///
    /// - only once. Its number must be one more than that of the lane's last batch. If the last batch is sent again, it
    ///   gets the same result, and nothing changes.
    /// - only from a member that was not fenced. Otherwise the whole batch is refused with
    ///   [`stentor_engine::CommitError::Fenced`], and the backend has failed.
    /// - except for owners whose slot does not belong to the member in the epoch of their sets. These are refused
    ///   with [`stentor_engine::CommitError::Fenced`].
    ///
    /// # Errors
    /// The store cannot be opened.
    fn backend(&self, lane: LaneId) -> Result<Box<dyn StoreBackend>, StoreError>;
}

/// Removes all members of a cluster that no longer runs. A member that was killed stays in the routing table until
/// another one removes it. `wait` must take longer than a lease lasts.
///
/// Returns false if a member has renewed its lease or has joined meanwhile. Then nothing is changed.
///
/// # Errors
/// The store did not respond.
pub fn remove_stopped_members(
    register: &mut dyn ClusterRegister,
    wait: impl FnOnce(),
) -> Result<bool, StoreError> {
    let failed = |response| match response {
        RegistryResponse::Failed(reason) => StoreError::Engine(reason),
        _ => StoreError::Corrupt("the routing table"),
    };
    let (base_version, unchanged) = match register.request(&RegistryRequest::Leases) {
        RegistryResponse::Leases { version, counters } => (version, counters),
        other => return Err(failed(other)),
    };
    if unchanged.is_empty() {
        return Ok(true);
    }
    wait();
    let removed = unchanged.iter().map(|(member, _)| *member).collect();
    let change = RoutingTableChange { base_version, removed, unchanged, ..RoutingTableChange::default() };
    match register.request(&RegistryRequest::Change(change)) {
        RegistryResponse::Changed { .. } => Ok(true),
        RegistryResponse::Stale { .. } => Ok(false),
        other => Err(failed(other)),
    }
}
