//! The slot coordinator's requests to the runtime, and the reasons why a membership ends.

use crate::PeerMessage;
use std::sync::Arc;
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, RegistryRequest, RoutingTable, Slot};

/// A request to the runtime. Requests must be carried out in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CoordinatorAction {
    /// Send this request to the register, and pass the response to [`super::SlotCoordinator::on_reply`]. If the store
    /// does not respond, pass [`stentor_engine::RegistryResponse::Failed`]. At most one request of each kind is in
    /// flight.
    Request(RegistryRequest),
    /// This process has become a member with this id. The first table follows.
    Joined(ClusterMemberId),
    /// The lease is valid until then, on the local clock. Effects may be sent before that time, including those that
    /// have waited since the last lease expired.
    Lease {
        /// In milliseconds.
        until: u64,
    },
    /// Create a link to this member of the table. Messages that are sent before the link is up wait for it.
    Connect(ClusterMemberId, ClusterMemberInfo),
    /// A newer table, which contains this member. The runtime installs it, stops its entities of slots that now belong
    /// to others, and lets its own sessions of moved slots attach to the next owners. Then it calls
    /// [`super::SlotCoordinator::on_handed_over`]. Slots that this member has gained are gathering until
    /// [`CoordinatorAction::Gathered`].
    Install(Arc<RoutingTable>),
    /// A member is no longer in the table, and its sessions have ended. Close its link.
    MemberRemoved(ClusterMemberId),
    /// A member of the table had no link for so long that local sessions of its users should end. Their clients
    /// resume where they can. Repeated at the same interval while there is no link.
    Unreachable(ClusterMemberId),
    /// All members have handed over their sessions of these slots, or cannot do so any more. The slots are fully
    /// open.
    Gathered {
        /// The slots.
        slots: Vec<Slot>,
        /// Members that have not handed over in time. Their sessions of users in these slots count as lost.
        missed: Vec<ClusterMemberId>,
    },
    /// Accept no more events for these slots, because they must move. Call [`super::SlotCoordinator::on_quiesced`] for
    /// each slot once all its batches have a result and it has no work in flight.
    Quiesce(Vec<Slot>),
    /// Send this over the link with that member, behind everything that was sent before.
    Send(ClusterMemberId, PeerMessage),
    /// The member has drained. It has no slot left, and has received everything that others sent to its entities. Or
    /// no other member can take its slots. The runtime ends its sessions, and calls [`super::SlotCoordinator::leave`].
    Drained,
    /// The membership is over. No effect of this incarnation may be sent any more. This coordinator returns no more
    /// actions.
    Ended(ClusterMembershipEnd),
}

/// Why a process is not a member, or no longer one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterMembershipEnd {
    /// It has left on request.
    #[error("this server has left the cluster")]
    Left,
    /// Other members have removed it because it was silent. It may join again, as another incarnation.
    #[error(
        "the other cluster members removed this server from the cluster: its lease was not renewed in \
         time. Check its connection to the database, and whether the machine was paused or overloaded"
    )]
    Fenced,
    /// The store has lost changes of the table that it had confirmed. This happens if a stand-by is promoted that did
    /// not have all of them. So this member's table is no longer valid. It may join again, as another incarnation.
    #[error(
        "the store has an older routing table than this server: the store was restored or has lost \
         commits. Check the database, then restart all cluster members"
    )]
    WentBack,
    /// A live member has the same name. Nothing was changed.
    #[error(
        "a member named {name:?} is already running in this cluster; give each cluster member a unique name"
    )]
    NameInUse {
        /// The name.
        name: Box<str>,
    },
    /// Settings differ that must be equal on all members. Nothing was changed.
    #[error("the settings that all cluster members must share differ between {name:?} and {other:?}")]
    SettingsDiffer {
        /// This member's name.
        name: Box<str>,
        /// The name of a live member with other settings.
        other: Box<str>,
        /// The digest of its settings.
        theirs: u64,
    },
    /// The two members have no version of the wire in common. Nothing was changed.
    #[error(
        "{name:?} supports versions {}-{} of the cluster protocol, but {other:?} supports {}-{}: stop all cluster \
         members, upgrade them, and start them again",
        ours.0, ours.1, theirs.0, theirs.1
    )]
    WireDiffers {
        /// This member's name.
        name: Box<str>,
        /// The lowest and highest version that this member speaks.
        ours: (u16, u16),
        /// The name of a live member that speaks none of them.
        other: Box<str>,
        /// The lowest and highest version that it speaks.
        theirs: (u16, u16),
    },
}

/// A hint from gossip. It only makes the coordinator query the register sooner. No decision depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GossipHint {
    /// A member may be dead.
    Suspected(ClusterMemberId),
    /// A member has this version of the table.
    Version(u64),
}

/// The kinds of requests to the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterRequestKind {
    /// [`RegistryRequest::Join`].
    Join,
    /// [`RegistryRequest::Renew`].
    Renew,
    /// [`RegistryRequest::Leases`].
    Leases,
    /// [`RegistryRequest::Table`] or [`RegistryRequest::Difference`].
    Table,
    /// [`RegistryRequest::Change`].
    Change,
}

impl From<&RegistryRequest> for RegisterRequestKind {
    fn from(request: &RegistryRequest) -> Self {
        match request {
            RegistryRequest::Join(_) => Self::Join,
            RegistryRequest::Renew(_) => Self::Renew,
            RegistryRequest::Leases => Self::Leases,
            RegistryRequest::Table | RegistryRequest::Difference(_) => Self::Table,
            RegistryRequest::Change(_) => Self::Change,
        }
    }
}
