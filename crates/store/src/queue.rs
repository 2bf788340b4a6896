//! A bounded queue between threads. Its consumer takes all waiting items in one go.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A queue with a limit for the number of items, and one for their weight in bytes. Producers never wait.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    state: Mutex<State<T>>,
    filled: Condvar,
    items_max: usize,
    weight_max: usize,
}

#[derive(Debug)]
struct State<T> {
    items: VecDeque<(usize, T)>,
    weight: usize,
    is_closed: bool,
    /// The numbers of producers that were refused because the queue was full.
    refused: Vec<u16>,
    /// The number of items for which a consumer waits. Fewer do not wake it.
    wanted: usize,
    /// True if the next [`Queue::wait`] returns at once.
    is_interrupted: bool,
    joined: Option<Instant>,
}

/// Why an item was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NotTaken {
    Full,
    Closed,
}

impl<T> Queue<T> {
    pub(crate) fn new(items_max: usize, weight_max: usize) -> Self {
        let (items, refused) = (VecDeque::new(), Vec::new());
        let state = Mutex::new(State {
            items,
            weight: 0,
            is_closed: false,
            refused,
            wanted: 1,
            is_interrupted: false,
            joined: None,
        });
        Self { state, filled: Condvar::new(), items_max, weight_max }
    }

    /// Adds an item, or returns it. If the queue is full, the next result of [`Queue::take`] names the producer. An
    /// empty queue accepts an item of any weight.
    pub(crate) fn push(&self, producer: u16, weight: usize, item: T) -> Result<(), (NotTaken, T)> {
        let mut state = self.lock();
        if state.is_closed {
            return Err((NotTaken::Closed, item));
        }
        let is_full = state.items.len() >= self.items_max || state.weight + weight > self.weight_max;
        if is_full && !state.items.is_empty() {
            if !state.refused.contains(&producer) {
                state.refused.push(producer);
            }
            return Err((NotTaken::Full, item));
        }
        state.weight += weight;
        state.items.push_back((weight, item));
        if state.items.len() < state.wanted {
            state.joined = Some(Instant::now());
            return Ok(());
        }
        drop(state);
        self.filled.notify_one();
        Ok(())
    }

    /// Waits for `count` items, at most `until` then, or until [`Queue::interrupt`] or [`Queue::close`] is called.
    /// Only for a queue with one consumer. Returns false if the queue is closed.
    pub(crate) fn wait(&self, count: usize, until: Option<Instant>) -> bool {
        let mut state = self.lock();
        state.wanted = count;
        while state.items.len() < count && !state.is_interrupted {
            state = match until.map(|until| until.saturating_duration_since(Instant::now())) {
                None => self.filled.wait(state).unwrap_or_else(PoisonError::into_inner),
                Some(left) if left.is_zero() => break,
                Some(left) => self.filled.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0,
            };
        }
        (state.wanted, state.is_interrupted) = (1, false);
        !state.is_closed
    }

    /// Waits until [`Queue::take`] would not wait. Returns false if the time is over first.
    pub(crate) fn fills_within(&self, time: Duration) -> bool {
        let is_empty = |state: &mut State<T>| state.items.is_empty() && !state.is_closed;
        let waited = self.filled.wait_timeout_while(self.lock(), time, is_empty);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }

    /// When the last item was added that did not end a [`Queue::wait`].
    pub(crate) fn last_joined(&self) -> Option<Instant> {
        self.lock().joined
    }

    /// Ends the current or the next [`Queue::wait`].
    pub(crate) fn interrupt(&self) {
        self.lock().is_interrupted = true;
        self.filled.notify_all();
    }

    /// Moves up to `most` items to the end of `into`. If `waits` is set, waits for the first item. Returns the
    /// producers that were refused and may try again. `None` once the queue is closed and empty.
    pub(crate) fn take(&self, most: usize, waits: bool, into: &mut Vec<T>) -> Option<Vec<u16>> {
        let mut state = self.lock();
        while waits && state.items.is_empty() && !state.is_closed {
            state = self.filled.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        if state.items.is_empty() && state.is_closed {
            return None;
        }
        for _ in 0..most {
            let Some((weight, item)) = state.items.pop_front() else { break };
            state.weight -= weight;
            into.push(item);
        }
        Some(std::mem::take(&mut state.refused))
    }

    /// Closes the queue for producers. Waiting items can still be taken.
    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.interrupt();
    }

    pub(crate) fn len(&self) -> usize {
        self.lock().items.len()
    }

    /// The state is always consistent, so a panic in another thread does no harm.
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_is_limited_in_items_and_weight() {
        let queue = Queue::new(2, 10);
        assert_eq!(queue.push(1, 50, 'a'), Ok(()), "a heavy one alone");
        assert_eq!(queue.push(1, 0, 'b'), Err((NotTaken::Full, 'b')));
        let mut taken = Vec::new();
        assert_eq!(queue.take(9, true, &mut taken), Some(vec![1]));
        assert_eq!(queue.push(1, 5, 'c'), Ok(()));
        assert_eq!(queue.push(7, 6, 'd'), Err((NotTaken::Full, 'd')));
        assert_eq!(queue.push(1, 5, 'e'), Ok(()));
        assert_eq!(queue.push(8, 0, 'f'), Err((NotTaken::Full, 'f')));
        assert_eq!(queue.push(7, 0, 'f'), Err((NotTaken::Full, 'f')));
        assert_eq!(queue.take(1, false, &mut taken), Some(vec![7, 8]));
        assert_eq!(queue.len(), 1);
        queue.close();
        assert_eq!(queue.push(1, 1, 'g'), Err((NotTaken::Closed, 'g')));
        assert_eq!(queue.take(9, true, &mut taken), Some(vec![]));
        assert_eq!(queue.take(9, true, &mut taken), None);
        assert_eq!(taken, ['a', 'c', 'e']);
    }
}
