//! Ends a call that takes too long. Once the budget is used up, each further step fails, so `pcall` gains nothing.

use std::cell::Cell;
use std::time::Duration;

use mlua::{Error, Result};
use rustix::time::{ClockId, clock_gettime};

use crate::limits::{CPU_TIME_MAX, STEP_BYTES, STEPS_MAX, STEPS_PER_TIME_CHECK};

/// The steps and the CPU time that the running call has used.
#[derive(Debug, Default)]
pub(crate) struct ExecutionBudget {
    steps: Cell<u64>,
    /// The thread's CPU time at the first check. A short call never checks it.
    cpu_start: Cell<Option<Duration>>,
    /// Why the call has to end.
    pub exhausted: Cell<Option<&'static str>>,
}

impl ExecutionBudget {
    pub(crate) fn reset(&self) {
        self.steps.set(0);
        self.cpu_start.set(None);
        self.exhausted.set(None);
    }

    /// Counts a step that reads or makes a text of this size.
    pub(crate) fn charge_step(&self, bytes: usize) -> Result<()> {
        let before = self.steps.get();
        let steps = before + 1 + (bytes / STEP_BYTES) as u64;
        self.steps.set(steps);
        if steps > STEPS_MAX {
            self.exhausted.set(Some("the call takes too many steps"));
        } else if before / STEPS_PER_TIME_CHECK != steps / STEPS_PER_TIME_CHECK {
            return self.check_cpu_time();
        }
        self.check()
    }

    /// Checks the CPU time, also after a single step that may have been slow.
    pub(crate) fn check_cpu_time(&self) -> Result<()> {
        let now = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let cpu_start = self.cpu_start.get().unwrap_or(now);
        self.cpu_start.set(Some(cpu_start));
        if now.saturating_sub(cpu_start) > CPU_TIME_MAX {
            self.exhausted.set(Some("the call takes too much time"));
        }
        self.check()
    }

    fn check(&self) -> Result<()> {
        self.exhausted.get().map_or(Ok(()), |why| Err(Error::runtime(why)))
    }
}
