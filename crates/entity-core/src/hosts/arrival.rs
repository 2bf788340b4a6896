//! Decides which entity handles a stanza from another server, and when that server may forget it.

use crate::protocol::operators::is_for_operator;
use crate::protocol::remote::is_ping_response;
use crate::stanza::xep_0334_hints;
use crate::stanza::xep_0359_stanza_ids::strip_forged;
use crate::{Hosts, RouteTarget, protocol};
use stentor_engine::EntityKey;
use stentor_xmpp::{BareJid, IqType, Jid, Stanza, StanzaCondition, StanzaKind};

/// How to handle a stanza from another server.
#[derive(Debug)]
pub enum InboundRoute {
    /// Let this entity [handle](stentor_engine::EntityCommand::Deliver) it. The other server keeps the stanza until then.
    Deliver(EntityKey, Stanza),
    /// Pass it to this entity. The other server need not wait.
    Relay(EntityKey, Stanza),
    /// Drop it.
    Drop,
}

impl Hosts {
    /// Decides about a stanza to a served domain. The sender's domain has proved its name.
    pub fn route_inbound(&self, mut stanza: Stanza) -> InboundRoute {
        let (Some(from), Some(to)) = (stanza.from().cloned(), stanza.to().cloned()) else {
            return InboundRoute::Drop;
        };
        let admitted = if self.is_from_banned(&stanza) { Err(StanzaCondition::Forbidden) } else { Ok(()) };
        if let Err(condition) = admitted.and(protocol::strip(&mut stanza)) {
            return self.route_refusal(&stanza, condition);
        }
        let is_response =
            stanza.kind() == StanzaKind::Iq && matches!(stanza.iq_type(), IqType::Result | IqType::Error);
        let key = match self.resolve(&to) {
            // The entity of the other server sends pings in the name of each served domain, also of rooms and components.
            _ if is_response && is_ping_response(&stanza) && !self.is_passed_to_other_server(&from, &to) => {
                EntityKey::Domain(from.to_bare().to_domain())
            }
            RouteTarget::Entity(key) => self.handler_key(&stanza, key),
            RouteTarget::Server if is_for_operator(&stanza) => EntityKey::User(to.to_bare()),
            // The server's other requests are about delegated namespaces. The domain's entity drops any other response.
            RouteTarget::Server if is_response => self
                .delegation_requester(&stanza)
                .unwrap_or_else(|| EntityKey::Domain(from.to_bare().to_domain())),
            RouteTarget::Server => {
                // Requests to the upload service are handled by its host.
                let host = self
                    .uploads(to.domain())
                    .and_then(|(entry, _)| BareJid::new(None, &entry.host.domain).ok());
                EntityKey::User(self.impersonated_sender(&stanza).or(host).unwrap_or_else(|| to.to_bare()))
            }
            RouteTarget::Unroutable => return InboundRoute::Drop,
        };
        if stanza.kind() == StanzaKind::Message {
            // A service accepts no messages, and has no outbox for its errors.
            if matches!(key, EntityKey::Service(_)) && !stanza.is_error() {
                return self.route_refusal(&stanza, StanzaCondition::ServiceUnavailable);
            }
            strip_forged(&mut stanza, self);
        }
        // A stanza for another server or a component is not stored here, so there is nothing to wait for.
        if matches!(key, EntityKey::Domain(_)) {
            InboundRoute::Relay(key, stanza)
        } else {
            InboundRoute::Deliver(key, stanza)
        }
    }

    /// True for a stanza from a federated component to another server. If that server runs Stentor too, its pings have
    /// the same ids as those of this server.
    fn is_passed_to_other_server(&self, from: &Jid, to: &Jid) -> bool {
        self.components.get(from.domain()).is_some_and(|component| component.is_federated)
            && !self.components.contains_key(to.domain())
            && self.is_remote(to)
    }

    /// Routes the error for a stanza that no entity gets. If the stanza is a message that would have been stored, the
    /// recipient's host gets the error in its place, and stores it before the other server may forget the message.
    fn route_refusal(&self, stanza: &Stanza, condition: StanzaCondition) -> InboundRoute {
        let sender = stanza.from().and_then(|from| self.entity_of(from));
        let Some((sender, error)) = sender.zip(stanza.error_reply(condition.into())) else {
            return InboundRoute::Drop;
        };
        let is_stored = matches!(sender, EntityKey::Domain(_))
            && stanza.kind() == StanzaKind::Message
            && xep_0334_hints::is_storable(stanza);
        match stanza.to().and_then(|to| self.bounce_host(to.domain())) {
            Some(host) if is_stored => InboundRoute::Deliver(host, error),
            _ => InboundRoute::Relay(sender, error),
        }
    }
}
