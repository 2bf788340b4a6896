//! The account's side of stanzas from users of other servers.

use super::User;
use super::contacts::{Item, named_author};
use super::received::{Received, Step, refused};
use crate::mail::entry::Entry;
use stentor_engine::{Ask, Command, Delivery, Effects, Event, Key, Now, Outcome};
use stentor_xmpp::{Condition, Jid, Kind, MessageType, PresenceType, Stanza};

/// The same error without its text, and without the message that it may quote.
fn shortened(error: &Stanza) -> Option<Stanza> {
    let mut message = Stanza::message(MessageType::Normal);
    message.set_from(error.to().cloned());
    message.set_to(error.from().cloned());
    message.set_id(error.id());
    message.error_reply(error.error().map_or(Condition::UndefinedCondition, |why| why.condition).into())
}

/// True for presence that asks for a subscription, or grants or ends one.
pub(crate) fn changes_subscription(kind: PresenceType) -> bool {
    use PresenceType::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};
    matches!(kind, Subscribe | Subscribed | Unsubscribe | Unsubscribed)
}

impl User {
    /// Handles a stanza from another server or a component, once. The answer leaves after the writes. A refusal is sent
    /// as an error stanza.
    pub(crate) fn deliver_foreign(&mut self, now: Now, ask: Ask, delivery: Delivery, effects: &mut Effects) {
        if let Some(reply) = self.mail.known_delivery(&delivery) {
            return effects.reply(ask, reply);
        }
        let stanza = &delivery.stanza;
        let is_kept = match stanza.kind() {
            Kind::Message => self.stores(stanza),
            Kind::Presence => self.keeps() && changes_subscription(stanza.presence_type()),
            Kind::Iq => false,
        };
        self.replay_journal(now, effects);
        match self.received(now, stanza.clone(), is_kept, effects) {
            Outcome::Refused(error) if is_kept => {
                if let Some(reply) = stanza.error_reply(error) {
                    self.refuse_foreign(now, reply, effects);
                }
            }
            Outcome::Accepted => self.add_to_journal(now, stanza, effects),
            Outcome::Waiting => {
                return self.parked.wrap_last(|_| Event::Command(ask, Command::Deliver(delivery)));
            }
            Outcome::Refused(_) | Outcome::Gap => {}
        }
        let reply = self.mail.delivered(&delivery, effects);
        effects.reply(ask, reply);
    }

    /// Sends an error to another server. That server forgets its message as soon as this one has handled it. So the
    /// error of a message is stored until it has arrived. Addresses without an account store nothing.
    fn refuse_foreign(&mut self, now: Now, error: Stanza, effects: &mut Effects) {
        let keeps = self.keeps_sent() && error.kind() == Kind::Message;
        let target = error.to().filter(|_| keeps).and_then(|to| self.hosts.entity_of(to));
        match target.filter(|target| self.mail.has_room_for_refusal(target, error.size())) {
            Some(target) => self.mail.post(now, target, error, effects),
            None => self.route(error, effects),
        }
    }

    /// Stores an error for a message that another server had already accepted. It stays like the errors that this
    /// server makes, until a client has received it. This can be another client than the sender. The same holds for a
    /// message that a removed account returns. Any other error goes on like other stanzas.
    ///
    /// The other server cannot be asked to wait for room. So the error is stored even without room, but then only with
    /// its condition. Such errors are few: each answers one message, and the sender is held back meanwhile.
    pub(crate) fn keep_late_error(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza: error, is_kept } = received;
        if !error.is_error() {
            return Step::Continue;
        }
        self.mail.refused_later(error);
        // Errors of clients do not come by mail.
        let is_account = |from| matches!(self.hosts.entity_of(from), Some(Key::User(_)));
        let is_returned = is_kept && error.from().is_some_and(is_account);
        if !self.keeps_sent() || !(is_returned || self.mail.match_error(error)) {
            return Step::Continue;
        }
        self.mail.record_refusal(now, error, effects);
        let short = (!self.has_room_for_error(error.size())).then(|| shortened(error)).flatten();
        self.take_in(now, Entry::answering(now, short.unwrap_or_else(|| error.clone()), None), effects);
        Step::TAKEN
    }

    /// Refuses a message from an unwanted stranger. A room that sends for a contact is none.
    pub(crate) fn refuse_stranger(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        let stanza = received.stanza;
        let is_unwanted = |from: &Jid| {
            // A room can name anybody, so only one at the author's own domain or below it is believed.
            let is_at = |author: &Jid| {
                from.domain()
                    .strip_suffix(author.domain())
                    .is_some_and(|it| it.is_empty() || it.ends_with('.'))
            };
            self.is_unwanted_stranger(from)
                && named_author(stanza).filter(is_at).is_none_or(|author| self.is_unwanted_stranger(&author))
        };
        if !stanza.is_error() && stanza.from().is_some_and(is_unwanted) {
            return Step::Done(refused(Condition::ServiceUnavailable));
        }
        Step::Continue
    }

    /// True for a stranger on another server or of another tenant, if this server does not accept their messages. Contacts are no strangers.
    /// The same holds for addresses to which a client has sent presence, such as rooms.
    pub(crate) fn is_unwanted_stranger(&self, from: &Jid) -> bool {
        let takes_strangers =
            self.hosts.federation.as_ref().is_none_or(|federation| federation.takes_strangers);
        let is_local = || match self.hosts.serves(from.domain()) {
            true => !self.hosts.are_apart(from.domain(), self.jid.domain()),
            false => self.hosts.components.contains_key(from.domain()),
        };
        if takes_strangers || is_local() {
            return false;
        }
        let account = from.to_bare();
        let is_shown = |resource: &super::Resource| {
            resource.directed.iter().flat_map(|directed| directed.iter()).any(|to| to.to_bare() == account)
        };
        !self.roster.get(&account).is_some_and(Item::is_visible) && !self.resources.iter().any(is_shown)
    }
}
