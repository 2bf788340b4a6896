//! A relay of a large node: an entity that notifies some of the node's subscribers
//! (`docs/decisions/0044-large-audiences.md`). The node sends it notifications and changes of subscriptions in one chain
//! of mail.
//!
//! A relay has no log. It confirms a durable notification when all its subscribers have, so the node's outbox is its
//! queue. Its forwards have the id of the node's. After a crash it begins that notification again, and the accounts
//! recognise the repeats.

use super::SUBSCRIBERS;
use super::subscribers::{Subscribers, Subscription, with_gap_notice};
use crate::Hosts;
use crate::mail::{Mail, SEEN};
use crate::protocol::Internal;
use crate::protocol::nodes::{Receivers, Spread};
use crate::pubsub::model::address;
use crate::stored::ROWS_MAX;
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_engine::{Command, Confirm, Effects, Entity, Epoch, Event, Forward, ForwardName, Key, LogId};
use stentor_engine::{Now, Outcome, Planted, Query, Reply, Rows, Write};
use stentor_xmpp::{Condition, ErrorType, Jid, MessageType};

/// Mail of the node that waits in memory. The node repeats what is dropped beyond this.
const WAITING_MAX: usize = 4_096;
/// Milliseconds after which unconfirmed forwards are sent again.
const REPEAT_AFTER: u64 = 5_000;

/// The entity of one relay.
#[derive(Debug)]
pub(crate) struct Relay {
    key: Key,
    node: Key,
    hosts: Arc<Hosts>,
    /// At most one for each account.
    subscribers: Subscribers,
    /// Only remembers what was decided.
    mail: Mail,
    waiting: BTreeMap<LogId, Forward>,
    round: Option<Round>,
    is_timed: bool,
    is_unreadable: bool,
}

/// The durable notification that is under way.
#[derive(Debug)]
struct Round {
    forward: Forward,
    window: usize,
    /// The subscribers to whom it was not sent yet.
    left: Vec<Jid>,
    /// The subscribers who have not confirmed it, by account. The flag is true if the account has answered `Waiting`.
    under_way: BTreeMap<Key, (Jid, bool)>,
}

impl Entity for Relay {
    type Context = Arc<Hosts>;

    fn new(key: Key, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let relay = Self {
            node: Key::Node(address::node_of_relay(key.jid()).unwrap_or_else(|| key.jid().clone())),
            hosts: Arc::clone(hosts),
            subscribers: Subscribers::default(),
            mail: Mail::new(key.clone(), hosts.planted),
            waiting: BTreeMap::new(),
            round: None,
            is_timed: false,
            is_unreadable: false,
            key,
        };
        let all = |collection| Query::Records { collection, after: None, limit: ROWS_MAX };
        (relay, vec![all(SUBSCRIBERS), all(SEEN)])
    }

    fn loaded(&mut self, _: Now, rows: Vec<Rows>, _: &mut Effects) {
        let [Rows::Records(subscribers), Rows::Records(seen)] = rows.as_slice() else {
            return self.is_unreadable = true;
        };
        self.subscribers.recover(subscribers, &self.hosts);
        self.mail.recover_all_seen(seen, &self.hosts);
    }

    fn handle(&mut self, _: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.hosts.decline(event, effects);
        }
        match event {
            Event::Forward(forward) if forward.name.sender == self.node => self.take(forward, effects),
            Event::Forward(forward) => {
                self.mail.confirm(forward.name, Outcome::Refused(Condition::ItemNotFound.into()), effects);
            }
            Event::Confirm(confirm) => self.confirmed(confirm, effects),
            Event::Timer(_) => self.repeat(effects),
            Event::Relay(stanza) => self.hosts.refuse(&stanza, Condition::ServiceUnavailable, effects),
            Event::Command(ask, Command::Deliver(delivery)) => {
                self.hosts.refuse(&delivery.stanza, Condition::ServiceUnavailable, effects);
                effects.reply(ask, Reply::Done);
            }
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            _ => {}
        }
        self.go_on(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
        self.subscribers.find(hosts);
    }

    fn is_idle(&self) -> bool {
        self.round.is_none()
    }

    fn is_vacant(&self) -> bool {
        self.subscribers.len() == 0
    }

    fn planted(&self) -> Planted {
        self.hosts.planted
    }
}

impl Relay {
    /// Takes mail of the node. A subscription ends at once, so a ban does not wait for earlier notifications.
    fn take(&mut self, forward: Forward, effects: &mut Effects) {
        if let Some(outcome) = self.mail.known(&forward.name, None) {
            return self.mail.confirm(forward.name, outcome, effects);
        }
        let id = forward.name.id;
        if self.waiting.contains_key(&id) || self.round.as_ref().is_some_and(|it| it.forward.name.id == id) {
            return;
        }
        let changes = Receivers::within(&forward.stanza).into_iter().flat_map(|changes| changes.all);
        changes.filter(|it| it.has_ended).for_each(|it| drop(self.subscribers.remove(&it.jid, effects)));
        self.waiting.insert(id, forward);
        if self.waiting.len() > WAITING_MAX {
            self.waiting.pop_last();
        }
    }

