//! Stanzas from other entities. Each passes through [`STEPS`] until one takes it. RFC 6121 8.5 decides what happens
//! with the rest.

use super::contacts::{SubscriptionType, hidden_from, unmarked};
use super::feature::Passing;
use super::iq::Origin;
use super::messages::{Addressed, Available, Delivery, of_message};
use super::sessions::Source;
use super::{Fact, Gate, User};
use crate::mail::Mark;
use crate::mail::entry::{Entry, For, Way};
use crate::stanza::xep_0334_hints;
use bytes::Bytes;
use std::sync::Arc;
use stentor_engine::{Effects, Now, Outcome};
use stentor_xmpp::{Condition, IqType, Jid, Kind, MessageType, PresenceType, Stanza, ns};

/// A stanza from another entity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received<'a> {
    pub now: Now,
    pub stanza: &'a Stanza,
    /// True if the sender keeps the stanza in an outbox, and gets the outcome.
    pub is_kept: bool,
}

/// The result of one step.
#[derive(Debug)]
pub(crate) enum Step {
    /// The next step sees the stanza.
    Continue,
    /// The stanza is decided. No later step and no client sees it.
    Done(Outcome),
}

impl Step {
    /// The step has accepted the stanza.
    pub(crate) const TAKEN: Self = Self::Done(Outcome::Accepted);

    /// [`Self::TAKEN`] if the condition holds. Otherwise the stanza goes on.
    pub(crate) fn taken_if(is_taken: bool) -> Self {
        if is_taken { Self::TAKEN } else { Self::Continue }
    }
}

