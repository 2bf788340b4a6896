//! One phone or laptop: what it does in each phase of a run.

use std::rc::Rc;

use super::archive::Reader;
use super::connection::{Connection, Unacknowledged};
use super::plan::Role;
use super::requests::{Purpose, Requests};
use super::seat::Seat;
use super::{Cut, Kind, Phase, Traffic, inbox, stanzas};
use crate::chaos::history::{Address, Millis, Owner, Recipient, Site, Sleep, pause};
use crate::chaos::random::Random;
use crate::element;
use crate::link::LinkError;

/// A client looks this often for what is due.
const TICK: Millis = 100;
/// It writes no new message while so many stanzas are not acknowledged.
const WINDOW: u32 = 32;
/// The time between two moves of a client: it sleeps, logs in anew, leaves a room, or asks its archive.
const MOVE_EVERY: std::ops::Range<Millis> = 3_000..15_000;
/// The time for which it is then away.
const AWAY: std::ops::Range<Millis> = 300..3_000;
/// A phone with push sleeps until it is woken, but no longer than this.
const SLEEP_MAX: Millis = 25_000;

/// The id of a query for the latest messages.
const RECENT: &str = "recent";

/// Why a client is without a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absence {
    Lost,
    HalfOpen,
    /// The phone's system has closed the connection.
    Sleep,
    /// The program has crashed, and forgotten its stream.
    Crash,
    Logout,
}

pub(super) struct Client {
    traffic: Rc<Traffic>,
    role: Role,
    random: Random,
    connection: Connection,
    stream: usize,
    /// An acknowledgement of the client that the server may not have handled yet: the number of stanzas that were sent
    /// before it, and of the run's arrivals until then.
    receipt: Option<(u32, u64)>,
    /// The last phase that the client has begun.
    phase: Option<Phase>,
    seats: Vec<Seat>,
    /// The client's own rooms that it has not opened yet.
    unopened: Vec<usize>,
    requests: Requests,
    readers: Vec<Reader>,
    next_message: Millis,
    next_move: Millis,
}

impl Client {
    pub(super) fn new(traffic: Rc<Traffic>, role: Role) -> Result<Self, String> {
        let own_archive = (!role.is_phone).then_some(Owner::Account(role.account));
        let archives = role.owned_rooms.iter().copied().map(Owner::Room).chain(own_archive);
        Ok(Self {
            random: Random::new(traffic.plan.seed, role.device + 1),
            connection: Connection::new(traffic.clone(), &role)?,
            stream: usize::MAX,
            receipt: None,
            phase: None,
            seats: role.rooms.iter().map(|room| Seat::new(*room, role.device)).collect(),
            unopened: role.owned_rooms.clone(),
            requests: Requests::default(),
            readers: archives.map(Reader::new).collect(),
            next_message: 0,
            next_move: 0,
            traffic,
            role,
        })
    }

    pub(super) async fn live(mut self) {
        // A server accepts only a few logins at a time from one address.
        pause(20 * self.role.device as Millis).await;
        loop {
            if let Some(unacknowledged) = self.connection.log_in(&mut self.random).await {
                self.begin_stream(unacknowledged);
            }
            let absence = self.work().await.unwrap_or(Absence::Lost);
            self.traffic.report(self.role.device, self.traffic.phase(), Some("a login".to_owned()));
            self.go_away(absence).await;
            if absence == Absence::Logout && self.phase == Some(Phase::Leave) {
                return self.traffic.report(self.role.device, Phase::Leave, None);
            }
            self.stay_away(absence).await;
        }
    }

    /// Begins a new stream. Chats without an acknowledgement are sent again: the server knows them by their origin
    /// ids. Messages for rooms are not, because the client is no occupant now.
    fn begin_stream(&mut self, unacknowledged: Vec<Unacknowledged>) {
        self.end_stream();
        self.connection.link.answered_after = None;
        let now = self.traffic.now();
        self.stream = self.traffic.history.borrow_mut().begin_stream(self.role.device, now);
        self.connection.send("<presence/>");
        self.requests.restart();
        self.requests.add(Purpose::Carbons, stanzas::enable_carbons());
        for Unacknowledged { message, stanza, .. } in unacknowledged {
            let mut history = self.traffic.history.borrow_mut();
            if history.messages.get(message).is_some_and(|message| matches!(message.to, Address::Chat(_))) {
                history.repeat(message, now);
                self.connection.send_message(message, stanza);
            }
        }
        for stanza in std::mem::take(&mut self.connection.link.early) {
            self.take(&stanza);
        }
    }

    fn end_stream(&mut self) {
        self.traffic.history.borrow_mut().end_stream(self.stream, self.traffic.now());
        self.seats.iter_mut().for_each(|seat| seat.end_with_stream(&self.traffic));
    }

