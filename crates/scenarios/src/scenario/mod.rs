//! A scenario: users that share one in-memory store, with clients that send and receive text.
//!
//! A write is durable immediately. Events are delivered in order. Time passes only when a test says so.
//! `races.rs` lets writes and events take their time.

mod admin_commands;
mod costs;
mod golden;
mod hosts;
mod idle;
mod isolated_room;
mod races;
mod remote_servers;
mod responses;
mod scripts;
mod slot_moves;
mod stored;
mod webhooks;

pub use responses::{error, error_with_text};
pub use scripts::Hook;
pub use webhooks::webhook;

use crate::client::{TestClient, matches};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use stentor_engine::{
    AbuseReport, AttachRequest, ClusterMemberId, CommandReply, DecodeError, EntityCommand, EntityEvent,
    EntityKey, Epoch, FromSession, Now, OutgoingEffect, PeerCommand, PeerConnectionId, QueryResult,
    RequestId, SessionAttachment, SessionKey, Shell, ShellOutput, StreamEnd, StreamId, ToSession, WriteBatch,
    WriteSet,
};
use stentor_entity_core::protocol::accounts::is_account_notice;
use stentor_entity_core::{AnyEntity, ArchiveRetention, Hosts, UserLimits};
use stentor_store::MemoryStore;
use stentor_xmpp::{BareJid, FullJid, Stanza, StanzaCounter};

/// The time at which a scenario starts: 2023-11-14T22:13:20Z.
const START: u64 = 1_700_000_000_000;
/// The time for which a removed account leaves the records by which it has detected duplicates.
pub const SENDERS_RETENTION_SECONDS: u64 = 300;

/// Users, their store and their clients.
pub struct Scenario {
    hosts: Arc<Hosts>,
    /// The store of all entities.
    pub memory: MemoryStore,
    shells: BTreeMap<EntityKey, Shell<AnyEntity>>,
    events: VecDeque<(EntityKey, EntityEvent)>,
    timers: Vec<(u64, EntityKey, u64)>,
    /// The clients, by their addresses.
    pub clients: BTreeMap<String, TestClient>,
    replies: Vec<CommandReply>,
    /// The commands for connections to remote servers.
    pub peer_commands: Vec<PeerCommand>,
    /// The open connection to another server, and how many stanzas that server has acknowledged.
    peer: Option<(EntityKey, PeerConnectionId, u64)>,
    /// The reports of users to the operator.
    pub reports: Vec<AbuseReport>,
    /// The requests that entities have passed to the server.
    pub calls: Vec<Stanza>,
    /// The number of records that loaded entities have read from the store.
    pub records_read: usize,
    /// The limits that entities have reported to the operator.
    pub limits_reached: Vec<String>,
    /// The errors for stored values that entities could not read.
    pub unreadable: Vec<DecodeError>,
    /// Messages to sessions of components and other servers.
    to_components: Vec<ToSession>,
    /// True if messages between entities are lost.
    pub loses_forwards: bool,
    /// If set, the reliable messages forwarded to this entity are lost.
    pub unreachable: Option<EntityKey>,
    /// An entity that gets no relayed stanzas, and the stanzas that it has missed.
    pub cut_off: Option<(EntityKey, Vec<Stanza>)>,
    /// A session, and how many more stanzas reach it before its link is cut. Nothing reaches it after the last.
    pub failing_link: Option<(SessionKey, usize)>,
    /// If set, events for nodes of services wait here.
    pub delayed: Option<Vec<(EntityKey, EntityEvent)>>,
    /// If set, the queries of this entity fail once it is loaded.
    pub fails_queries: Option<EntityKey>,
    /// If set, the results of queries wait here.
    held_results: Option<Vec<(EntityKey, EntityEvent)>>,
    /// The entity whose next commit the store refuses.
    rejects_commit: Option<EntityKey>,
    /// Set during a race.
    in_flight: Option<Vec<races::InFlight>>,
    /// Epochs of users that have moved. All others have epoch 1.
    epochs: BTreeMap<EntityKey, Epoch>,
    serial: u64,
    /// The number of batches that were committed.
    pub batches: u64,
    /// The virtual clock.
    pub now: Now,
    /// `None` if the output is not compared with the golden files.
    golden: Option<golden::GoldenRecorder>,
}

impl Default for Scenario {
    fn default() -> Self {
        Self::new()
    }
}

