//! A client that follows the specifications. It connects and disconnects, is silent for a while, loses its
//! connection, and resumes by XEP-0198.

mod device;
mod input;
mod muc;
mod phone;
mod presence;
mod remote;

use crate::context::{
    ClusterMemberEvent, FromClient, FromServer, ProcessId, SimContext, SimEvent, SimMessageId,
};
use crate::member::DOMAIN;
use crate::plan::EVICTING_LIMIT_MIN;
use crate::presence::PresencePeriod;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use stentor_engine::{EntityKey, StreamId};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, FullJid, Jid, MessageType, PresenceType, Stanza, StanzaCounter, ns};

pub(crate) use device::node;
pub(crate) use muc::{LINE, check_room, room};

/// The client's behaviour for the whole run.
#[derive(Clone, Debug)]
struct ClientBehavior {
    /// True if the client uses stream management.
    uses_sm: bool,
    /// True if the client requests resumable streams.
    resumes: bool,
    /// True if the client sends available presence before it enables stream management.
    has_early_presence: bool,
    /// How many requests for acknowledgement it responds to, per mille.
    ack_rate: u64,
    /// The longest time until it reads its input.
    read_delay_max: u64,
    /// How often it tries to reconnect when it wakes while disconnected, per mille.
    reconnect_rate: u64,
    /// The resource that it asks for. `None` if the server chooses.
    resource: Option<Box<str>>,
}

