//! Messages that a node sends by itself: notifications to subscribers (XEP-0060 7.1.2, 12.2 to 12.4), and reports to
//! its service.

use super::load::OUTBOX_MAX;
use super::subscribers::with_gap_notice;
use super::{ServiceNode, timer};
use crate::UserLimits;
use crate::protocol::Internal;
use crate::protocol::nodes::{self, Listed, Part, People, Person, Receivers, Spread};
use crate::pubsub::model::{Access, Refusal, address, event};
use crate::pubsub::service::parts;
use std::collections::BTreeMap;
use stentor_engine::{Confirm, Effects, Event, Key, Now};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, ErrorType, Jid, MessageType, Stanza, StanzaError, ns};

/// Bytes of notifications of one node that are not confirmed.
const OUTBOX_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Settled entries that may stay in the log until the next write, and for how many milliseconds.
const SETTLED_MAX: usize = 256;
const SETTLE_AFTER: u64 = 2_000;
/// People in one report to the service.
const PEOPLE_MAX: usize = 500;

/// Durable notifications that all relays of a node have under way together. More would delay other people's messages.
const RELAYED_MAX: usize = 256;

fn outbox() -> UserLimits {
    UserLimits { outbox_max: OUTBOX_MAX, outbox_bytes_max: OUTBOX_BYTES_MAX, ..UserLimits::default() }
}

impl ServiceNode {
    /// Checks that there is room for the notifications of one more item.
    pub(super) fn check_outbox(&self) -> Result<(), Refusal> {
        let has_mail = self.node.config.is_durable() || self.subscribers.has_relays();
        let is_behind = has_mail && self.mail.is_full(&outbox(), &self.key);
        if is_behind { Err(Refusal::Behind(OUTBOX_MAX, OUTBOX_BYTES_MAX)) } else { Ok(()) }
    }

    /// Notifies the owners of a changed subscription, if they want that (`pubsub#notify_sub`).
    pub(super) fn notify_owners(&mut self, now: Now, subscriber: &Jid, state: &str, effects: &mut Effects) {
        if !self.node.config.notifies_owners() {
            return;
        }
        let mut stanza = Stanza::message(MessageType::Headline).with_from(self.address());
        stanza.set_id(Some(&self.next_id(now)));
        stanza.push(&event::subscription(&self.name, subscriber.as_str(), state));
        for owner in self.owners().filter(|owner| *owner != subscriber.bare()) {
            stanza.set_to(Jid::parse(owner).ok());
            self.hosts.send(stanza.clone(), effects);
        }
    }

    /// Notifies all subscribers who want notifications.
    pub(super) fn notify(&mut self, now: Now, event: &Element, effects: &mut Effects) {
        self.tell(now, event, false, effects);
    }

    /// Notifies all subscribers.
    pub(super) fn notify_all(&mut self, now: Now, event: &Element, effects: &mut Effects) {
        self.tell(now, event, true, effects);
    }

    /// A notification without a recipient.
    pub(super) fn notification(&mut self, now: Now, event: &Element) -> Stanza {
        let is_durable = self.node.config.is_durable();
        // 12.7: a headline is not stored for people who are offline.
        let kind = if is_durable { MessageType::Normal } else { MessageType::Headline };
        let mut stanza = Stanza::message(kind).with_from(self.address());
        stanza.set_id(Some(&self.next_id(now)));
        stanza.push(event);
        if is_durable {
            // The node keeps the items, so archives need not.
            stanza.push(&ElementBuilder::new("no-permanent-store", ns::HINTS).build());
        }
        stanza
    }

    fn next_id(&mut self, now: Now) -> String {
        self.events += 1;
        format!("{}{:x}-{:x}", event::id_start(&self.name), now.unix, self.events)
    }

