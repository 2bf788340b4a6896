//! A rolling upgrade of the cluster (decision 0031). The store begins at the previous level, and some processes
//! announce that they support no later one. An operator replaces them, and keeps trying to raise the level.
//!
//! All processes run the same code. So the checks look at the level with which entities act: it must not be above the
//! store's, and no process may serve a store whose level it does not support.

use crate::context::{ProcessId, SimContext};
use std::collections::BTreeSet;
use stentor_engine::{EntityKey, Epoch, FormatLevel, FormatLevelRange, RegistryRequest, RoutingTableChange};
use stentor_store::{ClusterRegister, check_members};

/// The level at the beginning.
const OLD: FormatLevel = FormatLevel::PREVIOUS;

/// The state of an upgrade.
#[derive(Debug, Default)]
pub(crate) struct RollingUpgrade {
    /// The processes that run the previous program.
    old: BTreeSet<ProcessId>,
    /// True if the store has the newest level.
    pub is_raised: bool,
    /// True if the newest level is active at all members.
    pub is_finished: bool,
}

impl SimContext {
    /// The level of the store.
    pub(crate) fn level(&self) -> FormatLevel {
        if self.upgrade.as_ref().is_none_or(|upgrade| upgrade.is_raised) { FormatLevel::NEWEST } else { OLD }
    }

    /// True if this process runs the previous program.
    pub(crate) fn is_old(&self, process_id: ProcessId) -> bool {
        self.upgrade.as_ref().is_some_and(|upgrade| upgrade.old.contains(&process_id))
    }

    /// Chooses the program of the process that starts, and returns the levels that it announces. The first member is
    /// always new. The others may go back to the previous program, also when it is too late for that.
    pub(crate) fn choose_program(&mut self) -> FormatLevelRange {
        let Some(upgrade) = &mut self.upgrade else { return FormatLevelRange::default() };
        let ProcessId { index, incarnation } = self.current_process;
        if index == 0 || self.is_ending || (index, incarnation) != (1, 1) && self.random.chance(750) {
            return FormatLevel::SUPPORTED;
        }
        upgrade.old.insert(self.current_process);
        FormatLevelRange(OLD, OLD)
    }

    /// Raises the level as a store does, if all members in the table read it.
    pub(crate) fn raise_level(&mut self) {
        let Some(upgrade) = self.upgrade.as_mut().filter(|upgrade| !upgrade.is_raised) else { return };
        let table = self.disk.applied().table();
        if check_members(table.members().values().map(|member| &member.info), FormatLevel::NEWEST).is_err() {
            self.coverage.raises_refused += 1;
            return;
        }
        upgrade.is_raised = true;
        self.coverage.raises += u64::from(!self.is_ending);
        if !table.members().is_empty() {
            let change =
                RoutingTableChange { base_version: table.version(), ..RoutingTableChange::default() };
            self.disk.request(&RegistryRequest::Change(change));
        }
        self.trace(|| "the level is raised".to_owned());
    }

    /// Checks a write or an event of an entity of the current process, whose settings have the level `active`.
    pub(crate) fn check_level(&mut self, owner: &EntityKey, epoch: Epoch, active: FormatLevel) {
        // A member that was removed during a pause still writes, but the store refuses its epoch.
        let is_fenced = || epoch < self.disk.applied().table().owner(owner.slot()).epoch;
        if active > self.level() {
            self.history
                .violate(format!("{} acted at level {active} before the level allowed it", owner.jid()));
        } else if self.level() != OLD && self.is_old(self.current_process) && !is_fenced() {
            self.history
                .violate(format!("{:?} serves, and does not read the store's level", self.current_process));
        }
    }
}
