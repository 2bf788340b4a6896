//! Commands from the cluster thread to the arbiters, and their reports.

use super::core::ClusterCore;
use crate::start::RuntimeShared;
use std::sync::Arc;
use stentor_cluster::arbiter::{HandoverProgress, ToClusterMember};
use stentor_engine::{ClusterMemberId, RoutingTable, Slot};

/// A command to all arbiters. It is queued until they have started.
pub(super) enum ArbiterCommand {
    Install(Arc<RoutingTable>),
    Gathered { slots: Vec<Slot>, has_missed_members: bool },
    Quiesce(Vec<Slot>),
    LeaseRenewed,
    Rerouted(ClusterMemberId, Vec<ToClusterMember>),
    MemberRemoved(ClusterMemberId),
    Unreachable(ClusterMemberId),
}

impl ClusterCore {
    /// The arbiters have started.
    pub(super) fn on_runtime_started(&mut self, shared: Arc<RuntimeShared>) {
        self.handovers = HandoverProgress::new(shared.routers.len());
        self.links_state.set_runtime(&shared);
        self.shared = Some(shared);
        for command in std::mem::take(&mut self.waiting) {
            self.send_command(command);
        }
        self.start_links();
    }

    pub(super) fn send_command(&mut self, command: ArbiterCommand) {
        let Some(shared) = &self.shared else {
            self.waiting.push(command);
            return;
        };
        match command {
            ArbiterCommand::Install(table) => {
                shared.install_table(&table);
                self.links_state.set_version(table.version());
            }
            ArbiterCommand::Gathered { slots, has_missed_members } => {
                shared.on_gathered(&slots.into(), has_missed_members)
            }
            ArbiterCommand::Quiesce(slots) => shared.quiesce(&slots.into()),
            ArbiterCommand::LeaseRenewed => shared.on_lease_renewed(),
            ArbiterCommand::Rerouted(member, items) => shared.dispatch_from_member(member, items),
            ArbiterCommand::MemberRemoved(member) => shared.on_member_removed(member),
            ArbiterCommand::Unreachable(member) => shared.on_member_unreachable(member),
        }
    }

    /// Records that an arbiter has handed over everything for this version. Once all have, the coordinator is notified.
    pub(super) fn on_handed_over(&mut self, now: u64, arbiter: u16, version: u64) {
        self.handovers.log(arbiter, version, version);
        if let Some(version) = self.handovers.take_completed(self.table.version()) {
            self.coordinator.on_handed_over(now, version);
        }
    }
}
