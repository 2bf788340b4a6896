//! Stanzas from other entities. RFC 6121 8.5 decides what happens with them.

use super::User;
use super::contacts::{SubscriptionType, hidden_from};
use super::feature::Passing;
use super::iq::Origin;
use super::messages::{Addressed, Available, Delivery, of_message};
use super::sessions::Source;
use crate::mail::Mark;
use crate::mail::entry::{Entry, For, Way};
use std::sync::Arc;
use stentor_engine::{Effects, Now, Outcome};
use stentor_xmpp::{Condition, IqType, Kind, MessageType, PresenceType, Stanza, ns};

impl User {
    /// Decides one stanza. If `is_kept`, the sender keeps it in an outbox, and gets the outcome. Otherwise, a refusal
    /// is sent as an error stanza.
    pub(crate) fn received(
        &mut self,
        now: Now,
        stanza: Stanza,
        is_kept: bool,
        effects: &mut Effects,
    ) -> Outcome {
        if self.hosts.is_clustered && self.waits_for_missed(now, &stanza, effects) {
            return Outcome::Accepted;
        }
        if self.heard_of_room(now, &stanza, effects) {
            return Outcome::Accepted;
        }
        if self.hears_of_return(&stanza, effects) {
            return Outcome::Accepted;
        }
        // This comes before the guards. A user who blocks the component still gets its answers in the server's name.
        if self.component_answered(now, &stanza, effects) {
            return Outcome::Accepted;
        }
        let outcome = match (stanza.kind(), self.guarded(Passing::Received, &stanza)) {
            // XEP-0191 3.3: presence from a blocked sender gets no answer.
            (Kind::Presence, Some(_)) => Outcome::Accepted,
            (Kind::Message, Some(_)) if self.is_of_blocked_occupant(&stanza, is_kept) => Outcome::Accepted,
            (_, Some(error)) => Outcome::Refused(error),
            (Kind::Message, None) => self.received_message(now, &stanza, is_kept, effects),
            (Kind::Presence, None) => self.received_presence(now, &stanza, effects),
            (Kind::Iq, None) => self.received_iq(now, &stanza, effects),
        };
        if let (Outcome::Refused(error), false) = (&outcome, is_kept)
            && let Some(reply) = stanza.error_reply(error.clone())
        {
            self.route(reply, effects);
        }
        outcome
    }

    fn addressed(&self, stanza: &Stanza) -> (Addressed, Option<usize>) {
        let Some(name) = stanza.to().and_then(|to| to.resource()) else { return (Addressed::Bare, None) };
        match self.resources.iter().position(|resource| resource.name() == name) {
            Some(index) => (Addressed::Match, Some(index)),
            None => (Addressed::NoMatch, None),
        }
    }

    fn available(&self) -> Available {
        let priorities = || self.resources.iter().filter_map(|resource| resource.priority());
        match priorities().max() {
            None => Available::None,
            Some(i8::MIN..=-1) => Available::Negative,
            Some(_) => Available::NonNegative,
        }
    }

    fn decided(&self, stanza: &Stanza) -> (Delivery, Option<usize>) {
        let (addressed, index) = self.addressed(stanza);
        (of_message(stanza.message_type(), addressed, self.available()), index)
    }

    /// Stores a message of the account to itself. One log entry serves as outbox, delivery
    /// decision and waiting message, so nothing is forwarded or confirmed.
    pub(crate) fn sent_to_self(
        &mut self,
        now: Now,
        origin: Origin,
        stanza: Stanza,
        mark: Option<Mark>,
        effects: &mut Effects,
    ) {
        let delivery = self.decided(&stanza).0;
        let whom = match delivery {
            Delivery::Named => For::Named,
            Delivery::All | Delivery::Offline => For::Any,
            Delivery::Ignore => return,
            Delivery::Refuse => {
                return self.refuse_kept(
                    now,
                    origin.client(),
                    &stanza,
                    Condition::ServiceUnavailable,
                    effects,
                );
            }
        };
        if !self.has_room_for(delivery, stanza.size()) {
            return self.refuse_kept(now, origin.client(), &stanza, Condition::ServiceUnavailable, effects);
        }
        let counted = origin.client().and_then(|index| self.resources.get_mut(index)?.logged());
        if let Some(mark) = mark {
            // The mark is stored at once, because entries of the inbox are settled without one.
            self.mail.accept(now, mark, effects);
        }
        self.take_in(Entry::new(now, Way::Own(whom, counted), stanza), effects);
    }

