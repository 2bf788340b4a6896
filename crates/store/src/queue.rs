//! A bounded queue between threads. A consumer takes many items in one go.

use crate::limits::CORKED_SETS_MAX;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A queue with a limit for the number of items, and one for their weight in bytes. Producers never wait.
#[derive(Debug)]
pub(crate) struct BoundedQueue<T> {
    state: Mutex<BoundedQueueState<T>>,
    filled: Condvar,
    items_max: usize,
    weight_max: usize,
}

#[derive(Debug)]
struct BoundedQueueState<T> {
    items: VecDeque<(usize, T)>,
    weight: usize,
    is_closed: bool,
    /// The numbers of producers that were refused because the queue was full.
    rejected_producers: Vec<u16>,
    /// The number of items for which a consumer waits. Only the item that completes it wakes one.
    wanted: usize,
    last_push: Option<Instant>,
    /// True if a corked item has completed that number, and no consumer was woken since.
    is_wake_pending: bool,
    /// The number of calls of [`BoundedQueue::release_memory`], and the argument of the last.
    releases: u64,
    on_release: fn(),
}

/// Why an item was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EnqueueError {
    Full,
    Closed,
}

/// Why a [`BoundedQueue::wait`] has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WakeReason {
    Filled,
    Timeout,
    /// Items may be left.
    Closed,
}

impl<T> BoundedQueue<T> {
    pub(crate) fn new(items_max: usize, weight_max: usize) -> Self {
        let items = VecDeque::new();
        let rejected_producers = Vec::new();
        let state = Mutex::new(BoundedQueueState {
            items,
            weight: 0,
            is_closed: false,
            rejected_producers,
            wanted: 1,
            last_push: None,
            is_wake_pending: false,
            releases: 0,
            on_release: || {},
        });
        Self { state, filled: Condvar::new(), items_max, weight_max }
    }

    /// Adds an item, or returns it. If the queue is full, the next result of [`BoundedQueue::take`] names the producer.
    /// An empty queue accepts an item of any weight.
    pub(crate) fn push(&self, producer: u16, weight: usize, item: T) -> Result<(), (EnqueueError, T)> {
        self.push_as(false, producer, weight, item)
    }

    /// Adds an item, or returns it. A corked item wakes no consumer until [`BoundedQueue::flush`], unless many follow it.
    pub(crate) fn push_as(
        &self,
        is_corked: bool,
        producer: u16,
        weight: usize,
        item: T,
    ) -> Result<(), (EnqueueError, T)> {
        let mut state = self.state.lock();
        if state.is_closed {
            return Err((EnqueueError::Closed, item));
        }
        let is_full = state.items.len() >= self.items_max || state.weight + weight > self.weight_max;
        if is_full && !state.items.is_empty() {
            if !state.rejected_producers.contains(&producer) {
                state.rejected_producers.push(producer);
            }
            return Err((EnqueueError::Full, item));
        }
        state.weight += weight;
        state.items.push_back((weight, item));
        match state.items.len().checked_sub(state.wanted) {
            None => state.last_push = Some(Instant::now()),
            Some(1..) if !state.is_wake_pending => {}
            Some(..CORKED_SETS_MAX) if is_corked => state.is_wake_pending = true,
            Some(_) => self.wake_one(state),
        }
        Ok(())
    }

    /// Performs the wake-up that a corked item has deferred.
    pub(crate) fn flush(&self) {
        let state = self.state.lock();
        if state.is_wake_pending {
            self.wake_one(state);
        }
    }

    /// Sets the number of items at which one consumer is woken. It is one at first.
    pub(crate) fn set_wake_threshold(&self, count: usize) {
        let mut state = self.state.lock();
        state.wanted = count;
        if state.items.len() >= count {
            self.wake_one(state);
        }
    }

    /// Waits until the queue reaches the [wake threshold](BoundedQueue::set_wake_threshold), but not past `until`.
    pub(crate) fn wait(&self, until: Option<Instant>) -> WakeReason {
        let mut state = self.state.lock();
        loop {
            let left = until.map(|until| until.saturating_duration_since(Instant::now()));
            match left {
                _ if state.is_closed => return WakeReason::Closed,
                _ if state.items.len() >= state.wanted => return WakeReason::Filled,
                Some(Duration::ZERO) => return WakeReason::Timeout,
                _ => self.block(&mut state, left),
            }
        }
    }

    /// When the last item was added that did not end a [`BoundedQueue::wait`].
    pub(crate) fn last_push(&self) -> Option<Instant> {
        self.state.lock().last_push
    }

    /// Moves up to `limit` items to the end of `into`. If `waits` is set, waits for the first item. Returns the
    /// producers that were refused and may try again. `None` once the queue is closed and empty.
    pub(crate) fn take(&self, limit: usize, waits: bool, into: &mut Vec<T>) -> Option<Vec<u16>> {
        let mut state = self.state.lock();
        while waits && state.items.is_empty() && !state.is_closed {
            self.block(&mut state, None);
        }
        if state.items.is_empty() && state.is_closed {
            return None;
        }
        for _ in 0..limit {
            let Some((weight, item)) = state.items.pop_front() else { break };
            state.weight -= weight;
            into.push(item);
        }
        let rejected_producers = std::mem::take(&mut state.rejected_producers);
        // No consumer has been woken for the remaining items.
        if waits && !state.items.is_empty() {
            self.wake_one(state);
        }
        Some(rejected_producers)
    }

