//! A remote domain: another server, treated as a slow recipient.
//!
//! A message stays in its sender's log until the peer has handled it. The peer confirms that by XEP-0198, or by its
//! answer to a ping that was sent behind the message (XEP-0199). Until then, the message is sent again on each new
//! connection, with the same id. When its time to live is over, its sender gets one error. Changes of subscriptions
//! are sent in the same way.
//!
//! Errors of messages, and other presence, are also sent again until the peer has handled them. While presence waits,
//! only the last state is kept. The stanzas of rooms wait only through a short outage ([`outage`]).
//!
//! Requests wait while a connection is being made. During a pause between attempts, they fail at once.
//!
//! A component is a remote domain too, but connects by itself ([`component`]).
//!
//! This entity stores nothing. If it is lost, the senders offer their messages again. In a planned move, presence and
//! errors go to the next entity of the domain ([`inherited`]), and no message is sent twice ([`drain`]).

mod arrival;
mod asked;
mod component;
mod connections;
mod drain;
mod guests;
mod incoming;
mod inherited;
mod limits;
mod link;
mod outage;
mod outcome;
mod purge;
mod readers;
mod receipts;
mod rival;
mod sending;
mod superseded;
mod watchers;
mod xep_0288_offers;

pub use arrival::Arrival;
pub use incoming::{Dispatch, Incoming};

use crate::protocol::stay::{Advance, Receipt};
use crate::protocol::{Internal, remote::Arrived};
use crate::{Hosts, Watched};
use drain::Drain;
use inherited::Newer;
use limits::LOOK_EVERY;
use link::{Link, Open, State};
use outage::Outage;
use outcome::Taken;
use readers::Readers;
use receipts::Rounds;
use rival::Rivals;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{Command, Effects, Entity, Epoch, Event, Forward, ForwardName, Key, Now, Outcome};
use stentor_engine::{PeerLink, PeerOrder, Planted, Query, Reply, Retirement, Rows, SessionKey, ToSession};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The only timer. It checks what is due.
const LOOK: u64 = 0;

/// The entity that sends to another server.
#[derive(Debug)]
pub struct RemoteDomain {
    key: Key,
    domain: BareJid,
    hosts: Arc<Hosts>,
    /// The links, by the served domain that sends. A component can have several ([`connections`]).
    links: BTreeMap<Box<str>, Link>,
    /// For each served domain: the stream that the other server opened, and on which it accepts stanzas from that
    /// domain.
    offers: BTreeMap<Box<str>, SessionKey>,
    /// The last number given to a connection.
    last: PeerLink,
    taken: Taken,
    /// Users whose clients are in rooms of this domain.
    guests: BTreeSet<BareJid>,
    readers: Readers,
    rounds: Rounds,
    /// Set while stanzas of the previous entity may arrive.
    newer: Option<Newer>,
    drain: Drain,
    /// True once it has dropped what waited, because it moves or the process stops.
    is_retired: bool,
    /// Further connections of the component, while it is not known whether the earlier ones still work.
    rivals: Rivals,
    /// When the next timer runs out, on the monotonic clock.
    looks: Option<u64>,
}

impl Entity for RemoteDomain {
    type Context = Arc<Hosts>;

    fn new(key: Key, _: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let domain = key.jid().clone();
        let domain = Self {
            key,
            domain,
            hosts: Arc::clone(hosts),
            links: BTreeMap::new(),
            offers: BTreeMap::new(),
            last: PeerLink(0),
            taken: Taken::default(),
            guests: BTreeSet::new(),
            readers: Readers::default(),
            rounds: Rounds::default(),
            newer: None,
            drain: Drain::default(),
            is_retired: false,
            rivals: Rivals::default(),
            looks: None,
        };
        (domain, Vec::new())
    }

