//! Decides when a small batch waits for more sets. A commit in a database costs several times as much as one more row
//! in it. So under steady traffic, batches begin at intervals. Nothing waits if it would gain nothing:
//!
//! - while the database keeps up, so that a message is sent at once. With a fixed interval: while there are few writes;
//! - while the waiting brings no further sets. Then the writers wait for their own results, as an import does.

use crate::backend::BatchLimits;
use std::time::{Duration, Instant};
use stentor_engine::Backoff;

/// The number of intervals over which sets are counted.
const WINDOW_INTERVALS: u32 = 16;
/// The sets in such a window from which traffic is steady: three for four intervals. At that rate, the waiting
/// saves about a fifth of the commits.
const STEADY_SETS: usize = 12;
/// The most by which an interval exceeds that of a single server. Larger batches have slower commits, so a plain multiple of
/// the commit time would feed on itself.
const EXTRA_WAIT_MAX: Duration = Duration::from_millis(4);
/// The number of consecutive waits whose second half brought no set, after which waiting is suspended. Most waits are
/// like that when the traffic is barely steady.
const EMPTY_WAITS_MAX: u32 = 16;
/// The suspensions. Each is twice as long as the last one, until a wait brings a set again.
const SUSPENSIONS: Backoff = Backoff::from_millis(1_000, 16_000);

/// The recent traffic of a writer, and how much its waiting has gained.
#[derive(Debug)]
pub(super) struct GroupCommitPolicy {
    fixed: Option<Duration>,
    batching: BatchLimits,
    /// The beginning of the current window, its sets, and those of the window before.
    window: (Instant, usize, usize),
    /// Since when the next batch has waited.
    since: Option<Instant>,
    empty_waits: u32,
    suspended_until: Instant,
    suspensions: u32,
}

impl GroupCommitPolicy {
    /// A fixed interval of zero turns the waiting off.
    pub(super) fn new(fixed: Option<Duration>, batch_limits: BatchLimits, now: Instant) -> Self {
        let window = (now, 0, 0);
        let suspensions = 0;
        Self {
            fixed,
            batching: batch_limits,
            window,
            since: None,
            empty_waits: 0,
            suspended_until: now,
            suspensions,
        }
    }

    fn window_length(&self) -> Duration {
        self.fixed.unwrap_or(self.batching.interval_max) * WINDOW_INTERVALS
    }

    /// The interval between batches, if the traffic calls for one.
    fn interval(&self, commit: Duration) -> Option<Duration> {
        let BatchLimits { busy_sets, interval_commits, interval_max, .. } = self.batching;
        let is_busy = commit.mul_f64(self.window.2 as f64) >= self.window_length().mul_f64(busy_sets);
        let longest = interval_max.min(commit * BatchLimits::default().interval_commits + EXTRA_WAIT_MAX);
        let by_load = is_busy.then(|| longest.min(commit * interval_commits));
        if self.window.2 >= STEADY_SETS { self.fixed.or(by_load) } else { None }
    }

    /// Counts new sets.
    pub(super) fn record_sets(&mut self, sets: usize, now: Instant) {
        let length = self.window_length();
        let (begin, current, _) = self.window;
        if now >= begin + length {
            self.window = (now, 0, if now < begin + length * 2 { current } else { 0 });
        }
        self.window.1 += sets;
    }

    /// For how many sets the next batch waits, and until when at most. `None` if it does not wait. `last` is the
    /// beginning of the batch before it, and `commit` the usual time of a batch.
    pub(super) fn wait_target(
        &mut self,
        last: Instant,
        commit: Duration,
        now: Instant,
    ) -> Option<(usize, Instant)> {
        let at = last + self.interval(commit)?;
        if now >= at || now < self.suspended_until {
            return None;
        }
        self.since.get_or_insert(now);
        Some((self.batching.sets_target, at))
    }

