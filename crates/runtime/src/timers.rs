//! All timers of an arbiter.
//!
//! Waking an idle thread costs more than most timers' work, and each message sets several. So a timer has *slack*: it
//! may fire a little late, together with later ones. Timers never fire early, and keep the order of their deadlines.

use crate::limits::{TIMER_BATCH_MAX, TIMER_SLACK_DIVISOR, TIMER_SLACK_MS_MAX};
use crate::precise_sleep::PreciseSleep;
use smallvec::SmallVec;
use std::collections::{BTreeMap, HashMap};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use stentor_cluster::arbiter;
use tokio::time::Instant;

/// The longest sleep, in milliseconds. An empty queue sleeps too, so that a new timer only has to shorten the sleep.
const SLEEP_MS_MAX: u64 = 3_600_000;

/// The receiver of a timer.
#[derive(Debug)]
pub(crate) enum TimerTarget {
    /// A timer of the arbiter's decisions.
    Arbiter(arbiter::ArbiterTimer),
    /// A session by its serial number, with its own token.
    Session(u64, u64),
}

/// The position of a timer in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TimerKey {
    deadline: u64,
    serial: u64,
}

#[derive(Debug)]
struct PendingTimer {
    target: TimerTarget,
    /// The deadline plus the slack.
    latest: u64,
}

/// The timers of one arbiter. Times are in milliseconds since `start`.
///
/// tokio-util's `DelayQueue` has no slack, and wakes its task once for each level of its wheel that a timer passes.
#[derive(Debug)]
pub(crate) struct TimerQueue {
    start: Instant,
    timers: BTreeMap<TimerKey, PendingTimer>,
    last_serial: u64,
    /// The timers of each session. They are removed with the session, so that short connections leave nothing behind.
    by_session: HashMap<u64, SmallVec<TimerKey, 2>>,
    sleep: PreciseSleep,
    /// When `sleep` ends.
    wake_at: u64,
}

impl TimerQueue {
    /// Creates an empty queue, which waits with this new timer.
    pub(crate) fn new(sleep: PreciseSleep) -> Self {
        Self {
            start: sleep.deadline(),
            timers: BTreeMap::new(),
            last_serial: 0,
            by_session: HashMap::new(),
            sleep,
            wake_at: 0,
        }
    }

    /// Adds a timer that fires after this time, and within its slack.
    pub(crate) fn insert(&mut self, after: Duration, target: TimerTarget) {
        let deadline = ceil_millis(self.start.elapsed().saturating_add(after));
        let slack = (ceil_millis(after) / TIMER_SLACK_DIVISOR).min(TIMER_SLACK_MS_MAX);
        let latest = deadline.saturating_add(slack);
        self.last_serial += 1;
        let key = TimerKey { deadline, serial: self.last_serial };
        if let TimerTarget::Session(session, _) = target {
            self.by_session.entry(session).or_default().push(key);
        }
        self.timers.insert(key, PendingTimer { target, latest });
        if latest < self.wake_at {
            self.sleep_until(latest);
        }
    }

    /// The next timer that has fired.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<TimerTarget> {
        loop {
            ready!(self.sleep.poll(context));
            if let Some(target) = self.pop_due() {
                return Poll::Ready(target);
            }
            self.sleep_until(self.next_wake_up());
        }
    }

    /// Removes the timers of a session that has ended.
    pub(crate) fn remove_session(&mut self, session: u64) {
        for key in self.by_session.remove(&session).unwrap_or_default() {
            self.timers.remove(&key);
        }
    }

    /// Frees memory after many sessions have ended.
    pub(crate) fn shrink(&mut self) {
        self.by_session.shrink_to(2 * self.by_session.len());
    }

    /// Removes the first timer, if its deadline has come by the end of the sleep.
    fn pop_due(&mut self) -> Option<TimerTarget> {
        let first = self.timers.first_entry()?;
        if first.key().deadline > self.wake_at {
            return None;
        }
        let (key, timer) = first.remove_entry();
        if let TimerTarget::Session(session, _) = timer.target
            && let Some(keys) = self.by_session.get_mut(&session)
        {
            keys.retain(|other| *other != key);
        }
        Some(timer.target)
    }

    /// The time at which the first slack runs out, or a whole batch is due.
    fn next_wake_up(&self) -> u64 {
        let mut wake_at = self.wake_at + SLEEP_MS_MAX;
        for (count, (key, timer)) in (1..).zip(&self.timers) {
            if count == TIMER_BATCH_MAX || key.deadline >= wake_at {
                return wake_at.min(key.deadline);
            }
            wake_at = wake_at.min(timer.latest);
        }
        wake_at
    }

    fn sleep_until(&mut self, wake_at: u64) {
        self.wake_at = wake_at;
        self.sleep.reset(self.start + Duration::from_millis(wake_at));
    }
}

