//! The work of an operator and of background jobs in a run with listeners: webhooks, groups and the upgrade.

use super::World;
use crate::faults::Fate;
use crate::process::Process;
use crate::stage::Place;
use stentor_engine::FormatLevel;

impl World {
    /// Does one round of that work, at this member.
    pub(super) fn operate(&mut self, place: Place) {
        let stage = &mut self.stage;
        if stage.listeners.is_none() {
            return;
        }
        stage.empty_queues(place);
        if stage.level() < FormatLevel::NEWEST {
            return self.upgrade(place);
        }
        if !stage.is_ending && stage.random.chance(500) {
            stage.change_group(place);
        }
        if let Some(upgrade) = &mut stage.upgrade {
            let mut members = self.processes.iter().flatten().filter_map(Process::member);
            upgrade.is_finished |= members.all(|member| member.level() == FormatLevel::NEWEST);
        }
    }

    /// Lets an old member leave, or asks this member to raise the level. The previous program has no such command.
    fn upgrade(&mut self, place: Place) {
        let stage = &mut self.stage;
        if stage.is_old(place) {
            return self.befall(Fate::Drain);
        }
        if stage.is_shared() || stage.random.chance(50) {
            stage.raise_level();
        }
        let level = stage.level();
        if let Some(process) = self.process(place) {
            process.follow_level(level);
        }
    }
}
