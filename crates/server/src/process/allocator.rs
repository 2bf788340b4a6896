//! Returns free memory to the system.
//!
//! mimalloc does that only during an allocation, and for a thread's own pages only on that thread. So a server that
//! has become idle would keep the memory of its peak.

use std::sync::Arc;
use std::time::Instant;

use stentor_net::SessionServices;

use crate::limits::MEMORY_RELEASE_INTERVAL;

/// Shrinks the server's tables and caches at regular intervals, until the future is dropped.
pub(crate) async fn release_memory_periodically(services: Arc<SessionServices>) {
    loop {
        tokio::time::sleep(MEMORY_RELEASE_INTERVAL).await;
        services.addresses.release_memory(Instant::now());
        services.runtime.release_memory(return_free_pages).await;
        return_free_pages();
    }
}

/// Gives up the empty pages of this thread, and returns those to the system that have been free for some seconds.
/// Without mimalloc, this does nothing.
fn return_free_pages() {
    #[cfg(feature = "mimalloc")]
    mimalloc::collect(false);
}
