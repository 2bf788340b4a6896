//! Stanzas from users of other servers: which entity handles each, and when the other server may forget it.

use super::contacts::Item;
use super::received::{Received, Step, refused};
use super::{User, messages};
use crate::mail::entry::Entry;
use crate::{Hosts, Responsible, internal, remote};
use stentor_engine::{Delivery, Effects, Key, Now, Outcome, Reply};
use stentor_xmpp::{
    BareJid, Condition, IqType, Jid, Kind, MessageType, PresenceType, Stanza, StanzaError, ns,
};

/// How to handle a stanza from another server.
#[derive(Debug)]
pub enum Arrival {
    /// Let this entity [handle](stentor_engine::Command::Deliver) it. The other server keeps the stanza until then.
    Deliver(Key, Stanza),
    /// Pass it to this entity. The other server need not wait.
    Relay(Key, Stanza),
    /// Drop it.
    Drop,
}

impl Hosts {
    /// Decides about a stanza to a served domain. The sender's domain has proved its name.
    pub fn arrival(&self, mut stanza: Stanza) -> Arrival {
        let (Some(from), Some(to)) = (stanza.from().cloned(), stanza.to().cloned()) else {
            return Arrival::Drop;
        };
        let admitted = if self.is_of_banned(&stanza) { Err(Condition::Forbidden) } else { Ok(()) };
        if let Err(condition) = admitted.and(internal::strip(&mut stanza)) {
            let refusal = self.entity_of(&from).zip(stanza.error_reply(condition.into()));
            return refusal.map_or(Arrival::Drop, |(sender, error)| Arrival::Relay(sender, error));
        }
        let is_answer =
            stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Result | IqType::Error);
        let key = match self.responsible(&to) {
            // The entity of the other server sends pings in the name of each served domain, also of rooms and components.
            _ if is_answer && remote::is_of_own_ping(&stanza) => Key::Domain(from.to_bare().to_domain()),
            Responsible::Entity(key) => self.named_in(&stanza, key),
            // The server's other questions are about delegated namespaces. The domain's entity drops any other answer.
            Responsible::Server if is_answer => {
                self.delegating(&stanza).unwrap_or_else(|| Key::Domain(from.to_bare().to_domain()))
            }
            Responsible::Server => {
                // Requests to the upload service are answered by its host.
                let host =
                    self.uploads(to.domain()).and_then(|(it, _)| BareJid::new(None, &it.host.domain).ok());
                Key::User(self.spoken_for(&stanza).or(host).unwrap_or_else(|| to.to_bare()))
            }
            Responsible::Nobody => return Arrival::Drop,
        };
        if stanza.kind() == Kind::Message {
            messages::strip_forged(&mut stanza, self);
        }
        // A stanza that goes on to another server or a component is not stored here, so there is nothing to wait for.
        if matches!(key, Key::Domain(_)) {
            Arrival::Relay(key, stanza)
        } else {
            Arrival::Deliver(key, stanza)
        }
    }
}

/// The same error without its text, and without the message that it may quote.
fn shortened(error: &Stanza) -> Option<Stanza> {
    let why = error.child("error", ns::CLIENT).and_then(|it| StanzaError::parse(it.root()));
    let mut message = Stanza::message(MessageType::Normal);
    message.set_from(error.to().cloned());
    message.set_to(error.from().cloned());
    message.set_id(error.id());
    message.error_reply(why.map_or(Condition::UndefinedCondition, |why| why.condition).into())
}

/// True for presence that asks for a subscription, or grants or ends one.
pub(crate) fn changes_subscription(kind: PresenceType) -> bool {
    use PresenceType::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};
    matches!(kind, Subscribe | Subscribed | Unsubscribe | Unsubscribed)
}

impl User {
    /// Handles a stanza from another server or a component, once. The answer leaves after the writes. A refusal is sent
    /// as an error stanza.
    pub(crate) fn deliver_foreign(&mut self, now: Now, delivery: &Delivery, effects: &mut Effects) -> Reply {
        if let Some(reply) = self.mail.known_delivery(delivery) {
            return reply;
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
            Outcome::Refused(_) | Outcome::Gap | Outcome::Waiting => {}
        }
        self.mail.delivered(delivery, effects)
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

    /// Refuses a message from an unwanted stranger.
    pub(crate) fn refuse_stranger(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        let stanza = received.stanza;
        if !stanza.is_error() && stanza.from().is_some_and(|from| self.is_unwanted_stranger(from)) {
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
