//! Frees the memory that a peak of load has left in the arbiters and the store.

use crate::local::{self, LocalArbiter};
use crate::start::RuntimeHandle;

impl RuntimeHandle {
    /// Shrinks the tables of each arbiter, and [those of the store](stentor_store::Store::release_memory). Each thread
    /// then calls `on_release`, because an allocator can return a thread's free memory only on that thread.
    pub async fn release_memory(&self, on_release: fn()) {
        for arbiter in 0..self.shared.arbiters() {
            self.shared.spawn_on(u64::from(arbiter), move || {
                local::with(LocalArbiter::shrink);
                on_release();
            });
        }
        let store = self.shared.store.clone();
        // The store logs its own failures.
        let _ = tokio::task::spawn_blocking(move || store.release_memory(on_release)).await;
    }
}