    /// Sends what the window allows, and begins the next mail when one is done.
    fn go_on(&mut self, effects: &mut Effects) {
        loop {
            while let Some(round) = self.round.as_mut().filter(|round| round.under_way.len() < round.window)
                && let Some(to) = round.left.pop()
            {
                self.send(to, effects);
            }
            if let Some(Round { forward, .. }) = self.round.take_if(|round| round.under_way.is_empty()) {
                self.mail.decided(forward.name, forward.previous, Outcome::Accepted, effects);
            }
            let Some(next) = self.waiting.first_entry().filter(|_| self.round.is_none()) else { return };
            if let Some(gap) = self.mail.known(&next.get().name, next.get().previous) {
                return self.mail.confirm(next.remove().name, gap, effects);
            }
            let next = next.remove();
            self.begin(next, effects);
        }
    }

    fn begin(&mut self, mut forward: Forward, effects: &mut Effects) {
        if let Some(Spread { is_for_all, window }) = Spread::within(&forward.stanza) {
            Spread::remove_from(&mut forward.stanza);
            let meant = self.subscribers.iter().filter(|(_, it)| is_for_all || it.is_notified());
            let left: Vec<Jid> = meant.map(|(jid, _)| jid.clone()).collect();
            if forward.stanza.message_type() != MessageType::Headline {
                let (window, under_way) = (usize::from(window.max(1)), BTreeMap::new());
                return self.round = Some(Round { forward, window, left, under_way });
            }
            self.hosts.broadcast(&forward.stanza, &Arc::new(left), &[], effects);
        } else if let Some(Receivers { is_cleared, all }) = Receivers::within(&forward.stanza) {
            if is_cleared && self.hosts.is_being_removed(self.key.jid().domain()) {
                effects.write(Write::Erase);
                (self.subscribers, self.mail) = (Subscribers::default(), self.mail.anew());
                return self.mail.confirm(forward.name, Outcome::Accepted, effects);
            } else if is_cleared {
                self.subscribers.clear(effects);
            }
            for it in all {
                let had_gap = self.subscribers.get(&it.jid).is_some_and(|known| known.has_gap);
                match it.has_ended {
                    true => drop(self.subscribers.remove(&it.jid, effects)),
                    false => {
                        self.subscribers.put(&self.hosts, &it.jid, Subscription::of(&it, had_gap), effects)
                    }
                }
            }
        }
        self.mail.decided(forward.name, forward.previous, Outcome::Accepted, effects);
    }

    /// Forwards the round's notification, if this subscription has not ended.
    fn send(&mut self, to: Jid, effects: &mut Effects) {
        let Some((round, subscription)) = self.round.as_mut().zip(self.subscribers.get(&to)) else { return };
        let Some(account @ Key::User(_)) = subscription.key.clone() else { return };
        let stanza = with_gap_notice(round.forward.stanza.clone().with_to(to.clone()), subscription);
        let name = ForwardName { sender: self.key.clone(), id: round.forward.name.id };
        effects.send(account.clone(), Event::Forward(Forward { name, previous: None, stanza }));
        round.under_way.insert(account, (to, false));
        if !std::mem::replace(&mut self.is_timed, true) {
            effects.timer(REPEAT_AFTER, 0);
        }
    }

    fn repeat(&mut self, effects: &mut Effects) {
        self.is_timed = false;
        let under_way = self.round.as_mut().map(|round| std::mem::take(&mut round.under_way));
        under_way.into_iter().flatten().for_each(|(_, (to, _))| self.send(to, effects));
    }

    fn confirmed(&mut self, Confirm { id, target, outcome }: Confirm, effects: &mut Effects) {
        let Some(round) = self.round.as_mut().filter(|round| round.forward.name.id == id) else { return };
        let Some((to, has_waited)) = round.under_way.remove(&target) else { return };
        match outcome {
            Outcome::Accepted => self.subscribers.set_gap(&to, false, effects),
            Outcome::Refused(error) if error.kind == ErrorType::Wait => {
                self.subscribers.set_gap(&to, true, effects);
            }
            // The node decides whether the subscription ends. If this is lost, the next refusal tells it.
            Outcome::Refused(error) => {
                let reply = round.forward.stanza.clone().with_to(to).error_reply(error);
                reply.into_iter().for_each(|reply| effects.send(self.node.clone(), Event::Relay(reply)));
            }
            Outcome::Gap if has_waited => self.send(to, effects),
            Outcome::Gap => drop(round.under_way.insert(target, (to, false))),
            Outcome::Waiting => drop(round.under_way.insert(target, (to, true))),
        }
    }
}
