//! The signal that tells a connection's task to close it.

use futures_util::task::AtomicWaker;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

/// Tells whether a connection has to make way for a new one. Only the task that has polled it last is woken.
#[derive(Clone, Debug, Default)]
pub struct Eviction(Arc<EvictionState>);

#[derive(Debug, Default)]
struct EvictionState {
    is_evicted: AtomicBool,
    waker: AtomicWaker,
}

impl Eviction {
    /// Resolves once the connection is evicted. It stays pending after the connection's permit was dropped.
    pub fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        self.0.waker.register(context.waker());
        if self.is_evicted() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Runs the future that serves the connection. If the connection is evicted, it drops the future and returns `None`.
    pub async fn or_run<T>(self, serve: impl Future<Output = T>) -> Option<T> {
        let mut serve = pin!(serve);
        poll_fn(|context| match self.poll(context) {
            Poll::Ready(()) => Poll::Ready(None),
            Poll::Pending => serve.as_mut().poll(context).map(Some),
        })
        .await
    }

    pub(crate) fn is_evicted(&self) -> bool {
        self.0.is_evicted.load(Ordering::Acquire)
    }

    pub(crate) fn signal(&self) {
        self.0.is_evicted.store(true, Ordering::Release);
        self.0.waker.wake();
    }

    /// Withdraws the signal, and returns whether it was given.
    pub(crate) fn withdraw(&self) -> bool {
        self.0.is_evicted.swap(false, Ordering::AcqRel)
    }
}