fn ceil_millis(duration: Duration) -> u64 {
    duration.as_nanos().div_ceil(1_000_000).try_into().unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use std::cell::RefCell;
    use std::future::poll_fn;

    /// Sets timers with these delays, and returns when they fire on the virtual clock.
    async fn firing_times(delays: &[u64]) -> Vec<u64> {
        let mut queue = TimerQueue::new(PreciseSleep::on_wheel());
        for delay in delays {
            queue.insert(Duration::from_millis(*delay), TimerTarget::Session(0, *delay));
        }
        let mut times = Vec::new();
        for delay in delays {
            let fired = poll_fn(|context| queue.poll(context)).await;
            assert_matches!(fired, TimerTarget::Session(0, token) if token == *delay);
            times.push(ceil_millis(queue.start.elapsed()));
        }
        times
    }

    #[tokio::test(start_paused = true)]
    async fn close_timers_share_a_wake_up_within_their_slack() {
        assert_eq!(firing_times(&[0, 1, 20]).await, [0, 1, 20]);
        assert_eq!(firing_times(&[2_000, 2_010, 2_062, 2_063]).await, [2_062, 2_062, 2_062, 2_127]);
        let hours = 5 * SLEEP_MS_MAX / 2;
        assert_eq!(firing_times(&[hours]).await, [hours + TIMER_SLACK_MS_MAX]);
    }

    #[tokio::test(start_paused = true)]
    async fn dense_timers_fire_in_small_batches() {
        let times = firing_times(&Vec::from_iter(60_000..61_000)).await;
        assert_eq!(times.chunk_by(PartialEq::eq).map(<[u64]>::len).max(), Some(TIMER_BATCH_MAX));
    }

    #[tokio::test(start_paused = true)]
    async fn new_timer_advances_the_wake_up() {
        let queue = RefCell::new(TimerQueue::new(PreciseSleep::on_wheel()));
        queue.borrow_mut().insert(Duration::MAX, TimerTarget::Session(0, 0));
        let insert = async {
            tokio::time::advance(Duration::from_secs(1)).await;
            queue.borrow_mut().insert(Duration::from_millis(5), TimerTarget::Session(0, 1));
        };
        let (fired, ()) = tokio::join!(poll_fn(|context| queue.borrow_mut().poll(context)), insert);
        assert_matches!(fired, TimerTarget::Session(0, 1));
        assert_eq!(ceil_millis(queue.borrow().start.elapsed()), 1_005);
    }

    /// S020 of the security tests: the timers of a session are removed with it.
    #[tokio::test(start_paused = true)]
    async fn timers_end_with_their_session() {
        let mut queue = TimerQueue::new(PreciseSleep::on_wheel());
        for serial in 0..5_000 {
            queue.insert(Duration::from_secs(30), TimerTarget::Session(serial, 0));
            queue.insert(Duration::from_secs(1 + serial % 2), TimerTarget::Session(serial, 1));
            queue.insert(Duration::from_secs(300), TimerTarget::Session(serial, 2));
        }
        for serial in 1..5_000 {
            queue.remove_session(serial);
        }
        assert_eq!((queue.timers.len(), queue.by_session.len()), (3, 1));
        // Remaining sessions get all their timers in time, including later ones.
        queue.insert(Duration::from_secs(60), TimerTarget::Session(7, 3));
        let mut fired = Vec::new();
        for _ in 0..4 {
            match poll_fn(|context| queue.poll(context)).await {
                TimerTarget::Session(serial, token) => fired.push((serial, token)),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(fired, [(0, 1), (0, 0), (7, 3), (0, 2)]);
        queue.remove_session(0);
        queue.remove_session(7);
        assert_eq!(queue.by_session.len(), 0);
    }
}
