//! Races: while one is open, commits and the events between entities stay in flight until a test lets them finish.

use super::Scenario;
use stentor_engine::{EntityEvent, EntityKey, RetireReason, WriteSet};

/// Something that an entity has begun.
pub(super) enum InFlight {
    Commit(WriteSet),
    Event { from: EntityKey, to: EntityKey, event: EntityEvent },
}

impl InFlight {
    /// The source and the destination. What has the same ones stays in order.
    fn channel(&self) -> (&EntityKey, Option<&EntityKey>) {
        match self {
            Self::Commit(set) => (&set.owner, None),
            Self::Event { from, to, .. } => (from, Some(to)),
        }
    }
}

impl Scenario {
    /// Opens a race.
    pub fn begins_race(&mut self) {
        self.in_flight = Some(Vec::new());
    }

    /// Finishes one commit or event, which `choice` selects. Returns false if nothing is in flight.
    pub fn takes_step(&mut self, choice: usize) -> bool {
        let Some(in_flight) = self.in_flight.as_mut().filter(|all| !all.is_empty()) else { return false };
        let channel = in_flight[choice % in_flight.len()].channel();
        let oldest = in_flight.iter().position(|other| other.channel() == channel).unwrap();
        match in_flight.remove(oldest) {
            InFlight::Commit(set) => {
                let owner = set.owner.clone();
                let released = self.commit(set);
                self.apply_outputs(&owner, released);
                self.run();
            }
            InFlight::Event { to, event, .. } => self.dispatch(to, event),
        }
        true
    }

    /// Finishes everything in flight, and closes the race.
    pub fn ends_race(&mut self) {
        while self.takes_step(0) {}
        self.in_flight = None;
    }

    /// The entity is lost, with its commits and events in flight. An account's sessions attach to its successor.
    pub fn takes_over(&mut self, key: &EntityKey) {
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.retain(|lost| lost.channel().0 != key);
        }
        if !matches!(key, EntityKey::User(_)) || !self.shells.contains_key(key) {
            return self.dies(key);
        }
        self.reloads_entity(key);
        // A real session sends nothing until it is attached.
        let is_own_commit = |pending: &InFlight| pending.channel() == (key, None);
        while let Some(index) = self.in_flight.iter().flatten().position(is_own_commit) {
            self.takes_step(index);
        }
    }

    /// The entity is loaded again, as after a refused commit.
    pub fn reloads_entity(&mut self, key: &EntityKey) {
        let mut out = Vec::new();
        self.shells.get_mut(key).unwrap().reload(&self.hosts, &mut out);
        self.apply_outputs(key, out);
        self.run();
    }

    /// The entity prepares for its move, and ends unless it still waits for the store.
    pub fn retires(&mut self, key: &EntityKey) {
        let mut out = Vec::new();
        self.shells.get_mut(key).unwrap().retire(self.now, RetireReason::Move, &mut out);
        self.apply_outputs(key, out);
        if self.shells[key].is_drained() {
            self.dies(key);
        }
        self.run();
    }
}