    fn received_message(
        &mut self,
        now: Now,
        stanza: &Stanza,
        is_kept: bool,
        effects: &mut Effects,
    ) -> Outcome {
        if let Some(said) = self.said_on_behalf(stanza) {
            return match said.and_then(|said| self.say_on_behalf(now, said, effects)) {
                Ok(()) => Outcome::Accepted,
                Err(error) => Outcome::Refused(error),
            };
        }
        if self.account.is_none() {
            // RFC 6121 8.5.1: the sender gets an error, so that no message disappears silently. Table 1 ignores
            // headlines.
            return match stanza.message_type() {
                MessageType::Error | MessageType::Headline => Outcome::Accepted,
                _ => refused(Condition::ServiceUnavailable),
            };
        }
        if self.is_of_unwanted_stranger(stanza) {
            return refused(Condition::ServiceUnavailable);
        }
        if stanza.is_error() {
            self.mail.refused_later(stanza);
        }
        if self.is_contacts_event(stanza, effects)
            || self.is_of_membership(stanza, effects)
            || self.is_of_node(now, stanza, effects)
        {
            return Outcome::Accepted;
        }
        if stanza.is_error() && self.keeps_error(now, stanza, effects) {
            return Outcome::Accepted;
        }
        if let Some(outcome) = self.keeps_notification(now, stanza, is_kept, effects) {
            return outcome;
        }
        let (delivery, index) = self.decided(stanza);
        match delivery {
            Delivery::Refuse => return refused(Condition::ServiceUnavailable),
            Delivery::Ignore => return Outcome::Accepted,
            // A text must not disappear silently. A typing notice may.
            Delivery::Offline if !crate::stanza::xep_0334_hints::is_kept(stanza) => {
                let has_text = stanza.has_child("body", ns::CLIENT);
                return if has_text { refused(Condition::ServiceUnavailable) } else { Outcome::Accepted };
            }
            _ => {}
        }
        let decision = self.decide(Passing::Received, stanza);
        if is_kept || delivery == Delivery::Offline {
            if !self.has_room_for(delivery, stanza.size()) {
                // XEP-0160 3: if the queue is full, the message is refused before anything is written.
                return refused(Condition::ServiceUnavailable);
            }
            let whom = if delivery == Delivery::Named { For::Named } else { For::Any };
            self.take_in(Entry::new(now, Way::In(whom), stanza.clone()), effects);
            return Outcome::Accepted;
        }
        let bytes = stanza.to_bytes();
        let source = if crate::stanza::xep_0334_hints::is_kept(stanza) {
            Source::Memory(Arc::default())
        } else {
            Source::Passing
        };
        for taker in 0..self.resources.len() {
            let Some(resource) = self.resources.get_mut(taker) else { break };
            let is_meant = index.map_or_else(|| resource.takes_messages(), |named| named == taker);
            if is_meant {
                resource.deliver(bytes.clone(), source.clone(), effects);
                self.check_queue(taker, effects);
            }
        }
        if decision.is_copied {
            self.copy_passing(Passing::Received, stanza, effects);
        }
        self.wake_for(now.unix, stanza, effects);
        Outcome::Accepted
    }

    fn received_presence(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Outcome {
        let kind = stanza.presence_type();
        match SubscriptionType::from_presence(kind) {
            // RFC 6121 8.5.3.2.2.
            Some(subscription)
                if subscription != SubscriptionType::Subscribe
                    && self.addressed(stanza).0 == Addressed::NoMatch => {}
            Some(subscription) => self.received_subscription(now, subscription, stanza, effects),
            None if kind == PresenceType::Probe => self.probed(now, stanza, effects),
            None if self.owes(stanza, effects) || self.is_said_again(now, stanza) => {}
            None => {
                let (stanza, hidden) = hidden_from(stanza);
                self.show_contact(&stanza, effects);
                self.learn_from_contact(now, &stanza, effects);
                self.notified(&stanza, &hidden, effects);
            }
        }
        Outcome::Accepted
    }

    fn received_iq(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Outcome {
        let is_request = matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        if !is_request {
            self.node_answered(now, stanza);
        } else if self.is_misdirected(stanza) {
            return refused(Condition::Forbidden);
        }
        match self.addressed(stanza) {
            (Addressed::Match, _) if self.is_asked_to_take(stanza, effects) => Outcome::Accepted,
            // 8.5.3.1 would refuse requests from strangers. But file transfer and ad-hoc commands need their
            // delivery, and only somebody who was shown the resource knows it. Roster requests are not delivered,
            // since only the server changes rosters.
            (Addressed::Match, Some(index)) if !is_request || !stanza.has_child("query", ns::ROSTER) => {
                self.reply(index, stanza, effects);
                self.wake_for(now.unix, stanza, effects);
                Outcome::Accepted
            }
            // RFC 6121 8.5.2.1.3: the server answers for the account.
            (Addressed::Bare, _) if is_request => self.serve_other(now, stanza, effects),
            // The server sends requests in the account's name only to push services, to clients of contacts, and for
            // components.
            (Addressed::Bare, _) => {
                self.contact_answered(now, stanza, effects);
                self.push_answered(now.unix, stanza, effects);
                self.answered_on_behalf(stanza, effects);
                Outcome::Accepted
            }
            _ if is_request => refused(Condition::ServiceUnavailable),
            _ => Outcome::Accepted,
        }
    }

    /// Delivers a stanza to the resource in its address, if that still exists.
    pub(crate) fn deliver_to_named(&mut self, stanza: Stanza, effects: &mut Effects) {
        if let (Addressed::Match, Some(index)) = self.addressed(&stanza) {
            self.reply(index, &stanza, effects);
        }
    }
}

/// A refusal with this error condition.
pub(crate) fn refused(condition: Condition) -> Outcome {
    Outcome::Refused(condition.into())
}
