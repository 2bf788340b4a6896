//! The network between processes: connections are opened, lost and delayed, and some processes cannot reach each
//! other.

use crate::context::{ProcessId, SimContext, SimEvent, ToProcess};
use crate::faults::SimFault;
use crate::queue::SimEndpoint;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use stentor_cluster::limits::PEER_TIMEOUT_MS;
use stentor_engine::ClusterMemberId;

/// The state of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SimStoreState {
    #[default]
    Up,
    /// The store restarts, or cannot be reached. Every request fails, but some are executed nevertheless.
    Failing,
    /// It is slow. Everything takes up to this number of milliseconds.
    Slow(u64),
}

#[derive(Debug)]
struct SimConnection {
    ends: [ProcessId; 2],
    /// Bytes that were written while the ends could not reach each other, with their receiving end.
    held: Vec<(usize, Bytes)>,
}

/// The network between processes.
#[derive(Debug, Default)]
pub(crate) struct SimNetwork {
    connections: BTreeMap<u64, SimConnection>,
    serial: u64,
    /// Pairs of processes that cannot reach each other. The lower one comes first.
    partitions: BTreeSet<(usize, usize)>,
    /// Processes that cannot reach the store.
    pub without_store: BTreeSet<usize>,
    pub store: SimStoreState,
    /// The running incarnation of each process.
    pub alive: BTreeMap<usize, u32>,
}

impl SimNetwork {
    pub(crate) fn is_alive(&self, process_id: ProcessId) -> bool {
        self.alive.get(&process_id.index) == Some(&process_id.incarnation)
    }

    fn are_partitioned(&self, a: usize, b: usize) -> bool {
        self.partitions.contains(&(a.min(b), a.max(b)))
    }

    /// The connections between two processes.
    pub(crate) fn between(&self, a: usize, b: usize) -> Vec<u64> {
        let is_between = |connection: &SimConnection| {
            let [one, other] = connection.ends;
            (one.index, other.index) == (a, b) || (one.index, other.index) == (b, a)
        };
        self.connections.iter().filter(|(_, c)| is_between(c)).map(|(number, _)| *number).collect()
    }

    /// The connections of a process.
    fn connections_of(&self, index: usize) -> Vec<u64> {
        let is_of = |connection: &SimConnection| connection.ends.iter().any(|end| end.index == index);
        self.connections.iter().filter(|(_, c)| is_of(c)).map(|(number, _)| *number).collect()
    }

    /// Two processes can no longer reach each other.
    pub(crate) fn partition(&mut self, a: usize, b: usize) {
        self.partitions.insert((a.min(b), a.max(b)));
    }
}

impl SimContext {
    /// Opens a connection from this process to the process `to`, for the link with `member`.
    pub(crate) fn connect(&mut self, member: ClusterMemberId, to: usize) {
        if self.network.are_partitioned(self.current_process.index, to) {
            // No response arrives, not even a refusal.
            return;
        }
        let delay = self.random.below(self.plan.link_delay_max + 1);
        let connection = if let Some(&incarnation) = self.network.alive.get(&to) {
            self.network.serial += 1;
            let peer = ProcessId { index: to, incarnation };
            let connection = SimConnection { ends: [self.current_process, peer], held: Vec::new() };
            self.network.connections.insert(self.network.serial, connection);
            Some(self.network.serial)
        } else {
            None
        };
        self.queue
            .after(delay, SimEvent::Process(self.current_process, ToProcess::Connected(member, connection)));
    }

    /// Writes to a connection from this process.
    pub(crate) fn transmit(&mut self, connection: u64, bytes: Bytes) {
        let Some(SimConnection { ends, .. }) = self.network.connections.get(&connection) else { return };
        let Some(to) = ends.iter().position(|sim_endpoint| *sim_endpoint != self.current_process) else {
            return;
        };
        let Some(process_id) = ends.get(to).copied() else { return };
        let delay = self.random.below(self.plan.link_delay_max + 1);
        let event = SimEvent::Process(process_id, ToProcess::Bytes(connection, bytes));
        self.queue.send(
            process_id.index,
            SimEndpoint::Link(connection, to),
            SimEndpoint::Process,
            delay,
            event,
        );
    }

    /// Sends a datagram from this process. It may be lost, delayed or duplicated.
    pub(crate) fn send_datagram(&mut self, to: usize, datagram: Vec<u8>) {
        self.coverage.datagrams += 1;
        let Some(incarnation) = self.network.alive.get(&to) else { return };
        let process_id = ProcessId { index: to, incarnation: *incarnation };
        if self.random.chance(self.plan.datagrams_lost) {
            self.coverage.datagrams_lost += 1;
            return;
        }
        if self.random.chance(self.plan.datagrams_duplicated) {
            self.datagram(process_id, datagram.clone());
        }
        self.datagram(process_id, datagram);
    }

