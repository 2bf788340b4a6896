//! A client that follows the specifications. It connects and disconnects, is silent for a while, loses its
//! connection, and resumes by XEP-0198.

mod abroad;
mod device;
mod phone;
mod presence;
mod told;
mod visit;

use crate::member::DOMAIN;
use crate::presence::Stay;
use crate::stage::{FromClient, FromServer, Happening, Id, InMember, Place, Stage};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use stentor_engine::{Key, StreamId};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Counter, FullJid, Jid, MessageType, PresenceType, Stanza, ns};

pub(crate) use device::node;
pub(crate) use visit::{check_room, room};

/// The client's behaviour for the whole run.
#[derive(Clone, Debug)]
struct Habits {
    /// True if the client uses stream management.
    manages: bool,
    /// True if the client requests resumable streams.
    resumes: bool,
    /// True if the client sends available presence before it enables stream management.
    is_hasty: bool,
    /// How many requests for acknowledgement it answers, per mille.
    answers: u64,
    /// The longest time until it reads its input.
    slow: u64,
    /// How often it tries to reconnect when it wakes while disconnected, per mille.
    returns: u64,
    /// The resource that it asks for. `None` if the server chooses.
    resource: Option<Box<str>>,
}

/// A stream with the client's own counts.
#[derive(Debug, Default)]
struct Stream {
    /// The number of the stream among those of this client.
    number: u64,
    id: Option<StreamId>,
    /// True if the client has sent `<enable/>`. `is_managed` tells if it has got `<enabled/>`.
    is_counting: bool,
    is_managed: bool,
    sent: u64,
    handled: u64,
    /// The last `h` from the server.
    acknowledged: u64,
    unacknowledged: VecDeque<(Option<Id>, Stanza)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Asking,
    Bound,
}

/// A simulated client.
#[derive(Debug)]
pub(crate) struct Client {
    index: usize,
    account: u64,
    habits: Habits,
    connection: Option<(u64, Phase)>,
    /// When it lost the connection of its stream. `closes` tells whether it has closed the stream.
    lost: Option<u64>,
    closes: bool,
    /// The process to which it connects.
    place: Place,
    stream: Option<Stream>,
    streams: u64,
    /// Messages without acknowledgement from earlier streams. The flag tells whether the server may have handled
    /// them.
    again: VecDeque<(Id, Stanza, bool)>,
    sent: u64,
    jid: Option<FullJid>,
    is_available: bool,
    /// Identifies its presence to others while it is available.
    stay: Option<Stay>,
    /// Counts the periods in which it accepts messages. `is_ready` tells whether it does, as the server has
    /// confirmed.
    period: u64,
    is_ready: bool,
    /// Its presence stanzas that the server has not confirmed yet. `takes_messages` tells whether it accepts messages
    /// by the last one.
    unheard: u32,
    takes_messages: bool,
    /// True if the server has sent the client its own presence.
    is_shown: bool,
    silent_until: u64,
    /// Input that it has not read.
    inbox: VecDeque<FromServer>,
    /// The available contacts as reported on this stream. `gone` has those that were reported as unavailable.
    view: BTreeMap<Box<str>, Stay>,
    gone: BTreeSet<Box<str>>,
    roster: BTreeMap<Box<str>, Box<str>>,
    /// The available contacts at the other cluster.
    abroad: BTreeSet<Box<str>>,
    visit: Option<visit::Visit>,
    /// `None` if it is no phone.
    phone: Option<phone::Step>,
}

/// The address of an account.
pub(crate) fn account(number: u64) -> BareJid {
    BareJid::parse(&format!("user{number}@{DOMAIN}")).expect("an address of letters and digits")
}

impl Client {
    pub(crate) fn new(index: usize, account: u64, stage: &mut Stage) -> Self {
        let random = &mut stage.random;
        let manages = random.chance(900);
        let habits = Habits {
            manages,
            // A client that cannot resume does not acknowledge errors before it sends again, so there must be room
            // for them.
            resumes: random.chance(850) || stage.plan.errors_max < 100,
            is_hasty: random.chance(200),
            answers: *random.pick(&[1_000, 1_000, 700, 200]).unwrap_or(&1_000),
            slow: *random.pick(&[0, 0, 20, 3_000]).unwrap_or(&0),
            returns: *random.pick(&[900, 300, 50]).unwrap_or(&900),
            resource: random.chance(700).then(|| format!("r{index}").into()),
        };
        let is_phone = stage.listeners.is_some() && manages && index.is_multiple_of(3);
        Self {
            index,
            account,
            habits,
            connection: None,
            lost: None,
            closes: false,
            place: stage.here,
            stream: None,
            streams: 0,
            again: VecDeque::new(),
            sent: 0,
            jid: None,
            is_available: false,
            stay: None,
            period: 0,
            is_ready: false,
            unheard: 0,
            takes_messages: false,
            is_shown: false,
            silent_until: 0,
            inbox: VecDeque::new(),
            view: BTreeMap::new(),
            gone: BTreeSet::new(),
            roster: BTreeMap::new(),
            abroad: BTreeSet::new(),
            visit: None,
            phone: is_phone.then_some(phone::Step::Asks("enable")),
        }
    }

