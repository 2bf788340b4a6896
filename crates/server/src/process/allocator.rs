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

/// Gives up the empty pages of this thread, and returns all free pages to the system. Without mimalloc, this does
/// nothing.
///
/// The collection is forced. Otherwise a thread keeps an empty page of each size class for up to 32 more collections.
fn return_free_pages() {
    #[cfg(feature = "mimalloc")]
    mimalloc::collect(true);
}