    /// Closes the queue for producers. Waiting items can still be taken.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.filled.notify_all();
    }

    pub(crate) fn len(&self) -> usize {
        self.state.lock().items.len()
    }

    /// Reads the item that has waited longest.
    pub(crate) fn peek<R>(&self, read: impl FnOnce(&T) -> R) -> Option<R> {
        self.state.lock().items.front().map(|(_, item)| read(item))
    }

    /// The total weight of the waiting items.
    pub(crate) fn weight(&self) -> usize {
        self.state.lock().weight
    }

    /// Frees spare capacity, and makes each waiting consumer call `on_release` on its own thread. They go on waiting.
    pub(crate) fn release_memory(&self, on_release: fn()) {
        let mut state = self.state.lock();
        let capacity = 2 * state.items.len();
        state.items.shrink_to(capacity);
        state.releases += 1;
        state.on_release = on_release;
        drop(state);
        self.filled.notify_all();
    }

    /// Blocks until the thread is woken, or the timeout has passed. The caller must check its condition again.
    fn block(&self, state: &mut MutexGuard<'_, BoundedQueueState<T>>, timeout: Option<Duration>) {
        let releases = state.releases;
        match timeout {
            Some(timeout) => _ = self.filled.wait_for(state, timeout),
            None => self.filled.wait(state),
        }
        if state.releases != releases {
            let on_release = state.on_release;
            MutexGuard::unlocked(state, on_release);
        }
    }

    /// Releases the lock first, so that the consumer need not wait for it.
    fn wake_one(&self, mut state: MutexGuard<'_, BoundedQueueState<T>>) {
        state.is_wake_pending = false;
        drop(state);
        self.filled.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_is_limited_in_items_and_weight() {
        let queue = BoundedQueue::new(2, 10);
        assert_eq!(queue.push(1, 50, 'a'), Ok(()), "a heavy one alone");
        assert_eq!(queue.push(1, 0, 'b'), Err((EnqueueError::Full, 'b')));
        let mut taken = Vec::new();
        assert_eq!(queue.take(9, true, &mut taken), Some(vec![1]));
        assert_eq!(queue.push(1, 5, 'c'), Ok(()));
        assert_eq!(queue.push(7, 6, 'd'), Err((EnqueueError::Full, 'd')));
        assert_eq!(queue.push(1, 5, 'e'), Ok(()));
        assert_eq!(queue.push(8, 0, 'f'), Err((EnqueueError::Full, 'f')));
        assert_eq!(queue.push(7, 0, 'f'), Err((EnqueueError::Full, 'f')));
        assert_eq!(queue.take(1, false, &mut taken), Some(vec![7, 8]));
        assert_eq!(queue.len(), 1);
        queue.close();
        assert_eq!(queue.push(1, 1, 'g'), Err((EnqueueError::Closed, 'g')));
        assert_eq!(queue.take(9, true, &mut taken), Some(vec![]));
        assert_eq!(queue.take(9, true, &mut taken), None);
        assert_eq!(taken, ['a', 'c', 'e']);
    }

    #[test]
    fn corked_items_defer_the_wake_up_until_a_flush_or_a_limit() {
        let queue = BoundedQueue::new(99, 0);
        let is_deferred = || queue.state.lock().is_wake_pending;
        let push_corked = || queue.push_as(true, 0, 0, ()).unwrap();
        let ends: [&dyn Fn(); 3] = [&|| queue.flush(), &|| queue.push(0, 0, ()).unwrap(), &push_corked];
        for end in ends {
            for _ in 0..CORKED_SETS_MAX {
                push_corked();
                assert!(is_deferred());
            }
            end();
            assert!(!is_deferred());
            queue.take(99, false, &mut Vec::new());
        }
    }

    #[test]
    fn wait_ends_at_the_wake_threshold() {
        let queue = BoundedQueue::new(9, 9);
        let now = Some(Instant::now());
        queue.set_wake_threshold(2);
        queue.push(0, 0, 'a').unwrap();
        assert_eq!(queue.wait(now), WakeReason::Timeout);
        std::thread::scope(|scope| {
            let waits = scope.spawn(|| queue.wait(None));
            queue.set_wake_threshold(1);
            assert_eq!(waits.join().unwrap(), WakeReason::Filled);
        });
        queue.close();
        assert_eq!(queue.wait(None), WakeReason::Closed);
    }

    #[test]
    fn waiting_consumer_releases_memory_and_keeps_waiting() {
        use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
        static HAS_RELEASED: AtomicBool = AtomicBool::new(false);
        let queue = BoundedQueue::new(9, 9);
        let mut taken = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| queue.take(1, true, &mut taken));
            while !HAS_RELEASED.load(SeqCst) {
                queue.release_memory(|| HAS_RELEASED.store(true, SeqCst));
                std::thread::yield_now();
            }
            queue.push(0, 0, 'a').unwrap();
        });
        assert_eq!(taken, ['a']);
    }

    #[test]
    fn each_item_wakes_a_waiting_consumer() {
        let queue = BoundedQueue::new(9, 9);
        std::thread::scope(|scope| {
            let takes = [(); 4].map(|()| scope.spawn(|| queue.take(1, true, &mut Vec::new())));
            for item in 0..4 {
                queue.push(0, 0, item).unwrap();
            }
            for take in takes {
                assert_eq!(take.join().unwrap(), Some(vec![]));
            }
        });
        assert_eq!(queue.len(), 0);
    }
}
