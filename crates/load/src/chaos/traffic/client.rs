//! One phone or laptop, and its behaviour in each phase of a run.

use std::rc::Rc;

use super::archive::ArchiveFetcher;
use super::connection::{ResumingConnection, UnackedMessage};
use super::plan::DeviceRole;
use super::requests::{IqPurpose, OutstandingIqs};
use super::room_session::RoomSession;
use super::{ConnectionFault, TrafficKind, TrafficPhase, TrafficState, inbox, stanzas};
use crate::chaos::history::{
    ArchiveOwner, HostingSite, MessageDestination, Millis, RecipientAddress, SleepInterval, pause,
};
use crate::element;
use crate::link::ClientError;
use crate::random::SplitMix64;

/// The interval at which a client checks for work that is due.
const TICK_INTERVAL: Millis = 100;
/// A client sends no new message while this many stanzas are unacknowledged.
const WINDOW: u32 = 32;
/// The time between two actions of a client: it sleeps, logs in anew, leaves a room, or queries its archive.
const ACTION_INTERVAL: std::ops::Range<Millis> = 3_000..15_000;
/// The time for which a client stays offline or out of a room after an action.
const AWAY: std::ops::Range<Millis> = 300..3_000;
/// A phone with push sleeps until it is woken, but no longer than this.
const SLEEP_MAX: Millis = 25_000;

/// The id of a query for the latest messages.
const RECENT: &str = "recent";

/// The reason why a client has no connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DisconnectReason {
    Lost,
    HalfOpen,
    /// The phone's system has closed the connection.
    Sleep,
    /// The program has crashed, and forgotten its stream.
    Crash,
    Logout,
}

pub(super) struct ChaosClient {
    traffic: Rc<TrafficState>,
    role: DeviceRole,
    random: SplitMix64,
    connection: ResumingConnection,
    stream: usize,
    /// An acknowledgement of the client that the server may not have handled yet: the number of stanzas that were sent
    /// before it, and of the run's arrivals until then.
    receipt: Option<(u32, u64)>,
    /// The last phase that the client has begun.
    phase: Option<TrafficPhase>,
    room_sessions: Vec<RoomSession>,
    /// The client's own rooms that it has not opened yet.
    locked_rooms: Vec<usize>,
    requests: OutstandingIqs,
    readers: Vec<ArchiveFetcher>,
    next_message: Millis,
    next_action: Millis,
}

impl ChaosClient {
    pub(super) fn new(traffic: Rc<TrafficState>, role: DeviceRole) -> Result<Self, String> {
        let own_archive = (!role.is_phone).then_some(ArchiveOwner::Account(role.account));
        let archives = role.owned_rooms.iter().copied().map(ArchiveOwner::Room).chain(own_archive);
        Ok(Self {
            random: SplitMix64::new(traffic.plan.seed, role.device + 1),
            connection: ResumingConnection::new(traffic.clone(), &role)?,
            stream: usize::MAX,
            receipt: None,
            phase: None,
            room_sessions: role.rooms.iter().map(|room| RoomSession::new(*room, role.device)).collect(),
            locked_rooms: role.owned_rooms.clone(),
            requests: OutstandingIqs::default(),
            readers: archives.map(ArchiveFetcher::new).collect(),
            next_message: 0,
            next_action: 0,
            traffic,
            role,
        })
    }

    pub(super) async fn run(mut self) {
        // A server accepts only a few logins at a time from one address.
        pause(20 * self.role.device as Millis).await;
        loop {
            let login_began = self.traffic.now();
            if let Some(unacknowledged) = self.connection.log_in(&mut self.random).await {
                self.begin_stream(login_began, unacknowledged);
            }
            let reason = self.run_connected().await.unwrap_or(DisconnectReason::Lost);
            self.traffic.report(self.role.device, self.traffic.phase(), Some("a login".to_owned()));
            self.disconnect(reason).await;
            if reason == DisconnectReason::Logout && self.phase == Some(TrafficPhase::Leave) {
                self.traffic.report(self.role.device, TrafficPhase::Leave, None);
                return;
            }
            self.stay_offline(reason).await;
        }
    }

