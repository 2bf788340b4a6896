//! The times at which a link writes a status without other frames. They are the same for all links of a member, so one
//! wake-up serves them all.

use crate::limits::{ACK_DELAY_MS, HEARTBEAT_INTERVAL_MS};
use stentor_engine::ClusterMemberId;

/// The milliseconds between the schedules of members with consecutive ids. Members on one machine share its clock, and
/// should not all write at once.
const STAGGER_MS: u64 = 763;

#[derive(Clone, Copy, Debug)]
pub(super) struct StatusSchedule {
    phase: u64,
}

impl StatusSchedule {
    pub(super) fn new(me: ClusterMemberId) -> Self {
        Self { phase: me.0.wrapping_mul(STAGGER_MS) % HEARTBEAT_INTERVAL_MS }
    }

    /// When to acknowledge frames that have waited since this time.
    pub(super) fn ack_at(self, since: u64) -> u64 {
        self.first_after(since, ACK_DELAY_MS)
    }

    /// When to write a heartbeat, if the last bytes were written at this time.
    pub(super) fn heartbeat_at(self, written: u64) -> u64 {
        self.first_after(written + ACK_DELAY_MS, HEARTBEAT_INTERVAL_MS)
    }

    fn first_after(self, time: u64, period: u64) -> u64 {
        time + period - (time + self.phase) % period
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_of_all_links_fall_together_and_are_not_late() {
        let schedule = StatusSchedule::new(ClusterMemberId(5));
        let first = schedule.heartbeat_at(0);
        for time in 0..3 * HEARTBEAT_INTERVAL_MS {
            let [ack, heartbeat] = [schedule.ack_at(time), schedule.heartbeat_at(time)];
            assert!(ack > time && ack <= time + ACK_DELAY_MS, "{time}");
            assert!(heartbeat > ack && heartbeat <= time + HEARTBEAT_INTERVAL_MS + ACK_DELAY_MS, "{time}");
            assert_eq!(ack % ACK_DELAY_MS, first % ACK_DELAY_MS);
            assert_eq!(heartbeat % HEARTBEAT_INTERVAL_MS, first % HEARTBEAT_INTERVAL_MS);
        }
        assert_eq!(schedule.heartbeat_at(first + 1), first + HEARTBEAT_INTERVAL_MS);
    }
}