    /// Works until the client goes away, or loses its connection.
    async fn work(&mut self) -> Result<Absence, LinkError> {
        loop {
            self.read()?;
            let now = self.traffic.now();
            if let Some(absence) = self.follow_phase(now).or_else(|| self.act(now)) {
                return Ok(absence);
            }
            self.send_due(now);
            if self.phase != Some(Phase::Talk) && self.report() {
                return Ok(Absence::Logout);
            }
            let next = if self.phase == Some(Phase::Talk) { self.next_message } else { Millis::MAX };
            self.connection.exchange(next.min(now + TICK)).await?;
        }
    }

    fn read(&mut self) -> Result<(), LinkError> {
        let mut text = String::new();
        while self.connection.link.next_element(&mut text)? {
            self.note_receipts();
            self.take(&text);
        }
        self.note_receipts();
        self.connection.note_acknowledgements();
        Ok(())
    }

    /// Records which arrivals the client has acknowledged. The server has handled that once it acknowledges a later
    /// stanza.
    fn note_receipts(&mut self) {
        let (link, mut history) = (&mut self.connection.link, self.traffic.history.borrow_mut());
        let handled = link.sent().wrapping_sub(link.unacknowledged());
        if let Some((_, arrivals)) = self.receipt.take_if(|(sent, _)| *sent < handled)
            && let Some(stream) = history.streams.get_mut(self.stream)
        {
            stream.acknowledged = arrivals;
        }
        self.receipt = self.receipt.or(link.answered_after.take().map(|sent| (sent, history.arrivals)));
    }

