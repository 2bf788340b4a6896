//! The address book: it finds who answers for an address. Every entity that sends something uses it, and so does the
//! runtime.

use crate::protocol::{
    Internal,
    groups::{Removed, RoomLoss},
};
use crate::pubsub::model::address;
use crate::pubsub::service::parts;
use crate::user::is_for_operator;
use crate::{Hosts, Role, groups};
use std::sync::Arc;
use stentor_engine::{Broadcast, Effects, Event, Key, Reply};
use stentor_xmpp::{Condition, ErrorType, Jid, Stanza, StanzaError};

/// The entity that answers for an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Responsible {
    /// The server itself: the address is a domain that it serves.
    Server,
    /// This entity.
    Entity(Key),
    /// Nobody: the domain is not served, and this server does not speak with others.
    Nobody,
}

impl Hosts {
    /// Sends a stanza to the entity that answers for its address.
    pub(crate) fn send(&self, stanza: Stanza, effects: &mut Effects) {
        let find = if is_for_operator(&stanza) { Self::reader_of } else { Self::entity_of };
        if let Some(key) = stanza.to().and_then(|to| find(self, to)) {
            effects.send(key, Event::Relay(stanza));
        }
    }

    /// Sends a stanza to each address of `to` that is not in `except`. A long list is one effect.
    pub(crate) fn broadcast(
        &self,
        stanza: &Stanza,
        to: &Arc<Vec<Jid>>,
        except: &[Jid],
        effects: &mut Effects,
    ) {
        if to.len() > self.at_once_max {
            return effects.broadcast(Broadcast::new(stanza.clone(), Arc::clone(to), except.to_vec()));
        }
        for to in to.iter().filter(|to| !except.contains(to)) {
            if let Some(key) = self.entity_of(to) {
                effects.send(key, Event::Relay(stanza.clone().with_to(to.clone())));
            }
        }
    }

    /// The entity that answers for this address, or that of the host with this domain.
    pub fn reader_of(&self, address: &Jid) -> Option<Key> {
        self.entity_of(address).or_else(|| self.get(address.as_str()).map(|_| Key::User(address.to_bare())))
    }

    /// Answers an event with an error, for an entity whose store could not be read. Nothing is changed, so the sender
    /// can try again.
    pub(crate) fn decline(&self, event: Event, effects: &mut Effects) {
        match event {
            Event::Command(ask, _) => effects.reply(ask, Reply::Failed),
            Event::Relay(stanza) => {
                // The condition's own type is `cancel`. Clients would then believe that the room or account no longer
                // exists.
                let error = StanzaError::new(Condition::InternalServerError).with_type(ErrorType::Wait);
                if let Some(reply) = stanza.error_reply(error) {
                    self.send(reply, effects);
                }
            }
            // A forwarded message gets no answer. It stays in the sender's outbox, which sends it again.
            _ => {}
        }
    }

    /// Returns the entity that answers for this address, whatever its resource.
    pub fn responsible(&self, address: &Jid) -> Responsible {
        let domain = address.domain();
        let key = match (self.domains.find(domain).map(|served| served.role), address.local()) {
            (Some(Role::Accounts), None) => return Responsible::Server,
            (Some(Role::Accounts), Some(_)) => Key::User(address.to_bare()),
            (Some(Role::Rooms), Some(_)) => Key::Room(address.to_bare()),
            (Some(Role::Nodes), Some(_)) => Key::Node(address.to_bare()),
            (Some(Role::Rooms | Role::Nodes), None) => Key::Service(address.to_bare()),
            (None, _) if self.components.contains_key(domain) => Key::Domain(address.to_bare().to_domain()),
            // Requests to an upload service or a proxy are answered by the account that sends them.
            (None, None) if self.has_uploads(domain) || self.is_proxy(domain) => return Responsible::Server,
            (None, _) if self.federation.is_some() && !self.has_uploads(domain) => {
                Key::Domain(address.to_bare().to_domain())
            }
            (None, _) => return Responsible::Nobody,
        };
        Responsible::Entity(key)
    }

    /// The entity that answers for this address, if one does.
    pub fn entity_of(&self, address: &Jid) -> Option<Key> {
        match self.responsible(address) {
            Responsible::Entity(key) => Some(key),
            Responsible::Server | Responsible::Nobody => None,
        }
    }

    /// The entity that handles this stanza. `key` answers for the stanza's address. At a publish-subscribe service,
    /// the node or the part that the stanza names handles it. The report of a removed member goes to the host's groups.
    pub fn named_in(&self, stanza: &Stanza, key: Key) -> Key {
        match &key {
            Key::Service(service) if self.has_nodes(service.domain()) => {
                let part = || parts::key(service, parts::named_in(stanza));
                address::named_in(service, stanza).map_or_else(part, Key::Node)
            }
            Key::User(to)
                if to.local() == Some(groups::LOCALPART)
                    && (Removed::is_in(stanza) || RoomLoss::is_in(stanza)) =>
            {
                groups::key(to)
            }
            _ => key,
        }
    }
}
