//! Routing: finds the entity that is responsible for an address. Every entity that sends something uses it, and so does
//! the runtime.

use crate::node_model::{address, shards};
use crate::protocol::InternalElement;
use crate::protocol::groups::{GroupAccountCreation, GroupMemberChange, GroupMemberRemoval, GroupRoomLoss};
use crate::protocol::operators::is_for_operator;
use crate::{DomainRole, Hosts, groups};
use std::sync::Arc;
use stentor_engine::{Broadcast, CommandReply, Effects, EntityEvent, EntityKey};
use stentor_xmpp::{Jid, Stanza, StanzaCondition, StanzaError, StanzaErrorType};

/// The destination of stanzas to an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RouteTarget {
    /// The server itself: the address is a domain that it serves.
    Server,
    /// This entity.
    Entity(EntityKey),
    /// No destination: the domain is not served, and federation is off.
    Unroutable,
}

impl Hosts {
    /// Sends a stanza to the entity that is responsible for its address.
    pub fn send(&self, stanza: Stanza, effects: &mut Effects) {
        let find = if is_for_operator(&stanza) { Self::entity_or_host } else { Self::entity_of };
        if let Some(key) = stanza.to().and_then(|to| find(self, to)) {
            effects.send(key, EntityEvent::Relay(stanza));
        }
    }

    /// Sends a stanza to each address of `to` that is not in `except`. A long list is one effect.
    pub fn broadcast(&self, stanza: &Stanza, to: &Arc<Vec<Jid>>, except: &[Jid], effects: &mut Effects) {
        if to.len() > self.broadcast_batch_max {
            effects.broadcast(Broadcast::new(stanza.clone(), Arc::clone(to), except.to_vec()));
            return;
        }
        for to in to.iter().filter(|to| !except.contains(to)) {
            if let Some(key) = self.entity_of(to) {
                effects.send(key, EntityEvent::Relay(stanza.clone().with_to(to.clone())));
            }
        }
    }

    /// The entity that is responsible for this address, or that of the host with this domain.
    pub fn entity_or_host(&self, address: &Jid) -> Option<EntityKey> {
        self.entity_of(address)
            .or_else(|| self.get(address.as_str()).map(|_| EntityKey::User(address.to_bare())))
    }

    /// Rejects an event with an error, for an entity whose store could not be read. Nothing is changed, so the sender
    /// can try again.
    pub fn reject_unavailable(&self, event: EntityEvent, effects: &mut Effects) {
        match event {
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::Failed),
            EntityEvent::Relay(stanza) => {
                // The condition's own type is `cancel`. Clients would then believe that the room or account no longer
                // exists.
                let error =
                    StanzaError::new(StanzaCondition::InternalServerError).with_type(StanzaErrorType::Wait);
                if let Some(reply) = stanza.error_reply(error) {
                    self.send(reply, effects);
                }
            }
            // A forwarded message gets no response. It stays in the sender's outbox, which sends it again.
            _ => {}
        }
    }

    /// Returns the entity that is responsible for this address, whatever its resource.
    pub fn resolve(&self, address: &Jid) -> RouteTarget {
        let domain = address.domain();
        let key = match (self.domains.find(domain).map(|served| served.role), address.local()) {
            (Some(DomainRole::Accounts), None) => return RouteTarget::Server,
            (Some(DomainRole::Accounts), Some(_)) => EntityKey::User(address.to_bare()),
            (Some(DomainRole::Rooms), Some(_)) => EntityKey::Room(address.to_bare()),
            (Some(DomainRole::Nodes), Some(_)) => EntityKey::Node(address.to_bare()),
            (Some(DomainRole::Rooms | DomainRole::Nodes), None) => EntityKey::Service(address.to_bare()),
            (None, _) if self.components.contains_key(domain) => {
                EntityKey::Domain(address.to_bare().to_domain())
            }
            // Requests to an upload service or a proxy are handled by the account that sends them.
            (None, None) if self.is_upload_service(domain) || self.is_proxy(domain) => {
                return RouteTarget::Server;
            }
            (None, _) if self.federation.is_some() && !self.is_upload_service(domain) => {
                EntityKey::Domain(address.to_bare().to_domain())
            }
            (None, _) => return RouteTarget::Unroutable,
        };
        RouteTarget::Entity(key)
    }

    /// The entity that is responsible for this address, if there is one.
    pub fn entity_of(&self, address: &Jid) -> Option<EntityKey> {
        match self.resolve(address) {
            RouteTarget::Entity(key) => Some(key),
            RouteTarget::Server | RouteTarget::Unroutable => None,
        }
    }

    /// True if this address is at another server, or at a component.
    pub fn is_remote(&self, address: &Jid) -> bool {
        matches!(self.entity_of(address), Some(EntityKey::Domain(_)))
    }

    /// The entity that handles this stanza. `key` is responsible for the stanza's address. At a publish-subscribe
    /// service, the node or the shard that the stanza names handles it. The report of a new, changed or removed member
    /// goes to the host's groups.
    pub fn handler_key(&self, stanza: &Stanza, key: EntityKey) -> EntityKey {
        match &key {
            EntityKey::Service(service) if self.is_pubsub_service(service.domain()) => {
                let part = || shards::key(service, shards::from_stanza(stanza));
                address::target_node(service, stanza).map_or_else(part, EntityKey::Node)
            }
            EntityKey::User(to)
                if to.local() == Some(groups::LOCALPART)
                    && (GroupAccountCreation::is_in(stanza)
                        || GroupMemberChange::is_in(stanza)
                        || GroupMemberRemoval::is_in(stanza)
                        || GroupRoomLoss::is_in(stanza)) =>
            {
                groups::key(to)
            }
            _ => key,
        }
    }
}
