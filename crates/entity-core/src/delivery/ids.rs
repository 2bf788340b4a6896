//! The ids of a log. They always grow, even when the clock goes back or the entity is removed and recreated, since
//! recipients detect a duplicate by its id.
//!
//! An id is never less than the [first](first_id_at) of its entry's time, so that the store can find entries by time.
//! But it is not that time: after a clock was ahead, ids stay ahead. The log has a record of the greatest *skew*.

use super::ReliableDelivery;
use crate::stored;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, LOG, LogAppend, LogId};

/// The last millisecond that has ids. It is after the year 10,000.
const TIME_MAX: u64 = 1 << 48;
/// The record of [`LOG`] with the skew.
pub(super) const SKEW_RECORD: &str = "lead";
/// A skew in milliseconds that needs no record. The clocks of members differ a little.
const SKEW_TOLERANCE: u64 = 1_024;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogIdAllocator {
    /// The last id used.
    tail: LogId,
    /// The maximum skew is two to the power of this, in milliseconds. Zero without a record.
    skew_bits: u8,
    is_skew_changed: bool,
    /// True if somebody may remember an id.
    is_used: bool,
}

impl LogIdAllocator {
    /// The ids of a log that was erased.
    pub(super) fn reset(self) -> Self {
        Self { skew_bits: 0, is_skew_changed: false, ..self }
    }
}

#[derive(Serialize, Deserialize)]
struct StoredIdSkew {
    v: u8,
    milliseconds: u64,
}

/// The exponent of the least power of two that is not less than this number.
fn bits(milliseconds: u64) -> u8 {
    milliseconds.min(TIME_MAX).next_power_of_two().ilog2() as u8
}

impl ReliableDelivery {
    /// The last id used in the log.
    pub fn tail(&self) -> LogId {
        self.ids.tail
    }

    /// The next id of the log, for an entry with this time.
    pub fn next_id(&mut self, unix: u64) -> LogId {
        self.ids.tail = self.ids.tail.next().max(first_id_at(unix));
        self.ids.is_used = true;
        self.unsettled.is_used = true;
        let skew = id_timestamp(self.ids.tail).saturating_sub(unix);
        if skew > self.max_id_skew() {
            self.ids.skew_bits = bits(skew);
            self.ids.is_skew_changed = true;
        }
        self.ids.tail
    }

    /// Restores the last used id from the store.
    pub fn recover_tail(&mut self, tail: LogId) {
        self.ids.tail = self.ids.tail.max(tail);
        self.ids.is_used |= tail > LogId(0);
    }

    /// Makes all log ids greater than those from before the entity was created (`created`, milliseconds since 1970
    /// UTC). This is for an earlier entity with the same address that has left no [tail](Self::preserve_tail).
    pub fn begin_at(&mut self, created: u64) {
        self.ids.tail = self.ids.tail.max(first_id_at(created));
    }

    /// Makes the store keep the last id of a log that was just erased. The next entity with this address continues
    /// behind it, whatever the clock says.
    pub fn preserve_tail(&mut self, effects: &mut Effects) {
        if self.ids.is_used {
            self.ids.tail = self.ids.tail.next();
            effects.append(LogAppend { id: self.ids.tail, contact: None, value: Bytes::new() });
            effects.remove(self.ids.tail);
        }
    }

    /// The maximum number of milliseconds by which an id is ahead of its entry's time.
    pub fn max_id_skew(&self) -> u64 {
        SKEW_TOLERANCE.max(1 << self.ids.skew_bits)
    }

    pub(super) fn recover_skew(&mut self, value: &[u8]) {
        self.ids.skew_bits =
            bits(stored::decode::<StoredIdSkew>(value).map_or(TIME_MAX, |id_skew| id_skew.milliseconds));
    }

    /// Stores the skew if it has grown. An entity with an archive calls this at the end of each event.
    pub fn record_skew(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.ids.is_skew_changed) {
            let id_skew = StoredIdSkew { v: 1, milliseconds: self.max_id_skew() };
            effects.put(LOG, SKEW_RECORD, stored::encode(&id_skew));
        }
    }
}

/// The first id of a millisecond since 1970 UTC.
pub(crate) fn first_id_at(unix: u64) -> LogId {
    LogId(unix.min(TIME_MAX) << LogId::SERIAL_BITS)
}

/// The latest time that the entry with this id can have, in milliseconds since 1970 UTC. The ids of the first version
/// contain no time, but its entries are in no archive.
pub fn id_timestamp(id: LogId) -> u64 {
    id.0 >> LogId::SERIAL_BITS
}
