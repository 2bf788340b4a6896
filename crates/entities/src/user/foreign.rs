//! Stanzas from users of other servers: which entity handles each, and when the other server may forget it.

use super::contacts::Item;
use super::received::{Received, Step, refused};
use super::{User, messages};
use crate::mail::entry::Entry;
use crate::stanza::xep_0334_hints;
use crate::{Hosts, Responsible, internal};
use stentor_engine::{Effects, Key, Now, Outcome, Reply};
use stentor_xmpp::{BareJid, Condition, IqType, Jid, Kind, PresenceType, Stanza};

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
        if let Err(condition) = internal::strip(&mut stanza) {
            let refusal = self.entity_of(&from).zip(stanza.error_reply(condition.into()));
            return refusal.map_or(Arrival::Drop, |(sender, error)| Arrival::Relay(sender, error));
        }
        let is_answer =
            stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Result | IqType::Error);
        let key = match self.responsible(&to) {
            Responsible::Entity(key) => self.named_in(&stanza, key),
            // Except for questions about delegated namespaces, the server itself only sends pings to other servers. The
            // domain's entity gets the answers to these.
            Responsible::Server if is_answer => {
                self.delegating(&stanza).unwrap_or_else(|| Key::Domain(from.to_bare().to_domain()))
            }
            Responsible::Server => {
                // Requests to the upload service are answered by its host.
                let host = self.uploads.get(to.domain()).and_then(|it| BareJid::new(None, &it.host).ok());
                Key::User(self.spoken_for(&stanza).or(host).unwrap_or_else(|| to.to_bare()))
            }
            Responsible::Nobody => return Arrival::Drop,
        };
        let is_kept = match stanza.kind() {
            // The error may answer a message that the account has sent.
            Kind::Message if matches!(key, Key::User(_)) && stanza.is_error() => true,
            Kind::Message if matches!(key, Key::Room(_)) => xep_0334_hints::is_lasting(&stanza),
            Kind::Message => xep_0334_hints::is_kept(&stanza),
            Kind::Presence => changes_subscription(stanza.presence_type()),
            Kind::Iq => false,
        };
        if stanza.kind() == Kind::Message {
            messages::strip_forged(&mut stanza, self);
        }
        // Rooms always store messages. A stanza that goes on to another server or a component is not stored here. If
        // it is lost, its sender gets an error.
        let keeps = !matches!(key, Key::Domain(_)) && self.get(to.domain()).is_none_or(|host| host.keep);
        if is_kept && keeps { Arrival::Deliver(key, stanza) } else { Arrival::Relay(key, stanza) }
    }
}

fn changes_subscription(kind: PresenceType) -> bool {
    use PresenceType::{Subscribe, Subscribed, Unsubscribe, Unsubscribed};
    matches!(kind, Subscribe | Subscribed | Unsubscribe | Unsubscribed)
}

impl User {
    /// Handles a stanza from a user of another server. The answer leaves after the writes. A refusal is sent as an
    /// error stanza.
    pub(crate) fn deliver_foreign(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) -> Reply {
        // Errors are stored only if they answer a message of the account.
        let is_kept = !stanza.is_error();
        let reply = match self.received(now, stanza.clone(), is_kept, effects) {
            Outcome::Refused(error) => stanza.error_reply(error),
            Outcome::Accepted | Outcome::Gap | Outcome::Waiting => None,
        };
        if let Some(reply) = reply {
            self.refuse_foreign(now, reply, effects);
        }
        Reply::Done
    }

    /// Sends an error to another server. That server forgets its message as soon as this one has handled it. So the
    /// error of a message is stored until it has arrived. Addresses without an account store nothing.
    fn refuse_foreign(&mut self, now: Now, error: Stanza, effects: &mut Effects) {
        let keeps = self.keeps_sent() && error.kind() == Kind::Message;
        let target = error.to().filter(|_| keeps).and_then(|to| self.hosts.entity_of(to));
        match target.filter(|target| !self.mail.is_full(&self.hosts.limits, target)) {
            Some(target) => self.mail.post(now, target, error, effects),
            None => self.route(error, effects),
        }
    }

    /// Stores an error for a message that another server had already accepted. It stays like the errors that this
    /// server makes, until a client has received it. This can be another client than the sender. An error that answers
    /// no such message, or finds no room, goes on like any other stanza.
    pub(crate) fn keep_late_error(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza: error, .. } = received;
        if !error.is_error() {
            return Step::Continue;
        }
        self.mail.refused_later(error);
        let is_kept =
            self.keeps_sent() && self.has_room_for_error(error.size()) && self.mail.match_error(error);
        if is_kept {
            self.mail.record_refusal(now, error, effects);
            self.take_in(Entry::answering(now, error.clone(), None), effects);
        }
        Step::taken_if(is_kept)
    }

    /// Refuses a message from an unwanted stranger.
    pub(crate) fn refuse_stranger(&mut self, received: Received<'_>, _: &mut Effects) -> Step {
        let stanza = received.stanza;
        if !stanza.is_error() && stanza.from().is_some_and(|from| self.is_unwanted_stranger(from)) {
            return Step::Done(refused(Condition::ServiceUnavailable));
        }
        Step::Continue
    }

    /// True for a stranger on another server, if this server does not accept their messages. Contacts are no strangers.
    /// The same holds for addresses to which a client has sent presence, such as rooms.
    pub(crate) fn is_unwanted_stranger(&self, from: &Jid) -> bool {
        let takes_strangers =
            self.hosts.federation.as_ref().is_none_or(|federation| federation.takes_strangers);
        let is_local =
            || self.hosts.serves(from.domain()) || self.hosts.components.contains_key(from.domain());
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
