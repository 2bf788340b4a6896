//! The timers of one entity. Each token has at most one deadline, which can be moved or cancelled.
//!
//! The caller of a shell only knows wake-ups that cannot be taken back ([`crate::ShellOutput::Timer`]). This table says
//! what each of them still means. A postponed timer reuses its wake-up, so setting a timer often costs nothing.

/// The pending wake-ups of an entity, in the order in which they were requested. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct TimerTable(Vec<WakeUp>);

#[derive(Debug)]
struct WakeUp {
    token: u64,
    at: u64,
    /// The timer's deadline, which is not before `at`. `None` if it was cancelled, or has an earlier wake-up.
    deadline: Option<u64>,
    keeps_loaded: bool,
}

/// The meaning of a wake-up.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WakeUpOutcome {
    /// The entity gets the timer's event.
    Expired,
    /// The timer needs another wake-up after this many milliseconds.
    Postponed(u64),
    Cancelled,
}

impl TimerTable {
    /// The deadline of the timer with this token, if it is set.
    pub(crate) fn deadline(&self, token: u64) -> Option<u64> {
        self.0.iter().filter(|wake_up| wake_up.token == token).find_map(|wake_up| wake_up.deadline)
    }

    fn current(&mut self, token: u64) -> Option<&mut WakeUp> {
        self.0.iter_mut().find(|wake_up| wake_up.token == token && wake_up.deadline.is_some())
    }

    /// Gives a timer this deadline. Returns true if it needs a new wake-up then.
    pub(crate) fn set(&mut self, token: u64, deadline: u64) -> bool {
        if let Some(current) = self.current(token).filter(|current| current.at <= deadline) {
            current.deadline = Some(deadline);
            return false;
        }
        self.cancel(token);
        self.0.push(WakeUp { token, at: deadline, deadline: Some(deadline), keeps_loaded: false });
        true
    }

    pub(crate) fn cancel(&mut self, token: u64) {
        if let Some(current) = self.current(token) {
            current.deadline = None;
        }
    }

    pub(crate) fn keep_loaded(&mut self, token: u64) {
        if let Some(current) = self.current(token) {
            current.keeps_loaded = true;
        }
    }

    /// True if the entity must not be dropped before one of its timers has expired.
    pub(crate) fn keeps_loaded(&self) -> bool {
        self.0.iter().any(|wake_up| wake_up.keeps_loaded && wake_up.deadline.is_some())
    }

    /// Handles a wake-up. One that is not in the table was requested before the entity was dropped as idle.
    pub(crate) fn on_wake_up(&mut self, now: u64, token: u64) -> WakeUpOutcome {
        let index = self.0.iter().position(|wake_up| wake_up.token == token && wake_up.at <= now);
        let Some(index) = index else { return WakeUpOutcome::Expired };
        let wake_up = self.0.remove(index);
        let outcome = match wake_up.deadline {
            None => WakeUpOutcome::Cancelled,
            Some(deadline) if deadline > now => {
                self.0.push(WakeUp { at: deadline, ..wake_up });
                WakeUpOutcome::Postponed(deadline - now)
            }
            Some(_) => WakeUpOutcome::Expired,
        };
        if self.0.is_empty() {
            // Most accounts have no timer for most of the time.
            self.0 = Vec::new();
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::WakeUpOutcome::{Cancelled, Expired, Postponed};
    use super::*;

    #[test]
    fn postponed_timer_expires_once_at_its_last_deadline() {
        let mut timers = TimerTable::default();
        assert_eq!([10, 20, 30].map(|deadline| timers.set(7, deadline)), [true, false, false]);
        assert_eq!([10, 30].map(|now| timers.on_wake_up(now, 7)), [Postponed(20), Expired]);
        assert_eq!(timers.deadline(7), None);
    }

    #[test]
    fn earlier_deadline_replaces_a_later_one() {
        let mut timers = TimerTable::default();
        assert_eq!([30, 10].map(|deadline| timers.set(7, deadline)), [true, true]);
        assert_eq!(timers.on_wake_up(10, 7), Expired);
        assert!(timers.set(7, 40));
        assert_eq!([30, 40].map(|now| timers.on_wake_up(now, 7)), [Cancelled, Expired]);
    }

    #[test]
    fn cancelled_timer_neither_expires_nor_keeps_the_entity_loaded() {
        let mut timers = TimerTable::default();
        timers.set(7, 10);
        timers.keep_loaded(7);
        assert!(timers.keeps_loaded());
        timers.cancel(7);
        assert!(!timers.keeps_loaded());
        assert_eq!(timers.on_wake_up(10, 7), Cancelled);
    }

    #[test]
    fn timer_of_a_dropped_entity_expires_beside_the_new_one() {
        let mut timers = TimerTable::default();
        timers.set(7, 60);
        assert_eq!(timers.on_wake_up(10, 7), Expired);
        assert_eq!(timers.deadline(7), Some(60));
    }
}
