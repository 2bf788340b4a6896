//! A run with two clusters that speak with each other. Each is a [`World`] of its own, with its own faults. The
//! [wire](crate::wire) between them breaks as well. At the end everything heals, and both must agree.

use super::{Failure, Options, QUIET_AFTER, World};
use crate::abroad::{self, ToWire, translate};
use crate::client::{Client, account};
use crate::coverage::Coverage;
use crate::history;
use crate::queue::Queue;
use crate::random::Random;
use crate::stage::{Id, Place};
use crate::wire::{Ends, Wire};
use std::collections::BTreeSet;
use stentor_engine::Lost;
use stentor_xmpp::{Condition, Jid};

/// The mean time between two faults of the wire.
const FAULT_EVERY: u64 = 10_000;
/// The longest time for which the clusters cannot reach each other.
const APART: u64 = 20_000;
/// The time at the end of a run in which nothing may pass the wire.
const SILENCE: u64 = 60_000;

/// A planned event of the wire.
#[derive(Debug)]
enum OfWire {
    /// All connections break. For a while, no others can be made.
    Break,
    Mend,
    /// From here on, the clusters must have nothing more to say.
    Silence,
}

struct Pair {
    worlds: [World; 2],
    wire: Wire,
    plan: Queue<OfWire>,
    random: Random,
    /// When all faults end.
    length: u64,
    /// The number of stanzas that had passed the wire when it had to be silent.
    before_silence: u64,
}

/// Runs one seed.
///
/// # Errors
/// The first violated guarantee.
pub(super) fn run(seed: u64, options: Options) -> Result<Coverage, Failure> {
    let mut pair = Pair::new(seed, options);
    while pair.step() {}
    let Pair { worlds, wire, .. } = pair;
    let mut coverage = Coverage {
        abroad_stanzas: wire.stanzas,
        abroad_errors: wire.errors,
        abroad_breaks: wire.breaks,
        abroad_again: wire.messages.values().filter(|(count, _)| *count > 1).count() as u64,
        ..Coverage::default()
    };
    for world in worlds {
        coverage.add(&world.result(seed, options)?);
    }
    Ok(coverage)
}

impl Pair {
    fn new(seed: u64, options: Options) -> Self {
        let mut worlds = [0, 1].map(|side| World::new(seed.wrapping_mul(2) + side, options));
        let [a, b] = &mut worlds;
        let length = a.stage.plan.length.max(b.stage.plan.length);
        let known = [("a", b.stage.plan.accounts), ("b", a.stage.plan.accounts)];
        let abroad = [&mut a.stage.abroad, &mut b.stage.abroad];
        for (abroad, known) in abroad.into_iter().flatten().zip(known) {
            (abroad.name, abroad.accounts) = known;
        }
        let mut plan = Queue::new();
        plan.after(a.stage.plan.set_up(), OfWire::Break);
        plan.after(length + QUIET_AFTER - SILENCE, OfWire::Silence);
        let mut random = Random::new(!seed);
        let wire = Wire::new(Random::new(random.next()));
        Self { worlds, wire, plan, random, length, before_silence: 0 }
    }

    /// Handles the next event. Returns false at the end of the run.
    fn step(&mut self) -> bool {
        let [a, b] = &self.worlds;
        let (a, b) = (a.stage.queue.next_at(), b.stage.queue.next_at());
        let Some(now) = a.into_iter().chain(b).chain(self.plan.next_at()).min() else { return false };
        if now > self.length + QUIET_AFTER {
            self.conclude();
            return false;
        }
        self.worlds.iter_mut().for_each(|world| world.stage.queue.advance(now));
        if self.plan.next_at() == Some(now) {
            if let Some(what) = self.plan.next() {
                self.befall(&what);
            }
            return true;
        }
        let side = usize::from(a != Some(now));
        let Some(world) = self.worlds.get_mut(side) else { return false };
        let goes_on = world.go_on_once();
        let orders = world.stage.abroad.as_mut().map(|abroad| std::mem::take(&mut abroad.to_wire));
        orders.into_iter().flatten().for_each(|what| self.carry(side, what));
        self.end_of_dead();
        goes_on
    }