    fn tell(&mut self, now: Now, event: &Element, is_for_all: bool, effects: &mut Effects) {
        if self.subscribers.len() == 0 {
            return;
        }
        let (is_durable, outbox) = (self.node.config.is_durable(), outbox());
        let stanza = self.notification(now, event);
        // The publisher also gets an answer.
        effects.make_room(self.subscribers.direct().len() + 1);
        let (mut kept, mut gaps) = (Vec::new(), Vec::new());
        for (jid, subscription) in self.subscribers.direct().filter(|(_, it)| is_for_all || it.is_notified())
        {
            let Some(target) = subscription.key.clone() else { continue };
            let stanza = stanza.clone().with_to(jid.clone());
            if !is_durable {
                effects.send(target, Event::Relay(stanza));
                continue;
            }
            // An account of this server decides itself whether it has room. A server that is away must not stop the node.
            let is_remote = matches!(target, Key::Domain(_));
            let is_left_out = is_remote && self.mail.is_full(&outbox, &target);
            if is_remote && is_left_out != subscription.has_gap {
                gaps.push((jid.clone(), is_left_out));
            }
            if !is_left_out {
                kept.push((target, with_gap_notice(stanza, subscription)));
            }
        }
        gaps.iter().for_each(|(jid, has_gap)| self.subscribers.set_gap(jid, *has_gap, effects));
        self.mail.post_all(now, kept, effects);
        if self.subscribers.has_relays() {
            self.tell_relays(now, effects);
            let relays: Vec<u16> = self.subscribers.relays().collect();
            let window = RELAYED_MAX.div_ceil(relays.len()) as u16;
            let stanza = stanza.with(&Spread { is_for_all, window }.to_element());
            relays.into_iter().for_each(|relay| self.post_to_relay(now, relay, stanza.clone(), effects));
        }
    }

    /// Sends the relays the changes of their subscriptions. Call it before a notification, and after each event.
    pub(super) fn tell_relays(&mut self, now: Now, effects: &mut Effects) {
        for (relay, Receivers { is_cleared, all }) in self.subscribers.take_changes() {
            let changes =
                all.chunks(PEOPLE_MAX).map(|all| Receivers { is_cleared: false, all: all.to_vec() });
            for changes in
                is_cleared.then(|| Receivers { is_cleared, all: Vec::new() }).into_iter().chain(changes)
            {
                self.post_to_relay(now, relay, changes.to_message(self.key.jid(), &self.service), effects);
            }
        }
    }

    fn post_to_relay(&mut self, now: Now, relay: u16, stanza: Stanza, effects: &mut Effects) {
        if let Some(relay) = address::relay(self.key.jid(), relay) {
            let stanza = stanza.with_to(relay.to_jid());
            self.mail.post(now, Key::Node(relay), stanza, effects);
        }
    }

    /// Sends a person a message that must not be lost, whatever the node's configuration.
    pub(super) fn write_to(&mut self, now: Now, to: &Jid, content: &Element, effects: &mut Effects) {
        let Some(target) = self.hosts.entity_of(to) else { return };
        let mut stanza = Stanza::message(MessageType::Normal).with_from(self.address()).with_to(to.clone());
        stanza.set_id(Some(&self.next_id(now)));
        self.mail.post(now, target, stanza.with(content), effects);
    }

    /// Removes refused messages from the log.
    pub(super) fn remove_refused(&mut self, now: Now, effects: &mut Effects) {
        while let Some((id, stanza, error)) = self.mail.first_refused() {
            let (to, error) = (stanza.to().cloned(), error.clone());
            self.mail.withdraw(id);
            effects.remove(id);
            if let Some(to) = to {
                self.bounced(now, &to, &error, effects);
            }
        }
    }

    /// Handles the answer to a message that must not be lost.
    pub(super) fn confirmed(&mut self, now: Now, confirm: Confirm, effects: &mut Effects) {
        let is_local = matches!(confirm.target, Key::User(_));
        if let Some(stanza) = self.mail.confirmed(now, confirm, effects)
            && let Some(to) = stanza.to()
        {
            self.subscribers.note(to, true);
            if is_local && stanza.has_child("body", ns::CLIENT) {
                self.subscribers.set_gap(to, false, effects);
            }
        }
        self.remove_refused(now, effects);
        match self.mail.settled() {
            0 => {}
            SETTLED_MAX.. => self.settle(now, effects),
            _ if self.is_settle_due => {}
            _ => {
                self.is_settle_due = true;
                effects.timer(SETTLE_AFTER, timer::SETTLE);
            }
        }
    }

