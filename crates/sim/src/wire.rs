//! The wire between two clusters. It carries out the orders of their remote domains, as `stentor_net` does.
//!
//! A connection delivers stanzas in order, to one member. If it breaks, everything under way is lost, also
//! acknowledgements. Some connections have no acknowledgements, so that the cluster has to send pings.

use crate::abroad::{ABROAD, Home, translated};
use crate::queue::End;
use crate::random::Random;
use crate::stage::{Happening, Id, InMember, Place, Stage, ToProcess};
use std::collections::BTreeMap;
use stentor_engine::{Ask, Command, Event, Key, Lost, PeerLink, PeerNews, PeerOrder};
use stentor_xmpp::{BareJid, Condition, Kind, Stanza};

/// The longest time until a cluster notices that a connection is lost.
const NOTICED: u64 = 10_000;
/// The chance per mille that a connection has no acknowledgements.
const WITHOUT_ACKS: u64 = 300;

/// The two ends of an event: the cluster with the entity that ordered the connection, and the other one.
pub(crate) struct Ends<'a> {
    pub home: &'a mut Stage,
    pub there: &'a mut Stage,
}

#[derive(Debug)]
struct Connection {
    /// The cluster that ordered it.
    side: usize,
    home: Home,
    link: PeerLink,
    to: Place,
    has_acks: bool,
    sent: u64,
    /// Stanzas were handled up to this number.
    handled: u64,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct Wire {
    random: Random,
    /// The longest delay.
    most: u64,
    connections: BTreeMap<u64, Connection>,
    serial: u64,
    /// True if the clusters cannot reach each other.
    pub is_cut: bool,
    /// Messages by their cluster and id: how often each was sent, and the last connection.
    pub messages: BTreeMap<(usize, Id), (u32, u64)>,
    /// How often an error was sent back for each message.
    pub answers: BTreeMap<(usize, Id), u32>,
    /// The number of stanzas, and the number of errors among them.
    pub stanzas: u64,
    pub errors: u64,
    pub breaks: u64,
}

impl Wire {
    pub(crate) fn new(mut random: Random) -> Self {
        let most = *random.pick(&[2, 50, 500]).unwrap_or(&2);
        Self {
            random,
            most,
            connections: BTreeMap::new(),
            serial: 0,
            is_cut: false,
            messages: BTreeMap::new(),
            answers: BTreeMap::new(),
            stanzas: 0,
            errors: 0,
            breaks: 0,
        }
    }

    /// The cluster that ordered this connection.
    pub(crate) fn side(&self, connection: u64) -> Option<usize> {
        self.connections.get(&connection).map(|connection| connection.side)
    }

    /// Carries out an order of a cluster.
    pub(crate) fn order(&mut self, side: usize, home: Home, order: PeerOrder, ends: &mut Ends<'_>) {
        match order {
            PeerOrder::Connect(link, _) => self.connect(side, home, link, ends),
            PeerOrder::Send(link, stanza) => {
                if let Some(number) = self.find(side, &home, link) {
                    self.send(number, &stanza, ends);
                }
            }
            PeerOrder::Close(link) => {
                if let Some(number) = self.find(side, &home, link) {
                    self.end(number, Lost::Closed, ends);
                }
            }
        }
    }

    fn find(&self, side: usize, home: &Home, link: PeerLink) -> Option<u64> {
        let is_it = |it: &Connection| (it.side, it.link) == (side, link) && it.home == *home;
        self.connections.iter().find(|(_, it)| is_it(it)).map(|(number, _)| *number)
    }

    fn connect(&mut self, side: usize, home: Home, link: PeerLink, ends: &mut Ends<'_>) {
        let to = self.random.pick(&ends.there.serving).copied().filter(|_| !self.is_cut);
        let Some(to) = to else {
            let why = Lost::Failed(Condition::RemoteServerTimeout.into());
            return self.report_lost(&home, link, why, ends);
        };
        self.serial += 1;
        let has_acks = !self.random.chance(WITHOUT_ACKS);
        let connection = Connection { side, home, link, to, has_acks, sent: 0, handled: 0 };
        self.connections.insert(self.serial, connection);
        for stage in [&mut *ends.home, &mut *ends.there] {
            if let Some(abroad) = &mut stage.abroad {
                abroad.open.insert(self.serial);
            }
        }
        self.report(
            self.serial,
            PeerNews::Ready { link, is_managed: has_acks, stanza_bytes_max: None },
            ends,
        );
        // The other cluster learns that this one can be reached.
        let domain = BareJid::parse(ABROAD).expect("a domain");
        let called = InMember::Event(Key::Domain(domain), Event::Command(Ask(0), Command::Called));
        self.deliver(self.serial, to, called, ends.there);
    }

