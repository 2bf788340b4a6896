//! Faults of members, of connections between them, and of the store: when they begin, and which overlap.

use crate::context::{ProcessId, SimContext, SimEvent};
use crate::network::SimStoreState;
use crate::process::SimProcess;
use std::collections::BTreeMap;

/// A fault that lasts for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SimFault {
    /// The process has ended.
    Kill(usize),
    /// The process is frozen.
    Pause(usize),
    /// The connections between two processes are broken, and perhaps only one end notices it. The lower process comes
    /// first.
    Cut(usize, usize),
    /// The two processes cannot reach each other.
    Partition(usize, usize),
    /// The process cannot reach the store.
    StoreUnreachable(usize),
    /// The store cannot be reached, or is slow.
    Store,
}

/// A planned event for processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultEvent {
    /// A random fault begins. `then` more follow, each while the one before lasts.
    RandomFault { then: u64 },
    /// A random member is killed.
    KillRandom,
    /// This incarnation is killed.
    Crash(ProcessId),
    /// A process is started.
    Start(usize),
    /// A paused process continues.
    Continue(ProcessId),
    /// A random member drains and leaves, if possible. It returns later.
    Drain,
    /// A fault of the network or the store ends.
    Repair(SimFault),
}

/// The number of faults in a chain, in which each begins while the one before lasts.
const CHAIN: u64 = 5;
/// The longest time from one fault of a chain to the next.
const CHAIN_STEP: u64 = 3_000;
/// How many random faults are tried until one can begin.
const ATTEMPTS_MAX: u64 = 100;

/// The current faults. The value tells whether another one has overlapped.
#[derive(Debug, Default)]
pub(crate) struct ActiveFaults(BTreeMap<SimFault, bool>);

impl ActiveFaults {
    pub(crate) fn is_active(&self, fault: SimFault) -> bool {
        self.0.contains_key(&fault)
    }

    /// True if there is any fault.
    pub(crate) fn has_any(&self) -> bool {
        !self.0.is_empty()
    }

    /// Begins a fault. Returns the number of faults that overlap for the first time.
    fn begin(&mut self, fault: SimFault) -> u64 {
        let mut count = 0;
        for overlaps in self.0.values_mut() {
            if !*overlaps {
                *overlaps = true;
                count += 1;
            }
        }
        let overlaps = !self.0.is_empty();
        self.0.insert(fault, overlaps);
        count + u64::from(overlaps)
    }

    /// Ends a fault, if it has not ended yet.
    pub(crate) fn end(&mut self, fault: SimFault) {
        self.0.remove(&fault);
    }

    /// Ends all faults.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}

impl SimContext {
    /// Plans the faults for a run with several members, between `from` and `to`. Some faults overlap, and members
    /// leave during them.
    pub(crate) fn plan_faults(&mut self, from: u64, to: u64) {
        let time = to.saturating_sub(from);
        // The chain must end before all faults are healed.
        let chain_time = CHAIN * CHAIN_STEP;
        let chain = from + self.random.below(time.saturating_sub(chain_time));
        let mut schedule = |from, most, event| {
            let at = from + self.random.below(most);
            self.queue.after(at, SimEvent::Fault(event));
        };
        schedule(from, time / 2, FaultEvent::KillRandom);
        schedule(chain, 1, FaultEvent::RandomFault { then: CHAIN - 1 });
        for _ in CHAIN..self.plan.faults {
            schedule(from, time, FaultEvent::RandomFault { then: 0 });
        }
        for _ in 0..self.plan.drains {
            schedule(chain, chain_time, FaultEvent::Drain);
        }
    }

    /// Plans drains and restarts of members between `from` and `to`, for a run without faults.
    pub(crate) fn plan_drains(&mut self, from: u64, to: u64) {
        self.is_fault_free = true;
        for _ in 0..2 * self.plan.members {
            let at = from + self.random.below(to.saturating_sub(from));
            self.queue.after(at, SimEvent::Fault(FaultEvent::Drain));
        }
    }

