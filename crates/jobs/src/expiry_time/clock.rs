//! The rules by which the time for expiry follows the wall clock. All times are in milliseconds since 1970 UTC. A wall
//! clock of `None` was never set.

use serde::{Deserialize, Serialize};

use super::sole_release::SoleRelease;
use crate::limits::{
    CLOCK_LEAP_MAX, DOWNTIME_MAX, EXPIRY_CATCH_UP_PACE, EXPIRY_TIME_LEAD, EXPIRY_TIME_PRECISION,
};
use crate::registry::VERSION;

const LEAP: u64 = CLOCK_LEAP_MAX.as_millis() as u64;
const DOWNTIME: u64 = DOWNTIME_MAX.as_millis() as u64;
const LEAD: u64 = EXPIRY_TIME_LEAD.as_millis() as u64;
const PRECISION: u64 = EXPIRY_TIME_PRECISION.as_millis() as u64;

/// The stored time for expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExpiryTimeRecord {
    v: u8,
    time: u64,
    /// The wall clock of the member that wrote the record, if it was plausible.
    wall: Option<u64>,
    /// The wall clock of a member at which it has leapt, as long as nobody has confirmed that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leapt_to: Option<u64>,
    /// `None` if 0.5.0 has written the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sole_release: Option<SoleRelease>,
}

impl ExpiryTimeRecord {
    /// The record for a time that an operator has confirmed. `clock` is that of the member, if it has one yet.
    pub(super) fn confirmed(wall: u64, clock: Option<ExpiryClock>) -> Self {
        let since = clock.map_or(wall, |clock| clock.sole_since.min(wall));
        let sole_release = Some(SoleRelease::since(since));
        Self { v: VERSION, time: wall, wall: Some(wall), leapt_to: None, sole_release }
    }
}

/// The latest wall clock that downtime since `last_seen` explains. It does not explain a leap from before the stop.
fn after_downtime(last_seen: u64, stored: Option<ExpiryTimeRecord>) -> u64 {
    let before_leap =
        stored.and_then(|record| record.leapt_to).map_or(u64::MAX, |to| to.saturating_sub(LEAP));
    before_leap.clamp(last_seen.saturating_add(LEAP), last_seen.saturating_add(DOWNTIME))
}

/// How the wall clock compares with the time for expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClockVerdict {
    /// It agrees, or is ahead by so little that expiry catches up.
    Plausible,
    /// It is too far ahead. Expiry goes on from the time before the leap.
    Leapt,
    /// It is behind, or was never set.
    Behind,
}

/// A time that passes with the monotonic clock, and approaches a plausible wall clock at a bounded pace.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpiryClock {
    time: u64,
    /// The latest wall clock that is plausible.
    plausible_until: u64,
    /// The last reading of the wall clock.
    wall: Option<u64>,
    /// The record as it was last read.
    stored: Option<ExpiryTimeRecord>,
    /// True from a leap of this clock until the record has none. Only the member that has leapt can withdraw that.
    has_leapt: bool,
    /// See [`SoleRelease::since`]. It can be as late as the wall clock, so that earlier downtime never counts.
    sole_since: u64,
}

impl ExpiryClock {
    /// The clock of a process that starts. A new, upgraded or restored store has no record, so the wall clock is
    /// trusted. `None` if there is neither.
    pub(super) fn start(stored: Option<ExpiryTimeRecord>, wall: Option<u64>) -> Option<Self> {
        let time = stored.map(|record| record.time).or(wall)?;
        // Members that run may still be catching up.
        let last_seen = stored.and_then(|record| record.wall).unwrap_or(time);
        let plausible_until = after_downtime(last_seen, stored);
        let mut clock =
            Self { time, plausible_until, wall: Some(time), stored, has_leapt: false, sole_since: 0 };
        clock
            .delay_sole_since(SoleRelease::stored_since(stored.and_then(|record| record.sole_release)), wall);
        Some(clock)
    }

    /// For how many milliseconds only this release has used the store.
    pub(super) fn sole_release_age(&self) -> u64 {
        self.time.saturating_sub(self.sole_since)
    }

    /// Counts [`Self::sole_release_age`] from `since` at the earliest, and from now at the latest.
    pub(super) fn delay_sole_since(&mut self, since: u64, wall: Option<u64>) {
        self.sole_since = self.sole_since.max(since).min(self.time.max(wall.unwrap_or(0)));
    }

