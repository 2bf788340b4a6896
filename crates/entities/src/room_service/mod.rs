//! The room service of a host (XEP-0045 6.1 to 6.3). It keeps the [`directory`] of rooms in the store. Rooms report by
//! reliable mail how they are listed ([`listing`]).

mod finder;
mod listing;
mod requests;
mod words;
mod xep_0433_search;

pub(crate) use listing::Listing;

use crate::directory::{self, BUILD_TIMER, Index, LISTED, Read, Reports, Requests};
use crate::mail::Mail;
use crate::protocol::{Internal, operators::Erase, rooms};
use crate::{Hosts, erasure};
use requests::Request;
use std::sync::Arc;
use stentor_engine::{Command, Effects, Entity, Epoch, Event, Forward, Key, Now};
use stentor_engine::{Outcome, Planted, Query, Reply, Retirement, Rows, Write};
use stentor_xmpp::{BareJid, Condition, Stanza};

/// The entity of a host's room service.
#[derive(Debug)]
pub struct RoomService {
    service: BareJid,
    hosts: Arc<Hosts>,
    index: Index,
    reports: Reports,
    requests: Requests<Request, ()>,
    mail: Mail,
    /// The store could not be read.
    is_unreadable: bool,
}

impl Entity for RoomService {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let service = Self {
            service: key.jid().clone(),
            hosts: Arc::clone(hosts),
            index: Index::default(),
            reports: Reports::default(),
            requests: Requests::default(),
            mail: Mail::new(key, hosts.planted),
            is_unreadable: false,
        };
        (service, Index::queries().into())
    }

    fn loaded(&mut self, _now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let [Rows::Records(state), Rows::Records(first)] = &rows[..] else {
            return self.is_unreadable = true;
        };
        self.index = Index::recover(state, first);
        if !self.hosts.has_rooms(self.service.domain()) {
            // This may be a publish-subscribe service that was turned off. Its listings are no rooms.
            self.index.pause();
        }
        self.advance(effects);
    }

    fn handle(&mut self, _now: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.hosts.decline(event, effects);
        }
        match event {
            Event::Forward(forward) => self.forwarded(forward, effects),
            Event::Relay(stanza) => self.relayed(&stanza, effects),
            Event::Rows(token, rows) => match self.requests.questions.answered(token) {
                Some(Read::Own(())) => self.apply_batch(rows, effects),
                Some(Read::Request(request)) => self.found(request, rows, effects),
                None => {}
            },
            Event::Timer(BUILD_TIMER) => self.index.resume(),
            Event::Command(ask, Command::Deliver(delivery)) => {
                let reply = self.mail.known_delivery(&delivery).unwrap_or_else(|| {
                    self.relayed(&delivery.stanza, effects);
                    self.mail.delivered(&delivery, effects)
                });
                effects.reply(ask, reply);
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, Command::Request(request)) if Erase::is_in(&request) => {
                let reply = self.erase(&request, effects);
                effects.reply(ask, reply);
            }
            Event::Command(ask, Command::Request(stanza)) => self.list_all(ask, stanza, effects),
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            _ => {}
        }
        self.advance(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(self, effects: &mut Effects) {
        self.hand_over(effects);
    }

    fn hand_over(self, effects: &mut Effects) -> Vec<Event> {
        self.requests.into_all().filter_map(|request| request.hand_over(effects)).collect()
    }

    fn retire(&mut self, _now: Now, _why: Retirement, _effects: &mut Effects) {
        self.index.pause();
    }

    fn is_idle(&self) -> bool {
        self.reports.is_empty() && self.requests.len() == 0
    }

    /// If its domain is added later, the address may need an entity of another kind.
    fn is_vacant(&self) -> bool {
        !self.hosts.has_rooms(self.service.domain())
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl RoomService {
    /// Handles mail. Rooms report how they are listed. Messages from people are refused.
    fn forwarded(&mut self, forward: Forward, effects: &mut Effects) {
        if matches!(forward.name.sender, Key::Room(_)) {
            return self.reports.push(forward);
        }
        self.mail.confirm(forward.name, Outcome::Refused(Condition::ServiceUnavailable.into()), effects);
    }

    /// Handles a request of [`erasure`].
    fn erase(&mut self, request: &Stanza, effects: &mut Effects) -> Reply {
        if !self.is_idle() {
            return Reply::Exists;
        }
        erasure::answer(&self.hosts, self.service.domain(), request, effects).unwrap_or_else(|| {
            effects.write(Write::Erase);
            (self.index, self.mail) = (Index::recover(&[], &[]), self.mail.anew());
            Reply::Done
        })
    }

    /// Begins the next batch, and the requests whose turn has come.
    fn advance(&mut self, effects: &mut Effects) {
        if !self.reports.is_busy() && (!self.reports.is_empty() || self.index.is_building()) {
            let rooms = self.reports.upcoming().map(|forward| forward.name.sender.jid().as_str());
            let queries = self.reports.begin([directory::named(LISTED, rooms), self.index.portion()]);
            self.requests.ask_own((), queries, effects);
        }
        while let Some(request) = self.requests.next(&self.reports) {
            self.read_for(request, effects);
        }
    }

    fn apply_batch(&mut self, rows: Vec<Rows>, effects: &mut Effects) {
        let Some([listed, portion]) = self.reports.take_rows(rows) else {
            self.reports.discard();
            return self.index.retry_later(effects);
        };
        if let Some(portion) = portion {
            self.index.build::<Listing>(&portion, effects);
        }
        let mut listed = directory::listings(&listed.unwrap_or_default());
        for Forward { name, previous, stanza } in self.reports.finish(&mut self.mail) {
            if let Some(outcome) = self.mail.known(&name, previous) {
                self.mail.confirm(name, outcome, effects);
                continue;
            }
            if let Some(rooms::Listed { listing }) = rooms::Listed::within(&stanza) {
                let room = name.sender.jid().as_str();
                self.index.change(room, listed.remove(room).as_ref(), listing.as_ref(), effects);
                listed.extend(listing.map(|listing| (room.into(), listing)));
            }
            self.mail.decided(name, previous, Outcome::Accepted, effects);
        }
        self.index.store(effects);
    }
}
