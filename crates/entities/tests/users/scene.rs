//! A scene: users around one store in memory, with clients that send and receive text.
//!
//! A write is durable immediately. Events are delivered in order. Time passes only when a test says so.

mod alone;
mod answers;
mod costs;
mod hosts;
mod moving;
mod orders;
mod others;
mod pins;
mod resting;
mod stored;
mod webhooks;

pub(crate) use answers::{error, error_saying};
pub(crate) use webhooks::webhook;

use crate::client::{Client, matches};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use stentor_engine::{
    AbuseReport, Ask, Asking, Attachment, Batch, Command, Epoch, Event, Flaw, FromSession, Key, MemberId,
    Now, Output, PeerLink, PeerOrder, Reply, Rows, Sent, SessionKey, Shell, StreamId, ToSession,
};
use stentor_entities::{Archive, Hosts, Resident, UserLimits};
use stentor_store::Memory;
use stentor_xmpp::{BareJid, Counter, FullJid, Stanza};

/// The time at which a scene starts: 2023-11-14T22:13:20Z.
const START: u64 = 1_700_000_000_000;

/// Users, their store and their clients.
pub(crate) struct Scene {
    hosts: Arc<Hosts>,
    pub(crate) memory: Memory,
    shells: BTreeMap<Key, Shell<Resident>>,
    events: VecDeque<(Key, Event)>,
    timers: Vec<(u64, Key, u64)>,
    clients: BTreeMap<String, Client>,
    replies: Vec<Reply>,
    /// The orders for connections to other servers.
    orders: Vec<PeerOrder>,
    /// The open connection to another server, and how many stanzas that server has acknowledged.
    peer: Option<(Key, PeerLink, u64)>,
    /// The reports of users to the operator.
    pub(crate) reports: Vec<AbuseReport>,
    /// The requests that entities have passed to the server.
    pub(crate) calls: Vec<Stanza>,
    /// The records that loaded entities have read from the store.
    pub(crate) records_read: usize,
    /// The limits that entities have reported to the operator.
    pub(crate) limits_reached: Vec<String>,
    /// Why entities could not read stored values.
    pub(crate) unreadable: Vec<Flaw>,
    /// Messages to sessions of components and other servers.
    to_components: Vec<ToSession>,
    /// True if messages between entities are lost.
    pub(crate) loses_forwards: bool,
    /// The same for those to this entity.
    pub(crate) is_deaf: Option<Key>,
    /// An entity that gets no relayed stanzas, and those that it has not got.
    pub(crate) cut_off: Option<(Key, Vec<Stanza>)>,
    /// If set, events for nodes of services wait here.
    pub(crate) delayed: Option<Vec<(Key, Event)>>,
    /// The entity whose next commit the store refuses.
    refuses: Option<Key>,
    /// Epochs of users that have moved. All others have epoch 1.
    epochs: BTreeMap<Key, Epoch>,
    serial: u64,
    batches: u64,
    pub(crate) now: Now,
    pins: pins::Pins,
}

impl Scene {
    /// A scene with three hosts. `memory.example` keeps no messages, and has an upload service.
    pub(crate) fn new() -> Self {
        Self::with(UserLimits::default())
    }

    /// Like [`Scene::new`], with archives.
    pub(crate) fn archiving() -> Self {
        Self::of(UserLimits::default(), Archive::Forever)
    }

    /// Like [`Scene::new`], with archives that keep messages for this many days.
    pub(crate) fn archiving_for(days: u32) -> Self {
        Self::of(UserLimits::default(), Archive::Days(days))
    }

    pub(crate) fn with(limits: UserLimits) -> Self {
        Self::of(limits, Archive::Off)
    }

    fn of(limits: UserLimits, archive: Archive) -> Self {
        Self {
            hosts: Arc::new(hosts::hosts(limits, archive)),
            memory: Memory::new(),
            shells: BTreeMap::new(),
            events: VecDeque::new(),
            timers: Vec::new(),
            clients: BTreeMap::new(),
            replies: Vec::new(),
            orders: Vec::new(),
            peer: None,
            reports: Vec::new(),
            calls: Vec::new(),
            records_read: 0,
            limits_reached: Vec::new(),
            unreadable: Vec::new(),
            to_components: Vec::new(),
            loses_forwards: false,
            is_deaf: None,
            cut_off: None,
            delayed: None,
            refuses: None,
            epochs: BTreeMap::new(),
            serial: 0,
            batches: 0,
            now: Now { monotonic: 1_000, unix: START },
            pins: pins::Pins::default(),
        }
    }