    pub(super) fn time(&self) -> u64 {
        self.time
    }

    /// True if this clock has leapt, or if the record still says so.
    pub(super) fn has_leapt(&self) -> bool {
        self.has_leapt
    }

    pub(super) fn verdict(&self) -> ClockVerdict {
        match self.wall {
            Some(wall) if wall > self.plausible_until => ClockVerdict::Leapt,
            Some(wall) if wall + LEAD >= self.time => ClockVerdict::Plausible,
            _ => ClockVerdict::Behind,
        }
    }

    /// Lets `elapsed` milliseconds of the monotonic clock pass.
    pub(super) fn advance(&mut self, elapsed: u64, wall: Option<u64>) {
        self.time = self.time.saturating_add(elapsed);
        self.plausible_until = self.plausible_until.saturating_add(elapsed);
        self.wall = wall;
        let passed = self.time;
        let step = elapsed * EXPIRY_CATCH_UP_PACE;
        match (self.verdict(), wall) {
            (ClockVerdict::Leapt, _) => self.has_leapt = true,
            (ClockVerdict::Plausible, Some(wall)) => {
                self.time = wall.min(self.time + step);
                self.plausible_until = wall + LEAP;
            }
            _ => {
                // A machine without a hardware clock learns only later for how long it was off.
                self.plausible_until = self.plausible_until.max(after_downtime(self.time, self.stored));
                // The clock may be right now, and have been wrong when it was trusted.
                if let Some(wall) = wall {
                    self.time = wall.max(self.time.saturating_sub(step));
                }
            }
        }
        self.sole_since = self.sole_since.saturating_add(self.time).saturating_sub(passed);
        self.delay_sole_since(0, wall);
    }

    /// Handles the record that was just read. If it has changed, a running member has written it. That member's
    /// progress counts here too, and its clock shows whether a gap at the start was really downtime.
    pub(super) fn on_stored(&mut self, stored: Option<ExpiryTimeRecord>, wall: Option<u64>) {
        let is_new = std::mem::replace(&mut self.stored, stored) != stored;
        let (true, Some(record), Some(wall)) = (is_new, stored, wall) else { return };
        self.has_leapt &= record.leapt_to.is_some();
        self.time = self.time.max(record.time.min(wall));
        if let Some(other) = record.wall {
            self.plausible_until = other.saturating_add(LEAP);
        }
        self.plausible_until = self.plausible_until.max(self.time.saturating_add(LEAP));
        self.delay_sole_since(SoleRelease::stored_since(record.sole_release), Some(wall));
    }

    /// Trusts the wall clock, because an operator says so.
    pub(super) fn confirm(&mut self, wall: u64) {
        self.time = wall;
        self.plausible_until = wall + LEAP;
    }