    /// Begins a new stream. Chats without an acknowledgement are sent again: the server recognises them by their origin
    /// ids. Messages for rooms are not, because the client is no occupant now.
    fn begin_stream(&mut self, login_began: Millis, unacknowledged: Vec<UnackedMessage>) {
        self.end_stream();
        self.connection.link.ack_sent_after = None;
        let now = self.traffic.now();
        self.stream = self.traffic.history.borrow_mut().begin_stream(self.role.device, login_began, now);
        self.connection.send("<presence/>");
        self.requests.restart();
        self.requests.add(IqPurpose::Carbons, stanzas::enable_carbons());
        for UnackedMessage { message, stanza, .. } in unacknowledged {
            let mut history = self.traffic.history.borrow_mut();
            if history
                .messages
                .get(message)
                .is_some_and(|message| matches!(message.to, MessageDestination::Chat(_)))
            {
                history.record_resend(message, now);
                self.connection.send_message(message, stanza);
            }
        }
        for stanza in std::mem::take(&mut self.connection.link.early_stanzas) {
            self.on_stanza(&stanza);
        }
    }

    fn end_stream(&mut self) {
        self.traffic.history.borrow_mut().end_stream(self.stream, self.traffic.now());
        for room_session in self.room_sessions.iter_mut() {
            room_session.end_with_stream(&self.traffic);
        }
    }

    /// Runs until the client disconnects, or loses its connection.
    async fn run_connected(&mut self) -> Result<DisconnectReason, ClientError> {
        loop {
            self.read()?;
            let now = self.traffic.now();
            if let Some(reason) = self.follow_phase(now).or_else(|| self.act(now)) {
                return Ok(reason);
            }
            self.send_due(now);
            if self.phase != Some(TrafficPhase::Talk) && self.report() {
                return Ok(DisconnectReason::Logout);
            }
            let next = if self.phase == Some(TrafficPhase::Talk) { self.next_message } else { Millis::MAX };
            self.connection.exchange(next.min(now + TICK_INTERVAL)).await?;
        }
    }

    fn read(&mut self) -> Result<(), ClientError> {
        let mut text = String::new();
        while self.connection.link.next_element(&mut text)? {
            self.record_receipts();
            self.on_stanza(&text);
        }
        self.record_receipts();
        self.connection.record_acknowledgements();
        Ok(())
    }

    /// Records which arrivals the client has acknowledged. The server has handled that once it acknowledges a later
    /// stanza.
    fn record_receipts(&mut self) {
        let link = &mut self.connection.link;
        let mut history = self.traffic.history.borrow_mut();
        let handled = link.sent().wrapping_sub(link.unacknowledged());
        if let Some((_, arrivals)) = self.receipt.take_if(|(sent, _)| *sent < handled)
            && let Some(stream) = history.streams.get_mut(self.stream)
        {
            stream.acknowledged = arrivals;
        }
        let new_receipt = link.ack_sent_after.take().map(|sent| (sent, history.arrivals));
        self.receipt = self.receipt.or(new_receipt);
    }

