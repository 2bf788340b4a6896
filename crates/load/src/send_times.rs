//! The moments at which messages were due, to measure latencies from.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Returns when a sender's next stanza was due, and moves `next_due` on by one interval. `None` if it is not due yet.
/// Without an interval, each stanza is due now.
pub(crate) fn advance_schedule(
    next_due: &mut Instant,
    interval: Option<Duration>,
    now: Instant,
) -> Option<Instant> {
    let Some(interval) = interval else { return Some(now) };
    let due = *next_due;
    if due > now {
        return None;
    }
    *next_due += interval;
    Some(due)
}

/// The moment at which each message of a flow was due, until the message arrives.
#[derive(Debug, Default)]
pub(crate) struct DueTimes {
    /// One entry for each message, from number `first` on. `None` once the message arrived.
    at: VecDeque<Option<Instant>>,
    first: u64,
}

impl DueTimes {
    /// Records when the next message is due.
    pub(crate) fn push(&mut self, due: Instant) {
        self.at.push_back(Some(due));
    }

    /// Returns when message number `n` was due, and removes the entry. `None` on the second call for the same
    /// message.
    pub(crate) fn take(&mut self, n: u64) -> Option<Instant> {
        let index = n.checked_sub(self.first).and_then(|at| usize::try_from(at).ok());
        let due = index.and_then(|at| self.at.get_mut(at)).and_then(Option::take);
        while let Some(None) = self.at.front() {
            self.at.pop_front();
            self.first += 1;
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_due_time_is_returned_once() {
        let mut due = DueTimes::default();
        let now = Instant::now();
        for _ in 0..3 {
            due.push(now);
        }
        let found = [1, 0, 0, 1, 2, 2, 9].map(|n| due.take(n).is_some());
        assert_eq!(found, [true, true, false, false, true, false, false]);
        due.push(now);
        assert_eq!((due.take(3), due.at.len()), (Some(now), 0));
    }
}
