//! Tests of one module run together, but never beside those of another module. Clusters, browsers and desktop clients
//! need most of a small machine. Beside each other, they would miss their leases and deadlines.

use std::sync::{Condvar, Mutex, PoisonError};

/// The module whose tests run, once for each running test.
static RUNNING: Mutex<Vec<&str>> = Mutex::new(Vec::new());
static ENDED: Condvar = Condvar::new();

/// While it exists, no test of another module runs.
#[must_use]
pub(crate) struct Turn(());

/// Waits until no test of another module runs. Each test begins with it, and passes its `module_path!()`. Modules
/// inside a module count as that module.
pub(crate) fn wait(module_path: &'static str) -> Turn {
    let module = module_path.split("::").nth(1).unwrap_or(module_path);
    let running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
    let running = ENDED.wait_while(running, |running| running.iter().any(|other| *other != module));
    running.unwrap_or_else(PoisonError::into_inner).push(module);
    Turn(())
}

impl Drop for Turn {
    fn drop(&mut self) {
        RUNNING.lock().unwrap_or_else(PoisonError::into_inner).pop();
        ENDED.notify_all();
    }
}