impl Scenario {
    /// A scenario with three hosts. `memory.example` keeps no messages, and has an upload service.
    pub fn new() -> Self {
        Self::with_limits(UserLimits::default())
    }

    /// A scenario with the hosts of [`Scenario::new`], and archives that keep messages for ever.
    pub fn archiving() -> Self {
        Self::with_archive(UserLimits::default(), ArchiveRetention::Forever)
    }

    /// A scenario with the hosts of [`Scenario::new`], and archives that keep messages for this many days.
    pub fn archiving_for(days: u32) -> Self {
        Self::with_archive(UserLimits::default(), ArchiveRetention::Days(days))
    }

    /// A scenario with the hosts of [`Scenario::new`], and these limits.
    pub fn with_limits(limits: UserLimits) -> Self {
        Self::with_archive(limits, ArchiveRetention::Off)
    }

    fn with_archive(limits: UserLimits, archive: ArchiveRetention) -> Self {
        Self {
            hosts: Arc::new(hosts::hosts(limits, archive)),
            memory: MemoryStore::new(),
            shells: BTreeMap::new(),
            events: VecDeque::new(),
            timers: Vec::new(),
            clients: BTreeMap::new(),
            replies: Vec::new(),
            peer_commands: Vec::new(),
            peer: None,
            reports: Vec::new(),
            calls: Vec::new(),
            records_read: 0,
            limits_reached: Vec::new(),
            unreadable: Vec::new(),
            to_components: Vec::new(),
            loses_forwards: false,
            unreachable: None,
            cut_off: None,
            failing_link: None,
            delayed: None,
            fails_queries: None,
            held_results: None,
            rejects_commit: None,
            in_flight: None,
            epochs: BTreeMap::new(),
            serial: 0,
            batches: 0,
            now: Now { monotonic: 1_000, unix: START },
            golden: Some(golden::GoldenRecorder::default()),
        }
    }

    /// This scenario without the comparison with the golden files, which a generated scenario does not have.
    pub fn without_golden_files(mut self) -> Self {
        self.golden = None;
        self
    }

    /// A scenario in which these accounts exist. A client of each is connected and available, and has requested the
    /// roster.
    pub fn online(clients: &[&str]) -> Self {
        let mut scenario = Self::new();
        scenario.come_online(clients);
        scenario
    }

    /// Creates the missing accounts of these clients. Each client connects, requests the roster, and becomes available.
    pub fn come_online(&mut self, clients: &[&str]) {
        for client in clients {
            let bare = bare(client);
            if self.records(bare.as_str(), stentor_entity_core::account_model::collection::ACCOUNT) == 0 {
                self.account(bare.as_str());
            }
            self.connects(client);
            self.sends(client, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
            self.sends(client, "<presence/>");
        }
        self.clear();
    }

    /// Creates an account.
    pub fn account(&mut self, jid: &str) {
        let reply = self.command(jid, EntityCommand::CreateAccount("{}".into()));
        assert_eq!(reply, CommandReply::Done, "{jid} is made");
    }

    /// Puts each account on the other's roster, with subscriptions in both directions.
    pub fn befriends(&mut self, one: &str, other: &str) {
        for (one, other) in [(one, other), (other, one)] {
            let contact = EntityCommand::AddContact { jid: bare(other), name: String::new() };
            assert_eq!(self.command(one, contact), CommandReply::Done);
        }
        self.clear();
    }

    /// Sends a command to an account, and returns its reply.
    pub fn command(&mut self, jid: &str, command: EntityCommand) -> CommandReply {
        self.commands(key(jid), command)
    }

    /// Sends a command to an entity of any kind, and returns its reply.
    pub fn commands(&mut self, key: EntityKey, command: EntityCommand) -> CommandReply {
        self.dispatch(key, EntityEvent::Command(RequestId(1), command));
        while self.replies.is_empty() && self.takes_step(0) {}
        self.replies.pop().expect("a reply")
    }

    /// Binds the resource.
    pub fn connects(&mut self, jid: &str) {
        let full = FullJid::parse(jid).unwrap();
        let session = self.session();
        // The client's previous stream, which it may still resume.
        let stream = self.clients.get(jid).map_or(StreamId(0), |before| before.stream);
        let pending_request = AttachRequest::Bind(full.resource().into());
        let bind = pending_request.to_event(None);
        let pending_request = Some(pending_request);
        let client = TestClient {
            key: key(jid),
            session,
            attachment: None,
            pending_request,
            stream,
            received: Vec::new(),
            is_closed: false,
        };
        self.clients.insert(jid.to_owned(), client);
        self.dispatch(key(jid), EntityEvent::Session(session, bind));
    }

    fn session(&mut self) -> SessionKey {
        self.serial += 1;
        SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: self.serial }
    }

