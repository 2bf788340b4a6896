//! A run with two federated clusters. Each is a [`Simulation`] of its own, with its own faults. The
//! [wire](crate::wire) between them breaks as well. At the end everything heals, and both must agree.

use super::{IDLE_AFTER, SimFailure, SimOptions, Simulation};
use crate::client::{SimClient, account};
use crate::context::{ProcessId, SimMessageId};
use crate::coverage::Coverage;
use crate::history;
use crate::queue::SimEventQueue;
use crate::random::SimRng;
use crate::remote_cluster::{self, ToWire, translate};
use crate::wire::{ClusterEnds, FederationWire};
use std::collections::BTreeSet;
use stentor_engine::PeerDisconnect;
use stentor_xmpp::{Jid, StanzaCondition};

/// The mean time between two faults of the wire.
const FAULT_INTERVAL: u64 = 10_000;
/// The longest time for which the clusters cannot reach each other.
const PARTITION_TIME_MAX: u64 = 20_000;
/// The time at the end of a run in which nothing may pass the wire.
const SILENCE: u64 = 60_000;

/// A planned event of the wire.
#[derive(Debug)]
enum WireEvent {
    /// All connections break. For a while, no others can be made.
    Break,
    Repair,
    /// From here on, the clusters must send nothing more.
    Silence,
}

struct FederatedSimulation {
    worlds: [Simulation; 2],
    wire: FederationWire,
    plan: SimEventQueue<WireEvent>,
    random: SimRng,
    /// When all faults end.
    length: u64,
    /// The number of stanzas that had passed the wire when it had to be silent.
    before_silence: u64,
}

/// Runs one seed.
///
/// # Errors
/// The first violated guarantee.
pub(super) fn run(seed: u64, options: SimOptions) -> Result<Coverage, SimFailure> {
    let mut simulation = FederatedSimulation::new(seed, options);
    while simulation.step() {}
    let FederatedSimulation { worlds, wire, .. } = simulation;
    let mut coverage = Coverage {
        remote_stanzas: wire.stanzas,
        remote_errors: wire.errors,
        remote_breaks: wire.breaks,
        remote_retries: wire.messages.values().filter(|(count, _)| *count > 1).count() as u64,
        ..Coverage::default()
    };
    for world in worlds {
        coverage.add(&world.result(seed, options)?);
    }
    Ok(coverage)
}

impl FederatedSimulation {
    fn new(seed: u64, options: SimOptions) -> Self {
        let mut worlds = [0, 1].map(|side| Simulation::new(seed.wrapping_mul(2) + side, options));
        let [a, b] = &mut worlds;
        let length = a.sim.plan.length.max(b.sim.plan.length);
        let known = [("a", b.sim.plan.accounts), ("b", a.sim.plan.accounts)];
        let remote = [&mut a.sim.remote, &mut b.sim.remote];
        for (remote, (name, accounts)) in remote.into_iter().flatten().zip(known) {
            remote.name = name;
            remote.accounts = accounts;
        }
        let mut plan = SimEventQueue::new();
        plan.after(a.sim.plan.setup_time(), WireEvent::Break);
        plan.after(length + IDLE_AFTER - SILENCE, WireEvent::Silence);
        let mut sim_rng = SimRng::new(!seed);
        let wire = FederationWire::new(SimRng::new(sim_rng.next()));
        Self { worlds, wire, plan, random: sim_rng, length, before_silence: 0 }
    }

    /// Handles the next event. Returns false at the end of the run.
    fn step(&mut self) -> bool {
        let [a, b] = &self.worlds;
        let a = a.sim.queue.next_at();
        let b = b.sim.queue.next_at();
        let Some(now) = a.into_iter().chain(b).chain(self.plan.next_at()).min() else { return false };
        if now > self.length + IDLE_AFTER {
            self.check_final();
            return false;
        }
        for world in self.worlds.iter_mut() {
            world.sim.queue.advance(now);
        }
        if self.plan.next_at() == Some(now) {
            if let Some(event) = self.plan.pop() {
                self.handle_wire_event(&event);
            }
            return true;
        }
        let side = usize::from(a != Some(now));
        let Some(world) = self.worlds.get_mut(side) else { return false };
        let continues = world.run_next_event();
        let messages = world.sim.remote.as_mut().map(|remote| std::mem::take(&mut remote.to_wire));
        for message in messages.into_iter().flatten() {
            self.handle_wire_message(side, message);
        }
        self.close_dead_connections();
        continues
    }

