//! A publish-subscribe service (XEP-0060). This entity knows which nodes exist, and the affiliations and
//! subscriptions of each person. Nodes report both by reliable mail ([`reports`]). Requests to a node go directly to
//! that node ([`super::model::address`]), so publications never pass through the service.

mod expiry;
pub(crate) mod leaving;
mod pending;
mod people;
pub(crate) mod reports;
mod requests;

use super::model::address;
use crate::Hosts;
use crate::mail::{Mail, SEEN};
use crate::stored;
use expiry::{SWEPT, Sweeping};
use leaving::{LEAVING, Leaving};
pub(crate) use pending::{AUTHORIZATION, is_command, stage};
use people::Reads;
use reports::{Listing, Person};
use requests::Answer;
pub(crate) use requests::names_node;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use stentor_engine::{
    Collection, Command, Effects, Entity, Epoch, Event, Forward, Key, Now, Outcome, Planted, Query, Reply,
    Retirement, Rows,
};
use stentor_xmpp::{BareJid, Condition, Jid};

/// One record for each node, by its name.
const LISTED: Collection = Collection("listed");
/// One record for each pair of a person and a node.
const PEOPLE: Collection = Collection("people");
/// Nodes of one service.
const NODES_MAX: u32 = 100_000;
/// Milliseconds that the service waits for a node that is being created.
const COMING_TIME: u64 = 60_000;

/// See the module.
#[derive(Debug)]
pub struct NodeService {
    service: BareJid,
    hosts: Arc<Hosts>,
    nodes: BTreeMap<Box<str>, Listing>,
    /// The number of nodes that each person has created.
    created: HashMap<Box<str>, u32>,
    /// Nodes that are being created: by whom, and since when on the monotonic clock.
    coming: HashMap<Box<str>, (BareJid, u64)>,
    /// The number of nodes whose names the service chose.
    named: u64,
    mail: Mail,
    reads: Reads,
    sweeping: Sweeping,
    leaving: Leaving,
    /// The store could not be read.
    is_unreadable: bool,
}

impl Entity for NodeService {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let service = Self {
            service: key.jid().clone(),
            hosts: Arc::clone(hosts),
            nodes: BTreeMap::new(),
            created: HashMap::new(),
            coming: HashMap::new(),
            named: 0,
            // Each node reports. If the service forgot some of them, it would write and remove a record for each report.
            mail: Mail::new(key, hosts.planted).remember(NODES_MAX as usize),
            reads: Reads::default(),
            sweeping: Sweeping::default(),
            leaving: Leaving::default(),
            is_unreadable: false,
        };
        let all = |collection| Query::Records { collection, after: None, limit: NODES_MAX };
        let leaving = Query::Records { collection: LEAVING, after: None, limit: u32::MAX };
        (service, vec![all(LISTED), all(SEEN), all(SWEPT), leaving, Query::Tail])
    }

    fn loaded(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let Ok([Rows::Records(listed), Rows::Records(seen), swept, Rows::Records(leaving), Rows::Tail(tail)]) =
            <[Rows; 5]>::try_from(rows)
        else {
            return self.is_unreadable = true;
        };
        self.mail.recover_tail(tail);
        self.sweeping = Sweeping::recover(&swept);
        for record in listed {
            if let Some(listing) = stored::read(&record.value) {
                self.list(record.key, Some(listing));
            }
        }
        for record in &seen {
            if let Some(sender) =
                Jid::parse(&record.key).ok().and_then(|sender| self.hosts.entity_of(&sender))
            {
                self.mail.recover_seen(sender, &record.value);
            }
        }
        self.recover_removals(leaving, effects);
        self.sweep_later(now, effects);
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        match event {
            Event::Forward(forward) if !self.is_unreadable => self.forwarded(now, forward, effects),
            Event::Relay(stanza) => self.relayed(now, &stanza, effects),
            Event::Rows(token, rows) if self.take_found_nodes(now, token, &rows, effects) => {}
            Event::Rows(token, rows) => self.found(token, rows, effects),
            Event::Timer(expiry::TIMER) if !self.is_unreadable => self.sweep(now, effects),
            Event::Timer(leaving::TIMER) => self.continue_removals(effects),
            Event::Command(ask, Command::Deliver(delivery)) => {
                let reply = self.mail.known_delivery(&delivery).unwrap_or_else(|| {
                    self.relayed(now, &delivery.stanza, effects);
                    self.mail.delivered(&delivery, effects)
                });
                effects.reply(ask, reply);
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            _ => {}
        }
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(self, _effects: &mut Effects) {}

    fn hand_over(mut self, _effects: &mut Effects) -> Vec<Event> {
        self.reads.take().chain(self.leaving.take()).map(Event::Relay).collect()
    }

    fn retire(&mut self, _now: Now, _why: Retirement, _effects: &mut Effects) {}

    fn is_idle(&self) -> bool {
        self.reads.is_empty() && self.leaving.is_empty() && !self.sweeping.is_under_way()
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl NodeService {
    /// Handles mail. Nodes report how they are listed, and people's affiliations and subscriptions. Accounts report
    /// their removal. Messages from people are refused.
    fn forwarded(&mut self, now: Now, forward: Forward, effects: &mut Effects) {
        if leaving::is_removal(&forward.stanza) {
            return self.take_removal(forward, effects);
        }
        let Forward { name, previous, stanza } = forward;
        let node = match &name.sender {
            Key::Node(node) => address::name_of(node),
            _ => None,
        };
        let Some(node) = node else {
            if stanza.is_error() {
                self.bounced(&stanza, effects);
                return self.mail.confirm(name, Outcome::Accepted, effects);
            }
            let refused = Outcome::Refused(Condition::ServiceUnavailable.into());
            return self.mail.confirm(name, refused, effects);
        };
        if let Some(outcome) = self.mail.known(&name, previous) {
            return self.mail.confirm(name, outcome, effects);
        }
        for person in Person::all_of(&stanza) {
            let key = people::key(&person.jid, &node);
            if person.is_somebody() {
                effects.put(PEOPLE, key, person.to_json());
            } else {
                self.leaving.ended(&key, effects);
                effects.delete(PEOPLE, key);
            }
        }
        if let Some(listing) = Listing::of(&stanza) {
            let expires = listing.as_ref().is_some_and(|listing| listing.expires);
            match &listing {
                Some(listing) => {
                    effects.put(LISTED, node.clone(), serde_json::json!(listing).to_string());
                }
                None => effects.delete(LISTED, node.clone()),
            }
            self.list(node, listing);
            if expires {
                self.sweep_later(now, effects);
            }
        }
        self.mail.decided(name, previous, Outcome::Accepted, effects);
    }

    fn list(&mut self, node: Box<str>, listing: Option<Listing>) {
        self.coming.remove(&node);
        if let Some(listing) = &listing {
            *self.created.entry(listing.by.clone()).or_default() += 1;
        }
        let before = match listing {
            Some(listing) => self.nodes.insert(node, listing),
            None => self.nodes.remove(&node),
        };
        if let Some(before) = before
            && let Some(count) = self.created.get_mut(&before.by)
        {
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.created.remove(&before.by);
            }
        }
    }
}