    /// A scene in which these accounts exist. A client of each is connected and available, and has asked for the
    /// roster.
    pub(crate) fn online(clients: &[&str]) -> Self {
        let mut scene = Self::new();
        scene.come_online(clients);
        scene
    }

    pub(crate) fn come_online(&mut self, clients: &[&str]) {
        for client in clients {
            let bare = bare(client);
            if self.records(bare.as_str(), stentor_entities::user::collection::ACCOUNT) == 0 {
                self.account(bare.as_str());
            }
            self.connects(client);
            self.sends(client, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
            self.sends(client, "<presence/>");
        }
        self.clear();
    }

    pub(crate) fn account(&mut self, jid: &str) {
        let reply = self.command(jid, Command::CreateAccount("{}".into()));
        assert_eq!(reply, Reply::Done, "{jid} is made");
    }

    /// Puts each account on the other's roster, with subscriptions in both directions.
    pub(crate) fn befriends(&mut self, one: &str, other: &str) {
        for (one, other) in [(one, other), (other, one)] {
            let contact = Command::AddContact { jid: bare(other), name: String::new() };
            assert_eq!(self.command(one, contact), Reply::Done);
        }
        self.clear();
    }

    pub(crate) fn command(&mut self, jid: &str, command: Command) -> Reply {
        self.commands(key(jid), command)
    }

    /// The same for an entity of any kind.
    pub(crate) fn commands(&mut self, key: Key, command: Command) -> Reply {
        self.give(key, Event::Command(Ask(1), command));
        self.replies.pop().expect("a reply")
    }

    /// Binds the resource.
    pub(crate) fn connects(&mut self, jid: &str) {
        let full = FullJid::parse(jid).unwrap();
        let session = self.session();
        // The client's previous stream, which it may still resume.
        let stream = self.clients.get(jid).map_or(StreamId(0), |before| before.stream);
        let asking = Asking::Bind(full.resource().into());
        let bind = asking.event(None);
        let asking = Some(asking);
        let client = Client {
            key: key(jid),
            session,
            attachment: None,
            asking,
            stream,
            got: Vec::new(),
            is_over: false,
        };
        self.clients.insert(jid.to_owned(), client);
        self.give(key(jid), Event::Session(session, bind));
    }

    fn session(&mut self) -> SessionKey {
        self.serial += 1;
        SessionKey { member: MemberId(1), arbiter: 0, serial: self.serial }
    }

    /// Enables stream management.
    pub(crate) fn enables(&mut self, client: &str, resume: bool) {
        self.serial += 1;
        let stream = StreamId(u128::from(self.serial));
        self.clients.get_mut(client).unwrap().stream = stream;
        self.tell(client, |attachment| attachment.enable(stream, resume, None).unwrap());
    }

    pub(crate) fn sends(&mut self, client: &str, xml: &str) {
        self.sends_together(client, &[xml.to_owned()]);
    }

    /// Sends several stanzas that reach the user together.
    pub(crate) fn sends_together(&mut self, client: &str, stanzas: &[String]) {
        let parse = |xml: &String| Stanza::parse(xml).unwrap_or_else(|error| panic!("{xml}: {error}"));
        let stanzas = stanzas.iter().map(parse).collect();
        self.tell(client, |attachment| attachment.receive(stanzas));
    }

    /// Sends a stanza that is lost before it reaches the user.
    pub(crate) fn loses(&mut self, client: &str, xml: &str) {
        let stanza = Stanza::parse(xml).unwrap();
        self.clients.get_mut(client).unwrap().attachment.as_mut().unwrap().receive(vec![stanza]);
    }

    /// Acknowledges all stanzas up to `h`.
    pub(crate) fn acks(&mut self, client: &str, h: u32) {
        self.tell(client, |attachment| {
            // A session would reject a count that is too high. The user must reject it too.
            attachment.acknowledged(Counter(h)).ok();
            FromSession::Acknowledged { attachment: attachment.number(), h: Counter(h) }
        });
    }

    /// Asks for an acknowledgement.
    pub(crate) fn asks(&mut self, client: &str) {
        self.tell(client, |attachment| FromSession::Request { attachment: attachment.number() });
    }

    /// Reports that all stanzas up to this number were written to the client.
    pub(crate) fn flushes(&mut self, client: &str, outbound: u64) {
        self.tell(client, |attachment| FromSession::Flushed { attachment: attachment.number(), outbound });
    }

    /// The client's connection is lost.
    pub(crate) fn drops(&mut self, client: &str) {
        self.detaches(client, true);
    }

    /// The client closes its stream.
    pub(crate) fn closes(&mut self, client: &str) {
        self.detaches(client, false);
    }

    fn detaches(&mut self, client: &str, resumable: bool) {
        self.tell(client, |attachment| FromSession::Detached { attachment: attachment.number(), resumable });
        self.clients.get_mut(client).unwrap().attachment = None;
    }

    /// The client resumes its stream on a new connection, and acknowledges `h`.
    pub(crate) fn resumes(&mut self, client: &str, h: u32) {
        let session = self.session();
        let (key, stream) = {
            let client = self.clients.get_mut(client).unwrap();
            client.session = session;
            client.is_over = false;
            (client.key.clone(), client.stream)
        };
        let resume = FromSession::Resume { stream, h: Counter(h), peer: None };
        self.give(key, Event::Session(session, resume));
    }

    /// The client's session, and the state that it would hand over if its user were lost now.
    pub(crate) fn would_attach(&mut self, client: &str) -> (SessionKey, FromSession) {
        let client = self.clients.get_mut(client).unwrap();
        (client.session, client.attached().attach(None).unwrap())
    }

    fn tell(&mut self, client: &str, event: impl FnOnce(&mut Attachment) -> FromSession) {
        let name = client;
        let client = self.clients.get_mut(client).unwrap_or_else(|| panic!("{name} is not connected"));
        let attachment = client.attachment.as_mut().unwrap_or_else(|| panic!("{name} has no resource"));
        let (key, session, event) = (client.key.clone(), client.session, event(attachment));
        self.give(key, Event::Session(session, event));
    }

    /// The process crashes and starts again. Only the store is left.
    pub(crate) fn restarts(&mut self) {
        self.shells.clear();
        self.timers.clear();
        self.passes(1);
    }

    /// The user is lost, and is loaded again.
    pub(crate) fn reloads(&mut self, jid: &str) {
        let mut out = Vec::new();
        self.shells.get_mut(&key(jid)).unwrap().reload(&self.hosts, &mut out);
        self.carry_out(&key(jid), out);
        self.run();
    }

    /// Makes the store refuse the next commit of this account. The user is then lost.
    pub(crate) fn refuses(&mut self, jid: &str) {
        self.refuses = Some(key(jid));
    }

    /// Lets time pass, and runs the timers that are due.
    pub(crate) fn passes(&mut self, seconds: u64) {
        let end = self.now.monotonic + seconds * 1_000;
        loop {
            let due = self.timers.iter().filter(|(at, ..)| *at <= end).min_by_key(|(at, ..)| *at);
            let Some((at, key, token)) = due.cloned() else { break };
            let place = self.timers.iter().position(|timer| *timer == (at, key.clone(), token)).unwrap();
            self.timers.remove(place);
            self.now.unix += at - self.now.monotonic;
            self.now.monotonic = at;
            self.give(key, Event::Timer(token));
        }
        self.now.unix += end - self.now.monotonic;
        self.now.monotonic = end;
    }

    /// Checks everything that the client got since the last check: stanzas as text, and events of its stream. `…`
    /// stands for any text.
    #[track_caller]
    pub(crate) fn gets(&mut self, client: &str, expected: &[&str]) {
        let got = self.take(client);
        let is_met = got.len() == expected.len() && got.iter().zip(expected).all(|(g, e)| matches(g, e));
        assert!(is_met, "{client} got\n  {}\nexpected\n  {}", got.join("\n  "), expected.join("\n  "));
    }

    /// Returns everything that the client got since the last check.
    pub(crate) fn take(&mut self, client: &str) -> Vec<String> {
        std::mem::take(&mut self.clients.get_mut(client).unwrap().got)
    }

    /// Discards everything that the clients got.
    pub(crate) fn clear(&mut self) {
        self.clients.values_mut().for_each(|client| client.got.clear());
    }

    /// Delivers an event, and all events that follow from it.
    pub(crate) fn give(&mut self, key: Key, event: Event) {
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
            self.carry_out(&key, out);
        }
    }