type Take = fn(&mut User, Received<'_>, &mut Effects) -> Step;
/// Classes of stanzas, with a bit for each.
type Classes = u8;

const MESSAGE: Classes = 1;
const PRESENCE: Classes = 2;
const IQ: Classes = 4;
const ANY: Classes = MESSAGE | PRESENCE | IQ;
/// A message of a room's log, which [`User::follow_stay`] has unwrapped. Its children are no orders to the account.
const SAID: Classes = 8;

/// Everything that sees a received stanza before its delivery, in order, each with the classes that it wants.
const STEPS: &[(Classes, Take)] = &[
    // These two come first, since they remove elements that no other step may store or deliver.
    (MESSAGE, User::judge_author),
    (ANY, User::follow_stay),
    (ANY | SAID, User::watch_remote_rooms),
    (MESSAGE, User::take_domain_return),
    (ANY, |user, received, effects| user.judge(Gate::First, received, effects)),
    (ANY | SAID, User::apply_guards),
    (ANY, |user, received, effects| user.judge(Gate::Guarded, received, effects)),
    (MESSAGE, User::take_removed_account),
    (MESSAGE | SAID, User::refuse_without_account),
    (MESSAGE | SAID, User::refuse_stranger),
    (MESSAGE, |user, received, effects| user.judge(Gate::Admitted, received, effects)),
    (MESSAGE, User::keep_late_error),
    (MESSAGE, User::keep_notification),
    // Behind the mail of rooms and nodes, which a domain needs when it is opened again.
    (ANY | SAID, User::refuse_closed),
    (PRESENCE, User::take_presence_overflow),
    (ANY, |user, received, effects| user.judge(Gate::Last, received, effects)),
    (IQ, User::take_list_ping),
];

fn class_of(stanza: &Stanza) -> Classes {
    match stanza.kind() {
        Kind::Message => MESSAGE,
        Kind::Presence => PRESENCE,
        Kind::Iq => IQ,
    }
}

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
        self.received_by(class_of(&stanza), Received { now, stanza: &stanza, is_kept }, effects)
    }

    /// Decides a room's message of the class [`SAID`].
    pub(crate) fn received_unwrapped(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) {
        self.received_by(SAID, Received { now, stanza: &stanza, is_kept: false }, effects);
    }

    fn received_by(&mut self, class: Classes, received: Received<'_>, effects: &mut Effects) -> Outcome {
        let tail = self.mail.tail();
        let outcome = self.outcome_by(class, received, effects);
        let decided =
            Fact::Decided { stanza: received.stanza, outcome: &outcome, is_logged: tail != self.mail.tail() };
        self.tell(received.now, decided, effects);
        if let (Outcome::Refused(error), false) = (&outcome, received.is_kept) {
            self.bounce(received.stanza, error.clone(), effects);
        }
        outcome
    }

    /// Passes a stanza through all steps, and delivers it if none takes it.
    pub(crate) fn outcome_of(&mut self, received: Received<'_>, effects: &mut Effects) -> Outcome {
        self.outcome_by(class_of(received.stanza), received, effects)
    }

    fn outcome_by(&mut self, class: Classes, received: Received<'_>, effects: &mut Effects) -> Outcome {
        let Received { now, stanza, .. } = received;
        for (_, take) in STEPS.iter().filter(|(wanted, _)| wanted & class != 0) {
            if let Step::Done(outcome) = take(self, received, effects) {
                return outcome;
            }
        }
        match stanza.kind() {
            Kind::Message => self.received_message(received, effects),
            Kind::Presence => self.received_presence(now, stanza, effects),
            Kind::Iq => self.received_iq(now, stanza, effects),
        }
    }

    /// Refuses a stanza that the guard of a feature refuses.
    fn apply_guards(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        let Received { stanza, is_kept, .. } = received;
        let Some(error) = self.guarded(Passing::Received, stanza) else { return Step::Continue };
        match stanza.kind() {
            // XEP-0191 3.3: presence from a blocked sender gets no answer.
            Kind::Presence => Step::TAKEN,
            Kind::Message if self.is_of_blocked_occupant(stanza, is_kept) => Step::TAKEN,
            Kind::Message | Kind::Iq => Step::Done(Outcome::Refused(error)),
        }
    }

    /// RFC 6121 8.5.1: the sender gets an error, so that no message disappears silently. Table 1 ignores headlines.
    fn refuse_without_account(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        match received.stanza.message_type() {
            _ if self.account.is_some() => Step::Continue,
            MessageType::Error | MessageType::Headline => Step::TAKEN,
            _ => Step::Done(refused(Condition::ServiceUnavailable)),
        }
    }

    /// The index of the resource in the stanza's address, if it exists.
    pub(crate) fn named_resource(&self, stanza: &Stanza) -> Option<usize> {
        self.addressed(stanza).1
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
        let (delivery, client) = (self.decided(&stanza).0, origin.client());
        let whom = match delivery {
            Delivery::Named => For::Named,
            Delivery::All | Delivery::Offline => For::Any,
            Delivery::Ignore => return,
            Delivery::Refuse => {
                return self.refuse_kept(now, client, &stanza, Condition::ServiceUnavailable, effects);
            }
        };
        if !self.has_room_for(delivery, stanza.size()) {
            return self.refuse_kept(now, client, &stanza, self.inbox_full(), effects);
        }
        let counted = client.and_then(|index| self.resources.get_mut(index)?.logged());
        if let Some(mark) = mark {
            // The mark is stored at once, because entries of the inbox are settled without one.
            self.mail.accept(now, mark, effects);
        }
        self.take_in(now, Entry::new(now, Way::Own(whom, counted), stanza), effects);
    }

    fn received_message(&mut self, received: Received<'_>, effects: &mut Effects) -> Outcome {
        let Received { now, stanza, is_kept } = received;
        let (delivery, index) = self.decided(stanza);
        match delivery {
            Delivery::Refuse => return refused(Condition::ServiceUnavailable),
            Delivery::Ignore => return Outcome::Accepted,
            // A text must not disappear silently. A typing notice may.
            Delivery::Offline if !xep_0334_hints::is_kept(stanza) => {
                let has_text = stanza.has_child("body", ns::CLIENT);
                return if has_text { refused(Condition::ServiceUnavailable) } else { Outcome::Accepted };
            }
            _ => {}
        }
        let decision = self.decide(Passing::Received, stanza);
        if is_kept || delivery == Delivery::Offline {
            if !self.has_room_for(delivery, stanza.size())
                && !self.make_room_in_inbox(stanza, decision.is_archived)
            {
                // XEP-0160 3: if the queue is full, the message is refused before anything is written.
                return Outcome::Refused(self.inbox_full());
            }
            let whom = if delivery == Delivery::Named { For::Named } else { For::Any };
            self.take_in(now, Entry::new(now, Way::In(whom), stanza.clone()), effects);
            return Outcome::Accepted;
        }
        let bytes = stanza.to_bytes();
        let source =
            if xep_0334_hints::is_kept(stanza) { Source::Memory(Arc::default()) } else { Source::Passing };
        match index {
            Some(named) => self.pass_on(named, bytes, source, effects),
            None => (0..self.resources.len()).for_each(|taker| {
                if self.resources.get(taker).is_some_and(|resource| resource.takes_messages()) {
                    self.pass_on(taker, bytes.clone(), source.clone(), effects);
                }
            }),
        }
        if decision.is_copied {
            self.copy_passing(Passing::Received, stanza, effects);
        }
        self.tell_passed(now, stanza, effects);
        Outcome::Accepted
    }

    /// Delivers a message that is not stored to the resource at `index`.
    fn pass_on(&mut self, index: usize, bytes: Bytes, source: Source, effects: &mut Effects) {
        if let Some(resource) = self.resources.get_mut(index) {
            resource.deliver(bytes, source, effects);
            self.check_queue(index, effects);
        }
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
            None => self.received_from_contact(now, stanza, effects),
        }
        Outcome::Accepted
    }

    /// Handles presence that says whether somebody is available.
    pub(super) fn received_from_contact(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if !self.repeats_known_end(now, stanza) {
            let stanza = unmarked(stanza);
            let (stanza, hidden) = hidden_from(&stanza);
            self.tell(now, Fact::PresenceReceived(&stanza), effects);
            self.notified(&stanza, &hidden, effects);
        }
    }

    /// Why a message from this address would be refused now.
    pub(super) fn obstacle(&self, from: &Jid) -> Option<String> {
        let (own, other) = (&self.jid, from.bare());
        Some(match () {
            () if self.is_closed => format!("the domain {} is closed", own.domain()),
            () if self.hosts.is_banned(other, own.domain()) => format!("{other} is banned"),
            () if self.is_blocked(from) => format!("{own} has blocked {other}"),
            () if self.is_unwanted_stranger(from) => {
                format!("{other} is no contact of {own}, and strangers are refused")
            }
            () if self.resources.is_empty() && !self.has_room(1) => format!("the inbox of {own} is full"),
            () => return None,
        })
    }

    fn received_iq(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Outcome {
        let is_request = matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        match self.addressed(stanza) {
            // 8.5.3.1 would refuse requests from strangers. But file transfer and ad-hoc commands need their
            // delivery, and only somebody who was shown the resource knows it. Roster requests are not delivered,
            // since only the server changes rosters.
            (Addressed::Match, Some(index)) if !is_request || !stanza.has_child("query", ns::ROSTER) => {
                self.reply(index, stanza, effects);
                self.tell(now, Fact::Passed(stanza), effects);
                Outcome::Accepted
            }
            // RFC 6121 8.5.2.1.3: the server answers for the account.
            (Addressed::Bare, _) if is_request => self.serve_other(now, stanza, effects),
            // Only listeners and operators send requests in the account's name.
            (Addressed::Bare, _) => {
                if !self.waiting.has_no_ask() {
                    self.waiting.answer_ask(stanza, effects);
                }
                self.tell(now, Fact::Answered(None, stanza), effects);
                Outcome::Accepted
            }
            _ if is_request => refused(Condition::ServiceUnavailable),
            _ => Outcome::Accepted,
        }
    }

    /// Delivers a stanza to the resource in its address, if that still exists.
    pub(crate) fn deliver_to_named(&mut self, stanza: Stanza, effects: &mut Effects) {
        if let Some(index) = self.named_resource(&stanza) {
            self.reply(index, &stanza, effects);
        }
    }
}

/// A refusal with this error condition.
pub(crate) fn refused(condition: Condition) -> Outcome {
    Outcome::Refused(condition.into())
}