    /// The clusters, as ends of the connections that the cluster `side` has opened.
    fn ends(worlds: &mut [Simulation; 2], side: usize) -> ClusterEnds<'_> {
        let [a, b] = worlds;
        let (home, remote) = if side == 0 { (a, b) } else { (b, a) };
        ClusterEnds { home: &mut home.sim, remote: &mut remote.sim }
    }

    fn handle_wire_message(&mut self, side: usize, message: ToWire) {
        match message {
            ToWire::Command(home, command) => {
                self.wire.execute(side, home, command, &mut Self::ends(&mut self.worlds, side));
            }
            ToWire::Handled(connection, number) => {
                let ends = &mut Self::ends(&mut self.worlds, 1 - side);
                self.wire.handled(connection, number, ends);
            }
        }
    }

    /// Ends the connections of processes that have ended.
    fn close_dead_connections(&mut self) {
        let [a, b] = &self.worlds;
        let is_dead = |side: usize, process_id: ProcessId| {
            let world = if side == 0 { a } else { b };
            !world.sim.network.is_alive(process_id)
        };
        let broken = self.wire.broken(|side, home, to| is_dead(side, home) || is_dead(1 - side, to));
        self.end(broken);
    }

    fn end(&mut self, connections: Vec<u64>) {
        for connection in connections {
            let Some(side) = self.wire.side(connection) else { continue };
            let reason = PeerDisconnect::Failed(StanzaCondition::RemoteServerTimeout.into());
            self.wire.end(connection, reason, &mut Self::ends(&mut self.worlds, side));
        }
    }

    fn handle_wire_event(&mut self, event: &WireEvent) {
        match event {
            WireEvent::Break if self.plan.now() >= self.length => {}
            WireEvent::Break => {
                let all = self.wire.broken(|_, _, _| true);
                self.end(all);
                self.wire.is_cut = true;
                let duration = self.random.below(PARTITION_TIME_MAX).min(self.length - self.plan.now());
                self.plan.after(duration, WireEvent::Repair);
                self.plan.after(duration + self.random.below(2 * FAULT_INTERVAL), WireEvent::Break);
            }
            WireEvent::Repair => self.wire.is_cut = false,
            WireEvent::Silence => self.before_silence = self.wire.stanzas,
        }
    }

    fn check_final(&mut self) {
        for world in &mut self.worlds {
            world.check_final();
        }
        let late = self.wire.stanzas - self.before_silence;
        let [a, b] = &mut self.worlds;
        if late > 0 {
            a.sim.history.violate(format!("{late} stanzas passed between the clusters at the end"));
        }
        // Each stanza causes at most one error, and an error causes none.
        if self.wire.errors > self.wire.stanzas / 2 {
            let errors = self.wire.errors;
            let stanzas = self.wire.stanzas;
            a.sim.history.violate(format!("{errors} of {stanzas} stanzas between the clusters are errors"));
        }
        check_messages(a, b, &self.wire, 0);
        check_messages(b, a, &self.wire, 1);
        check_presence(a, b);
        check_presence(b, a);
    }
}

/// Checks the messages from the clients of `home`, which is the cluster with the number `side`.
fn check_messages(home: &mut Simulation, there: &Simulation, wire: &FederationWire, side: usize) {
    let stores_messages = home.sim.plan.stores_messages && there.sim.plan.stores_messages;
    let received = there.sim.remote.as_ref().map(|remote| &remote.received);
    let find = |id: SimMessageId| history::RemoteDelivery {
        copies: wire.messages.get(&(side, id)).map_or(0, |(count, _)| *count),
        errors: wire.bounces.get(&(side, id)).copied().unwrap_or_default(),
        is_stored: there.sim.plan.stores_messages,
        received: received.and_then(|received| received.get(&id)),
    };
    let is_safe = |to: &Jid| {
        let is_of = |client: &&SimClient| remote_cluster::account(client.account()).as_str() == to.as_str();
        stores_messages && !there.clients.iter().filter(is_of).any(SimClient::may_lose)
    };
    home.sim.coverage.remote_acknowledged += home.sim.history.check_remote_delivery(find, is_safe);
}

/// Checks that the clients of `home` see exactly the available clients of their contacts.
fn check_presence(home: &mut Simulation, there: &Simulation) {
    if home.sim.coverage.full + there.sim.coverage.full > 0 {
        // Presence was refused because a link between members was full, and its error can be lost in the same way.
        return;
    }
    for (index, watcher) in home.clients.iter().enumerate().filter(|(_, client)| client.available().is_some())
    {
        for contact in 0..there.sim.plan.accounts {
            let clients = || there.clients.iter().filter(|client| client.account() == contact);
            let address = remote_cluster::account(contact);
            let is_subscribed = has_subscription(watcher, address.as_str(), "to");
            let watcher_there = translate(account(watcher.account()).as_str());
            // If a request crosses a cancellation, the rosters differ.
            if !is_subscribed || !clients().all(|client| has_subscription(client, &watcher_there, "from")) {
                continue;
            }
            let available = clients().filter_map(SimClient::available).map(|jid| translate(jid.as_str()));
            let available: BTreeSet<String> = available.collect();
            let seen = watcher.available_resources(address.as_str());
            home.sim.coverage.remote_contacts += seen.len() as u64;
            if !seen.iter().copied().eq(available.iter().map(String::as_str)) {
                let violation =
                    format!("client {index} sees {seen:?} at the other cluster, where {available:?} are");
                home.sim.history.violate(violation);
            }
        }
    }
}

/// True if the client's roster has a subscription in this direction.
fn has_subscription(client: &SimClient, contact: &str, direction: &str) -> bool {
    client.roster().get(contact).is_some_and(|state| &**state == "both" || &**state == direction)
}