    fn take(&mut self, text: &str) {
        let traffic = &*self.traffic;
        match (element::name(text), element::descendant(text, "result")) {
            ("message", Some(result)) if element::attribute(result, "queryid") == Some(RECENT) => {
                inbox::record_page(traffic, self.stream, result);
            }
            ("message", Some(result)) => {
                self.readers.iter_mut().for_each(|reader| reader.take_result(traffic, result))
            }
            ("message", None) if element::descendant(text, "entry").is_some() => {
                inbox::record_unread(traffic, self.role.account, text);
            }
            ("message", None) => {
                let stay_in = |room| self.seats.iter().find(|seat| seat.room == room).and_then(Seat::stay);
                inbox::record(traffic, self.stream, text, stay_in);
                self.seats.iter_mut().for_each(|seat| seat.take_error(traffic, text));
            }
            ("presence", _) => self.seats.iter_mut().for_each(|seat| seat.take_presence(traffic, text)),
            ("iq", _) => {
                self.readers.iter_mut().for_each(|reader| reader.take_answer(traffic, text));
                let (now, mut history) = (traffic.now(), traffic.history.borrow_mut());
                match (self.requests.take_answer(text), history.streams.get_mut(self.stream)) {
                    (Some(Purpose::Carbons), Some(stream)) => stream.ready = Some(now),
                    (Some(Purpose::Publication(message)), _) => history.acknowledge(message, now),
                    (Some(Purpose::Unread), _) => _ = history.unread.entry(self.role.account).or_default(),
                    (Some(Purpose::Items(node, read)), _) => {
                        drop(history);
                        inbox::record_items(traffic, node, read, text);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// The request that enables or disables push, if the client has push.
    fn push(&self, verb: &str) -> Option<stanzas::Query> {
        let (plan, Role { account, device, is_phone, .. }) = (&self.traffic.plan, &self.role);
        let has_push = *is_phone && self.traffic.cast.account_site(*account) == Site::Cluster;
        let direct = plan.push_service.filter(|_| account % 2 == 0);
        let direct =
            direct.map(|service| stanzas::web_push(verb, &plan.servers.cluster.domain, service, *device));
        let by_component =
            || plan.servers.component.as_ref().map(|it| stanzas::push(verb, &it.domain, *device));
        direct.or_else(by_component).filter(|_| has_push)
    }

    /// Begins the phase of the run, if it is new.
    fn follow_phase(&mut self, now: Millis) -> Option<Absence> {
        let (traffic, role, phase) = (&*self.traffic, &self.role, self.traffic.phase());
        if self.phase.replace(phase) == Some(phase) {
            return None;
        }
        let (enable_push, disable_push) = (self.push("enable"), self.push("disable"));
        // The laptop subscribes for the account. The room's owner does so first.
        let follow = role
            .follows
            .filter(|room| !role.is_phone && role.owned_rooms.contains(room) == (phase == Phase::Create));
        let follow = follow.map(|room| {
            stanzas::follow_room(traffic.cast.room_jid(room), traffic.cast.nickname(role.device))
        });
        match phase {
            Phase::Create => {
                let owned = self.seats.iter_mut().filter(|seat| role.owned_rooms.contains(&seat.room));
                owned.for_each(|seat| seat.enter_at(Some(now)));
                let node = role.publishes.map(|node| stanzas::create_node(traffic, node));
                node.into_iter()
                    .chain(enable_push)
                    .chain(follow)
                    .for_each(|query| self.requests.add(Purpose::Setup, query));
            }
            Phase::Join => {
                self.seats.iter_mut().for_each(|seat| seat.enter_at(Some(now)));
                follow.into_iter().for_each(|query| self.requests.add(Purpose::Setup, query));
                if let Some((node, subscriber)) = role.subscribes {
                    let query = stanzas::subscribe(traffic, node, traffic.cast.recipient_jid(subscriber));
                    self.requests.add(Purpose::Setup, query);
                }
            }
            Phase::Talk => self.next_move = now + self.random.within(0..MOVE_EVERY.end),
            Phase::Drain => {}
            Phase::Read => {
                self.readers.iter_mut().for_each(|reader| reader.begin(now));
                if role.follows.is_some() && !role.is_phone {
                    self.requests.add(Purpose::Unread, stanzas::unread_counts());
                }
                if let Some(node) = role.publishes {
                    self.requests.add(Purpose::Items(node, now), stanzas::items(traffic, node));
                }
            }
            Phase::Part if role.device % 3 == 1 => {
                for seat in &mut self.seats {
                    seat.end_with_stream(traffic);
                    seat.enter_at(None);
                }
                return Some(Absence::Logout);
            }
            Phase::Part => {}
            Phase::Leave => {
                let rooms =
                    role.owned_rooms.iter().map(|room| stanzas::destroy_room(traffic.cast.room_jid(*room)));
                let node = role.publishes.map(|node| stanzas::delete_node(traffic, node));
                rooms
                    .chain(node)
                    .chain(disable_push)
                    .for_each(|query| self.requests.add(Purpose::Cleanup, query));
                self.seats.clear();
            }
        }
        None
    }

    /// Does what a person does at this moment.
    fn act(&mut self, now: Millis) -> Option<Absence> {
        match self.traffic.statuses.get(self.role.device)?.cut.take() {
            _ if self.phase != Some(Phase::Talk) => return None,
            Some(Cut::Break) => return Some(Absence::Lost),
            Some(Cut::HalfOpen) => return Some(Absence::HalfOpen),
            Some(Cut::Crash) => return Some(Absence::Crash),
            None => {}
        }
        // After a wait, the client does not make up for all messages that it missed.
        self.next_message = self.next_message.max(now.saturating_sub(TICK));
        while self.next_message <= now {
            self.next_message += self.random.within(1..2 * self.traffic.plan.interval);
            if let Some(to) = self.choose_address().filter(|_| self.connection.link.unacknowledged() < WINDOW)
            {
                self.write(to, now);
            }
        }
        if now < self.next_move {
            return None;
        }
        self.next_move = now + self.random.within(MOVE_EVERY);
        self.make_move(now)
    }

    fn choose_address(&mut self) -> Option<Address> {
        let (traffic, account) = (&*self.traffic, self.role.account);
        let (cast, pacing) = (&traffic.cast, traffic.pacing.borrow());
        let seat = self.seats.get(self.random.below(self.seats.len())).filter(|seat| seat.stay().is_some());
        let (kind, to) = match (self.random.below(100), self.role.publishes) {
            (0..70, Some(node)) if !self.requests.is_publishing() => (Kind::Nodes, Address::Node(node)),
            (35..45, _) if self.role.follows.is_some() => {
                (Kind::Subscribers, Address::Room(self.role.follows?))
            }
            (0..45, _) => (Kind::Rooms, Address::Room(seat?.room)),
            (45..53, _) => {
                let room = seat?.room;
                let device = self.random.pick(&pacing.readers(Address::Room(room)));
                (
                    Kind::Private,
                    Address::Occupant {
                        room,
                        device: device.filter(|device| cast.account_of(*device) != account)?,
                    },
                )
            }
            (53..57, _)
                if cast.account_site(account) == Site::Cluster
                    && traffic.plan.servers.component.is_some() =>
            {
                (Kind::Component, Address::Chat(Recipient { account: traffic.plan.accounts, device: None }))
            }
            _ => {
                // Few partners, so that the messages of a conversation follow each other closely.
                let partner = (account + 1 + self.random.below(3)) % traffic.plan.accounts;
                let device = Some(self.random.below(6))
                    .filter(|choice| *choice < 2)
                    .map(|choice| 2 * partner + choice);
                (Kind::Chats, Address::Chat(Recipient { account: partner, device }))
            }
        };
        (traffic.plan.has(kind) && pacing.has_room(to)).then_some(to)
    }

    fn write(&mut self, to: Address, now: Millis) {
        let traffic = &*self.traffic;
        let number = traffic.history.borrow_mut().send(self.stream, to, now);
        traffic.pacing.borrow_mut().note_sent(to, number);
        if let Address::Node(node) = to {
            self.requests.add(Purpose::Publication(number), stanzas::publication(traffic, node, number));
        } else if let Some(stanza) = stanzas::message(traffic, number, None, to) {
            self.connection.send_message(number, stanza);
        }
    }

    fn make_move(&mut self, now: Millis) -> Option<Absence> {
        let plan = &self.traffic.plan;
        match self.random.below(10) {
            0..3 if plan.has(Kind::Reentry) => {
                let until = if self.random.below(3) == 0 { now + self.random.within(AWAY) } else { now };
                let seat = self.random.below(self.seats.len());
                let presence = self.seats.get_mut(seat)?.leave(&self.traffic, until)?;
                self.connection.send(&presence);
            }
            3 if plan.has(Kind::Logins) => return Some(Absence::Crash),
            // A closed stream finishes its publications, so a repeat would be a new one (`docs/nodes.md`).
            4 if plan.has(Kind::Logins) && !self.requests.is_publishing() => return Some(Absence::Logout),
            5.. if self.role.is_phone && plan.has(Kind::Sleep) => return Some(Absence::Sleep),
            5.. if plan.has(Kind::Chats) => {
                self.connection
                    .send(&stanzas::archive_page(None, RECENT, "<max>20</max><before/>").iq(RECENT));
            }
            _ => {}
        }
        None
    }

    fn send_due(&mut self, now: Millis) {
        let traffic = &*self.traffic;
        for seat in &mut self.seats {
            if let Some(presence) = seat.take_due(traffic, now) {
                self.connection.send(&presence);
            }
            if seat.stay().is_some() && self.unopened.contains(&seat.room) {
                self.unopened.retain(|room| *room != seat.room);
                self.requests.add(Purpose::Setup, stanzas::open_room(traffic.cast.room_jid(seat.room)));
            }
        }
        for (stanza, repeated) in self.requests.take_due(now) {
            if let Some(Purpose::Publication(message)) = repeated {
                traffic.history.borrow_mut().repeat(message, now);
            }
            self.connection.send(&stanza);
        }
        for query in self.readers.iter_mut().filter_map(|reader| reader.take_due(traffic, now)) {
            self.connection.send(&query);
        }
    }

    /// Tells the run what the client waits for, and whom it sees. Returns whether its last phase is finished.
    fn report(&self) -> bool {
        let (traffic, device, Some(phase)) = (&*self.traffic, self.role.device, self.phase) else {
            return false;
        };
        if phase == Phase::Part {
            let views = &mut traffic.history.borrow_mut().views;
            views.retain(|view| view.device != device);
            views.extend(self.seats.iter().filter_map(Seat::view));
        }
        let need = (self.requests.need())
            .or_else(|| self.readers.iter().find_map(Reader::need))
            .or_else(|| self.seats.iter().find_map(|seat| seat.need(traffic)))
            .or_else(|| self.connection.need());
        if phase == Phase::Leave && need.is_none() {
            return true;
        }
        traffic.report(device, phase, need);
        false
    }

    async fn go_away(&mut self, absence: Absence) {
        if absence == Absence::Logout {
            // The server may count what the client acknowledges until the stream has ended, so all of it is read.
            self.connection.link.end_stream();
            let until = self.traffic.now() + AWAY.end;
            while self.traffic.now() < until
                && self.connection.exchange(until).await.is_ok()
                && self.read().is_ok()
            {}
        }
        self.receipt = None;
        self.connection.suspend(absence == Absence::HalfOpen);
        if matches!(absence, Absence::Crash | Absence::Logout) {
            self.connection.forget_stream();
            self.end_stream();
        }
    }

    async fn stay_away(&mut self, absence: Absence) {
        let Some(status) = self.traffic.statuses.get(self.role.device) else { return };
        let awaits_push = absence == Absence::Sleep && self.push("enable").is_some();
        let time = match absence {
            Absence::Lost => return,
            Absence::Crash | Absence::Logout if self.random.below(2) == 0 => 0,
            _ if awaits_push => SLEEP_MAX,
            _ => self.random.within(AWAY),
        };
        self.connection.end_wait();
        status.has_push.set(false);
        let (traffic, from) = (&self.traffic, self.traffic.now());
        let is_awake = || awaits_push && (status.has_push.get() || traffic.phase() != Phase::Talk);
        while traffic.now() < from + time && !is_awake() {
            pause(TICK).await;
        }
        let sleep =
            Sleep { device: self.role.device, from, until: traffic.now(), is_woken: status.has_push.get() };
        traffic.history.borrow_mut().sleeps.extend(awaits_push.then_some(sleep));
    }
}
