//! Detects stalled connections. A phone that loses its network does not close the connection, and actix-web limits
//! only the time for the head of a request.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};

use super::HttpIo;

/// The time at which a connection last read or wrote a byte.
#[derive(Clone)]
pub(super) struct ActivityTracker(Rc<Cell<Instant>>);

/// Wraps a connection to record its activity. Returns the wrapped connection and its tracker.
pub(super) fn watch(connection: Box<dyn HttpIo>) -> (Box<dyn HttpIo>, ActivityTracker) {
    let tracker = ActivityTracker(Rc::new(Cell::new(Instant::now())));
    (Box::new(TrackedConnection { connection, progress: tracker.clone() }), tracker)
}

impl ActivityTracker {
    /// Resolves once no byte has been read or written for this time.
    pub(super) async fn stalled(self, time: Duration) {
        while self.0.get().elapsed() < time {
            sleep_until(self.0.get() + time).await;
        }
    }

    fn record(&self, bytes: usize) {
        if bytes > 0 {
            self.0.set(Instant::now());
        }
    }
}

struct TrackedConnection {
    connection: Box<dyn HttpIo>,
    progress: ActivityTracker,
}

impl AsyncRead for TrackedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.connection).poll_read(context, buffer))?;
        self.progress.record(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TrackedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.connection).poll_write(context, bytes))?;
        self.progress.record(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use actix_web::rt::System;
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[test]
    fn connection_stalls_only_without_bytes() {
        System::new().block_on(async {
            let (ours, mut theirs) = duplex(16);
            let (mut ours, progress) = watch(Box::new(ours));
            let pause = Duration::from_millis(2);
            progress.clone().stalled(pause).await;
            let begun = progress.0.get();
            assert!(ours.read_u8().now_or_never().is_none());
            assert_eq!(progress.0.get(), begun, "waiting is no progress");
            theirs.write_u8(1).await.expect("room");
            ours.read_u8().await.expect("a byte");
            let read = progress.0.get();
            assert!(read > begun);
            progress.clone().stalled(pause).await;
            ours.write_u8(1).await.expect("room");
            assert!(progress.0.get() > read);
        });
    }
}
