//! Gives fjall's worker a low CPU priority.
//!
//! A flush or a merge keeps a core busy for a second or more. If the other cores are busy too, a worker of normal
//! priority takes that time from the arbiters, and messages queue up. A slow worker delays nothing until several
//! memtables wait for it. Then commits wait, and leave it the CPU.

use std::io;
use std::thread::{self, Builder};

/// Added to the nice value. The worker then gets about a tenth of the time of a thread that it competes with.
const NICENESS: i32 = 10;

/// Runs `start` on a thread of low priority. On Linux, the threads that it starts inherit that priority.
pub(super) fn in_background<R: Send>(start: impl FnOnce() -> R + Send) -> io::Result<R> {
    thread::scope(|scope| {
        let thread = Builder::new().name("store-opener".to_owned()).spawn_scoped(scope, || {
            // Other systems would lower the priority of the whole process.
            if cfg!(target_os = "linux")
                && let Err(error) = rustix::process::nice(NICENESS)
            {
                tracing::debug!(fault = %error, "could not lower the priority of the store's merges");
            }
            start()
        })?;
        thread.join().map_err(|_| io::Error::other("the engine panicked"))
    })
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    fn niceness() -> i32 {
        rustix::process::nice(0).unwrap()
    }

    #[test]
    fn only_the_started_threads_have_a_low_priority() {
        let before = niceness();
        let worker = in_background(|| thread::spawn(niceness)).unwrap();
        assert_eq!(worker.join().unwrap(), (before + NICENESS).min(19));
        assert_eq!(niceness(), before);
    }
}
