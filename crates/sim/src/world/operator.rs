//! The work of an operator and of background jobs in a run: the actions of scripts, webhooks, groups and the upgrade.

use super::Simulation;
use crate::context::ProcessId;
use crate::faults::FaultEvent;
use crate::process::SimProcess;
use stentor_engine::FormatLevel;

impl Simulation {
    /// Does one round of the work of the operator and the background jobs, at this member.
    pub(super) fn operate(&mut self, process_id: ProcessId) {
        let sim = &mut self.sim;
        sim.start_script_workers(process_id);
        if sim.listeners.is_none() {
            return;
        }
        sim.drain_queues(process_id);
        if !sim.is_ending && sim.random.chance(500) {
            sim.change_group(process_id);
        }
        if sim.level() < FormatLevel::NEWEST {
            self.upgrade(process_id);
            return;
        }
        if let Some(upgrade) = &mut sim.upgrade {
            let mut members = self.processes.iter().flatten().filter_map(SimProcess::member);
            upgrade.is_finished |= members.all(|member| member.level() == FormatLevel::NEWEST);
        }
    }

    /// Drains an old member, or has this member raise the level. The previous program has no such command.
    fn upgrade(&mut self, process_id: ProcessId) {
        let sim = &mut self.sim;
        if sim.is_old(process_id) {
            self.handle_fault_event(FaultEvent::Drain);
            return;
        }
        if sim.is_shared() || sim.random.chance(50) {
            sim.raise_level();
        }
        let level = sim.level();
        if let Some(process) = self.process(process_id) {
            process.follow_level(level);
        }
    }
}
