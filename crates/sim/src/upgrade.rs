//! A rolling upgrade of the cluster (decision 0031). The store begins at level 1, and some processes announce that
//! they read no other level. An operator replaces them, and keeps trying to raise the level.
//!
//! All processes run the same code. So the checks look at their output: webhooks and groups need level 2, and
//! no process may serve a store whose level it does not read.

use crate::context::{ProcessId, SimContext};
use std::collections::BTreeSet;
use stentor_engine::{
    EntityKey, FormatLevel, FormatLevelRange, RegistryRequest, RoutingTableChange, StoreWrite, WriteSet,
};
use stentor_store::{ClusterRegister, check_members};

/// The level at the beginning. The checks know what it lacks, whichever level is the newest.
const OLD: FormatLevel = FormatLevel::V1;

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
            return FormatLevel::READABLE;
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

    /// Checks an event that the current process sends to an entity.
    pub(crate) fn check_level_of_event(&mut self, to: &EntityKey) {
        if self.level() == OLD && needs_level_2(to) {
            self.history.violate(format!("{} got an event before the level allowed it", to.jid()));
        } else if self.level() != OLD && self.is_old(self.current_process) {
            self.history
                .violate(format!("{:?} serves, and does not read the store's level", self.current_process));
        }
    }

    /// Checks a write set. An event for a webhook is first written to the outbox of its source.
    pub(crate) fn check_level_of_write(&mut self, WriteSet { owner, writes, .. }: &WriteSet) {
        let is_event = |write: &StoreWrite| matches!(write, StoreWrite::Append(append) if String::from_utf8_lossy(&append.value).contains("urn:stentor:webhooks"));
        if self.level() == OLD && (needs_level_2(owner) || writes.iter().any(is_event)) {
            self.history.violate(format!("{} wrote before the level allowed it", owner.jid()));
        }
    }
}

/// True for the queues of webhooks and for the entity with the groups.
fn needs_level_2(key: &EntityKey) -> bool {
    let is_reserved = |local: &str| local.starts_with("+webhook.") || local == "+groups";
    matches!(key, EntityKey::Service(address) if address.local().is_some_and(is_reserved))
}
