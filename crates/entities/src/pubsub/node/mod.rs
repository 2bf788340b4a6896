//! A node of a publish-subscribe service: XEP-0060 Publish-Subscribe, version 1.30.0. It is an entity of its own, on
//! the member that owns its slot, so a busy service is spread over all members.
//!
//! [`super::model`] has the rules for all nodes. Each item and each subscription is a record. [`items`] and
//! [`subscribers`] keep in memory what each publication needs. Notifications that must not be lost are sent by
//! [`Mail`], in the same write as the item. Others are sent after that write. In a large node, most subscribers get
//! theirs from a [`relay`].
//!
//! Not here: collections (XEP-0248), several subscriptions of one address, delivery by presence, digests, and message
//! bodies made of payloads.

mod access;
mod affiliations;
mod expiry;
mod following;
mod items;
mod load;
mod notify;
mod other_hosts;
mod owner;
mod people;
mod publish;
mod rates;
mod read;
mod relation;
mod relay;
mod repeats;
mod requests;
mod submitted;
mod subscribe;
mod subscribers;
mod transfer;

use super::model::{Affiliation, Node, address};
use super::service::parts;
use crate::mail::{Mail, REPEAT};
use crate::protocol::nodes::{self, Removed, Wake};
use crate::protocol::{Internal, Payload, operators::Special};
use crate::state::Questions;
use crate::transfer::answer;
use crate::{Hosts, erasure};
use expiry::Expiry;
use items::Items;
use load::Founded;
use rates::Rates;
use read::Read;
use relation::Relations;
use repeats::Signals;
use std::sync::Arc;
use stentor_engine::{Collection, Command, Effects, Entity, Epoch, Event, Forward, Key};
use stentor_engine::{Now, Outcome, Planted, Query, Reply, Retirement, Rows, Write};
use stentor_xmpp::{BareJid, Condition, Jid, Kind, Stanza};
use subscribers::Subscribers;

pub(crate) use load::defaults;
pub(crate) use people::People;
pub(crate) use relay::Relay;
pub(crate) use subscribers::default_options;
pub(crate) use transfer::EXPORTED;

/// Single records: the creation of the node, the node itself, the time at which it is woken, and its import.
const NODE: Collection = Collection("node");
/// One record for each subscription, by the subscribed address.
const SUBSCRIBERS: Collection = Collection("subscribers");

/// The tokens of timers. 0 is [`REPEAT`].
mod timer {
    /// Removes settled entries from the log.
    pub(super) const SETTLE: u64 = 1;
    /// Removes expired items.
    pub(super) const EXPIRE: u64 = 2;
}

/// The entity of one PubSub node.
#[derive(Debug)]
pub struct ServiceNode {
    key: Key,
    /// The address of the service, which people use in requests.
    service: BareJid,
    name: Box<str>,
    hosts: Arc<Hosts>,
    /// `None` if nobody has created the node.
    founded: Option<Founded>,
    /// Set if the node was imported, or is being imported.
    imported: Option<Box<crate::transfer::Imported>>,
    /// Set once a backend has submitted a stanza with an idempotency key.
    receipts: Option<Box<crate::submission::Latest>>,
    node: Node,
    items: Items,
    subscribers: Subscribers,
    mail: Mail,
    rates: Rates,
    signals: Signals,
    reads: Questions<Read>,
    relations: Relations,
    /// The number of notifications since it was loaded.
    events: u64,
    is_settle_due: bool,
    expiry: Expiry,
    /// True if the node reports people to the parts of its service, and not to the service itself.
    has_parts: bool,
    /// The store could not be read, so the node decides nothing.
    is_unreadable: bool,
}