    pub(crate) fn account(&self) -> u64 {
        self.account
    }

    /// Its connection, for a fault that cuts all connections.
    pub(crate) fn connection(&self) -> Option<u64> {
        self.connection.map(|(connection, _)| connection)
    }

    /// The process at the other end of its connection.
    pub(crate) fn place(&self) -> Place {
        self.place
    }

    /// The period in which it accepts messages, if it does and the server has confirmed that.
    pub(crate) fn ready(&self) -> Option<u64> {
        self.is_ready.then_some(self.period)
    }

    /// True if the client's stream is managed. Without management, no delivery is guaranteed.
    pub(crate) fn is_managed(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.is_managed)
    }

    /// Its address, if it is available.
    pub(crate) fn available(&self) -> Option<&FullJid> {
        self.jid.as_ref().filter(|_| self.is_available)
    }

    /// The contacts that it sees as available.
    pub(crate) fn view(&self) -> impl Iterator<Item = &str> {
        self.view.keys().map(|jid| &**jid)
    }

    /// Its roster, with the subscriptions.
    pub(crate) fn roster(&self) -> &BTreeMap<Box<str>, Box<str>> {
        &self.roster
    }

    /// Why it is not at rest. `None` if it is.
    pub(crate) fn unrest(&self) -> Option<&'static str> {
        match (&self.connection, &self.stream) {
            (Some((_, Phase::Bound)), Some(stream)) => {
                if self.habits.manages && !stream.is_managed {
                    return Some("waits for management");
                }
                let waits = self.habits.manages && stream.unacknowledged.iter().any(|(id, _)| id.is_some());
                (waits || !self.again.is_empty()).then_some("waits for an acknowledgement")
            }
            _ => Some("has no stream"),
        }
    }

    fn write(&self, what: FromClient, stage: &mut Stage) {
        if let Some((connection, _)) = self.connection {
            stage.coverage.said += 1;
            stage.trace(|| format!("client {} writes {what:?}", self.index));
            stage.wire(self.place, connection, what);
        }
    }

    fn send(&mut self, id: Option<Id>, stanza: Stanza, stage: &mut Stage) {
        let Some(stream) = &mut self.stream else { return };
        if stream.is_counting {
            stream.sent += 1;
            stream.unacknowledged.push_back((id, stanza.clone()));
        }
        self.write(FromClient::Stanza(stanza), stage);
    }

    fn is_bound(&self) -> bool {
        matches!(self.connection, Some((_, Phase::Bound)))
    }

    /// Lets the client act. `ready` has the clients that accept messages: client, period, account.
    pub(crate) fn wake(&mut self, ready: &[(usize, u64, u64)], stage: &mut Stage) {
        let now = stage.queue.now();
        // In a cluster there are many clients, so each acts rarely.
        let at_rest = if stage.is_shared() { 10_000 } else { 2_000 };
        let pause = if stage.is_ending { at_rest } else { stage.random.between(1, stage.plan.pause_most) };
        stage.queue.after(pause, Happening::Wake(self.index));
        if stage.is_ending {
            self.silent_until = self.silent_until.min(now);
        }
        self.read_on(stage);
        if stage.is_ending {
            return self.come_to_rest(stage);
        }
        if now < self.silent_until {
            return;
        }
        if self.connection.is_none() {
            if stage.random.chance(self.habits.returns) {
                self.connect(stage);
            }
        } else if stage.random.chance(stage.plan.connection_lost) {
            self.lose(stage);
        } else if self.is_bound() {
            self.act(ready, stage);
        }
    }

    fn come_to_rest(&mut self, stage: &mut Stage) {
        if self.connection.is_none() {
            self.connect(stage);
        } else if self.is_bound() {
            if !self.takes_messages {
                self.announce(PresenceType::Available, 0, stage);
            }
            if self.unrest() == Some("waits for an acknowledgement") {
                self.write(FromClient::Request, stage);
            }
            self.acknowledge(stage);
            self.ask_for_roster(stage);
            if self.is_guest() {
                self.stay(stage);
            }
        }
    }

    fn act(&mut self, ready: &[(usize, u64, u64)], stage: &mut Stage) {
        if self.is_guest() && stage.random.chance(200) {
            return self.attend(stage);
        }
        if stage.abroad.is_some() && stage.random.chance(300) {
            return self.act_abroad(stage);
        }
        if stage.devices.is_some() && stage.plan.has_room_for_nodes() && stage.random.chance(100) {
            return self.use_node(stage);
        }
        if matches!(self.phone, Some(phone::Step::Asks(_))) && stage.random.chance(200) {
            return self.ask_for_push(stage);
        }
        match stage.random.below(100) {
            0..60 => {
                let count = if stage.random.chance(stage.plan.burst) { 350 } else { 1 };
                let count = stage.random.between(1, 3).max(count);
                let target = stage.random.below(stage.plan.accounts);
                for _ in 0..count {
                    self.send_message(target, ready, stage);
                }
            }
            60..70 => {
                stage.coverage.requests += 1;
                self.write(FromClient::Request, stage);
            }
            70..75 => self.announce(PresenceType::Unavailable, 0, stage),
            75..83 => self.announce(PresenceType::Available, 0, stage),
            83..85 => self.announce(PresenceType::Available, -1, stage),
            85..87 => {
                self.ends_stay(stage);
                self.closes = true;
                self.write(FromClient::Close, stage);
            }
            87..90 => {
                stage.coverage.silences += 1;
                self.silent_until = stage.queue.now() + stage.random.between(1_000, 60_000);
            }
            90..93 => self.subscribe(stage),
            93..95 => self.acknowledge(stage),
            _ => self.ask_for_roster(stage),
        }
    }

    fn connect(&mut self, stage: &mut Stage) {
        if self.is_asleep(stage) {
            return;
        }
        let Some(place) = stage.random.pick(&stage.serving).copied() else { return };
        self.place = place;
        stage.connections += 1;
        self.connection = Some((stage.connections, Phase::Asking));
        self.inbox.clear();
        let user = Key::User(account(self.account));
        let Habits { slow, manages, is_hasty, .. } = self.habits;
        let is_unmanaged = is_hasty || !manages;
        self.write(FromClient::Open { client: self.index, slow, is_unmanaged, user }, stage);
        match self.stream.as_ref().and_then(|stream| Some((stream.id?, stream.handled))) {
            Some((id, handled)) => self.write(FromClient::Resume(id, Counter(handled as u32)), stage),
            None => {
                self.give_up_stream(stage);
                self.write(FromClient::Bind(self.habits.resource.clone()), stage);
            }
        }
    }

    /// The connection is lost. The session notices it after a while, or never.
    fn lose(&mut self, stage: &mut Stage) {
        let Some((connection, phase)) = self.connection.take() else { return };
        self.is_ready = false;
        self.note_lost(phase, stage);
        if stage.random.chance(700) {
            let delay = stage.random.below(10_000);
            stage.about(self.place, delay, InMember::Cut(connection));
        }
        if self.stream.as_ref().is_some_and(|stream| stream.id.is_none()) {
            self.give_up_stream(stage);
        }
    }

    /// The stream has ended, and the client will not learn how many of its stanzas were handled.
    fn give_up_stream(&mut self, stage: &mut Stage) {
        let Some(stream) = self.stream.take() else { return };
        let waiting = stream.unacknowledged.into_iter();
        self.again.extend(waiting.filter_map(|(id, stanza)| Some((id?, stanza, true))));
        self.is_available = false;
        self.ends_stay(stage);
        self.is_ready = false;
    }

    fn send_message(&mut self, target: u64, ready: &[(usize, u64, u64)], stage: &mut Stage) {
        let random = &mut stage.random;
        let kind = if random.chance(800) { MessageType::Chat } else { MessageType::Normal };
        let bare = account(target);
        let mut is_to_all = false;
        let to: Jid = match random.below(20) {
            0 => Jid::parse(&format!("nobody@{DOMAIN}")).expect("an address of letters"),
            1..4 => {
                let resource = format!("r{}", random.below(stage.plan.clients));
                bare.with_resource(&resource).map_or_else(|_| bare.to_jid(), Jid::from)
            }
            _ => {
                is_to_all = true;
                bare.to_jid()
            }
        };
        let awaited = ready.iter().filter(|(_, _, account)| is_to_all && *account == target);
        let awaited = awaited.map(|(client, period, _)| (*client, *period)).collect();
        self.compose(kind, to, awaited, stage);
    }

    /// Sends a message with an id. `awaited` has the clients that must get it, each with its period.
    fn compose(&mut self, kind: MessageType, to: Jid, awaited: Vec<(usize, u64)>, stage: &mut Stage) {
        self.sent += 1;
        let id = Id { client: self.index, n: self.sent };
        let mut stanza = Stanza::message(kind);
        stanza.set_id(Some(&id.to_string()));
        let text = format!("{id}{to}");
        stanza.push(&ElementBuilder::new("body", ns::CLIENT).text(&text).build());
        stanza.push(&ElementBuilder::new("origin-id", ns::STANZA_IDS).attr("id", id.to_string()).build());
        stanza.set_to(Some(to.clone()));
        stage.note_for_listeners(id, self.account, &to);
        stage.history.send(id, self.streams, account(self.account), to, awaited);
        self.send(Some(id), stanza, stage);
    }

    fn acknowledge(&mut self, stage: &mut Stage) {
        if let Some(stream) = self.stream.as_ref().filter(|stream| stream.is_managed) {
            self.write(FromClient::Acknowledge(Counter(stream.handled as u32)), stage);
        }
    }
}