    fn carry_out(&mut self, key: &Key, out: Vec<Output>) {
        let mut out: VecDeque<Output> = out.into();
        while let Some(output) = out.pop_front() {
            let mut more = Vec::new();
            self.pins.note(key, &output);
            match output {
                Output::Write(_) if self.refuses.as_ref() == Some(key) => {
                    self.refuses = None;
                    self.shells.get_mut(key).unwrap().reload(&self.hosts, &mut more);
                }
                Output::Write(set) => {
                    let ticket = set.ticket;
                    self.batches += 1;
                    let refused = self.memory.commit(&Batch { number: self.batches, sets: vec![set] });
                    assert!(refused.is_empty(), "{refused:?}");
                    self.shells.get_mut(key).unwrap().committed(ticket, &mut more);
                }
                Output::Load(queries) => {
                    let rows = queries.iter().map(|query| self.memory.query(key, query)).collect();
                    self.shells.get_mut(key).unwrap().loaded(self.now, rows, &mut more);
                }
                Output::Timer(after, token) => {
                    self.timers.push((self.now.monotonic + after, key.clone(), token));
                }
                Output::Sent(sent) => self.deliver(key, sent),
            }
            out.extend(more);
        }
    }

    fn deliver(&mut self, key: &Key, sent: Sent) {
        match sent {
            Sent::Event(to, Event::Forward(_))
                if self.loses_forwards || self.is_deaf.as_ref() == Some(&to) => {}
            Sent::Event(to, Event::Relay(stanza)) if self.cut_off.as_ref().is_some_and(|it| it.0 == to) => {
                self.cut_off.iter_mut().for_each(|(_, lost)| lost.push(stanza.clone()));
            }
            Sent::Event(to, event) => match &mut self.delayed {
                Some(delayed) if matches!(to, Key::Node(_)) => delayed.push((to, event)),
                _ => self.events.push_back((to, event)),
            },
            Sent::Broadcast(broadcast) => broadcast.for_each(|stanza| {
                let to = stanza.to().and_then(|to| self.hosts.entity_of(to)).unwrap();
                self.deliver(key, Sent::Event(to, Event::Relay(stanza)));
            }),
            Sent::Session(session, message) => {
                let client = self.clients.values_mut().find(|client| client.session == session);
                let Some(client) = client else { return self.to_components.push(message) };
                if let Some(event) = client.told(message) {
                    self.events.push_back((client.key.clone(), Event::Session(session, event)));
                }
            }
            Sent::Reply(_, reply) => self.replies.push(reply),
            Sent::Peer(order) => self.orders.push(order),
            Sent::Unreadable(value) => self.unreadable.push(value.flaw),
            Sent::LimitReached(text) => self.limits_reached.push(text),
            Sent::Reported(report) => self.reports.push(report),
            Sent::Query(token, queries) => {
                let rows: Vec<Rows> = queries.iter().map(|query| self.memory.query(key, query)).collect();
                let count = |rows: &Rows| if let Rows::Records(records) = rows { records.len() } else { 1 };
                self.records_read += rows.iter().map(count).sum::<usize>();
                self.events.push_back((key.clone(), Event::Rows(token, rows)));
            }
            Sent::Call(request) => self.calls.push(request),
            Sent::Derive(token, _) => {
                self.events.push_back((key.clone(), Event::Derived(token, Ok("{\"new\":1}".into()))));
            }
        }
    }
}

pub(crate) fn bare(jid: &str) -> BareJid {
    BareJid::parse(jid.split('/').next().unwrap()).unwrap()
}

pub(crate) fn key(jid: &str) -> Key {
    Key::User(bare(jid))
}
