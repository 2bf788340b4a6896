//! The directories of rooms and nodes, at two sizes, and while their index is built.
//!
//! Unlike a scenario, the harness has no users, counts the rows that it reads, and can stop between any two events.

mod nodes;
mod rooms;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use stentor_engine::{
    Collection, CommandReply, EntityEvent, EntityKey, Epoch, Now, OutgoingEffect, Precondition, QueryResult,
    Shell, ShellOutput, StoreQuery, StoreWrite, WriteBatch, WriteSet,
};
use stentor_entities::KINDS;
use stentor_entity_core::{AnyEntity, HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_store::{MemoryStore, StoredRow};
use stentor_xmpp::{BareJid, Stanza};

const ALICE: &str = "alice@a.example";

struct DirectoryHarness {
    hosts: Arc<Hosts>,
    memory: MemoryStore,
    shells: BTreeMap<EntityKey, Shell<AnyEntity>>,
    events: VecDeque<(EntityKey, EntityEvent)>,
    timers: BTreeMap<(u64, usize), (EntityKey, u64)>,
    serial: usize,
    now: Now,
    /// The stanzas sent to users and to the operator.
    responses: Vec<String>,
    /// Other events for rooms and people.
    others: Vec<EntityEvent>,
    /// The rows that services have read, the commits of each entity, and the loads of nodes.
    rows: usize,
    commits: BTreeMap<EntityKey, usize>,
    nodes_loaded: usize,
    /// True if store queries fail once their entity is loaded.
    fails: bool,
}

fn jid(text: &str) -> BareJid {
    BareJid::parse(text).unwrap()
}

fn set(inner: &str) -> String {
    format!("<set xmlns='http://jabber.org/protocol/rsm'>{inner}</set>")
}

fn items(inner: &str) -> String {
    format!("<query xmlns='http://jabber.org/protocol/disco#items'>{}</query>", set(inner))
}

/// All texts that follow `start`, each up to the character `end`.
fn all_after<'a>(text: &'a str, start: &str, end: char) -> Vec<&'a str> {
    text.split(start).skip(1).map(|rest| rest.split(end).next().unwrap()).collect()
}

impl DirectoryHarness {
    fn new() -> Self {
        let host = VirtualHost::new("a.example", HostProfile::default());
        Self {
            hosts: Arc::new(Hosts::new(&KINDS, vec![host], UserLimits::default(), "1", 0)),
            memory: MemoryStore::new(),
            shells: BTreeMap::new(),
            events: VecDeque::new(),
            timers: BTreeMap::new(),
            serial: 0,
            now: Now { monotonic: 1_000, unix: 1_700_000_000_000 },
            responses: Vec::new(),
            others: Vec::new(),
            rows: 0,
            commits: BTreeMap::new(),
            nodes_loaded: 0,
            fails: false,
        }
    }

    /// Stores records, as an earlier version did.
    fn stores(
        &mut self,
        owner: &EntityKey,
        collection: &'static str,
        records: impl IntoIterator<Item = (String, String)>,
    ) {
        let put = |(key, value): (String, String)| StoreWrite::Put {
            collection: Collection(collection),
            key: key.into(),
            value: value.into(),
            expect: Precondition::Any,
        };
        let writes = records.into_iter().map(put).collect();
        self.commit(WriteSet {
            owner: owner.clone(),
            epoch: Epoch(1),
            ticket: 0,
            writes,
            offer_role: None,
            is_background: false,
        });
    }

    fn commit(&mut self, set: WriteSet) {
        self.serial += 1;
        let refused = self.memory.commit(&WriteBatch { number: self.serial as u64, sets: vec![set] });
        assert!(refused.is_empty(), "{refused:?}");
    }

    /// The keys and values of a collection, of all owners.
    fn records(&self, wanted: &str) -> Vec<String> {
        let record = |row| match row {
            StoredRow::Record { collection, key, value, .. } if *collection == *wanted => {
                Some(format!("{key}={}", String::from_utf8_lossy(&value)))
            }
            _ => None,
        };
        self.memory.rows().filter_map(|row| record(row.row)).collect()
    }

    /// Simulates a crash: drops everything except the store.
    fn crashes(&mut self) {
        self.shells.clear();
        self.events.clear();
        self.timers.clear();
    }

