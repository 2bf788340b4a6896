//! All timers of an arbiter, in one timer wheel.

use smallvec::SmallVec;
use std::collections::HashMap;
use std::task::{Context, Poll};
use std::time::Duration;
use stentor_cluster::arbiter;
use tokio_util::time::{DelayQueue, delay_queue};

/// The receiver of a timer.
#[derive(Debug)]
pub(crate) enum TimerTarget {
    /// A timer of the arbiter's decisions.
    Arbiter(arbiter::ArbiterTimer),
    /// A session by its serial number, with its own token.
    Session(u64, u64),
}

/// The timers of one arbiter.
#[derive(Debug, Default)]
pub(crate) struct TimerWheel {
    wheel: DelayQueue<TimerTarget>,
    /// The timers of each session. They are removed with the session, so that short connections leave nothing behind.
    by_session: HashMap<u64, SmallVec<[delay_queue::Key; 2]>>,
}

/// The wheel always keeps capacity for this number of timers.
const CAPACITY_MIN: usize = 1_024;

impl TimerWheel {
    /// Adds a timer that fires after this time.
    pub(crate) fn insert(&mut self, after: Duration, timer: TimerTarget) {
        let session = if let TimerTarget::Session(serial, _) = timer { Some(serial) } else { None };
        let key = self.wheel.insert(timer, after);
        if let Some(serial) = session {
            self.by_session.entry(serial).or_default().push(key);
        }
    }

    /// The next timer that has fired.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<TimerTarget> {
        match self.wheel.poll_expired(context) {
            Poll::Ready(Some(expired)) => {
                if let TimerTarget::Session(serial, _) = expired.get_ref()
                    && let Some(keys) = self.by_session.get_mut(serial)
                {
                    keys.retain(|key| *key != expired.key());
                }
                Poll::Ready(expired.into_inner())
            }
            // The task is also woken when a timer is added to an empty wheel.
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }

    /// Removes the timers of a session that has ended.
    pub(crate) fn remove_session(&mut self, serial: u64) {
        for key in self.by_session.remove(&serial).unwrap_or_default() {
            self.wheel.try_remove(&key);
        }
        self.shrink();
    }

    /// Frees memory after many timers have fired or were removed. This is rare, because as many timers must be added
    /// before it can happen again.
    pub(crate) fn shrink(&mut self) {
        if self.wheel.capacity() > 4 * self.wheel.len().max(CAPACITY_MIN) {
            self.wheel.compact();
            self.by_session.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    #[tokio::test(start_paused = true)]
    async fn wheel_shrinks_after_its_timers_have_fired() {
        let mut timer_wheel = TimerWheel::default();
        let timer = || TimerTarget::Arbiter(arbiter::ArbiterTimer::ExpireStreams);
        for _ in 0..5_000 {
            timer_wheel.insert(Duration::from_secs(1), timer());
        }
        timer_wheel.insert(Duration::from_secs(60), TimerTarget::Session(7, 3));
        for _ in 0..5_000 {
            poll_fn(|context| timer_wheel.poll(context)).await;
        }
        timer_wheel.shrink();
        assert!(timer_wheel.wheel.capacity() <= CAPACITY_MIN, "{}", timer_wheel.wheel.capacity());
        let last = poll_fn(|context| timer_wheel.poll(context)).await;
        assert!(matches!(last, TimerTarget::Session(7, 3)), "{last:?}");
    }

    /// S020 of the security tests: the timers of a session are removed with it.
    #[tokio::test(start_paused = true)]
    async fn timers_end_with_their_session() {
        let mut timer_wheel = TimerWheel::default();
        for serial in 0..5_000 {
            timer_wheel.insert(Duration::from_secs(30), TimerTarget::Session(serial, 0));
            timer_wheel.insert(Duration::from_secs(1 + serial % 2), TimerTarget::Session(serial, 1));
            timer_wheel.insert(Duration::from_secs(300), TimerTarget::Session(serial, 2));
        }
        for serial in 1..5_000 {
            timer_wheel.remove_session(serial);
        }
        assert_eq!((timer_wheel.wheel.len(), timer_wheel.by_session.len()), (3, 1));
        assert!(timer_wheel.wheel.capacity() <= 4 * CAPACITY_MIN, "{}", timer_wheel.wheel.capacity());
        // Remaining sessions get all their timers in time, including later ones.
        timer_wheel.insert(Duration::from_secs(60), TimerTarget::Session(7, 3));
        let mut fired = Vec::new();
        for _ in 0..4 {
            match poll_fn(|context| timer_wheel.poll(context)).await {
                TimerTarget::Session(serial, token) => fired.push((serial, token)),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(fired, [(0, 1), (0, 0), (7, 3), (0, 2)]);
        timer_wheel.remove_session(0);
        timer_wheel.remove_session(7);
        assert_eq!(timer_wheel.by_session.len(), 0);
    }
}
