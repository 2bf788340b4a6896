//! The sweeper's thread: deletes the entries of erased logs in batches, and sleeps between them. See [`LogSweeper`].

use crate::backend::{LogSweeper, StoreError};
use crate::queue::BoundedQueue;
use crate::store::catch_panic;
use std::time::{Duration, Instant};

/// The sleep after a batch, as a multiple of the batch's duration. So a busy store is swept more slowly.
const SLEEP_FACTOR: u32 = 7;
/// The longest sleep. It also follows a failure, and the end of the work.
const SLEEP_MAX: Duration = Duration::from_secs(5);
/// How often the sweeper looks for floors without being woken. A member that died may have left some.
const POLL_INTERVAL: Duration = Duration::from_secs(300);
/// Failures in a row after which one is logged. Fewer are normal while a database restarts.
const FAILURES_LOGGED: u32 = 24;

/// Runs until `erasures` is closed. The writer puts an item there when it has committed an erasure.
pub(crate) fn run(mut sweeper: Box<dyn LogSweeper>, erasures: &BoundedQueue<()>) {
    let mut failures = 0;
    while erasures.take(usize::MAX, false, &mut Vec::new()).is_some() {
        let began = Instant::now();
        let swept = catch_panic(|| sweeper.sweep())
            .unwrap_or_else(|| Err(StoreError::Engine("it panicked".to_owned())));
        failures = if swept.is_ok() { 0 } else { (failures + 1) % FAILURES_LOGGED };
        let sleep_time = match &swept {
            Ok(Some(_)) => (began.elapsed() * SLEEP_FACTOR).min(SLEEP_MAX),
            Ok(None) => SLEEP_MAX,
            Err(error) => {
                if failures == 0 {
                    tracing::warn!(fault = %error, "could not delete the messages of a removed account or room; trying again");
                }
                SLEEP_MAX
            }
        };
        erasures.set_wake_threshold(usize::MAX);
        erasures.wait(Some(Instant::now() + sleep_time));
        if swept == Ok(None) {
            erasures.set_wake_threshold(1);
            erasures.wait(Some(Instant::now() + POLL_INTERVAL));
        }
    }
}