    /// Enables stream management.
    pub fn enables_sm(&mut self, client: &str, resume: bool) {
        self.serial += 1;
        let stream = StreamId(u128::from(self.serial));
        self.clients.get_mut(client).unwrap().stream = stream;
        self.send_session_event(client, |attachment| attachment.enable(stream, resume, None).unwrap());
    }

    /// A client sends a stanza.
    pub fn sends(&mut self, client: &str, xml: &str) {
        self.sends_together(client, &[xml.to_owned()]);
    }

    /// Sends several stanzas that reach the user together.
    pub fn sends_together(&mut self, client: &str, stanzas: &[String]) {
        let parse = |xml: &String| Stanza::parse(xml).unwrap_or_else(|error| panic!("{xml}: {error}"));
        let stanzas = stanzas.iter().map(parse).collect();
        self.send_session_event(client, |attachment| attachment.receive(stanzas));
    }

    /// Sends a stanza that is lost before it reaches the user.
    pub fn loses(&mut self, client: &str, xml: &str) {
        let stanza = Stanza::parse(xml).unwrap();
        self.clients.get_mut(client).unwrap().attachment.as_mut().unwrap().receive(vec![stanza]);
    }

    /// Acknowledges all stanzas up to `h`.
    pub fn acks(&mut self, client: &str, h: u32) {
        self.send_session_event(client, |attachment| {
            // A session would reject a count that is too high. The user must reject it too.
            attachment.on_ack(StanzaCounter(h)).ok();
            FromSession::Acknowledged { attachment: attachment.number(), h: StanzaCounter(h) }
        });
    }

    /// Requests an acknowledgement.
    pub fn requests_ack(&mut self, client: &str) {
        self.send_session_event(client, |attachment| FromSession::AckRequest {
            attachment: attachment.number(),
        });
    }

    /// Reports that all stanzas up to this number were written to the client.
    pub fn flushes(&mut self, client: &str, outbound: u64) {
        self.send_session_event(client, |attachment| FromSession::Flushed {
            attachment: attachment.number(),
            outbound,
        });
    }

    /// The client's connection is lost.
    pub fn loses_connection(&mut self, client: &str) {
        self.detaches(client, StreamEnd::Lost);
    }

    /// The client closes its stream.
    pub fn closes(&mut self, client: &str) {
        self.detaches(client, StreamEnd::Closed);
    }

    fn detaches(&mut self, client: &str, end: StreamEnd) {
        self.send_session_event(client, |attachment| FromSession::Detached {
            attachment: attachment.number(),
            end,
        });
        self.clients.get_mut(client).unwrap().attachment = None;
    }

    /// The client resumes its stream on a new connection, and acknowledges `h`.
    pub fn resumes(&mut self, client: &str, h: u32) {
        let session = self.session();
        let (key, stream) = {
            let client = self.clients.get_mut(client).unwrap();
            client.session = session;
            client.is_closed = false;
            (client.key.clone(), client.stream)
        };
        let resume = FromSession::Resume { stream, h: StanzaCounter(h), peer: None };
        self.dispatch(key, EntityEvent::Session(session, resume));
    }

    /// The client's session, and the state that it would hand over if its user were lost now.
    pub fn would_attach(&mut self, client: &str) -> (SessionKey, FromSession) {
        let client = self.clients.get_mut(client).unwrap();
        (client.session, client.attached().attach(None).unwrap())
    }

    fn send_session_event(
        &mut self,
        client: &str,
        event: impl FnOnce(&mut SessionAttachment) -> FromSession,
    ) {
        let name = client;
        let client = self.clients.get_mut(client).unwrap_or_else(|| panic!("{name} is not connected"));
        let attachment = client.attachment.as_mut().unwrap_or_else(|| panic!("{name} has no resource"));
        let key = client.key.clone();
        let session = client.session;
        let event = event(attachment);
        self.dispatch(key, EntityEvent::Session(session, event));
    }

    /// The process crashes and starts again. Only the store is left.
    pub fn restarts(&mut self) {
        self.shells.clear();
        self.timers.clear();
        self.advance_time(1);
    }

    /// The user is lost, and is loaded again.
    pub fn reloads(&mut self, jid: &str) {
        self.reloads_entity(&key(jid));
    }

