//! Keeps writers from getting too far ahead of the slowest reader of a room or node.
//!
//! A server buffers only a limited amount for a reader who is behind, as its manual says. Without this backpressure, a
//! slow machine would reach those limits, and the verdict would blame the server.

use std::collections::{BTreeMap, HashMap};

use crate::chaos::history::{MessageDestination, TrafficTopology};

/// The maximum number of messages by which a reader may be behind.
const LAG_MAX: u64 = 100;

pub(super) struct TopicPacer {
    topics: HashMap<MessageDestination, TopicProgress>,
    /// For each message to a room or node: the number of messages to it, up to this one.
    positions: HashMap<usize, u64>,
}

#[derive(Default)]
struct TopicProgress {
    sent: u64,
    /// The position of each reader: a device in a room, an account at a node.
    readers: BTreeMap<usize, u64>,
}

impl TopicPacer {
    pub(super) fn new(topology: &TrafficTopology) -> Self {
        let mut pacing = Self { topics: HashMap::new(), positions: HashMap::new() };
        for node in 0..topology.nodes.len() {
            for reader in topology.subscribers(node).iter() {
                pacing.join(MessageDestination::Node(node), reader.account);
            }
        }
        pacing
    }

    pub(super) fn join(&mut self, topic: MessageDestination, reader: usize) {
        let topic = self.topics.entry(topic).or_default();
        topic.readers.insert(reader, topic.sent);
    }

    pub(super) fn leave(&mut self, topic: MessageDestination, reader: usize) {
        self.topics.entry(topic).or_default().readers.remove(&reader);
    }

    pub(super) fn readers(&self, topic: MessageDestination) -> Vec<usize> {
        self.topics.get(&topic).map(|topic| topic.readers.keys().copied().collect()).unwrap_or_default()
    }

    pub(super) fn has_capacity(&self, topic: MessageDestination) -> bool {
        self.topics
            .get(&topic)
            .is_none_or(|topic| topic.readers.values().all(|read| topic.sent - read < LAG_MAX))
    }

    pub(super) fn record_sent(&mut self, topic: MessageDestination, message: usize) {
        if let Some(topic) = self.topics.get_mut(&topic) {
            topic.sent += 1;
            self.positions.insert(message, topic.sent);
        }
    }

    pub(super) fn record_read(&mut self, topic: MessageDestination, reader: usize, message: usize) {
        let read = self.topics.get_mut(&topic).and_then(|topic| topic.readers.get_mut(&reader));
        if let Some((read, position)) = read.zip(self.positions.get(&message)) {
            *read = (*read).max(*position);
        }
    }
}