    fn loaded(&mut self, now: Now, _: Vec<Rows>, _: &mut Effects) {
        // Greater than all numbers of an earlier entity, since nobody makes 256 connections in a millisecond.
        self.last = PeerLink(now.monotonic.saturating_mul(256));
        self.newer = self.hosts.is_clustered.then(|| Newer::new(now));
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        let is_time = matches!(event, Event::Timer(_));
        self.newer.take_if(|newer| newer.is_over(now));
        match event {
            // It would report the dropped stanzas as handled. Their senders ask the next entity.
            Event::Forward(_) if self.is_retired => {}
            Event::Relay(stanza)
                if self.is_retired && (Advance::is_in(&stanza) || Receipt::of(&stanza).is_some()) => {}
            Event::Forward(forward) => self.forwarded(now, forward, effects),
            // A stanza from the domain itself answers one of our pings. All others arrive by the peer's own streams.
            Event::Relay(stanza)
                if stanza.from().is_some_and(|from| from.domain() == self.domain.as_str()) =>
            {
                self.answered(now, &stanza, effects);
            }
            Event::Relay(stanza) if Arrived::is_in(&stanza) => {
                self.note_arrived(&stanza, effects);
            }
            Event::Relay(stanza) if self.inherits(&stanza) || self.advances(now, &stanza, effects) => {}
            Event::Relay(stanza) if self.gives_receipt(&stanza, effects) || self.comes_later(&stanza) => {}
            Event::Relay(mut stanza) => match (inherited::take_mark(&mut stanza), &mut self.newer) {
                (true, Some(newer)) if newer.replaces(&stanza) => {}
                (false, Some(newer)) => {
                    newer.note(&stanza);
                    self.relayed(now, stanza, effects);
                }
                _ => self.relayed(now, stanza, effects),
            },
            Event::Peer(news) => self.news(now, news, effects),
            Event::Timer(_) => self.looks = None,
            Event::Command(ask, Command::Request(request)) => {
                let reply =
                    self.purge(&request, effects).unwrap_or_else(|| self.asked(now, &request, effects));
                effects.reply(ask, reply);
            }
            Event::Command(ask, command) => {
                if matches!(command, Command::Called) {
                    // In most cases the peer offers its stream in the next moment, and no other one is needed.
                    let at = now.monotonic + LOOK_EVERY.0;
                    let until = now.unix.saturating_add(self.lives());
                    for link in self.links.values_mut() {
                        link.resume_at(at);
                        link.watchers.hope(until);
                    }
                }
                effects.reply(ask, Reply::Done);
            }
            Event::Session(session, said) => self.session(now, session, &said, effects),
            Event::MemberGone { member, .. } => self.member_gone(member, effects),
            Event::Confirm(arrived) => {
                if let Some(newer) = &mut self.newer {
                    newer.arrived.insert(ForwardName { sender: arrived.target, id: arrived.id });
                }
            }
            Event::Rows(..) | Event::Derived(..) | Event::TakenOver(_) | Event::Gathered => {}
        }
        self.look(now, is_time, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(self, effects: &mut Effects) {
        self.close_all(effects);
    }

    fn hand_over(self, effects: &mut Effects) -> Vec<Event> {
        self.close_all(effects);
        self.links.into_values().flat_map(Link::into_unrepeated).map(Event::Relay).collect()
    }

    fn retire(&mut self, now: Now, why: Retirement, effects: &mut Effects) {
        if why == Retirement::Move && !self.drain(now, effects) {
            return;
        }
        self.close_all(effects);
        self.is_retired = true;
        let links = std::mem::take(&mut self.links);
        if why == Retirement::Move {
            let unrepeated = links.into_values().flat_map(Link::into_unrepeated).map(inherited::marked);
            unrepeated.for_each(|stanza| effects.send(self.key.clone(), Event::Relay(stanza)));
        }
        self.offers.clear();
    }

    fn is_draining(&self) -> bool {
        self.has_unacknowledged()
    }

    fn is_idle(&self) -> bool {
        self.links.values().all(Link::is_idle) && self.offers.is_empty()
    }

    fn is_vacant(&self) -> bool {
        self.links.is_empty() && self.offers.is_empty()
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl RemoteDomain {
    /// Handles a message that its sender keeps until it has arrived.
    fn forwarded(&mut self, now: Now, forward: Forward, effects: &mut Effects) {
        let Forward { name, previous, stanza } = forward;
        let Some(from) = self.served(&stanza) else {
            return self.confirm_refused(name, outcome::no_sender(), effects);
        };
        let link = self.links.entry(from).or_default();
        let is_pausing = matches!(link.state, State::Pausing { .. });
        if link.has(&name) {
            if is_pausing {
                self.confirm(name, Outcome::Waiting, effects);
            }
            return;
        }
        if let Some(outcome) = self.taken.known(&name) {
            return self.confirm(name, outcome, effects);
        }
        if let State::Pausing { why, is_hopeless: true, .. } = &link.state {
            let why = why.clone();
            if self.taken.has_gap(&name, previous) {
                // An earlier message of this sender found no room here. If this one were refused, that one would
                // count as accepted.
                return self.confirm(name, Outcome::Gap, effects);
            }
            return self.confirm_refused(name, why, effects);
        }
        if link.is_full() {
            let is_open = matches!(link.state, State::Open(_));
            return self.leave(name, is_open, effects);
        }
        if self.taken.has_gap(&name, previous) {
            return self.confirm(name, Outcome::Gap, effects);
        }
        self.taken.note(&name);
        let at = outcome::sent_at(&stanza).unwrap_or(now.unix);
        let item = link.item(stanza, Some(name.clone()), at);
        link.push(item);
        if is_pausing {
            self.confirm(name, Outcome::Waiting, effects);
        }
    }

    /// Handles a stanza that its sender does not keep.
    fn relayed(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) {
        if self.hosts.informs_banned(&stanza) {
            return;
        }
        let Some(from) = self.served(&stanza) else {
            // The sender's domain is not served any more. A component gets an error, another server does not.
            let is_component = |from: &Jid| self.hosts.components.contains_key(from.domain());
            if stanza.from().is_some_and(is_component) {
                let why = outcome::no_sender().with_text("The component may not speak with other servers.");
                self.bounce(&stanza, why, effects);
            }
            return;
        };
        self.note_guest(&stanza);
        let component = self.hosts.components.get(self.domain.as_str());
        // Several users can have the same contact. Other presence is sent again, since a user may log in with it.
        let is_component = component.is_some();
        let has_contacts = component.is_some_and(|it| it.rights.presence == Watched::Contacts);
        self.links.entry(from.clone()).or_default();
        self.note_watcher(&from, &stanza, effects);
        let link = self.links.entry(from).or_default();
        let item = link.item(stanza, None, now.unix);
        let (refused, why) = match &link.state {
            State::Pausing { why, is_hopeless: true, .. } => (Some(item), why.clone()),
            State::Pausing { why, .. } => {
                let why = why.clone();
                (Outage::of(link, now, is_component).admit(link, item), why)
            }
            _ if has_contacts && link.is_told(&item.stanza) => return,
            _ if link.is_full_of_relayed() => (Some(item).filter(|item| !item.is_passing()), outcome::full()),
            _ => return link.push(item),
        };
        if let Some(item) = refused {
            self.bounce(&item.stanza, why, effects);
        }
    }

    /// The key of the link that carries a stanza. It is the sender's domain. A component's connections are for the senders
    /// of all domains.
    fn served(&self, stanza: &Stanza) -> Option<Box<str>> {
        if let Some(component) = self.hosts.components.get(self.domain.as_str()) {
            return Some(self.choose_connection(&component.host, stanza));
        }
        let domain = stanza.from()?.domain();
        let is_federated = || self.hosts.components.get(domain).is_some_and(|it| it.is_federated);
        (self.hosts.serves(domain) || is_federated()).then(|| domain.into())
    }

    /// How long a message waits for the domain, in milliseconds.
    fn lives(&self) -> u64 {
        let federation = self.hosts.federation.as_ref();
        federation.map_or(limits::COMPONENT_WAIT, |federation| federation.wait_milliseconds_max)
    }

    fn close_all(&self, effects: &mut Effects) {
        self.pass_offers_on(effects);
        self.pass_rival_on(effects);
        for link in self.links.values() {
            match &link.state {
                state if self.is_returned(state) => {}
                State::Connecting(link) => effects.peer(PeerOrder::Close(*link)),
                // The component's stream goes on. Its session attaches to the next entity of the domain.
                State::Open(Open { session: Some(session), .. }) => {
                    effects.session(*session, ToSession::Reattach);
                }
                State::Open(open) => open.close(effects),
                State::Idle | State::Pausing { .. } => {}
            }
        }
    }

    /// Sets the timer for the next check. An older timer that runs out later does no harm.
    fn look_later(&mut self, now: Now, after: u64, effects: &mut Effects) {
        let after = after.clamp(LOOK_EVERY.0, LOOK_EVERY.1);
        if self.looks.is_none_or(|looks| looks > now.monotonic + after) {
            self.looks = Some(now.monotonic + after);
            effects.timer(after, LOOK);
        }
    }
}
