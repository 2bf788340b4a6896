//! The messages that a client has received as an occupant while it was still catching up as a subscriber. Its cursor
//! skips them when it gets there. They are kept in a property of the client, and so survive a takeover.

use serde::{Deserialize, Serialize};
use stentor_engine::ResourceProperties;
use stentor_entity_core::protocol::json;
use stentor_entity_core::state::stored;

const PROPERTY_NAME: &str = "received";
/// Ranges of one client. The messages of further visits come a second time.
const RANGES_MAX: usize = 1_000;

/// The messages of one visit: those after `after`, up to `last`.
#[derive(Serialize, Deserialize)]
struct ReceivedRange {
    room: String,
    after: u64,
    last: u64,
}

/// The ranges of one client. Those of one room are in the order of its log.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ReceivedRanges {
    ranges: Vec<ReceivedRange>,
    #[serde(skip)]
    pub is_changed: bool,
}

impl ReceivedRanges {
    /// Reads the ranges of a client.
    pub(super) fn read(properties: &ResourceProperties) -> Self {
        properties.get(PROPERTY_NAME).and_then(|text| stored::decode(text.as_bytes())).unwrap_or_default()
    }

    /// Stores the ranges of a client.
    pub(super) fn store_in(&self, properties: &mut ResourceProperties) {
        let text = if self.ranges.is_empty() { None } else { Some(json(self)) };
        properties.set(PROPERTY_NAME, text.as_deref());
    }

    /// Records that the visit that began after `after` has got as far as `last`.
    pub(super) fn record(&mut self, room: &str, after: u64, last: u64) {
        let is_full = self.ranges.len() >= RANGES_MAX;
        match self.ranges.iter_mut().find(|range| range.room == room && range.after == after) {
            Some(range) if range.last < last => range.last = last,
            None if !is_full => self.ranges.push(ReceivedRange { room: room.to_owned(), after, last }),
            _ => return,
        }
        self.is_changed = true;
    }

    /// Moves a position in a room's log past the ranges that it has reached, and forgets these.
    pub(super) fn skip(&mut self, room: &str, mut at: u64) -> u64 {
        let count = self.ranges.len();
        self.ranges.retain(|range| {
            let is_reached = range.room == room && range.after <= at;
            if is_reached {
                at = at.max(range.last);
            }
            !is_reached
        });
        self.is_changed |= self.ranges.len() != count;
        at
    }

    /// The last message before the next range of this room.
    pub(super) fn next_start(&self, room: &str) -> Option<u64> {
        self.ranges.iter().find(|range| range.room == room).map(|range| range.after)
    }
}
