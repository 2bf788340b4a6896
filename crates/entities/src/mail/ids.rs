//! The ids of a log. They always grow, also when the clock goes back or the entity is removed and made again, since
//! recipients recognise a repeat by its id.
//!
//! An id is never less than the [first](first_of) of its entry's time, so that the store can find entries by time. But
//! it is not that time: after a clock was ahead, ids stay ahead. The log has a record of the greatest *lead*.

use super::Mail;
use crate::stored;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{Append, Effects, LOG, LogId};

/// The last millisecond that has ids. It is after the year 10,000.
const TIME_MAX: u64 = 1 << 48;
/// The record of [`LOG`] with the lead.
pub(super) const LEAD: &str = "lead";
/// A lead in milliseconds that needs no record. The clocks of members differ a little.
const LEAD_USUAL: u64 = 1_024;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ids {
    /// The last id used.
    tail: LogId,
    /// No id is ahead of its entry's time by more than two to the power of this, in milliseconds. Zero without a record.
    lead_bits: u8,
    is_lead_changed: bool,
    /// True if somebody may remember an id.
    is_used: bool,
}

impl Ids {
    /// The ids of a log that was erased.
    pub(super) fn anew(self) -> Self {
        Self { lead_bits: 0, is_lead_changed: false, ..self }
    }
}

#[derive(Serialize, Deserialize)]
struct Lead {
    v: u8,
    milliseconds: u64,
}

/// The least power of two that is not less than this number.
fn bits(milliseconds: u64) -> u8 {
    milliseconds.min(TIME_MAX).next_power_of_two().ilog2() as u8
}

impl Mail {
    /// The last id used in the log.
    pub(crate) fn tail(&self) -> LogId {
        self.ids.tail
    }

    /// The next id of the log, for an entry with this time.
    pub(crate) fn next_id(&mut self, unix: u64) -> LogId {
        self.ids.tail = self.ids.tail.next().max(first_of(unix));
        (self.ids.is_used, self.open.is_used) = (true, true);
        let lead = time_of(self.ids.tail).saturating_sub(unix);
        if lead > self.lead() {
            (self.ids.lead_bits, self.ids.is_lead_changed) = (bits(lead), true);
        }
        self.ids.tail
    }

    /// Restores the last used id from the store.
    pub(crate) fn recover_tail(&mut self, tail: LogId) {
        self.ids.tail = self.ids.tail.max(tail);
        self.ids.is_used |= tail > LogId(0);
    }

    /// Makes all log ids greater than those from before the entity was created (`created`, milliseconds since 1970
    /// UTC). This is for an earlier entity with the same address that has left no [tail](Self::keep_tail).
    pub(crate) fn begin_at(&mut self, created: u64) {
        self.ids.tail = self.ids.tail.max(first_of(created));
    }

    /// Makes the store keep the last id of a log that was just erased. The next entity with this address continues
    /// behind it, whatever the clock says.
    pub(crate) fn keep_tail(&mut self, effects: &mut Effects) {
        if self.ids.is_used {
            self.ids.tail = self.ids.tail.next();
            effects.append(Append { id: self.ids.tail, contact: None, value: Bytes::new() });
            effects.remove(self.ids.tail);
        }
    }

    /// The most milliseconds by which an id is ahead of its entry's time.
    pub(crate) fn lead(&self) -> u64 {
        LEAD_USUAL.max(1 << self.ids.lead_bits)
    }

    pub(super) fn recover_lead(&mut self, value: &[u8]) {
        self.ids.lead_bits = bits(stored::read::<Lead>(value).map_or(TIME_MAX, |lead| lead.milliseconds));
    }

    /// Stores the lead if it has grown. An entity with an archive calls this at the end of each event.
    pub(crate) fn record_lead(&mut self, effects: &mut Effects) {
        if std::mem::take(&mut self.ids.is_lead_changed) {
            let lead = Lead { v: 1, milliseconds: self.lead() };
            effects.put(LOG, LEAD, stored::write(&lead));
        }
    }
}

/// The first id of a millisecond since 1970 UTC.
pub(crate) fn first_of(unix: u64) -> LogId {
    LogId(unix.min(TIME_MAX) << LogId::SERIAL_BITS)
}

/// The latest time that the entry with this id can have, in milliseconds since 1970 UTC. The ids of the first version
/// contain no time, but its entries are in no archive.
pub(crate) fn time_of(id: LogId) -> u64 {
    id.0 >> LogId::SERIAL_BITS
}
