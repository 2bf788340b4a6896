//! A handler that is set after the runtime has started. Preloaded entities resume their work at once, so they can need
//! it earlier.

use crate::limits::EARLY_ITEMS_MAX;
use parking_lot::Mutex;
use std::sync::OnceLock;

/// The module's former path, which `log.filter` may name.
const LOG_TARGET: &str = "stentor_runtime::late_handler";

type Handler<T> = Box<dyn Fn(T) + Send + Sync>;

/// Passes items to a handler, and queues those that arrive before it is set.
pub(crate) struct BufferingHandler<T> {
    handler: OnceLock<Handler<T>>,
    /// The handler is only set under this lock, so no item stays behind, and none overtakes a queued one.
    early: Mutex<EarlyItems<T>>,
}

struct EarlyItems<T> {
    queue: Vec<T>,
    dropped: u64,
}

impl<T> BufferingHandler<T> {
    pub(crate) fn new() -> Self {
        Self { handler: OnceLock::new(), early: Mutex::new(EarlyItems { queue: Vec::new(), dropped: 0 }) }
    }

    /// Sets the handler, and passes it the queued items in order. Only the first call counts.
    pub(crate) fn set(&self, handler: Handler<T>) {
        let mut early = self.early.lock();
        for item in std::mem::take(&mut early.queue) {
            handler(item);
        }
        let dropped = std::mem::take(&mut early.dropped);
        if dropped > 0 {
            tracing::warn!(
                target: LOG_TARGET,
                dropped,
                "too many requests of entities arrived during the start; some were dropped. Calls of \
                    scripts, or the cleanup after removed accounts, may be missing; please report this as a \
                    bug"
            );
        }
        let _ = self.handler.set(handler);
    }

    pub(crate) fn handle(&self, item: T) {
        if let Some(handler) = self.handler.get() {
            return handler(item);
        }
        let mut early = self.early.lock();
        match self.handler.get() {
            Some(handler) => handler(item),
            None if early.queue.len() < EARLY_ITEMS_MAX => early.queue.push(item),
            None => early.dropped += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn early_items_are_handled_in_order_up_to_the_limit() {
        let buffering_handler = BufferingHandler::<usize>::new();
        for item in 0..EARLY_ITEMS_MAX + 5 {
            buffering_handler.handle(item);
        }
        let handled = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&handled);
        buffering_handler.set(Box::new(move |item| recorded.lock().push(item)));
        buffering_handler.handle(EARLY_ITEMS_MAX);
        assert_eq!(*handled.lock(), (0..=EARLY_ITEMS_MAX).collect::<Vec<_>>());
    }
}
