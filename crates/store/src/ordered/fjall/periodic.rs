//! A thread that repeats a step in the background.

use crate::queue::{BoundedQueue, WakeReason};
use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

/// A thread that repeats a step. Dropping this waits until the thread has ended.
pub(super) struct PeriodicThread {
    wakeups: Arc<BoundedQueue<()>>,
    thread: Option<JoinHandle<()>>,
}

impl PeriodicThread {
    /// Starts the thread. `step` returns the pause before its next call.
    pub(super) fn start(name: &str, mut step: impl FnMut() -> Duration + Send + 'static) -> io::Result<Self> {
        let wakeups = Arc::new(BoundedQueue::new(1, 0));
        let received = Arc::clone(&wakeups);
        let run = move || {
            loop {
                let pause = step();
                if received.wait(Some(Instant::now() + pause)) == WakeReason::Closed {
                    return;
                }
                received.take(1, false, &mut Vec::new());
            }
        };
        let thread = Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self { wakeups, thread: Some(thread) })
    }

    /// Ends the current pause, or the next one.
    pub(super) fn wake(&self) {
        // If the queue is full, the thread is woken already.
        let _ = self.wakeups.push(0, 0, ());
    }
}

impl Drop for PeriodicThread {
    fn drop(&mut self) {
        self.wakeups.close();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("a thread of the store panicked; this is a bug, please report it");
        }
    }
}
