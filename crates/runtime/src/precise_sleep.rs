//! A timer that wakes its thread once.
//!
//! tokio's timer wheel also wakes the thread for each level that a timer passes: once more for a timer of over 64 ms, and
//! often twice for one of seconds. On a quiet server, that costs more than the timers' work.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::time::{Instant, Sleep, sleep_until};

/// A timer that can be set again and again. It has elapsed when it is created.
#[derive(Debug)]
pub(crate) struct PreciseSleep {
    source: WakeSource,
    deadline: Instant,
    /// When it last fired. An earlier deadline has elapsed at once. Any other needs a turn of the runtime's driver, so
    /// that a loop of short sleeps lets the other tasks run.
    fired_at: Instant,
}

#[derive(Debug)]
enum WakeSource {
    #[cfg(target_os = "linux")]
    Kernel(timer_fd::TimerFd),
    Wheel(Pin<Box<Sleep>>),
}

impl PreciseSleep {
    /// Creates a timer on the current tokio runtime. It uses tokio's wheel if the system has or gives no `timerfd`.
    pub(crate) fn new() -> Self {
        #[cfg(target_os = "linux")]
        if let Ok(timer) = timer_fd::TimerFd::new() {
            return Self::with_source(WakeSource::Kernel(timer));
        }
        Self::on_wheel()
    }

    /// Creates a timer that uses tokio's wheel, and so follows tokio's paused clock.
    pub(crate) fn on_wheel() -> Self {
        Self::with_source(WakeSource::Wheel(Box::pin(sleep_until(Instant::now()))))
    }

    fn with_source(source: WakeSource) -> Self {
        let now = Instant::now();
        Self { source, deadline: now, fired_at: now }
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// True if the timer is known to have reached its deadline. Only polling finds that out.
    pub(crate) fn is_elapsed(&self) -> bool {
        self.deadline <= self.fired_at
    }

    /// Moves the deadline. A task that waits for the timer is woken at the new one.
    pub(crate) fn reset(&mut self, deadline: Instant) {
        self.deadline = deadline;
        match &mut self.source {
            #[cfg(target_os = "linux")]
            WakeSource::Kernel(timer) => timer.set(deadline),
            WakeSource::Wheel(sleep) => sleep.as_mut().reset(deadline),
        }
    }

    /// Ready from the deadline on.
    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.is_elapsed() {
            return Poll::Ready(());
        }
        match &mut self.source {
            #[cfg(target_os = "linux")]
            WakeSource::Kernel(timer) => ready!(timer.poll(context, self.deadline)),
            WakeSource::Wheel(sleep) => ready!(sleep.as_mut().poll(context)),
        }
        self.fired_at = Instant::now().max(self.deadline);
        Poll::Ready(())
    }
}

#[cfg(target_os = "linux")]
mod timer_fd {
    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use std::io;
    use std::task::{Context, Poll, ready};
    use std::time::Duration;
    use tokio::net::unix::pipe;
    use tokio::time::Instant;

    /// A timer of the kernel, see timerfd_create(2). It is never read: setting it resets its count of expirations.
    ///
    /// tokio watches it as it would a pipe, because an `AsyncFd` can be created only with `unsafe`.
    #[derive(Debug)]
    pub(super) struct TimerFd(pipe::Receiver);

    impl TimerFd {
        pub(super) fn new() -> io::Result<Self> {
            let timer =
                timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK)?;
            pipe::Receiver::from_owned_fd_unchecked(timer).map(Self)
        }

        pub(super) fn set(&self, deadline: Instant) {
            // Zero would stop the timer.
            let wait = deadline.saturating_duration_since(Instant::now()).max(Duration::from_nanos(1));
            let setting = Itimerspec {
                it_interval: Timespec { tv_sec: 0, tv_nsec: 0 },
                it_value: Timespec {
                    tv_sec: wait.as_secs().try_into().unwrap_or(i64::MAX),
                    tv_nsec: wait.subsec_nanos().into(),
                },
            };
            timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &setting)
                .expect("it fails only for an invalid descriptor or time");
        }

        /// Ready once the timer has fired for `deadline`, which it must be set to.
        pub(super) fn poll(&self, context: &mut Context<'_>, deadline: Instant) -> Poll<()> {
            loop {
                // It fails only while the runtime ends.
                let Ok(()) = ready!(self.0.poll_read_ready(context)) else { return Poll::Pending };
                // This result clears the readiness.
                let _ = self.0.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into()));
                // The readiness can be that of an earlier deadline.
                if Instant::now() >= deadline {
                    return Poll::Ready(());
                }
                self.set(deadline);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::future::poll_fn;
    use std::time::Duration;

    const SHORT: Duration = Duration::from_millis(5);
    const LONG: Duration = Duration::from_secs(86_400);

    #[tokio::test]
    async fn timer_fires_at_each_new_deadline_and_never_before() {
        for mut timer in [PreciseSleep::new(), PreciseSleep::on_wheel()] {
            for wait in [SHORT, Duration::ZERO, SHORT] {
                timer.reset(Instant::now() + wait);
                poll_fn(|context| timer.poll(context)).await;
                assert!(timer.is_elapsed() && Instant::now() >= timer.deadline());
            }
            // This expiration is never polled. It has happened once a later timer has fired.
            timer.reset(Instant::now());
            let mut later = PreciseSleep::new();
            later.reset(Instant::now() + SHORT);
            poll_fn(|context| later.poll(context)).await;
            timer.reset(Instant::now() + LONG);
            assert!(poll_fn(|context| Poll::Ready(timer.poll(context))).await.is_pending());
        }
    }

    #[tokio::test]
    async fn earlier_deadline_wakes_the_waiting_task() {
        for timer in [PreciseSleep::new(), PreciseSleep::on_wheel()] {
            let timer = RefCell::new(timer);
            timer.borrow_mut().reset(Instant::now() + LONG);
            let advance = async {
                tokio::task::yield_now().await;
                timer.borrow_mut().reset(Instant::now() + SHORT);
            };
            tokio::join!(poll_fn(|context| timer.borrow_mut().poll(context)), advance);
        }
    }
}