    /// Records that a batch begins. `joined` returns when the last set arrived during a wait.
    pub(super) fn on_batch_started(&mut self, now: Instant, joined: impl FnOnce() -> Option<Instant>) {
        let Some(since) = self.since.take().filter(|since| *since < now) else { return };
        if joined().is_some_and(|joined| joined >= since + (now - since) / 2) {
            self.empty_waits = 0;
            self.suspensions = 0;
            return;
        }
        self.empty_waits += 1;
        if self.empty_waits == EMPTY_WAITS_MAX {
            self.suspended_until = now + SUSPENSIONS.delay(self.suspensions);
            self.empty_waits = 0;
            self.suspensions += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cmp::Reverse;
    use std::collections::BinaryHeap;

    const INTERVAL: Option<Duration> = Some(Duration::from_millis(15));
    const NEVER: Option<Duration> = Some(Duration::ZERO);
    const COMMIT: Duration = Duration::from_millis(1);
    const TEST_DURATION: Duration = Duration::from_secs(60);

    /// Runs one lane on a virtual clock. Each of the `writes` is a time, and the number of sets that follow it, each
    /// once the one before is committed. Returns the numbers of batches, of sets, and of batches that waited.
    fn run(
        interval: Option<Duration>,
        writes: impl Iterator<Item = (Duration, u32)>,
    ) -> (usize, usize, usize) {
        run_with(BatchLimits::default(), interval, writes)
    }

    fn run_with(
        limits: BatchLimits,
        interval: Option<Duration>,
        writes: impl Iterator<Item = (Duration, u32)>,
    ) -> (usize, usize, usize) {
        let start = Instant::now();
        let mut upcoming: BinaryHeap<_> = writes.map(|(at, more)| Reverse((start + at, more))).collect();
        let mut policy = GroupCommitPolicy::new(interval, limits, start);
        let mut now = start;
        let mut last = start;
        let mut counts = (0, 0, 0);
        while now < start + TEST_DURATION
            && let Some(Reverse((first, _))) = upcoming.peek()
        {
            now = now.max(*first);
            policy.record_sets(0, now);
            let (enough, end) = policy.wait_target(last, COMMIT, now).unwrap_or((usize::MAX, now));
            let mut batch = Vec::new();
            while batch.len() < enough && upcoming.peek().is_some_and(|Reverse((at, _))| *at <= end) {
                batch.extend(upcoming.pop().map(|Reverse(write)| write));
            }
            let joined = batch.last().map(|(at, _)| *at).unwrap();
            last = if batch.len() < enough { end } else { joined.max(now) };
            policy.record_sets(batch.len(), last);
            policy.on_batch_started(last, || Some(joined).filter(|joined| *joined > now));
            counts = (counts.0 + 1, counts.1 + batch.len(), counts.2 + usize::from(last > now));
            now = last + COMMIT;
            let following = batch.iter().filter_map(|(_, more)| more.checked_sub(1));
            upcoming.extend(following.map(|more| Reverse((now + COMMIT / 10, more))));
        }
        counts
    }

    /// Messages at this rate. Each has a set of its sender, and then one of its recipient.
    fn messages(rate: u32) -> impl Iterator<Item = (Duration, u32)> {
        (0..rate * 50).map(move |number| (Duration::from_secs(1) * number / rate, 1))
    }

    #[test]
    fn steady_messages_share_their_commits() {
        assert_eq!(run(NEVER, messages(200)), (20_000, 20_000, 0));
        let (batches, sets, _) = run(INTERVAL, messages(200));
        assert!(sets == 20_000 && batches < 3_500, "{batches} commits for 10,000 messages");
    }

    #[test]
    fn default_waits_only_for_a_busy_database() {
        for rate in [20, 200, 500] {
            assert_eq!(run(None, messages(rate)).2, 0, "{rate} a second");
        }
        let unhindered = run(NEVER, messages(2_000)).0;
        let batched = run(None, messages(2_000)).0;
        assert!(batched * 10 < unhindered * 6, "{batched} commits, against {unhindered}");
    }

    /// One of three members gets about every third set.
    #[test]
    fn member_with_one_set_for_each_interval_saves_commits() {
        let is_own = |number: &u32| blend(blend((*number).into())).is_multiple_of(3);
        let own = (0..10_000).filter(is_own).map(|number| (Duration::from_millis(5) * number, 0));
        let (batches, sets, _) = run(INTERVAL, own);
        assert!(batches * 10 < sets * 8, "{batches} commits for {sets} sets");
    }

    #[test]
    fn member_waits_at_a_third_of_a_busy_rate_and_not_for_lone_messages() {
        let own = |rate: u32| {
            let is_own = |number: &u32| blend(blend((*number).into())).is_multiple_of(3);
            (0..rate * 50).filter(is_own).map(move |number| (Duration::from_secs(1) * number / rate, 0))
        };
        assert_eq!(run_with(BatchLimits::for_member(), None, own(60)).2, 0);
        assert_eq!(run(None, own(2_400)).2, 0);
        let (batches, sets, _) = run_with(BatchLimits::for_member(), None, own(2_400));
        assert!(batches * 3 < sets, "{batches} commits for {sets} sets");
    }

    #[test]
    fn slow_commits_add_little_to_the_interval_of_a_member() {
        let start = Instant::now();
        let mut policy = GroupCommitPolicy::new(None, BatchLimits::for_member(), start);
        policy.record_sets(100, start);
        policy.record_sets(0, start + policy.window_length());
        for (commit, interval) in [(1, 5), (2, 8), (3, 10), (10, 15)] {
            let [commit, interval] = [commit, interval].map(Duration::from_millis);
            assert_eq!(policy.interval(commit), Some(interval), "{commit:?}");
        }
    }

    fn blend(number: u64) -> u64 {
        (number ^ number >> 29).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_right(32)
    }

    #[test]
    fn lone_messages_do_not_wait() {
        for rate in [1, 10, 20] {
            assert_eq!(run(INTERVAL, messages(rate)).2, 0, "{rate} a second");
        }
    }

    #[test]
    fn writers_that_await_their_results_hardly_wait() {
        for writers in [1, 16] {
            let endless = || (0..writers).map(|_| (Duration::ZERO, u32::MAX));
            let unhindered = run(NEVER, endless()).0;
            let (batches, _, waits) = run(INTERVAL, endless());
            assert!(
                waits < 150 && batches * 100 > unhindered * 97,
                "{writers}: {batches} of {unhindered}, {waits}"
            );
        }
    }
}