    fn datagram(&mut self, to: ProcessId, datagram: Vec<u8>) {
        let delay = self.random.below(self.plan.link_delay_max + 1);
        let event = ToProcess::Datagram(self.current_process.index, datagram);
        self.queue.after(delay, SimEvent::Process(to, event));
    }

    /// True if the network delivers the message to a process.
    pub(crate) fn arrives(&mut self, to: ProcessId, event: &ToProcess) -> bool {
        match event {
            ToProcess::Bytes(connection, bytes) => self.check_read(*connection, to, bytes),
            ToProcess::Peer(connection, _) => {
                self.remote.as_ref().is_some_and(|remote| remote.open.contains(connection))
            }
            ToProcess::Datagram(from, _) => !self.network.are_partitioned(*from, to.index),
            _ => true,
        }
    }

    /// True if written bytes arrive. Otherwise they wait until the ends can reach each other, or are lost.
    fn check_read(&mut self, connection: u64, to: ProcessId, bytes: &Bytes) -> bool {
        let Some(found) = self.network.connections.get_mut(&connection) else { return false };
        let [a, b] = found.ends;
        if !self.network.partitions.contains(&(a.index.min(b.index), a.index.max(b.index)))
            && found.held.is_empty()
        {
            return true;
        }
        if let Some(to) = found.ends.iter().position(|end| *end == to) {
            found.held.push((to, bytes.clone()));
        }
        false
    }

    /// Closes a connection from this process.
    pub(crate) fn close(&mut self, connection: u64) {
        let Some(found) = self.network.connections.remove(&connection) else { return };
        let [a, b] = found.ends;
        if !self.network.are_partitioned(a.index, b.index) {
            let delay = self.random.below(self.plan.link_delay_max + 1);
            for end in found.ends.into_iter().filter(|end| *end != self.current_process) {
                self.queue.after(delay, SimEvent::Process(end, ToProcess::Closed(connection)));
            }
        }
    }

    /// Breaks a connection. Each end notices it after a while, or never. Returns the time until both count it as
    /// lost.
    pub(crate) fn cut(&mut self, connection: u64) -> u64 {
        let Some(found) = self.network.connections.remove(&connection) else { return 0 };
        let mut duration = 0;
        for end in found.ends {
            if self.random.chance(800) {
                let delay = self.random.below(3_000);
                self.queue.after(delay, SimEvent::Process(end, ToProcess::Closed(connection)));
                duration = duration.max(delay);
            } else {
                duration = PEER_TIMEOUT_MS;
            }
        }
        duration
    }

    /// A process has ended.
    pub(crate) fn on_process_exit(&mut self, process_id: ProcessId) {
        self.network.alive.remove(&process_id.index);
        self.serving.retain(|other| *other != process_id);
        self.draining = self.draining.filter(|other| *other != process_id);
        for connection in self.network.connections_of(process_id.index) {
            let Some(found) = self.network.connections.remove(&connection) else { continue };
            let [a, b] = found.ends;
            let delay = self.random.below(self.plan.link_delay_max + 1);
            for end in found.ends.into_iter().filter(|end| *end != process_id) {
                if !self.network.are_partitioned(a.index, b.index) {
                    self.queue.after(delay, SimEvent::Process(end, ToProcess::Closed(connection)));
                }
            }
        }
    }

    /// Two processes can reach each other again. Returns the bytes that they wrote meanwhile, which arrive before
    /// anything that is still on its way.
    fn rejoin(&mut self, a: usize, b: usize) -> Vec<(ProcessId, ToProcess)> {
        self.network.partitions.remove(&(a.min(b), a.max(b)));
        let mut arrives = Vec::new();
        for connection in self.network.between(a, b) {
            let Some(found) = self.network.connections.get_mut(&connection) else { continue };
            for (to, bytes) in std::mem::take(&mut found.held) {
                let process_id = found.ends.get(to).copied();
                arrives
                    .extend(process_id.map(|process_id| (process_id, ToProcess::Bytes(connection, bytes))));
            }
        }
        arrives
    }

    /// A fault of the network or the store ends. Returns everything that arrives now.
    pub(crate) fn repair(&mut self, fault: SimFault) -> Vec<(ProcessId, ToProcess)> {
        self.faults.end(fault);
        match fault {
            SimFault::Partition(a, b) => return self.rejoin(a, b),
            SimFault::StoreUnreachable(at) => {
                self.network.without_store.remove(&at);
            }
            SimFault::Store => self.network.store = SimStoreState::Up,
            SimFault::Cut(..) | SimFault::Kill(_) | SimFault::Pause(_) => {}
        }
        Vec::new()
    }

    /// All faults of the network end. Returns everything that arrives now.
    pub(crate) fn repair_all(&mut self) -> Vec<(ProcessId, ToProcess)> {
        self.network.without_store.clear();
        self.network.store = SimStoreState::Up;
        let partitions = self.network.partitions.clone();
        partitions.into_iter().flat_map(|(a, b)| self.rejoin(a, b)).collect()
    }
}