impl Entity for ServiceNode {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let node = Self {
            service: key.jid().to_domain(),
            name: address::name_of(key.jid()).unwrap_or_default(),
            hosts: Arc::clone(hosts),
            founded: None,
            imported: None,
            receipts: None,
            node: Node::new(defaults()),
            items: Items::default(),
            subscribers: Subscribers::of_node(key.jid()),
            mail: Mail::new(key.clone(), hosts.planted),
            rates: Rates::default(),
            signals: Signals::default(),
            reads: Questions::default(),
            relations: Relations::default(),
            events: 0,
            is_settle_due: false,
            expiry: Expiry::default(),
            has_parts: true,
            is_unreadable: false,
            key,
        };
        (node, load::queries())
    }

    fn loaded(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        self.is_unreadable = self.load(now, rows, effects).is_none();
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.hosts.decline(event, effects);
        }
        if matches!(event, Event::Forward(_) | Event::Relay(_) | Event::Command(..)) {
            self.expire(now, effects);
        }
        let expired = effects.writes().len();
        match event {
            Event::Forward(forward) => self.forwarded(now, forward, effects),
            Event::Relay(stanza) => self.relayed(now, &stanza, effects),
            Event::Confirm(confirm) => self.confirmed(now, confirm, effects),
            Event::Rows(token, rows) => self.found(now, token, rows, effects),
            Event::Timer(REPEAT) => self.mail.repeat_due(now, effects),
            Event::Timer(timer::SETTLE) => self.settle(now, effects),
            Event::Timer(timer::EXPIRE) => return self.expiry_runs_out(now, effects),
            Event::Command(ask, Command::Deliver(delivery)) => {
                let reply = self.mail.known_delivery(&delivery).unwrap_or_else(|| {
                    self.relayed(now, &delivery.stanza, effects);
                    self.mail.delivered(&delivery, effects)
                });
                effects.reply(ask, reply);
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, Command::Request(it)) => {
                let reply = match Special::decode(it.payload().as_ref()) {
                    Some(Special::Erase(_)) => self.erase(now, &it, effects),
                    Some(Special::Submission(submission)) => self.submitted(now, &it, submission, effects),
                    Some(Special::Portion(portion)) => {
                        let reply = answer(self, now, &it, &portion, effects);
                        self.tell_relays(now, effects);
                        return effects.reply(ask, reply);
                    }
                    _ => Reply::NotFound,
                };
                effects.reply(ask, reply);
            }
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            _ => {}
        }
        self.tell_relays(now, effects);
        self.watch_use(expired, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
        self.subscribers.find(hosts);
    }

    fn hand_over(mut self, _effects: &mut Effects) -> Vec<Event> {
        let reads = self.reads.into_all().filter_map(Read::into_request);
        reads.chain(self.relations.take()).map(Event::Relay).collect()
    }

    fn retire(&mut self, now: Now, _: Retirement, effects: &mut Effects) {
        self.settle(now, effects);
    }

    fn is_idle(&self) -> bool {
        self.mail.is_quiet() && self.mail.settled() == 0 && self.reads.is_empty() && self.relations.is_empty()
    }

    fn is_vacant(&self) -> bool {
        self.founded.is_none() && self.mail.is_quiet()
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl ServiceNode {
    /// Handles a message that must not be lost: an owner approves a subscription. It is decided once, and each repeat
    /// gets the same answer.
    fn forwarded(&mut self, now: Now, forward: Forward, effects: &mut Effects) {
        let Forward { name, previous, stanza } = forward;
        let is_report = nodes::Relations::is_in(&stanza);
        if self.founded.is_none() {
            // The answer for a node that does not exist is always the same, so it need not be remembered.
            let refused = Outcome::Refused(Condition::ItemNotFound.into());
            return self.mail.confirm(name, if is_report { Outcome::Accepted } else { refused }, effects);
        }
        match self.mail.known(&name, previous) {
            Some(outcome) => self.mail.confirm(name, outcome, effects),
            None if is_report => {
                self.learn_relations(now, &stanza, effects);
                self.mail.decided(name, previous, Outcome::Accepted, effects);
            }
            None => {
                let outcome =
                    self.approve(now, &stanza, effects).map_or_else(Outcome::Refused, |()| Outcome::Accepted);
                self.mail.decided(name, previous, outcome, effects);
            }
        }
    }

    fn relayed(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.hosts.turn_away(self.service.domain(), stanza, effects) {
            return;
        }
        match stanza.kind() {
            Kind::Iq => self.asked(now, stanza, effects),
            Kind::Message if stanza.from().is_some_and(|from| from.as_str() == self.service.as_str()) => {
                self.obey_service(now, stanza, effects);
            }
            Kind::Message if !stanza.is_error() => {
                if let Err(error) = self.approve(now, stanza, effects) {
                    self.hosts.refuse(stanza, error, effects);
                }
            }
            Kind::Presence => self.came_online(stanza, effects),
            Kind::Message => {
                if let Some((from, error)) = stanza.from().zip(stanza.error()) {
                    self.bounced(now, from, &error, effects);
                }
            }
        }
    }

    /// Handles a message of the service, or of one of its parts. Each gets a report as its answer.
    fn obey_service(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if let Some(Wake { at }) = Wake::within(stanza) {
            return self.report_due(now, Some(at), effects);
        }
        let Some(Removed { jid: Some(who) }) = Removed::within(stanza) else { return };
        self.account_removed(now, &who, effects);
        // An earlier node of this name may have reported elsewhere.
        let asker = parts::named_in(stanza);
        if asker != self.part_of(&who) {
            let people = nodes::People { all: vec![self.person(who)] };
            self.tell_service(now, asker, people.to_element(), effects);
        }
    }

    /// Handles a request of [`erasure`]. The node ends when its notifications have arrived.
    fn erase(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> Reply {
        if let Some(reply) = erasure::answer(&self.hosts, self.service.domain(), request, effects) {
            return reply;
        }
        if !self.mail.is_quiet() {
            return Reply::Exists;
        }
        effects.write(Write::Erase);
        self.mail = self.mail.anew();
        if self.founded.is_none() {
            self.mail.keep_tail(effects);
            return Reply::Done;
        }
        self.end(now, None, effects);
        Reply::Exists
    }

    /// True if a person is subscribed to this node.
    fn is_subscribed(&self, who: &BareJid) -> bool {
        self.subscribers.of(who).any(|(_, subscription)| subscription.is_approved)
    }

    /// The bare JIDs of the owners.
    fn owners(&self) -> impl Iterator<Item = &str> {
        self.node.affiliations().filter(|(_, what)| *what == Affiliation::Owner).map(|(owner, _)| owner)
    }

    /// The owner whom items name as their publisher, if they name an owner.
    fn first_owner(&self) -> &str {
        let is_named = self.node.config.names_owner();
        is_named.then(|| self.owners().next()).flatten().unwrap_or(self.service.as_str())
    }

    /// The address from which the node sends: that of the service.
    fn address(&self) -> Jid {
        self.service.to_jid()
    }
}
