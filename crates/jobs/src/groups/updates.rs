//! Waits for the updates that groups and accounts send to each other.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::ControlResult;
use crate::limits::GROUP_UPDATE_POLL_INTERVAL;

/// Waits until the updates between groups and accounts have made a condition true. False if it is not within `timeout`.
pub async fn poll_until<F: Future<Output = ControlResult<bool>>>(
    timeout: Duration,
    condition: impl Fn() -> F,
) -> ControlResult<bool> {
    let begun = Instant::now();
    while !condition().await? {
        if begun.elapsed() >= timeout {
            return Ok(false);
        }
        sleep(GROUP_UPDATE_POLL_INTERVAL).await;
    }
    Ok(true)
}