    fn on_stanza(&mut self, text: &str) {
        let traffic = &*self.traffic;
        match (element::name(text), element::descendant(text, "result")) {
            ("message", Some(result)) if element::attribute(result, "queryid") == Some(RECENT) => {
                inbox::record_page(traffic, self.stream, result);
            }
            ("message", Some(result)) => {
                for reader in &mut self.readers {
                    reader.on_result(traffic, result);
                }
            }
            ("message", None) if element::descendant(text, "entry").is_some() => {
                inbox::record_unread(traffic, self.role.account, text);
            }
            ("message", None) => {
                let occupant_session_in = |room| {
                    self.room_sessions
                        .iter()
                        .find(|room_session| room_session.room == room)
                        .and_then(RoomSession::occupant_session)
                };
                inbox::record(traffic, self.stream, text, occupant_session_in);
                for room_session in self.room_sessions.iter_mut() {
                    room_session.on_error(traffic, text);
                }
            }
            ("presence", _) => {
                for room_session in self.room_sessions.iter_mut() {
                    room_session.on_presence(traffic, text);
                }
            }
            ("iq", _) => {
                for reader in self.readers.iter_mut() {
                    reader.on_response(traffic, text);
                }
                let now = traffic.now();
                let mut history = traffic.history.borrow_mut();
                match (self.requests.on_response(text), history.streams.get_mut(self.stream)) {
                    (Some(IqPurpose::Carbons), Some(stream)) => stream.ready = Some(now),
                    (Some(IqPurpose::Publication(message)), _) => history.record_ack(message, now),
                    (Some(IqPurpose::Unread), _) => {
                        history.unread.entry(self.role.account).or_default();
                    }
                    (Some(IqPurpose::Items(node, read)), _) => {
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
    fn push(&self, verb: &str) -> Option<stanzas::IqTemplate> {
        let plan = &self.traffic.plan;
        let DeviceRole { account, device, is_phone, .. } = &self.role;
        let has_push = *is_phone && self.traffic.topology.account_site(*account) == HostingSite::Cluster;
        if !has_push {
            return None;
        }
        if account % 2 == 0
            && let Some(service) = plan.push_service
        {
            return Some(stanzas::web_push(verb, &plan.servers.cluster.domain, service, *device));
        }
        plan.servers.component.as_ref().map(|component| stanzas::push(verb, &component.domain, *device))
    }

    /// Begins the phase of the run, if it is new.
    fn follow_phase(&mut self, now: Millis) -> Option<DisconnectReason> {
        let traffic = &*self.traffic;
        let role = &self.role;
        let phase = self.traffic.phase();
        if self.phase.replace(phase) == Some(phase) {
            return None;
        }
        let enable_push = self.push("enable");
        let disable_push = self.push("disable");
        // The laptop subscribes for the account. The room's owner does so first.
        let follow = role.subscribed_room.filter(|room| {
            !role.is_phone && role.owned_rooms.contains(room) == (phase == TrafficPhase::Create)
        });
        let follow = follow.map(|room| {
            stanzas::subscribe_to_room(
                traffic.topology.room_jid(room),
                traffic.topology.nickname(role.device),
            )
        });
        match phase {
            TrafficPhase::Create => {
                let owned = self
                    .room_sessions
                    .iter_mut()
                    .filter(|room_session| role.owned_rooms.contains(&room_session.room));
                for room_session in owned {
                    room_session.enter_at(Some(now));
                }
                let node = role.published_node.map(|node| stanzas::create_node(traffic, node));
                for query in node.into_iter().chain(enable_push).chain(follow) {
                    self.requests.add(IqPurpose::Setup, query);
                }
            }
            TrafficPhase::Fill if role.is_phone => {}
            TrafficPhase::Fill => {
                for number in 0..traffic.plan.silent_subscriptions() {
                    let jid = format!("{}/silent{number}", traffic.topology.account_jid(role.account));
                    self.requests.add(IqPurpose::Setup, stanzas::subscribe_silently(traffic, 0, &jid));
                }
            }
            TrafficPhase::Join => {
                for room_session in self.room_sessions.iter_mut() {
                    room_session.enter_at(Some(now));
                }
                if let Some(query) = follow {
                    self.requests.add(IqPurpose::Setup, query);
                }
                if let Some((node, subscriber)) = role.node_subscription {
                    let query = stanzas::subscribe(traffic, node, traffic.topology.recipient_jid(subscriber));
                    self.requests.add(IqPurpose::Setup, query);
                }
            }
            TrafficPhase::Talk => self.next_action = now + self.random.within(0..ACTION_INTERVAL.end),
            TrafficPhase::Drain => {}
            TrafficPhase::Read => {
                for reader in self.readers.iter_mut() {
                    reader.begin(now);
                }
                if role.subscribed_room.is_some() && !role.is_phone {
                    self.requests.add(IqPurpose::Unread, stanzas::unread_counts());
                }
                if let Some(node) = role.published_node {
                    self.requests.add(IqPurpose::Items(node, now), stanzas::items(traffic, node));
                }
            }
            TrafficPhase::Part if role.device % 3 == 1 => {
                for room_session in &mut self.room_sessions {
                    room_session.end_with_stream(traffic);
                    room_session.enter_at(None);
                }
                return Some(DisconnectReason::Logout);
            }
            TrafficPhase::Part => {}
            TrafficPhase::Leave => {
                let rooms = role
                    .owned_rooms
                    .iter()
                    .map(|room| stanzas::destroy_room(traffic.topology.room_jid(*room)));
                let node = role.published_node.map(|node| stanzas::delete_node(traffic, node));
                for query in rooms.chain(node).chain(disable_push) {
                    self.requests.add(IqPurpose::Cleanup, query);
                }
                self.room_sessions.clear();
            }
        }
        None
    }

    /// Simulates the user: applies a pending connection fault, sends the messages that are due, and takes an action.
    fn act(&mut self, now: Millis) -> Option<DisconnectReason> {
        match self.traffic.statuses.get(self.role.device)?.cut.take() {
            _ if self.phase != Some(TrafficPhase::Talk) => return None,
            Some(ConnectionFault::Break) => return Some(DisconnectReason::Lost),
            Some(ConnectionFault::HalfOpen) => return Some(DisconnectReason::HalfOpen),
            Some(ConnectionFault::Crash) => return Some(DisconnectReason::Crash),
            None => {}
        }
        // After a wait, the client does not make up for all messages that it missed.
        self.next_message = self.next_message.max(now.saturating_sub(TICK_INTERVAL));
        while self.next_message <= now {
            self.next_message += self.random.within(1..2 * self.traffic.plan.interval);
            if let Some(to) = self.choose_address()
                && self.connection.link.unacknowledged() < WINDOW
            {
                self.send_message(to, now);
            }
        }
        if now < self.next_action {
            return None;
        }
        self.next_action = now + self.random.within(ACTION_INTERVAL);
        self.take_random_action(now)
    }

    fn choose_address(&mut self) -> Option<MessageDestination> {
        let traffic = &*self.traffic;
        let account = self.role.account;
        let topology = &traffic.topology;
        let pacing = traffic.pacing.borrow();
        let room_session = self
            .room_sessions
            .get(self.random.below(self.room_sessions.len()))
            .filter(|room_session| room_session.occupant_session().is_some());
        let (kind, to) = match (self.random.below(100), self.role.published_node) {
            (0..70, Some(node)) if !self.requests.is_publishing() => {
                (TrafficKind::Nodes, MessageDestination::Node(node))
            }
            (35..45, _) if self.role.subscribed_room.is_some() => {
                (TrafficKind::Subscribers, MessageDestination::Room(self.role.subscribed_room?))
            }
            (0..45, _) => (TrafficKind::Rooms, MessageDestination::Room(room_session?.room)),
            (45..53, _) => {
                let room = room_session?.room;
                let device = self.random.pick(&pacing.readers(MessageDestination::Room(room)));
                (
                    TrafficKind::Private,
                    MessageDestination::Occupant {
                        room,
                        device: device.filter(|device| topology.account_of(*device) != account)?,
                    },
                )
            }
            (53..57, _)
                if topology.account_site(account) == HostingSite::Cluster
                    && traffic.plan.servers.component.is_some() =>
            {
                (
                    TrafficKind::Component,
                    MessageDestination::Chat(RecipientAddress {
                        account: traffic.plan.accounts,
                        device: None,
                    }),
                )
            }
            _ => {
                // Few partners, so that the messages of a conversation follow each other closely.
                let partner = (account + 1 + self.random.below(3)) % traffic.plan.accounts;
                let choice = self.random.below(6);
                let device = (choice < 2).then_some(2 * partner + choice);
                (TrafficKind::Chats, MessageDestination::Chat(RecipientAddress { account: partner, device }))
            }
        };
        (traffic.plan.has(kind) && pacing.has_capacity(to)).then_some(to)
    }

    fn send_message(&mut self, to: MessageDestination, now: Millis) {
        let traffic = &*self.traffic;
        let number = traffic.history.borrow_mut().record_sent(self.stream, to, now);
        traffic.pacing.borrow_mut().record_sent(to, number);
        if let MessageDestination::Node(node) = to {
            self.requests.add(IqPurpose::Publication(number), stanzas::publication(traffic, node, number));
        } else if let Some(stanza) = stanzas::message(traffic, number, None, to) {
            self.connection.send_message(number, stanza);
        }
    }

    fn take_random_action(&mut self, now: Millis) -> Option<DisconnectReason> {
        let plan = &self.traffic.plan;
        match self.random.below(10) {
            0..3 if plan.has(TrafficKind::Reentry) => {
                let until = if self.random.below(3) == 0 { now + self.random.within(AWAY) } else { now };
                let index = self.random.below(self.room_sessions.len());
                let presence = self.room_sessions.get_mut(index)?.leave(&self.traffic, until)?;
                self.connection.send(&presence);
            }
            3 if plan.has(TrafficKind::Logins) => return Some(DisconnectReason::Crash),
            // A closed stream finishes its publications, so a retry would be a new one (`docs/protocol.md`).
            4 if plan.has(TrafficKind::Logins) && !self.requests.is_publishing() => {
                return Some(DisconnectReason::Logout);
            }
            5.. if self.role.is_phone && plan.has(TrafficKind::Sleep) => {
                return Some(DisconnectReason::Sleep);
            }
            5.. if plan.has(TrafficKind::Chats) => {
                self.connection
                    .send(&stanzas::archive_page(None, RECENT, "<max>20</max><before/>").iq(RECENT));
            }
            _ => {}
        }
        None
    }

    fn send_due(&mut self, now: Millis) {
        let traffic = &*self.traffic;
        for room_session in &mut self.room_sessions {
            if let Some(presence) = room_session.take_due(traffic, now) {
                self.connection.send(&presence);
            }
            if room_session.occupant_session().is_some() && self.locked_rooms.contains(&room_session.room) {
                self.locked_rooms.retain(|room| *room != room_session.room);
                self.requests
                    .add(IqPurpose::Setup, stanzas::open_room(traffic.topology.room_jid(room_session.room)));
            }
        }
        for (stanza, retried) in self.requests.take_due(now) {
            if let Some(IqPurpose::Publication(message)) = retried {
                traffic.history.borrow_mut().record_resend(message, now);
            }
            self.connection.send(&stanza);
        }
        for query in self.readers.iter_mut().filter_map(|reader| reader.take_due(traffic, now)) {
            self.connection.send(&query);
        }
    }

    /// Reports what the client waits for, and the occupants that it sees. Returns whether its last phase is finished.
    fn report(&self) -> bool {
        let traffic = &*self.traffic;
        let device = self.role.device;
        let Some(phase) = self.phase else {
            return false;
        };
        if phase == TrafficPhase::Part {
            let occupant_lists = &mut traffic.history.borrow_mut().occupant_lists;
            occupant_lists.retain(|view| view.device != device);
            occupant_lists.extend(self.room_sessions.iter().filter_map(RoomSession::occupant_list));
        }
        let waiting_for = (self.requests.waiting_for())
            .or_else(|| self.readers.iter().find_map(ArchiveFetcher::waiting_for))
            .or_else(|| self.room_sessions.iter().find_map(|room_session| room_session.waiting_for(traffic)))
            .or_else(|| self.connection.waiting_for());
        if phase == TrafficPhase::Leave && waiting_for.is_none() {
            return true;
        }
        traffic.report(device, phase, waiting_for);
        false
    }

    async fn disconnect(&mut self, reason: DisconnectReason) {
        if reason == DisconnectReason::Logout {
            // The server may count what the client acknowledges until the stream has ended, so all of it is read.
            self.connection.link.end_stream();
            let until = self.traffic.now() + AWAY.end;
            while self.traffic.now() < until
                && self.connection.exchange(until).await.is_ok()
                && self.read().is_ok()
            {}
        }
        self.receipt = None;
        self.connection.suspend(reason == DisconnectReason::HalfOpen);
        if matches!(reason, DisconnectReason::Crash | DisconnectReason::Logout) {
            self.connection.forget_stream();
            self.end_stream();
        }
    }

    async fn stay_offline(&mut self, reason: DisconnectReason) {
        let Some(status) = self.traffic.statuses.get(self.role.device) else { return };
        let awaits_push = reason == DisconnectReason::Sleep && self.push("enable").is_some();
        let time = match reason {
            DisconnectReason::Lost => return,
            DisconnectReason::Crash | DisconnectReason::Logout if self.random.below(2) == 0 => 0,
            _ if awaits_push => SLEEP_MAX,
            _ => self.random.within(AWAY),
        };
        self.connection.end_wait();
        status.has_push.set(false);
        let traffic = &self.traffic;
        let from = self.traffic.now();
        let is_awake = || awaits_push && (status.has_push.get() || traffic.phase() != TrafficPhase::Talk);
        while traffic.now() < from + time && !is_awake() {
            pause(TICK_INTERVAL).await;
        }
        let sleep = SleepInterval {
            device: self.role.device,
            from,
            until: traffic.now(),
            is_woken: status.has_push.get(),
        };
        if awaits_push {
            traffic.history.borrow_mut().sleeps.push(sleep);
        }
    }
}
