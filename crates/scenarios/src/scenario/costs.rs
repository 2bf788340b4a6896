//! Measures the cost of one stanza for a room or a node with many receivers.

use super::Scenario;
use std::time::{Duration, Instant};
use stentor_engine::{
    Collection, Effects, Entity, EntityEvent, EntityKey, Epoch, Precondition, StoreWrite, WriteBatch,
    WriteSet,
};
use stentor_entity_core::AnyEntity;
use stentor_xmpp::Stanza;

/// The minimum cost measured over five stanzas. Only the counts are meant for assertions.
#[derive(Debug)]
pub struct StanzaCost {
    pub effects: usize,
    pub allocations: usize,
    time: Duration,
}

impl Scenario {
    /// Stores `count` subscribers of a node, spread over its relays as the node would have done.
    pub fn fills_node(&mut self, node: &str, count: usize) {
        let owner = EntityKey::Node(super::bare(node));
        self.dies(&owner);
        let put = |number: usize| {
            let relay = (number / 1_000)
                .checked_sub(1)
                .map(|relay| format!(r#","relay":{relay}"#))
                .unwrap_or_default();
            StoreWrite::Put {
                collection: Collection("subscribers"),
                key: format!("person{number}@a.example").into(),
                value: format!(r#"{{"v":1,"approved":true,"delivers":true{relay}}}"#).into(),
                expect: Precondition::Any,
            }
        };
        self.batches += 1;
        let set = WriteSet {
            owner,
            epoch: Epoch(1),
            ticket: 1,
            writes: (0..count).map(put).collect(),
            offer_role: None,
            is_background: false,
        };
        assert!(self.memory.commit(&WriteBatch { number: self.batches, sets: vec![set] }).is_empty());
    }

    /// The entity is lost, with all that it has in memory.
    pub fn dies(&mut self, key: &EntityKey) {
        self.shells.remove(key);
        self.timers.retain(|(_, owner, _)| owner != key);
    }

    /// Loads a copy of an entity, and gives it stanzas. Its effects are dropped.
    pub fn cost_of(&self, key: &EntityKey, xml: impl Fn(usize) -> String) -> StanzaCost {
        let (mut entity, queries) = AnyEntity::new(key.clone(), Epoch(1), &self.hosts);
        let rows = queries.iter().map(|query| self.memory.query(key, query)).collect();
        entity.on_loaded(self.now, rows, &mut Effects::new());
        let costs = (0..5).map(|number| {
            let event = EntityEvent::Relay(Stanza::parse(&xml(number)).unwrap());
            let mut effects = Effects::new();
            let start = Instant::now();
            let ((), allocations) =
                crate::counting::count_allocations(|| entity.handle(self.now, event, &mut effects));
            assert!(!effects.writes().is_empty(), "{effects:?}");
            StanzaCost {
                effects: effects.outgoing().len() + effects.writes().len(),
                allocations,
                time: start.elapsed(),
            }
        });
        let least = |one: StanzaCost, other: StanzaCost| StanzaCost {
            effects: one.effects.min(other.effects),
            allocations: one.allocations.min(other.allocations),
            time: one.time.min(other.time),
        };
        costs.reduce(least).unwrap()
    }
}
