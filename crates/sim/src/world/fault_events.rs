//! The planned events for the processes of a run.

use super::Simulation;
use crate::context::{ProcessId, SimContext, SimEvent, ToProcess};
use crate::faults::{FaultEvent, SimFault, chain_step};
use std::collections::VecDeque;

/// The pause before another victim is chosen, if no process runs.
const KILL_RETRY_DELAY: u64 = 500;

impl Simulation {
    pub(super) fn handle_fault_event(&mut self, event: FaultEvent) {
        let is_ending = self.sim.is_ending;
        match event {
            FaultEvent::RandomFault { then } if !is_ending => self.start_random_fault(then),
            FaultEvent::KillRandom if !is_ending => self.kill_random_member(),
            FaultEvent::Crash(process_id) if !is_ending && self.process(process_id).is_some() => {
                self.begin(SimFault::Kill(process_id.index));
            }
            FaultEvent::Start(index) => {
                self.sim.coverage.restarts += 1;
                self.sim.faults.end(SimFault::Kill(index));
                self.start(index);
            }
            FaultEvent::Continue(process_id) => self.resume(process_id),
            FaultEvent::Drain if !is_ending => self.drain(),
            FaultEvent::Repair(fault) => {
                let arrives = self.sim.repair(fault);
                for (process_id, event) in arrives {
                    self.handle_process_event(process_id, event);
                }
            }
            FaultEvent::RandomFault { .. }
            | FaultEvent::KillRandom
            | FaultEvent::Crash(_)
            | FaultEvent::Drain => {}
        }
    }

    fn start_random_fault(&mut self, then: u64) {
        let processes = &self.processes;
        let runs = |at: usize| processes.get(at).is_some_and(Option::is_some);
        let can_begin = |sim: &SimContext, fault| match fault {
            SimFault::Kill(at) | SimFault::Pause(at) => runs(at),
            SimFault::Cut(a, b) => !sim.network.between(a, b).is_empty(),
            SimFault::Partition(..) | SimFault::StoreUnreachable(_) | SimFault::Store => true,
        };
        let Some(fault) = self.sim.random_fault(can_begin) else { return };
        let duration = self.begin(fault);
        if let Some(then) = then.checked_sub(1) {
            let delay = self.sim.random.below(chain_step(duration));
            self.sim.queue.after(delay, SimEvent::Fault(FaultEvent::RandomFault { then }));
        }
    }

    fn kill_random_member(&mut self) {
        let members = self.processes.len();
        let first = self.sim.random.below(members as u64) as usize;
        let mut candidates = (0..members).map(|n| (first + n) % members);
        match candidates.find(|at| self.processes.get(*at).is_some_and(Option::is_some)) {
            Some(at) => {
                self.begin(SimFault::Kill(at));
            }
            None => self.sim.queue.after(KILL_RETRY_DELAY, SimEvent::Fault(FaultEvent::KillRandom)),
        }
    }

    /// Begins a fault. Returns how long it lasts.
    fn begin(&mut self, fault: SimFault) -> u64 {
        self.sim.begin_fault(fault);
        match fault {
            SimFault::Kill(at) => {
                self.sim.coverage.kills += 1;
                self.kill(at)
            }
            SimFault::Pause(at) => self.pause(at),
            fault => self.sim.inject_fault(fault),
        }
    }

    fn pause(&mut self, at: usize) -> u64 {
        let duration = self.sim.random.between(500, 15_000);
        if let Some(process) = self.processes.get_mut(at).and_then(Option::as_mut) {
            self.sim.coverage.pauses += 1;
            process.paused = Some(VecDeque::new());
            self.sim.queue.after(duration, SimEvent::Fault(FaultEvent::Continue(process.process_id)));
        }
        duration
    }

    /// A paused process continues, and handles the events that have waited.
    pub(super) fn resume(&mut self, process_id: ProcessId) {
        let Some(process) = self.process(process_id) else { return };
        let waiting = process.paused.take();
        self.sim.faults.end(SimFault::Pause(process_id.index));
        for event in waiting.into_iter().flatten() {
            self.deliver(process_id, event);
        }
    }

    fn drain(&mut self) {
        let sim = &mut self.sim;
        // Only one at a time, and not the last one, because another member must take its slots.
        let least = if sim.is_fault_free { self.processes.len() } else { 2 };
        if sim.serving.len() < least || sim.draining.is_some() {
            return;
        }
        let old = sim.serving.iter().copied().find(|process_id| sim.is_old(*process_id));
        let Some(process_id) = old.or_else(|| sim.random.pick(&sim.serving).copied()) else { return };
        sim.draining = Some(process_id);
        sim.coverage.drains += 1;
        sim.coverage.drains_during_fault += u64::from(sim.faults.has_any());
        self.handle_process_event(process_id, ToProcess::Drain);
    }

    /// Ends a process. Its memory is lost, and perhaps some unsynced data on its own disk. Returns the time until it
    /// is started again.
    pub(super) fn kill(&mut self, at: usize) -> u64 {
        let Some(process) = self.processes.get_mut(at).and_then(Option::take) else { return 0 };
        let sim = &mut self.sim;
        if sim.is_shared() {
            sim.trace(|| format!("{:?} is over", process.process_id));
        } else {
            sim.crash_disk(&process);
        }
        sim.on_process_exit(process.process_id);
        sim.faults.end(SimFault::Pause(at));
        self.crashes += 1;
        for (index, client) in self.clients.iter().enumerate() {
            if let Some(connection) = client.connection()
                && client.process_id() == process.process_id
            {
                let delay = sim.random.below(5_000);
                sim.queue.after(delay, SimEvent::Lost(index, connection));
            }
        }
        let delay = sim.random.between(10, 5_000);
        sim.queue.after(delay, SimEvent::Fault(FaultEvent::Start(at)));
        delay
    }
}