    fn send(&mut self, number: u64, stanza: &Stanza, ends: &mut Ends<'_>) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        connection.sent += 1;
        let (side, to, count) = (connection.side, connection.to, connection.sent);
        self.stanzas += 1;
        self.errors += u64::from(stanza.is_error());
        ends.home.trace(|| format!("wire {number}.{count}: {}", String::from_utf8_lossy(&stanza.to_bytes())));
        if stanza.kind() == Kind::Message && !stanza.is_error() {
            self.note(side, number, stanza, ends);
        } else if let Some(id) = Id::find_answered(&stanza.to_bytes()) {
            *self.answers.entry((1 - side, id)).or_default() += 1;
        }
        self.deliver(number, to, InMember::Foreign(number, translated(stanza)), ends.there);
    }

    /// Checks that a message is sent again only if its last connection has ended, or if its client sent it again.
    fn note(&mut self, side: usize, number: u64, stanza: &Stanza, ends: &mut Ends<'_>) {
        let Some(id) = Id::find(&stanza.to_bytes()) else { return };
        let home = self.connections.get(&number).map(|connection| &connection.home);
        let (count, last) = self.messages.entry((side, id)).or_default();
        let before = self.connections.get(last).map(|connection| &connection.home);
        // An entity that was replaced may not know it yet.
        if before.is_some() && before == home && !ends.home.history.is_doubtful(id) {
            ends.home.history.violate(format!("{id} was sent again while its connection was open"));
        }
        (*count, *last) = (*count + 1, number);
    }

    /// The stanzas up to this number were handled. If the connection has acknowledgements, one leaves.
    pub(crate) fn handled(&mut self, connection: u64, number: u64, ends: &mut Ends<'_>) {
        let Some(it) = self.connections.get_mut(&connection).filter(|it| it.handled < number) else { return };
        it.handled = number;
        if it.has_acks {
            let news = PeerNews::Handled(it.link, number);
            self.report(connection, news, ends);
        }
    }

    /// The connections whose ends fulfil a condition: the cluster that ordered it, its process, and the other one.
    pub(crate) fn broken(&self, is_broken: impl Fn(usize, Place, Place) -> bool) -> Vec<u64> {
        let is_broken = |it: &Connection| is_broken(it.side, it.home.place, it.to);
        self.connections.iter().filter(|(_, it)| is_broken(it)).map(|(number, _)| *number).collect()
    }

    /// A connection ends. Everything under way on it is lost.
    pub(crate) fn end(&mut self, number: u64, why: Lost, ends: &mut Ends<'_>) {
        let Some(it) = self.connections.remove(&number) else { return };
        for stage in [&mut *ends.home, &mut *ends.there] {
            if let Some(abroad) = &mut stage.abroad {
                abroad.open.remove(&number);
            }
        }
        self.breaks += u64::from(why != Lost::Closed);
        self.report_lost(&it.home, it.link, why, ends);
    }

    fn report_lost(&mut self, home: &Home, link: PeerLink, why: Lost, ends: &mut Ends<'_>) {
        let news = InMember::News(home.key.clone(), home.epoch, PeerNews::Lost(link, why));
        let delay = self.random.below(NOTICED);
        ends.home.queue.after(delay, Happening::Process(home.place, ToProcess::Member(news)));
    }

    /// Sends news to the entity that ordered the connection.
    fn report(&mut self, number: u64, news: PeerNews, ends: &mut Ends<'_>) {
        let Some(Connection { home, .. }) = self.connections.get(&number) else { return };
        let news = InMember::News(home.key.clone(), home.epoch, news);
        self.deliver(number, home.place, news, ends.home);
    }

    fn deliver(&mut self, number: u64, to: Place, what: InMember, stage: &mut Stage) {
        let delay = self.random.below(self.most + 1);
        let what = Happening::Process(to, ToProcess::Peer(number, what));
        stage.queue.send(to.at, End::Peer(number), End::Process, delay, what);
    }
}
