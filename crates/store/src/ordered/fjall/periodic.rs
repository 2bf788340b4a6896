//! A thread that repeats a step in the background while fjall's worker is busy, and sleeps otherwise.

use crate::queue::{BoundedQueue, WakeReason};
use std::io;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

/// How long the steps go on after the last one that found work. A merge may follow a flush, and fjall does not
/// announce it.
const LINGER: Duration = Duration::from_secs(1);

/// A thread that repeats a step. Dropping this waits until the thread has ended.
pub(super) struct PeriodicThread {
    wakeups: Arc<BoundedQueue<()>>,
    thread: Option<JoinHandle<()>>,
}

impl PeriodicThread {
    /// Starts the thread. `step` returns whether more work is to come, and is then called again after `interval`.
    pub(super) fn start(
        name: &str,
        interval: Duration,
        mut step: impl FnMut() -> bool + Send + 'static,
    ) -> io::Result<Self> {
        let wakeups = Arc::new(BoundedQueue::new(1, 0));
        let received = Arc::clone(&wakeups);
        let run = move || {
            // fjall may flush and merge when it is opened.
            let mut active_until = Instant::now() + LINGER;
            loop {
                let began = Instant::now();
                if step() {
                    active_until = Instant::now() + LINGER;
                }
                let next_step = (began < active_until).then(|| Instant::now() + interval);
                if received.wait(next_step) == WakeReason::Closed {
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
