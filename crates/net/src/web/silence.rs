//! Lets an HTTP connection make way for a new one while it is silent: between requests, in a stalled upload or download,
//! or while a BOSH request waits.

use crate::limits::HTTP_SILENCE_MIN;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use stentor_inbound::ConnectionPermit;
use tokio::time::{Instant, Sleep, sleep_until};

/// The permit of a connection, which is idle after [`HTTP_SILENCE_MIN`] without a byte.
pub(super) struct SilenceWatch {
    permit: ConnectionPermit,
    silent_at: Instant,
    /// Fires at `silent_at` or earlier. It is not moved at each byte.
    timer: Pin<Box<Sleep>>,
}

impl SilenceWatch {
    pub(super) fn new(permit: ConnectionPermit) -> Self {
        let silent_at = Instant::now() + HTTP_SILENCE_MIN;
        Self { permit, silent_at, timer: Box::pin(sleep_until(silent_at)) }
    }

    /// Passes on the result of a read or a write. It fails if the connection is evicted.
    pub(super) fn watch<T>(
        &mut self,
        context: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_pending() {
            return self.poll_evicted(context).map(|()| Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if self.permit.eviction().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        self.silent_at = Instant::now() + HTTP_SILENCE_MIN;
        self.permit.set_busy();
        result
    }

    fn poll_evicted(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while !self.permit.is_idle() && self.permit.eviction().poll(context).is_pending() {
            ready!(self.timer.as_mut().poll(context));
            if self.timer.deadline() < self.silent_at {
                self.timer.as_mut().reset(self.silent_at);
            } else {
                self.permit.set_idle();
            }
        }
        self.permit.eviction().poll(context)
    }
}