    /// The record to write, if the stored one is outdated or comes from a clock that disagrees.
    pub(super) fn record_to_store(&self) -> Option<ExpiryTimeRecord> {
        let (wall, leapt_to) = match self.verdict() {
            ClockVerdict::Plausible => (self.wall, None),
            ClockVerdict::Leapt => (None, self.wall),
            ClockVerdict::Behind => (None, self.stored.and_then(|stored| stored.leapt_to)),
        };
        let is_current = self.stored.is_some_and(|stored| {
            let agrees = stored.wall.zip(wall).is_none_or(|(other, own)| other.abs_diff(own) <= LEAP);
            // A smaller leap also holds back the larger ones.
            let has_leap = leapt_to.is_none_or(|own| stored.leapt_to.is_some_and(|other| other < own + LEAP));
            let since = SoleRelease::stored_since(stored.sole_release);
            let has_release = since < u64::MAX && self.sole_since <= since.saturating_add(PRECISION);
            let has_own_old_leap = self.has_leapt && leapt_to.is_none() && stored.leapt_to.is_some();
            agrees
                && has_leap
                && !has_own_old_leap
                && has_release
                && stored.time.abs_diff(self.time) <= PRECISION
        });
        let sole_release = Some(SoleRelease::since(self.sole_since));
        (!is_current).then_some(ExpiryTimeRecord {
            v: VERSION,
            time: self.time,
            wall,
            leapt_to,
            sole_release,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::ClockVerdict::{Behind, Leapt, Plausible};
    use super::*;

    const ROUND: u64 = 15_000;
    const HOUR: u64 = 3_600_000;
    const DAY: u64 = 24 * HOUR;
    const YEAR: u64 = 365 * DAY;

    /// Members with one store. Each has the error of its wall clock, or `None` if that is not set.
    struct Site {
        now: u64,
        stored: Option<ExpiryTimeRecord>,
        members: Vec<(ExpiryClock, Option<i64>)>,
    }

    fn ahead(error: u64) -> Option<i64> {
        i64::try_from(error).ok()
    }

    impl Site {
        /// A member that has run for an hour with a right clock.
        fn running() -> Self {
            let mut site = Self { now: 60 * YEAR, stored: None, members: Vec::new() };
            site.start(Some(0));
            site.run(HOUR);
            site
        }

        fn start(&mut self, error: Option<i64>) {
            let wall = error.map(|error| self.now.saturating_add_signed(error));
            let mut clock = ExpiryClock::start(self.stored, wall).unwrap();
            clock.advance(0, wall);
            self.stored = clock.record_to_store().or(self.stored);
            self.members.push((clock, error));
        }

        fn stay_off(&mut self, time: u64) {
            self.members.clear();
            self.now += time;
        }

        fn set_clock(&mut self, member: usize, error: Option<i64>) {
            self.members[member].1 = error;
        }

        fn confirm(&mut self, member: usize) {
            let (clock, error) = &mut self.members[member];
            let wall = self.now.saturating_add_signed(error.unwrap());
            self.stored = Some(ExpiryTimeRecord::confirmed(wall, Some(*clock)));
            clock.confirm(wall);
        }

        /// Writes the record as 0.5.0 does.
        fn write_as_previous_release(&mut self) {
            let written = serde_json::json!({ "v": VERSION, "time": self.now, "wall": self.now });
            self.stored = serde_json::from_value(written).ok();
        }

        /// Checks for how long, by each member, only this release has run.
        #[track_caller]
        fn check_release_age(&self, expected: u64) {
            for (clock, _) in &self.members {
                assert!(clock.sole_release_age().abs_diff(expected) <= HOUR / 2, "{clock:?} at {}", self.now);
            }
        }

        fn run(&mut self, time: u64) {
            for _ in 0..time / ROUND {
                self.now += ROUND;
                for (clock, error) in &mut self.members {
                    let wall = error.map(|error| self.now.saturating_add_signed(error));
                    clock.advance(ROUND, wall);
                    clock.on_stored(self.stored, wall);
                    self.stored = clock.record_to_store().or(self.stored);
                }
            }
        }

        /// Checks a member's verdict, and that its time for expiry is the real time, give or take `tolerance`.
        #[track_caller]
        fn check(&self, member: usize, verdict: ClockVerdict, tolerance: u64) {
            let (clock, _) = self.members[member];
            assert_eq!(clock.verdict(), verdict);
            assert!(clock.time().abs_diff(self.now) <= tolerance, "{clock:?} at {}", self.now);
        }
    }

    #[test]
    fn leap_at_a_start_waits_through_restarts_until_the_clock_is_right() {
        let mut site = Site::running();
        for _ in 0..2 {
            site.stay_off(0);
            site.start(ahead(5 * YEAR));
            site.run(30 * DAY);
            site.check(0, Leapt, HOUR);
        }
        site.set_clock(0, Some(0));
        site.run(HOUR);
        site.check(0, Plausible, 0);
    }

    #[test]
    fn leap_of_a_running_server_waits_unless_it_is_small() {
        for (leap, verdict, tolerance) in [(2 * DAY, Leapt, 0), (2 * HOUR, Plausible, 2 * HOUR)] {
            let mut site = Site::running();
            site.set_clock(0, ahead(leap));
            site.run(DAY);
            site.check(0, verdict, tolerance);
            site.set_clock(0, Some(0));
            site.run(HOUR);
            site.check(0, Plausible, 0);
        }
    }

    #[test]
    fn restart_confirms_no_leap() {
        for is_rolling in [false, true] {
            let mut site = Site::running();
            site.start(Some(0));
            for member in 0..2 {
                site.set_clock(member, ahead(40 * DAY));
            }
            site.run(ROUND);
            if !is_rolling {
                site.stay_off(0);
            }
            for _ in 0..2 {
                if is_rolling {
                    site.members.remove(0);
                }
                site.start(ahead(40 * DAY));
                site.run(HOUR);
            }
            site.check(0, Leapt, HOUR);
            site.check(1, Leapt, HOUR);
            // With the right clock, downtime is still downtime.
            site.stay_off(3 * DAY);
            site.start(Some(0));
            site.run(4 * HOUR);
            site.check(0, Plausible, 0);
        }
    }

    #[test]
    fn month_of_downtime_is_caught_up_gradually() {
        for first_clock in [Some(0), None, ahead(5 * YEAR)] {
            let mut site = Site::running();
            site.stay_off(31 * DAY);
            site.start(first_clock);
            site.run(ROUND);
            site.set_clock(0, Some(0));
            site.start(Some(0));
            site.run(HOUR);
            assert!(site.members[0].0.time() < site.now - 29 * DAY);
            site.check(1, Plausible, 31 * DAY);
            site.run(31 * HOUR);
            site.check(0, Plausible, 0);
            site.check(1, Plausible, 0);
        }
    }

    #[test]
    fn confirmation_reaches_the_members_that_agree() {
        let mut site = Site::running();
        site.stay_off(YEAR);
        for error in [Some(0), Some(0), ahead(YEAR)] {
            site.start(error);
        }
        site.run(HOUR);
        site.check(1, Leapt, YEAR + HOUR);
        site.confirm(0);
        site.run(2 * ROUND);
        site.check(1, Plausible, 0);
        site.check(2, Leapt, ROUND);
    }

    #[test]
    fn member_that_joins_with_a_wrong_clock_waits_and_disturbs_nobody() {
        for (error, verdict) in
            [(ahead(20 * DAY), Leapt), (ahead(YEAR), Leapt), (ahead(YEAR).map(|year| -year), Behind)]
        {
            let mut site = Site::running();
            site.start(error);
            site.run(HOUR);
            site.check(0, Plausible, 0);
            site.check(1, verdict, if verdict == Leapt { HOUR / 2 } else { DAY + PRECISION });
            site.set_clock(1, Some(0));
            site.run(2 * HOUR);
            site.check(1, Plausible, 0);
        }
    }

    #[test]
    fn age_of_the_release_survives_restarts_and_follows_no_unconfirmed_clock() {
        for error in [0, 2 * HOUR, 30 * DAY, 5 * YEAR] {
            let mut site = Site::running();
            site.run(DAY);
            site.stay_off(0);
            site.start(ahead(error));
            site.start(ahead(error));
            site.run(2 * DAY);
            site.check_release_age(3 * DAY + HOUR);
        }
    }

    #[test]
    fn confirmed_time_counts_only_from_the_first_start_of_the_release() {
        let mut site = Site::running();
        site.write_as_previous_release();
        site.stay_off(YEAR);
        site.start(Some(0));
        site.confirm(0);
        site.run(DAY);
        site.check_release_age(DAY);
        site.stay_off(8 * DAY);
        site.start(Some(0));
        site.confirm(0);
        site.stay_off(0);
        site.start(Some(0));
        site.check_release_age(9 * DAY);
    }

    #[test]
    fn previous_release_resets_the_age_at_all_members() {
        let mut site = Site::running();
        site.start(Some(0));
        site.run(6 * DAY);
        // A member of the previous release has written the record.
        site.write_as_previous_release();
        site.members[0].0.on_stored(site.stored, Some(site.now));
        site.stored = site.members[0].0.record_to_store();
        site.run(DAY);
        site.check_release_age(DAY);

        // Only one member has seen it in the routing table.
        site.members[1].0.delay_sole_since(u64::MAX, Some(site.now));
        site.run(2 * HOUR);
        site.check_release_age(2 * HOUR);

        // All were rolled back.
        site.stay_off(DAY);
        site.write_as_previous_release();
        site.start(Some(0));
        site.check_release_age(0);
    }

    #[test]
    fn time_from_a_wrong_first_start_returns_to_the_clock() {
        let mut site = Site { now: 60 * YEAR, stored: None, members: Vec::new() };
        site.start(ahead(20 * DAY));
        site.set_clock(0, Some(0));
        site.run(DAY);
        site.check(0, Plausible, 0);
        site.set_clock(0, ahead(20 * DAY));
        site.run(HOUR);
        site.check(0, Leapt, 0);
    }
}
