//! The arbiters' connection to other members, and the notifications that they get about the cluster.

use crate::router::RouterMessage;
use crate::start::RuntimeShared;
use std::sync::Arc;
use stentor_cluster::arbiter::{ArbiterBarrier, ArbiterReport, ToArbiter, ToClusterMember, group_by_arbiter};
use stentor_engine::{ClusterMemberId, RoutingTable, Slot};

/// Sends messages to other members. Its methods are called on arbiters, so they must not block.
pub trait ClusterMemberTransport: Send + Sync {
    /// Sends messages to a member. Messages of one arbiter keep their order. `version` is that of the table by which
    /// they were routed. Returns the messages for which there is no room or no link.
    fn send(
        &self,
        member: ClusterMemberId,
        version: u64,
        items: Vec<ToClusterMember>,
    ) -> Vec<ToClusterMember>;

    /// True if so many messages wait on a working link that clients should be slowed down, before it is full.
    fn has_congested_link(&self) -> bool {
        false
    }

    /// Receives a report.
    fn report(&self, report: ArbiterReport);

    /// True if effects may be released: this member's lease is valid on its own clock.
    fn may_release(&self) -> bool;
}

impl RuntimeShared {
    /// Installs a newer table.
    pub fn install_table(&self, table: &Arc<RoutingTable>) {
        self.post_all(|| ToArbiter::Table(Arc::clone(table)));
    }

    /// All members have handed over their sessions of these slots, which this member owns.
    pub fn on_gathered(&self, slots: &Arc<[Slot]>, has_missed_members: bool) {
        self.post_all(|| ToArbiter::Gathered { slots: Arc::clone(slots), has_missed_members });
    }

    /// These slots are about to move to another member. Each is reported once it is quiet.
    pub fn quiesce(&self, slots: &Arc<[Slot]>) {
        self.post_all(|| ToArbiter::Quiesce(Arc::clone(slots)));
    }

    /// A member was removed from the table. The table without it is installed, the messages that it had not accepted
    /// were returned, and no message from it follows. Pending requests to it fail once every arbiter has handled
    /// this. By then, no request or response can be in flight.
    pub fn on_member_removed(&self, member: ClusterMemberId) {
        let barrier = ArbiterBarrier::new(self.routers.len());
        self.post_all(|| ToArbiter::MemberRemoved(member, barrier.clone()));
    }

    /// A member that owns slots cannot be reached, for as long as a session waits for its user
    /// ([`stentor_engine::limits::TAKEOVER_ATTACH_TIMEOUT`]). The sessions of its users end, and can be resumed.
    pub fn on_member_unreachable(&self, member: ClusterMemberId) {
        self.post_all(|| ToArbiter::Unreachable(member));
    }

    /// Notifies the arbiters that effects may be released again.
    pub fn on_lease_renewed(&self) {
        self.post_all(|| ToArbiter::LeaseRenewed);
    }

    /// Passes messages of another member to their arbiters. Their table must not be newer than the installed one.
    pub fn dispatch_from_member(&self, member: ClusterMemberId, items: Vec<ToClusterMember>) {
        for (arbiter, items) in (0..).zip(group_by_arbiter(self.arbiters(), &self.requests, items)) {
            if !items.is_empty() {
                self.post(arbiter, RouterMessage::Arbiter(ToArbiter::FromMember(member, items)));
            }
        }
    }

    fn post_all(&self, message: impl Fn() -> ToArbiter) {
        for arbiter in 0..self.arbiters() {
            self.post(arbiter, RouterMessage::Arbiter(message()));
        }
    }
}
