//! Decides which entity handles a stanza from another server, and when that server may forget it.

use super::sending::is_of_own_ping;
use crate::user::{is_for_operator, strip_forged};
use crate::{Hosts, Responsible, protocol};
use stentor_engine::Key;
use stentor_xmpp::{BareJid, Condition, IqType, Kind, Stanza};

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
        if let Err(condition) = admitted.and(protocol::strip(&mut stanza)) {
            let refusal = self.entity_of(&from).zip(stanza.error_reply(condition.into()));
            return refusal.map_or(Arrival::Drop, |(sender, error)| Arrival::Relay(sender, error));
        }
        let is_answer =
            stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Result | IqType::Error);
        let key = match self.responsible(&to) {
            // The entity of the other server sends pings in the name of each served domain, also of rooms and components.
            _ if is_answer && is_of_own_ping(&stanza) => Key::Domain(from.to_bare().to_domain()),
            Responsible::Entity(key) => self.named_in(&stanza, key),
            Responsible::Server if is_for_operator(&stanza) => Key::User(to.to_bare()),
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
            strip_forged(&mut stanza, self);
        }
        // A stanza that goes on to another server or a component is not stored here, so there is nothing to wait for.
        if matches!(key, Key::Domain(_)) {
            Arrival::Relay(key, stanza)
        } else {
            Arrival::Deliver(key, stanza)
        }
    }
}
