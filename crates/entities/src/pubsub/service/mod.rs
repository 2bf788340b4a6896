//! A publish-subscribe service (XEP-0060). It keeps the [`directory`] of nodes in the store, with the number of nodes
//! of each creator, and the times at which items expire. Nodes report these by reliable mail ([`reports`]). Requests to
//! a node go directly to that node ([`super::model::address`]), so publications never pass through the service.
//!
//! The affiliations and subscriptions of each person are spread over further entities of this type, the [`parts`].

mod batch;
mod creation;
mod expiry;
pub(crate) mod leaving;
pub(crate) mod parts;
mod pending;
mod people;
pub(crate) mod reports;
mod requests;

use crate::directory::{self, BUILD_TIMER, Index, Read, Reports, Requests};
use crate::mail::Mail;
use crate::protocol::nodes::Removed;
use crate::protocol::{Internal, operators::Erase};
use crate::{Hosts, erasure};
use batch::Batch;
pub(crate) use creation::CREATED;
use creation::Creations;
use expiry::Expiry;
use leaving::Leaving;
pub(crate) use pending::{AUTHORIZATION, is_command, stage};
pub(crate) use people::PEOPLE;
use requests::Request;
pub(crate) use requests::names_node;
use std::sync::Arc;
use stentor_engine::{Append, Command, Effects, Entity, Epoch, Event, Forward, Key, LogId};
use stentor_engine::{Now, Outcome, Planted, Query, Reply, Retirement, Rows, Write};
use stentor_xmpp::{BareJid, Condition, Stanza};

/// What the service reads for its own work.
#[derive(Debug)]
enum Work {
    /// The records that a batch replaces.
    Batch,
    /// The counts of further creators, for a batch.
    Counts,
    /// Nodes whose items expire.
    Due,
    /// Removals that are under way.
    Leaving,
}

/// The tokens of timers. 0 is [`BUILD_TIMER`].
mod timer {
    /// Asks nodes again to forget a removed account.
    pub(super) const LEAVING: u64 = 1;
    /// Tokens from this one on wake nodes whose items expire.
    pub(super) const EXPIRY: u64 = 2;
}

/// The entity of a PubSub service, or of one of its parts.
#[derive(Debug)]
pub struct NodeService {
    service: BareJid,
    /// The number of this part. `None` for the service itself.
    part: Option<u16>,
    hosts: Arc<Hosts>,
    index: Index,
    mail: Mail,
    reports: Reports,
    batch: Batch,
    creations: Creations,
    requests: Requests<Request, Work>,
    expiry: Expiry,
    leaving: Leaving,
    /// False if this entity has stored nobody's affiliations and subscriptions.
    has_people: bool,
    /// The entity is about to end, and begins no work by itself.
    is_retiring: bool,
    /// The store could not be read.
    is_unreadable: bool,
}

