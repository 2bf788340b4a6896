//! The permits of one address for connections that have not authenticated. Many clients can share an address, and
//! reconnect at once. So further connections wait for a permit, in order. They are only refused if all permits are
//! held by connections that are slow to log in.

use std::collections::VecDeque;
use tokio::sync::oneshot;

#[derive(Debug, Default)]
pub(crate) struct AddressPermits {
    held: usize,
    /// The number of permits whose holders are slow.
    slow: usize,
    waiting: VecDeque<oneshot::Sender<()>>,
    /// Counts the holders that have logged in, or that the server has kept waiting.
    pub(crate) served: u64,
}

impl AddressPermits {
    /// Takes a permit, if fewer than `permits_max` are held and no connection waits.
    pub(crate) fn try_acquire(&mut self, permits_max: usize) -> bool {
        self.grant_waiting(permits_max);
        let is_free = self.held < permits_max;
        self.held += usize::from(is_free);
        is_free
    }

    /// Queues for a permit. The receiver fails if the connection is refused later. `None` if it is refused now.
    pub(crate) fn wait(&mut self) -> Option<oneshot::Receiver<()>> {
        if self.slow >= self.held {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        self.waiting.push_back(sender);
        Some(receiver)
    }

    /// Records that the holder of a permit is slow.
    pub(crate) fn record_slow(&mut self) {
        self.slow += 1;
        if self.slow >= self.held {
            self.refuse_waiting();
        }
    }

    /// Refuses all connections that wait.
    pub(crate) fn refuse_waiting(&mut self) {
        self.waiting = VecDeque::new();
    }

    /// Releases a permit. The next waiting connection gets it.
    pub(crate) fn release(&mut self, was_slow: bool, permits_max: usize) {
        self.held = self.held.saturating_sub(1);
        self.slow = self.slow.saturating_sub(usize::from(was_slow));
        self.grant_waiting(permits_max);
    }

    fn grant_waiting(&mut self, permits_max: usize) {
        while self.held < permits_max
            && let Some(next) = self.waiting.pop_front()
        {
            // The connection may have ended.
            if next.send(()).is_ok() {
                self.held += 1;
            }
        }
    }

    /// True if no permit is held. Then no connection waits either.
    pub(crate) fn is_unused(&self) -> bool {
        self.held == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oneshot::error::TryRecvError::{Closed, Empty};

    #[test]
    fn permits_are_granted_in_order() {
        let mut permits = AddressPermits::default();
        assert_eq!([(); 2].map(|()| permits.try_acquire(1)), [true, false]);
        let [ended, mut first, mut second] = [(); 3].map(|()| permits.wait().unwrap());
        drop(ended);
        permits.release(false, 1);
        assert_eq!((first.try_recv(), second.try_recv()), (Ok(()), Err(Empty)));
        assert!(!permits.try_acquire(1));
        permits.release(false, 1);
        assert_eq!(second.try_recv(), Ok(()));
        permits.release(false, 1);
        assert!(permits.is_unused());
    }

    #[test]
    fn waiting_is_refused_if_all_holders_are_slow() {
        let mut permits = AddressPermits::default();
        assert!(permits.try_acquire(2) && permits.try_acquire(2));
        permits.record_slow();
        let mut waiting = permits.wait().unwrap();
        permits.record_slow();
        assert_eq!(waiting.try_recv(), Err(Closed));
        assert!(permits.wait().is_none());
        permits.release(true, 2);
        assert!(permits.try_acquire(2) && permits.wait().is_some());
    }
}
