//! Ends a call that takes too long. Once the budget is used up, each further step fails, so `pcall` gains nothing.

use std::cell::Cell;
use std::time::Duration;

use mlua::{Error, Result};
use rustix::time::{ClockId, clock_gettime};

use crate::limits::{CPU_TIME_MAX, STEP_BYTES, STEPS_MAX, STEPS_UNTIMED};

/// What the running call has used.
#[derive(Debug, Default)]
pub(crate) struct Budget {
    steps: Cell<u64>,
    /// The thread's CPU time at the first look. A short call never looks.
    begun: Cell<Option<Duration>>,
    /// Why the call has to end.
    pub spent: Cell<Option<&'static str>>,
}

impl Budget {
    pub(crate) fn reset(&self) {
        self.steps.set(0);
        self.begun.set(None);
        self.spent.set(None);
    }

    /// Counts a step that reads or makes a text of this size.
    pub(crate) fn step(&self, bytes: usize) -> Result<()> {
        let before = self.steps.get();
        let steps = before + 1 + (bytes / STEP_BYTES) as u64;
        self.steps.set(steps);
        if steps > STEPS_MAX {
            self.spent.set(Some("the call takes too many steps"));
        } else if before / STEPS_UNTIMED != steps / STEPS_UNTIMED {
            return self.look_at_time();
        }
        self.check()
    }

    /// Checks the CPU time, also after a single step that may have been slow.
    pub(crate) fn look_at_time(&self) -> Result<()> {
        let now = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let begun = self.begun.get().unwrap_or(now);
        self.begun.set(Some(begun));
        if now.saturating_sub(begun) > CPU_TIME_MAX {
            self.spent.set(Some("the call takes too much time"));
        }
        self.check()
    }

    fn check(&self) -> Result<()> {
        self.spent.get().map_or(Ok(()), |why| Err(Error::runtime(why)))
    }
}