    /// A random fault that can begin at this time. `can_begin` decides that for processes.
    pub(crate) fn random_fault(&mut self, can_begin: impl Fn(&Self, SimFault) -> bool) -> Option<SimFault> {
        let members = self.plan.members as u64;
        (0..ATTEMPTS_MAX).find_map(|_| {
            let random = &mut self.random;
            let one = random.below(members) as usize;
            let other = (one + 1 + random.below(members - 1) as usize) % members as usize;
            let low = one.min(other);
            let high = one.max(other);
            let fault = match random.below(8) {
                0 => SimFault::Kill(one),
                1 | 2 => SimFault::Pause(one),
                3 => SimFault::Cut(low, high),
                4 => SimFault::Partition(low, high),
                5 => SimFault::StoreUnreachable(one),
                _ => SimFault::Store,
            };
            (!self.faults.is_active(fault) && can_begin(self, fault)).then_some(fault)
        })
    }

    /// Begins a fault. The caller must end it.
    pub(crate) fn begin_fault(&mut self, fault: SimFault) {
        self.trace(|| format!("{fault:?}"));
        self.coverage.faults += 1;
        self.coverage.overlapping += self.faults.begin(fault);
        self.coverage.faults_during_drain += u64::from(self.draining.is_some());
    }

    /// Injects a fault of the network or the store. Returns how long it lasts.
    pub(crate) fn inject_fault(&mut self, fault: SimFault) -> u64 {
        let mut duration = self.random.between(500, 15_000);
        match fault {
            SimFault::Cut(a, b) => {
                duration = 1;
                for connection in self.network.between(a, b) {
                    self.coverage.cuts += 1;
                    duration = self.cut(connection).max(duration);
                }
            }
            SimFault::Partition(a, b) => {
                self.coverage.partitions += 1;
                self.network.partition(a, b);
            }
            SimFault::StoreUnreachable(at) => {
                self.coverage.partitions += 1;
                self.network.without_store.insert(at);
            }
            SimFault::Store => {
                self.coverage.outages += 1;
                let slow = SimStoreState::Slow(self.random.between(100, 3_000));
                self.network.store = if self.random.chance(500) { SimStoreState::Failing } else { slow };
            }
            SimFault::Kill(_) | SimFault::Pause(_) => {}
        }
        self.queue.after(duration, SimEvent::Fault(FaultEvent::Repair(fault)));
        duration
    }

    /// Simulates a crash of a process with its own disk: some unsynced batches are lost.
    pub(crate) fn crash_disk(&mut self, process: &SimProcess) {
        let pending = self.disk.pending();
        let kept = self.random.below(pending as u64 + 1) as usize;
        self.trace(|| format!("a crash: {kept} of {pending} batches survive"));
        self.coverage.crashes += 1;
        self.coverage.kept_batches += kept as u64;
        self.coverage.lost_batches += (pending - kept) as u64;
        if kept > 0
            && let Some(batch) = process.member().and_then(|member| member.batch())
        {
            self.history.on_durable(batch);
        }
        self.disk.crash(kept);
        self.history.recover(self.disk.durable());
    }
}

/// The longest time until the next fault of a chain, if the first lasts this long.
pub(crate) fn chain_step(duration: u64) -> u64 {
    duration.min(CHAIN_STEP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_faults_are_counted_once() {
        let mut faults = ActiveFaults::default();
        assert_eq!(faults.begin(SimFault::Kill(0)), 0);
        assert_eq!(faults.begin(SimFault::Store), 2);
        assert_eq!(faults.begin(SimFault::Pause(1)), 1);
        faults.end(SimFault::Kill(0));
        faults.end(SimFault::Store);
        faults.end(SimFault::Pause(1));
        assert_eq!(faults.begin(SimFault::Kill(0)), 0);
        faults.end(SimFault::Kill(0));
        assert_eq!(faults.begin(SimFault::Store), 0);
    }
}