impl Entity for NodeService {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let service = Self {
            service: key.jid().to_domain(),
            part: parts::number_in(key.jid()),
            hosts: Arc::clone(hosts),
            index: Index::default(),
            mail: Mail::new(key, hosts.planted),
            reports: Reports::default(),
            batch: Batch::default(),
            creations: Creations::default(),
            requests: Requests::default(),
            expiry: Expiry::default(),
            leaving: Leaving::default(),
            has_people: false,
            is_retiring: false,
            is_unreadable: false,
        };
        let [state, first] = Index::queries();
        (service, vec![state, first, directory::following(PEOPLE, None, 1), Query::Tail])
    }

    fn loaded(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let [Rows::Records(state), Rows::Records(first), Rows::Records(people), Rows::Tail(tail)] = &rows[..]
        else {
            return self.is_unreadable = true;
        };
        self.index = Index::recover(state, first);
        self.has_people = !people.is_empty();
        self.mail.recover_tail(*tail);
        if *tail > LogId(0) {
            self.recover_removals(effects);
            self.read_due(now, None, effects);
        }
        self.advance(effects);
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.hosts.decline(event, effects);
        }
        match event {
            Event::Forward(forward) => self.forwarded(forward, effects),
            Event::Relay(stanza) => self.relayed(now, &stanza, effects),
            Event::Rows(token, rows) => match self.requests.questions.answered(token) {
                Some(Read::Own(Work::Batch)) => self.take_batch_rows(now, rows, effects),
                Some(Read::Own(Work::Counts)) => self.take_counts(now, rows, effects),
                Some(Read::Own(Work::Due)) => self.take_due(now, rows, effects),
                Some(Read::Own(Work::Leaving)) => self.take_removals(rows, effects),
                Some(Read::Request(request)) => self.found(now, request, rows, effects),
                None => {}
            },
            Event::Timer(_) if self.is_retiring => {}
            Event::Timer(BUILD_TIMER) => self.index.resume(),
            Event::Timer(timer::LEAVING) => self.continue_removals(effects),
            Event::Timer(token) => self.expiry_runs_out(now, token, effects),
            Event::Command(ask, Command::Deliver(delivery)) => {
                let reply = self.mail.known_delivery(&delivery).unwrap_or_else(|| {
                    self.relayed(now, &delivery.stanza, effects);
                    self.mail.delivered(&delivery, effects)
                });
                effects.reply(ask, reply);
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, Command::Request(request)) if Erase::is_in(&request) => {
                let reply = self.erase(&request, effects);
                effects.reply(ask, reply);
            }
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            _ => {}
        }
        self.advance(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn hand_over(mut self, _effects: &mut Effects) -> Vec<Event> {
        let creations = self.batch.creations.into_iter().chain(self.creations.take_all());
        let requests = self.requests.into_all().filter_map(Request::into_stanza);
        creations.map(|creation| creation.stanza).chain(requests).map(Event::Relay).collect()
    }

    fn retire(&mut self, _now: Now, _why: Retirement, _effects: &mut Effects) {
        self.is_retiring = true;
        self.index.pause();
    }

    fn is_idle(&self) -> bool {
        self.reports.is_empty()
            && self.requests.len() == 0
            && self.leaving.is_empty()
            && self.expiry.is_empty()
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl NodeService {
    /// Handles mail. Nodes report how they are listed, and people's affiliations and subscriptions. Accounts report
    /// their removal. Messages from people are refused.
    fn forwarded(&mut self, forward: Forward, effects: &mut Effects) {
        if matches!(forward.name.sender, Key::Node(_)) || Removed::is_in(&forward.stanza) {
            return self.reports.push(forward);
        }
        let outcome = if forward.stanza.is_error() {
            self.bounced(&forward.stanza, effects);
            Outcome::Accepted
        } else {
            Outcome::Refused(Condition::ServiceUnavailable.into())
        };
        self.mail.confirm(forward.name, outcome, effects);
    }

    /// Handles a request of [`erasure`].
    fn erase(&mut self, request: &Stanza, effects: &mut Effects) -> Reply {
        if !self.reports.is_empty() || self.requests.len() > 0 {
            return Reply::Exists;
        }
        erasure::answer(&self.hosts, self.service.domain(), request, effects).unwrap_or_else(|| {
            effects.write(Write::Erase);
            (*self, _) = Self::new(parts::key(&self.service, self.part), Epoch(0), &self.hosts);
            self.index = Index::recover(&[], &[]);
            Reply::Done
        })
    }

    /// Begins the next batch, and the requests whose turn has come.
    fn advance(&mut self, effects: &mut Effects) {
        if !self.reports.is_busy() {
            self.begin_batch(effects);
        }
        while let Some(request) = self.requests.next(&self.reports) {
            self.read_for(request, effects);
        }
    }

    /// Makes sure that a member loads this entity when it gets its slot. It does that for entities with a log entry.
    fn load_with_slot(&mut self, now: Now, effects: &mut Effects) {
        if self.mail.tail() == LogId(0) {
            let id = self.mail.next_id(now.unix);
            effects.append(Append { id, contact: None, value: "{\"v\":1}".into() });
        }
    }
}