    /// Makes the store refuse the next commit of this account. The user is then lost.
    pub fn rejects_commit(&mut self, jid: &str) {
        self.rejects_commit = Some(key(jid));
    }

    /// Runs `start`, and then `meanwhile`. The results of the queries of `start` arrive only after both.
    pub fn with_slow_queries(&mut self, start: impl FnOnce(&mut Self), meanwhile: impl FnOnce(&mut Self)) {
        self.held_results = Some(Vec::new());
        start(self);
        let results = self.held_results.take().unwrap();
        assert!(!results.is_empty(), "the store was not queried");
        meanwhile(self);
        self.events.extend(results);
        self.run();
    }

    /// Passes on the results of all queries so far, optionally the newest first. Those of later ones wait for the next call.
    pub fn finishes_queries(&mut self, is_reversed: bool) {
        let mut results = self.held_results.replace(Vec::new()).unwrap_or_default();
        if is_reversed {
            results.reverse();
        }
        self.events.extend(results);
        self.run();
    }

    /// Lets time pass, and runs the timers that are due.
    pub fn advance_time(&mut self, seconds: u64) {
        let end = self.now.monotonic + seconds * 1_000;
        loop {
            let due = self.timers.iter().filter(|(at, ..)| *at <= end).min_by_key(|(at, ..)| *at);
            let Some((at, key, token)) = due.cloned() else { break };
            let index = self.timers.iter().position(|timer| *timer == (at, key.clone(), token)).unwrap();
            self.timers.remove(index);
            self.now.unix += at - self.now.monotonic;
            self.now.monotonic = at;
            self.dispatch(key, EntityEvent::Timer(token));
        }
        self.now.unix += end - self.now.monotonic;
        self.now.monotonic = end;
    }

    /// Checks everything that the client got since the last check: stanzas as text, and events of its stream. `…`
    /// stands for any text.
    #[track_caller]
    pub fn assert_received(&mut self, client: &str, expected: &[&str]) {
        let got = self.take(client);
        let is_met = got.len() == expected.len() && got.iter().zip(expected).all(|(g, e)| matches(g, e));
        assert!(is_met, "{client} got\n  {}\nexpected\n  {}", got.join("\n  "), expected.join("\n  "));
    }

    /// Returns everything that the client got since the last check.
    pub fn take(&mut self, client: &str) -> Vec<String> {
        std::mem::take(&mut self.clients.get_mut(client).unwrap().received)
    }

    /// Discards everything that the clients got.
    pub fn clear(&mut self) {
        for client in self.clients.values_mut() {
            client.received.clear();
        }
    }

    /// Delivers an event, and all events that follow from it.
    pub fn dispatch(&mut self, key: EntityKey, event: EntityEvent) {
        self.events.push_back((key, event));
        self.run();
    }

    fn run(&mut self) {
        while let Some((key, event)) = self.events.pop_front() {
            let mut out = Vec::new();
            let now = self.now;
            let hosts = self.hosts.clone();
            let epoch = self.epochs.get(&key).copied().unwrap_or(Epoch(1));
            let shell = self
                .shells
                .entry(key.clone())
                .or_insert_with(|| Shell::new(key.clone(), epoch, &hosts, &mut out));
            shell.handle(now, event, &mut out);
            self.apply_outputs(&key, out);
        }
    }

    fn apply_outputs(&mut self, key: &EntityKey, out: Vec<ShellOutput>) {
        let mut out: VecDeque<ShellOutput> = out.into();
        while let Some(output) = out.pop_front() {
            let mut more = Vec::new();
            if let Some(golden) = &mut self.golden {
                golden.record(key, &output);
            }
            match output {
                ShellOutput::Write(_) if self.rejects_commit.as_ref() == Some(key) => {
                    self.rejects_commit = None;
                    self.shells.get_mut(key).unwrap().reload(&self.hosts, &mut more);
                }
                ShellOutput::Write(set) => match &mut self.in_flight {
                    Some(in_flight) => in_flight.push(races::InFlight::Commit(set)),
                    None => more = self.commit(set),
                },
                ShellOutput::Load(queries) => {
                    let rows = queries.iter().map(|query| self.memory.query(key, query)).collect();
                    self.shells.get_mut(key).unwrap().on_loaded(self.now, rows, &mut more);
                }
                ShellOutput::Timer(after, token) => {
                    self.timers.push((self.now.monotonic + after, key.clone(), token));
                }
                ShellOutput::Send(sent) => self.deliver(key, sent),
            }
            out.extend(more);
        }
    }