    /// Queues a user's request.
    fn sends(&mut self, from: &str, to: &EntityKey, kind: &str, payload: &str) {
        let service = to.jid().domain();
        let xml = format!("<iq type='{kind}' id='1' from='{from}/r' to='{service}'>{payload}</iq>");
        self.events.push_back((to.clone(), EntityEvent::Relay(Stanza::parse(&xml).unwrap())));
    }

    /// Sends a request, and returns the response as soon as it arrives.
    fn request(&mut self, from: &str, to: &EntityKey, kind: &str, payload: &str) -> String {
        self.responses.clear();
        self.sends(from, to, kind, payload);
        while self.responses.is_empty() {
            assert!(self.step(), "no answer to {payload}");
        }
        self.responses.remove(0)
    }

    /// Counts the rows that services read for `work`, including those read to load them.
    fn cost(&mut self, work: impl FnOnce(&mut Self)) -> usize {
        self.crashes();
        self.rows = 0;
        work(self);
        self.run();
        self.rows
    }

    fn run(&mut self) {
        while self.step() {}
    }

    fn advance_time(&mut self, seconds: u64) {
        let end = self.now.monotonic + seconds * 1_000;
        loop {
            self.run();
            let timer = self.timers.first_entry().filter(|timer| timer.key().0 <= end);
            let at = timer.as_ref().map_or(end, |timer| timer.key().0);
            self.now = Now { monotonic: at, unix: self.now.unix + at - self.now.monotonic };
            let Some((key, token)) = timer.map(|timer| timer.remove()) else { return };
            self.events.push_back((key, EntityEvent::Timer(token)));
        }
    }

    /// Handles one event. Returns whether there was one.
    fn step(&mut self) -> bool {
        let Some((key, event)) = self.events.pop_front() else { return false };
        let mut out = Vec::new();
        let load = || Shell::new(key.clone(), Epoch(1), &self.hosts, &mut out);
        self.shells.entry(key.clone()).or_insert_with(load).handle(self.now, event, &mut out);
        let mut out = VecDeque::from(out);
        while let Some(output) = out.pop_front() {
            out.extend(self.apply_output(&key, output));
        }
        true
    }

    fn apply_output(&mut self, key: &EntityKey, output: ShellOutput) -> Vec<ShellOutput> {
        let mut more = Vec::new();
        match output {
            ShellOutput::Write(set) => {
                self.shells.get_mut(key).unwrap().on_committed(set.ticket, &mut more);
                *self.commits.entry(key.clone()).or_default() += 1;
                self.commit(set);
            }
            ShellOutput::Load(queries) => {
                self.nodes_loaded += usize::from(matches!(key, EntityKey::Node(_)));
                let query_result = self.read(key, &queries);
                self.shells.get_mut(key).unwrap().on_loaded(self.now, query_result, &mut more);
            }
            ShellOutput::Timer(after, token) => {
                self.serial += 1;
                self.timers.insert((self.now.monotonic + after, self.serial), (key.clone(), token));
            }
            ShellOutput::Send(OutgoingEffect::Query(token, queries)) => {
                let query_result = if self.fails {
                    vec![QueryResult::Failed("a test".into())]
                } else {
                    self.read(key, &queries)
                };
                self.events.push_back((key.clone(), EntityEvent::Rows(token, query_result)));
            }
            ShellOutput::Send(OutgoingEffect::Event(
                to @ (EntityKey::Service(_) | EntityKey::Node(_)),
                event,
            )) => self.events.push_back((to, event)),
            ShellOutput::Send(
                OutgoingEffect::Event(_, EntityEvent::Relay(stanza))
                | OutgoingEffect::Reply(_, CommandReply::Response(stanza)),
            ) => {
                self.responses.push(String::from_utf8_lossy(&stanza.to_bytes()).into_owned());
            }
            ShellOutput::Send(OutgoingEffect::Event(_, event)) => self.others.push(event),
            ShellOutput::Send(_) => {}
        }
        more
    }

    fn read(&mut self, key: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
        let results: Vec<QueryResult> = queries.iter().map(|query| self.memory.query(key, query)).collect();
        for query_result in &results {
            if let (EntityKey::Service(_), QueryResult::Records(records)) = (key, query_result) {
                self.rows += records.len();
            }
        }
        results
    }
}