    /// A notification came back (12.4). A subscriber who does not exist any more loses the subscription at once. Other
    /// errors are counted. An account of this server that has no room for more at the moment stays subscribed.
    pub(super) fn bounced(&mut self, now: Now, to: &Jid, error: &StanzaError, effects: &mut Effects) {
        if self.subscribers.get(to).is_none() {
            return;
        }
        let is_temporary = error.kind == ErrorType::Wait;
        let is_local = matches!(self.hosts.reader_of(to), Some(Key::User(_)));
        if is_temporary && self.node.config.is_durable() {
            self.subscribers.set_gap(to, true, effects);
        }
        if is_temporary && is_local {
            return;
        }
        if !is_temporary && matches!(error.condition, Condition::Gone | Condition::ItemNotFound) {
            self.subscribers.remove(to, effects);
            self.notify_owners(now, to, "none", effects);
            self.index(now, [to.to_bare()], effects);
        } else if self.subscribers.note(to, false) {
            self.decide(now, to, false, effects);
        }
    }

    /// Removes settled entries from the log.
    pub(super) fn settle(&mut self, now: Now, effects: &mut Effects) {
        self.is_settle_due = false;
        for settled in self.mail.take_settled(now, effects) {
            effects.remove(settled.id);
        }
    }

    /// Reports to the service how the node is listed, or that it was deleted.
    pub(super) fn list(&mut self, now: Now, effects: &mut Effects) {
        let is_public = self.node.config.access() != Access::Whitelist;
        let by = self.founded.as_ref().map(|founded| (*founded.by).into());
        let (title, is_public) = by.as_ref().map(|_| (self.node.config.title().into(), is_public)).unzip();
        let listing = Listed { by, title, is_public }.to_element();
        self.tell_service(now, None, listing, effects);
    }

    /// Reports to the service the affiliations and subscriptions of these people.
    pub(super) fn index(&mut self, now: Now, people: impl Into<Vec<BareJid>>, effects: &mut Effects) {
        let people = people.into();
        self.tell_other_hosts(now, &people, effects);
        if self.node.config.sends_last_on_presence() {
            self.tell_accounts(now, people.clone(), effects);
        }
        let mut by_part: BTreeMap<Option<u16>, Vec<Person>> = BTreeMap::new();
        for who in people {
            by_part.entry(self.part_of(&who)).or_default().push(self.person(who));
        }
        for (part, people) in by_part {
            for people in people.chunks(PEOPLE_MAX) {
                self.tell_service(now, part, People { all: people.to_vec() }.to_element(), effects);
            }
        }
    }

    /// The part of the service to which the node reports this person.
    pub(super) fn part_of(&self, who: &BareJid) -> Option<u16> {
        self.has_parts.then(|| parts::of(who))
    }

    /// A person's affiliation and subscriptions.
    pub(super) fn person(&self, jid: BareJid) -> Person {
        let subscriptions = self.subscribers.of(&jid);
        let subscriptions = subscriptions
            .map(|(jid, it)| nodes::Subscription { jid: jid.as_str().into(), state: it.state().into() })
            .collect();
        let affiliation = self.node.affiliation(jid.as_str()).filter(|_| self.founded.is_some());
        Person { affiliation: affiliation.map(|affiliation| affiliation.name().into()), subscriptions, jid }
    }

    /// Sends a report to the service, or to one of its parts.
    pub(super) fn tell_service(&mut self, now: Now, part: Option<u16>, what: Element, effects: &mut Effects) {
        let stanza = Stanza::message(MessageType::Normal).with_from(self.key.jid());
        let mut stanza = stanza.with_to(self.address()).with(&what);
        if let Some(part) = part {
            stanza.push(&Part { number: part }.to_element());
        }
        self.mail.post(now, parts::key(&self.service, part), stanza, effects);
    }
}