    /// The clusters, as ends of the connections that this one has ordered.
    fn ends(worlds: &mut [World; 2], side: usize) -> Ends<'_> {
        let [a, b] = worlds;
        let (home, there) = if side == 0 { (a, b) } else { (b, a) };
        Ends { home: &mut home.stage, there: &mut there.stage }
    }

    fn carry(&mut self, side: usize, what: ToWire) {
        match what {
            ToWire::Order(home, order) => {
                self.wire.order(side, home, order, &mut Self::ends(&mut self.worlds, side));
            }
            ToWire::Handled(connection, number) => {
                let ends = &mut Self::ends(&mut self.worlds, 1 - side);
                self.wire.handled(connection, number, ends);
            }
        }
    }

    /// Ends the connections of processes that have ended.
    fn end_of_dead(&mut self) {
        let [a, b] = &self.worlds;
        let is_dead = |side: usize, place: Place| {
            let world = if side == 0 { a } else { b };
            !world.stage.network.is_alive(place)
        };
        let broken = self.wire.broken(|side, home, to| is_dead(side, home) || is_dead(1 - side, to));
        self.end(broken);
    }

    fn end(&mut self, connections: Vec<u64>) {
        for connection in connections {
            let Some(side) = self.wire.side(connection) else { continue };
            let why = Lost::Failed(Condition::RemoteServerTimeout.into());
            self.wire.end(connection, why, &mut Self::ends(&mut self.worlds, side));
        }
    }

    fn befall(&mut self, what: &OfWire) {
        match what {
            OfWire::Break if self.plan.now() >= self.length => {}
            OfWire::Break => {
                let all = self.wire.broken(|_, _, _| true);
                self.end(all);
                self.wire.is_cut = true;
                let apart = self.random.below(APART).min(self.length - self.plan.now());
                self.plan.after(apart, OfWire::Mend);
                self.plan.after(apart + self.random.below(2 * FAULT_EVERY), OfWire::Break);
            }
            OfWire::Mend => self.wire.is_cut = false,
            OfWire::Silence => self.before_silence = self.wire.stanzas,
        }
    }

    fn conclude(&mut self) {
        self.worlds.iter_mut().for_each(World::conclude);
        let late = self.wire.stanzas - self.before_silence;
        let [a, b] = &mut self.worlds;
        if late > 0 {
            a.stage.history.violate(format!("{late} stanzas passed between the clusters at the end"));
        }
        // Each stanza has at most one error as its answer, and an error has none.
        if self.wire.errors > self.wire.stanzas / 2 {
            let (errors, stanzas) = (self.wire.errors, self.wire.stanzas);
            a.stage.history.violate(format!("{errors} of {stanzas} stanzas between the clusters are errors"));
        }
        conclude_messages(a, b, &self.wire, 0);
        conclude_messages(b, a, &self.wire, 1);
        conclude_presence(a, b);
        conclude_presence(b, a);
    }
}

/// Checks the messages from the clients of `home`, which is the cluster with the number `side`.
fn conclude_messages(home: &mut World, there: &World, wire: &Wire, side: usize) {
    let keeps = home.stage.plan.keeps && there.stage.plan.keeps;
    let received = there.stage.abroad.as_ref().map(|abroad| &abroad.received);
    let find = |id: Id| history::Abroad {
        copies: wire.messages.get(&(side, id)).map_or(0, |(count, _)| *count),
        answers: wire.answers.get(&(side, id)).copied().unwrap_or_default(),
        is_kept: there.stage.plan.keeps,
        received: received.and_then(|received| received.get(&id)),
    };
    let is_safe = |to: &Jid| {
        let is_of = |client: &&Client| abroad::account(client.account()).as_str() == to.as_str();
        keeps && !there.clients.iter().filter(is_of).any(Client::may_lose)
    };
    home.stage.coverage.abroad += home.stage.history.conclude_abroad(find, is_safe);
}

/// Checks that the clients of `home` see exactly the available clients of their contacts.
fn conclude_presence(home: &mut World, there: &World) {
    if home.stage.coverage.full + there.stage.coverage.full > 0 {
        // Presence was refused because a link between members was full, and its error can be lost in the same way.
        return;
    }
    for (index, watcher) in home.clients.iter().enumerate().filter(|(_, it)| it.available().is_some()) {
        for contact in 0..there.stage.plan.accounts {
            let clients = || there.clients.iter().filter(|client| client.account() == contact);
            let address = abroad::account(contact);
            let is_subscribed = has(watcher, address.as_str(), "to");
            let watcher_there = translate(account(watcher.account()).as_str());
            // If a request crosses a cancellation, the rosters differ.
            if !is_subscribed || !clients().all(|client| has(client, &watcher_there, "from")) {
                continue;
            }
            let available = clients().filter_map(Client::available).map(|jid| translate(jid.as_str()));
            let available: BTreeSet<String> = available.collect();
            let seen = watcher.seen_of(address.as_str());
            home.stage.coverage.abroad_contacts += seen.len() as u64;
            if !seen.iter().copied().eq(available.iter().map(String::as_str)) {
                let what =
                    format!("client {index} sees {seen:?} at the other cluster, where {available:?} are");
                home.stage.history.violate(what);
            }
        }
    }
}

/// True if the client's roster has a subscription in this direction.
fn has(client: &Client, contact: &str, way: &str) -> bool {
    client.roster().get(contact).is_some_and(|state| &**state == "both" || &**state == way)
}
