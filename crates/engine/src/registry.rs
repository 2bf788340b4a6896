//! Requests from members to the shared store, about leases and the routing table. The store is authoritative. Gossip
//! only spreads changes faster.

use crate::{ClusterMemberId, ClusterMemberInfo, RoutingTable, RoutingTableChange, RoutingTableDiff};

/// A request to the cluster registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryRequest {
    /// Adds a member, with a lane, and a lease whose counter is 1. The response is [`RegistryResponse::Joined`] or
    /// [`RegistryResponse::NameInUse`].
    Join(ClusterMemberInfo),
    /// Increments a lease's counter, and reads all of them. The response is [`RegistryResponse::Leases`], or
    /// [`RegistryResponse::Fenced`].
    Renew(ClusterMemberId),
    /// The counters of all leases: [`RegistryResponse::Leases`].
    Leases,
    /// The whole table: [`RegistryResponse::Table`].
    Table,
    /// The changes of the table after this version: [`RegistryResponse::Difference`], or else the whole table.
    Difference(u64),
    /// Changes the table. [`RegistryResponse::Changed`] or [`RegistryResponse::Stale`].
    Change(RoutingTableChange),
}

/// The response of the cluster registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryResponse {
    /// The member has joined, with an id that no member had before. The table has it from this version on.
    Joined {
        /// Its id, until its lease is fenced.
        member: ClusterMemberId,
        /// The table's version.
        version: u64,
    },
    /// The table has a member with this name. The member may be dead. Then it must be fenced before the name is free.
    NameInUse {
        /// The id of that member.
        member: ClusterMemberId,
        /// The counter of its lease.
        counter: u64,
    },
    /// There is no such lease, since the member was removed.
    Fenced,
    /// All leases.
    Leases {
        /// The table's version.
        version: u64,
        /// Members and the counters of their leases.
        counters: Vec<(ClusterMemberId, u64)>,
    },
    /// The table.
    Table(RoutingTable),
    /// The table, without the slots that have not moved since the version in the request.
    Difference(RoutingTableDiff),
    /// The change is the table's next version.
    Changed {
        /// The table's new version.
        version: u64,
    },
    /// Another change came first, or a lease was renewed that should be unchanged. Nothing was changed.
    Stale {
        /// The table's version.
        version: u64,
    },
    /// The store did not respond. A change may or may not have been made.
    Failed(String),
}
