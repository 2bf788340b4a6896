//! Shares the state of the cluster's thread between its tasks. Each socket has a task, which borrows the state for a
//! short call.

use super::ClusterWatches;
use super::clock::now_ms;
use super::core::ClusterCore;
use super::deadline_timer::DeadlineTimer;
use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use stentor_cluster::ClusterMembershipEnd;
use tokio::sync::Notify;

/// The shared state.
#[derive(Clone)]
pub(super) struct ClusterCell {
    core: Rc<RefCell<ClusterCore>>,
    changed: Rc<Notify>,
}

impl ClusterCell {
    pub(super) fn new(core: ClusterCore) -> Self {
        Self { core: Rc::new(RefCell::new(core)), changed: Rc::default() }
    }

    /// Runs `f` on the state, then executes the resulting actions.
    pub(super) fn with<R>(&self, f: impl FnOnce(&mut ClusterCore, u64) -> R) -> R {
        let (result, is_changed) = {
            let mut core = self.core.borrow_mut();
            let result = f(&mut core, now_ms());
            core.run_actions();
            (result, std::mem::take(&mut core.is_changed))
        };
        if is_changed {
            self.changed.notify_one();
        }
        result
    }

    /// Starts a task of this thread. If it panics, which is a bug, the member ends. It does not continue without the
    /// task.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        let panic_guard = PanicGuard(Arc::clone(&self.core.borrow().published));
        tokio::task::spawn_local(async move {
            let _guard = panic_guard;
            task.await;
        });
    }

    /// Runs the timers of the state, as long as the thread runs.
    pub(super) async fn run_timers(self) {
        let mut deadline_timer = DeadlineTimer::new();
        loop {
            let due = self.with(|core, now| {
                core.tick(now);
                core.next_deadline()
            });
            deadline_timer.fire_within(due);
            tokio::select! {
                () = poll_fn(|context| deadline_timer.poll(context)) => {}
                () = self.changed.notified() => {}
            }
        }
    }
}

/// Reports the end of a task's thread, also after a panic.
pub(super) struct PanicGuard(pub(super) Arc<ClusterWatches>);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!(
                "the cluster thread panicked; this cluster member is restarting. This is a bug, please \
                 report it"
            );
            self.0.end(ClusterMembershipEnd::Fenced);
        }
    }
}