    /// Commits a write set, and returns the outputs that have waited for it.
    fn commit(&mut self, set: WriteSet) -> Vec<ShellOutput> {
        let (owner, ticket) = (set.owner.clone(), set.ticket);
        self.batches += 1;
        let refused = self.memory.commit(&WriteBatch { number: self.batches, sets: vec![set] });
        assert!(refused.is_empty(), "{refused:?}");
        let mut released = Vec::new();
        self.shells.get_mut(&owner).unwrap().on_committed(ticket, &mut released);
        released
    }

    fn deliver(&mut self, key: &EntityKey, effect: OutgoingEffect) {
        match effect {
            OutgoingEffect::Event(to, EntityEvent::Forward(_))
                if self.loses_forwards || self.unreachable.as_ref() == Some(&to) => {}
            OutgoingEffect::Event(to, EntityEvent::Relay(stanza))
                if self.cut_off.as_ref().is_some_and(|cut_off| cut_off.0 == to) =>
            {
                if let Some((_, lost)) = &mut self.cut_off {
                    lost.push(stanza.clone());
                }
            }
            OutgoingEffect::Event(to, event) => match (&mut self.delayed, &mut self.in_flight) {
                (Some(delayed), _) if matches!(to, EntityKey::Node(_)) => delayed.push((to, event)),
                (_, Some(in_flight)) => {
                    in_flight.push(races::InFlight::Event { from: key.clone(), to, event })
                }
                _ => self.events.push_back((to, event)),
            },
            OutgoingEffect::Broadcast(broadcast) => {
                for stanza in broadcast {
                    let to = stanza.to().and_then(|to| self.hosts.entity_of(to)).unwrap();
                    self.deliver(key, OutgoingEffect::Event(to, EntityEvent::Relay(stanza)));
                }
            }
            OutgoingEffect::Session(session, _) if self.failing_link == Some((session, 0)) => {}
            OutgoingEffect::Session(session, message) => {
                if let Some((failing, remaining)) = &mut self.failing_link
                    && *failing == session
                    && matches!(message, ToSession::Outbound { .. })
                {
                    *remaining -= 1;
                }
                let client = self.clients.values_mut().find(|client| client.session == session);
                let Some(client) = client else {
                    self.to_components.push(message);
                    return;
                };
                if let Some(event) = client.handle(message, self.now.unix) {
                    self.events.push_back((client.key.clone(), EntityEvent::Session(session, event)));
                }
            }
            OutgoingEffect::Reply(_, reply) => self.replies.push(reply),
            OutgoingEffect::Peer(command) => self.peer_commands.push(command),
            OutgoingEffect::Unreadable(value) => self.unreadable.push(value.error),
            OutgoingEffect::LimitReached(text) => self.limits_reached.push(text),
            OutgoingEffect::AbuseReport(report) => self.reports.push(report),
            OutgoingEffect::Query(token, queries) if self.fails_queries.as_ref() == Some(key) => {
                let failed =
                    queries.iter().map(|_| QueryResult::Failed("the store is down".to_owned())).collect();
                self.events.push_back((key.clone(), EntityEvent::Rows(token, failed)));
            }
            OutgoingEffect::Query(token, queries) => {
                let query_result: Vec<QueryResult> =
                    queries.iter().map(|query| self.memory.query(key, query)).collect();
                let count = |query_result: &QueryResult| {
                    if let QueryResult::Records(records) = query_result { records.len() } else { 1 }
                };
                self.records_read += query_result.iter().map(count).sum::<usize>();
                let result = (key.clone(), EntityEvent::Rows(token, query_result));
                match &mut self.held_results {
                    Some(held) => held.push(result),
                    None => self.events.push_back(result),
                }
            }
            OutgoingEffect::Call(notice) if is_account_notice(&notice) => {}
            OutgoingEffect::Call(request) => self.calls.push(request),
            OutgoingEffect::DeriveKeys(token, _) => {
                self.events
                    .push_back((key.clone(), EntityEvent::KeysDerived(token, Ok("{\"new\":1}".into()))));
            }
        }
    }
}

/// The bare JID of an address.
pub fn bare(jid: &str) -> BareJid {
    BareJid::parse(jid.split('/').next().unwrap()).unwrap()
}

/// The key of an address's account.
pub fn key(jid: &str) -> EntityKey {
    EntityKey::User(bare(jid))
}