/// A stream with the client's own counts.
#[derive(Debug, Default)]
struct SimStream {
    /// The number of the stream among those of this client.
    number: u64,
    /// When the login began, and the client's first period of accepting messages on this stream.
    login_began: u64,
    first_period: u64,
    id: Option<StreamId>,
    /// True if the client has sent `<enable/>`. `is_managed` tells if it has got `<enabled/>`.
    is_counting: bool,
    is_managed: bool,
    sent: u64,
    handled: u64,
    /// The last `h` from the server.
    acknowledged: u64,
    unacknowledged: VecDeque<(Option<SimMessageId>, Stanza)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionPhase {
    Binding,
    Bound,
}

/// A simulated client.
#[derive(Debug)]
pub(crate) struct SimClient {
    index: usize,
    account: u64,
    behavior: ClientBehavior,
    connection: Option<(u64, ConnectionPhase)>,
    connected_at: u64,
    /// When it lost the connection of its stream. `closes` tells whether it has closed the stream.
    lost: Option<u64>,
    closes: bool,
    /// The process to which it connects.
    process_id: ProcessId,
    stream: Option<SimStream>,
    streams: u64,
    /// Messages without acknowledgement from earlier streams. The flag tells whether the server may have handled
    /// them.
    resend_queue: VecDeque<(SimMessageId, Stanza, bool)>,
    sent: u64,
    jid: Option<FullJid>,
    is_available: bool,
    /// Identifies its presence to others while it is available.
    presence_period: Option<PresencePeriod>,
    /// Counts the periods in which it accepts messages. `is_ready` says whether it does, as the server has
    /// confirmed.
    period: u64,
    is_ready: bool,
    /// Its presence stanzas that the server has not confirmed yet. `accepts_messages` says whether it accepts messages
    /// according to the last one.
    unconfirmed_presence: u32,
    accepts_messages: bool,
    /// True if the server has sent the client its own presence.
    has_own_presence: bool,
    silent_until: u64,
    /// Input that it has not read.
    inbox: VecDeque<FromServer>,
    /// The available contacts as reported on this stream. `unavailable` has those that were reported as unavailable.
    view: BTreeMap<Box<str>, PresencePeriod>,
    unavailable: BTreeSet<Box<str>>,
    roster: BTreeMap<Box<str>, Box<str>>,
    /// The available contacts at the other cluster.
    remote_contacts: BTreeSet<Box<str>>,
    room_state: Option<muc::SimOccupant>,
    posted_lines: Option<muc::PostedLines>,
    /// `None` if it is no phone.
    phone: Option<phone::PhoneState>,
}

/// The address of an account.
pub(crate) fn account(number: u64) -> BareJid {
    BareJid::parse(&format!("user{number}@{DOMAIN}")).expect("an address of letters and digits")
}

impl SimClient {
    pub(crate) fn new(index: usize, account: u64, sim: &mut SimContext) -> Self {
        let random = &mut sim.random;
        let uses_sm = random.chance(900);
        let behavior = ClientBehavior {
            uses_sm,
            // A client that cannot resume does not acknowledge errors before it sends again, so there must be room
            // for them.
            resumes: random.chance(850) || !sim.plan.has_room_for_errors(),
            has_early_presence: random.chance(200),
            ack_rate: *random.pick(&[1_000, 1_000, 700, 200]).unwrap_or(&1_000),
            read_delay_max: *random.pick(&[0, 0, 20, 3_000]).unwrap_or(&0),
            reconnect_rate: *random.pick(&[900, 300, 50]).unwrap_or(&900),
            resource: random.chance(700).then(|| format!("r{index}").into()),
        };
        let is_phone = sim.listeners.is_some() && uses_sm && index.is_multiple_of(3);
        Self {
            index,
            account,
            behavior,
            connection: None,
            connected_at: 0,
            lost: None,
            closes: false,
            process_id: sim.current_process,
            stream: None,
            streams: 0,
            resend_queue: VecDeque::new(),
            sent: 0,
            jid: None,
            is_available: false,
            presence_period: None,
            period: 0,
            is_ready: false,
            unconfirmed_presence: 0,
            accepts_messages: false,
            has_own_presence: false,
            silent_until: 0,
            inbox: VecDeque::new(),
            view: BTreeMap::new(),
            unavailable: BTreeSet::new(),
            roster: BTreeMap::new(),
            remote_contacts: BTreeSet::new(),
            room_state: None,
            posted_lines: None,
            phone: is_phone.then_some(phone::PhoneState::Requesting("enable")),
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
    pub(crate) fn process_id(&self) -> ProcessId {
        self.process_id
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
        if self.is_available { self.jid.as_ref() } else { None }
    }

    /// The contacts that it sees as available.
    pub(crate) fn view(&self) -> impl Iterator<Item = &str> {
        self.view.keys().map(|jid| &**jid)
    }

    /// Its roster, with the subscriptions.
    pub(crate) fn roster(&self) -> &BTreeMap<Box<str>, Box<str>> {
        &self.roster
    }

    /// The reason why the client is not idle. `None` if it is.
    pub(crate) fn busy_reason(&self) -> Option<&'static str> {
        match (&self.connection, &self.stream) {
            (Some((_, ConnectionPhase::Bound)), Some(stream)) => {
                if self.behavior.uses_sm && !stream.is_managed {
                    return Some("waits for management");
                }
                let waits = self.behavior.uses_sm && stream.unacknowledged.iter().any(|(id, _)| id.is_some());
                (waits || !self.resend_queue.is_empty()).then_some("waits for an acknowledgement")
            }
            _ => Some("has no stream"),
        }
    }

    fn write(&self, input: FromClient, sim: &mut SimContext) {
        if let Some((connection, _)) = self.connection {
            sim.coverage.client_inputs += 1;
            sim.trace(|| format!("client {} writes {input:?}", self.index));
            sim.send_from_client(self.process_id, connection, input);
        }
    }

    fn send(&mut self, id: Option<SimMessageId>, stanza: Stanza, sim: &mut SimContext) {
        let Some(stream) = &mut self.stream else { return };
        if stream.is_counting {
            stream.sent += 1;
            stream.unacknowledged.push_back((id, stanza.clone()));
        }
        self.write(FromClient::Stanza(stanza), sim);
    }

    fn is_bound(&self) -> bool {
        matches!(self.connection, Some((_, ConnectionPhase::Bound)))
    }

    /// Lets the client act. `ready` has the clients that accept messages: client, period, account.
    pub(crate) fn wake(&mut self, ready: &[(usize, u64, u64)], sim: &mut SimContext) {
        let now = sim.queue.now();
        // In a cluster there are many clients, so each acts rarely.
        let at_rest = if sim.is_shared() { 10_000 } else { 2_000 };
        let pause = if sim.is_ending { at_rest } else { sim.random.between(1, sim.plan.pause_max) };
        sim.queue.after(pause, SimEvent::Wake(self.index));
        if sim.is_ending {
            self.silent_until = self.silent_until.min(now);
        }
        self.resume_reading(sim);
        if sim.is_ending {
            self.wind_down(sim);
            return;
        }
        if now < self.silent_until {
            return;
        }
        if self.connection.is_none() {
            if sim.random.chance(self.behavior.reconnect_rate) {
                self.connect(sim);
            }
        } else if sim.random.chance(sim.plan.connection_lost) {
            self.drop_connection(sim);
        } else if self.is_bound() {
            self.act(ready, sim);
        }
    }

    fn wind_down(&mut self, sim: &mut SimContext) {
        if self.connection.is_none() {
            self.connect(sim);
        } else if self.is_bound() {
            if !self.accepts_messages {
                self.send_presence(PresenceType::Available, 0, sim);
            }
            if self.busy_reason() == Some("waits for an acknowledgement") {
                self.write(FromClient::Request, sim);
            }
            self.acknowledge(sim);
            self.request_roster(sim);
            if self.uses_room() {
                self.remain_in_room(sim);
            }
        }
    }

    fn act(&mut self, ready: &[(usize, u64, u64)], sim: &mut SimContext) {
        if let Some(resource) = sim.abandoned_resources.as_mut().and_then(Vec::pop) {
            self.compose(MessageType::Chat, resource.into(), Vec::new(), sim);
            return;
        }
        if self.uses_room() && sim.random.chance(200) {
            self.act_in_room(sim);
            return;
        }
        if sim.remote.is_some() && sim.random.chance(300) {
            self.act_on_remote(sim);
            return;
        }
        if self.wants_node(sim) {
            self.use_node(sim);
            return;
        }
        if matches!(self.phone, Some(phone::PhoneState::Requesting(_))) && sim.random.chance(200) {
            self.send_push_request(sim);
            return;
        }
        match sim.random.below(100) {
            0..60 => {
                let is_burst = sim.random.chance(sim.plan.burst);
                let mut count = sim.random.between(1, 3);
                let mut target = sim.random.below(sim.plan.accounts);
                if is_burst && sim.plan.offline_messages_max == EVICTING_LIMIT_MIN {
                    count = EVICTING_LIMIT_MIN as u64 + 20;
                    target = self.absent_contact(ready, sim).unwrap_or(target);
                } else if is_burst {
                    count = 350;
                }
                for _ in 0..count {
                    self.send_message(target, ready, sim);
                }
            }
            60..70 => {
                sim.coverage.requests += 1;
                self.write(FromClient::Request, sim);
            }
            70..75 => self.send_presence(PresenceType::Unavailable, 0, sim),
            75..83 => self.send_presence(PresenceType::Available, 0, sim),
            83..85 => self.send_presence(PresenceType::Available, -1, sim),
            85..87 => {
                self.end_presence_period(sim);
                self.closes = true;
                self.write(FromClient::Close, sim);
            }
            87..90 => {
                sim.coverage.silences += 1;
                self.silent_until = sim.queue.now() + sim.random.between(1_000, 60_000);
            }
            90..93 => self.subscribe(sim),
            93..95 => self.acknowledge(sim),
            _ => self.request_roster(sim),
        }
    }

    /// An account that began as a contact, and has no client that accepts messages.
    fn absent_contact(&self, ready: &[(usize, u64, u64)], sim: &SimContext) -> Option<u64> {
        let mut contacts = (0..sim.plan.accounts).filter(|other| (other + self.account) % 2 == 1);
        contacts.find(|contact| ready.iter().all(|(_, _, account)| account != contact))
    }

    fn connect(&mut self, sim: &mut SimContext) {
        if self.is_asleep(sim) {
            return;
        }
        let Some(process_id) = sim.random.pick(&sim.serving).copied() else { return };
        self.process_id = process_id;
        sim.connections += 1;
        self.connection = Some((sim.connections, ConnectionPhase::Binding));
        self.connected_at = sim.queue.now();
        self.inbox.clear();
        let user = EntityKey::User(account(self.account));
        let ClientBehavior { read_delay_max, uses_sm, has_early_presence, .. } = self.behavior;
        let is_unmanaged = has_early_presence || !uses_sm;
        self.write(FromClient::Open { client: self.index, slow: read_delay_max, is_unmanaged, user }, sim);
        match self.stream.as_ref().and_then(|stream| Some((stream.id?, stream.handled))) {
            Some((id, handled)) => self.write(FromClient::Resume(id, StanzaCounter(handled as u32)), sim),
            None => {
                self.abandon_stream(sim);
                self.write(FromClient::Bind(self.behavior.resource.clone()), sim);
            }
        }
    }

    /// The connection is lost. The session notices it after a while, or never.
    fn drop_connection(&mut self, sim: &mut SimContext) {
        let Some((connection, phase)) = self.connection.take() else { return };
        self.is_ready = false;
        self.record_lost(phase, sim);
        if sim.random.chance(700) {
            let delay = sim.random.below(10_000);
            sim.send_connection_event(self.process_id, delay, ClusterMemberEvent::Cut(connection));
        }
        if self.stream.as_ref().is_some_and(|stream| stream.id.is_none()) {
            self.abandon_stream(sim);
        }
    }

    /// Gives up a login whose resource is bound. The client neither reads nor sends on this connection, and its session
    /// notices that only much later, as with BOSH.
    fn abandon_login(&mut self, resource: FullJid, sim: &mut SimContext) {
        let Some(abandoned_resources) = &mut sim.abandoned_resources else { return };
        let Some((connection, _)) = self.connection.take() else { return };
        abandoned_resources.push(resource);
        sim.coverage.abandoned_logins += 1;
        self.silent_until = sim.queue.now() + sim.random.between(1_000, 30_000);
        let delay = sim.random.below(60_000);
        sim.send_connection_event(self.process_id, delay, ClusterMemberEvent::Cut(connection));
    }

    /// The stream has ended, and the client will not learn how many of its stanzas were handled.
    fn abandon_stream(&mut self, sim: &mut SimContext) {
        let Some(stream) = self.stream.take() else { return };
        let waiting = stream.unacknowledged.into_iter();
        self.resend_queue.extend(waiting.filter_map(|(id, stanza)| Some((id?, stanza, true))));
        self.is_available = false;
        self.end_presence_period(sim);
        self.is_ready = false;
    }

    fn send_message(&mut self, target: u64, ready: &[(usize, u64, u64)], sim: &mut SimContext) {
        let random = &mut sim.random;
        let kind = if random.chance(800) { MessageType::Chat } else { MessageType::Normal };
        let bare = account(target);
        let mut is_to_all = false;
        let to: Jid = match random.below(20) {
            0 => Jid::parse(&format!("nobody@{DOMAIN}")).expect("an address of letters"),
            1..4 => {
                let resource = format!("r{}", random.below(sim.plan.clients));
                bare.with_resource(&resource).map_or_else(|_| bare.to_jid(), Jid::from)
            }
            _ => {
                is_to_all = true;
                bare.to_jid()
            }
        };
        let awaited = ready.iter().filter(|(_, _, account)| is_to_all && *account == target);
        let awaited = awaited.map(|(client, period, _)| (*client, *period)).collect();
        self.compose(kind, to, awaited, sim);
    }

    /// Sends a message with an id. `awaited` has the clients that must get it, each with its period.
    fn compose(&mut self, kind: MessageType, to: Jid, awaited: Vec<(usize, u64)>, sim: &mut SimContext) {
        self.sent += 1;
        let id = SimMessageId { client: self.index, n: self.sent };
        let mut stanza = Stanza::message(kind);
        stanza.set_id(Some(&id.to_string()));
        let text = format!("{id}{to}");
        stanza.push(&ElementBuilder::new("body", ns::CLIENT).text(&text).build());
        stanza.push(&ElementBuilder::new("origin-id", ns::STANZA_IDS).attr("id", id.to_string()).build());
        stanza.set_to(Some(to.clone()));
        sim.record_for_listeners(id, self.account, &to);
        sim.history.send(id, self.streams, account(self.account), to, awaited, sim.queue.now());
        self.send(Some(id), stanza, sim);
    }

    fn acknowledge(&mut self, sim: &mut SimContext) {
        if let Some(stream) = self.stream.as_ref().filter(|stream| stream.is_managed) {
            self.write(FromClient::Acknowledge(StanzaCounter(stream.handled as u32)), sim);
        }
    }
}
