//! XEP-0410, version 1.1.0: the messages of a client that is being kept in a room.
//!
//! A room sends a client its own messages back. That proves that they have arrived, even if the connection to the
//! room's server is lost before the acknowledgement. Without the proof a message would be sent again, and arrive twice
//! or come back as an error.

use crate::user::User;
use stentor_engine::{Effects, EntityEvent, EntityKey, ForwardConfirmation, ForwardOutcome, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::ReflectionNotice;
use stentor_xmpp::{FullJid, MessageType, Stanza, StanzaKind};

impl User {
    /// Settles the message that a stanza reflects, if it does. The client may have left the room since.
    pub(super) fn on_reflection(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.delivery.is_idle() {
            return self.prune_leaves();
        }
        let (Some(from), Some(to), Some(id)) = (stanza.from(), stanza.to(), stanza.id()) else { return };
        if stanza.kind() != StanzaKind::Message || stanza.message_type() != MessageType::Groupchat {
            return;
        }
        let is_own = |client: &FullJid, address: &FullJid| {
            client.as_str() == to.as_str() && address.as_str() == from.as_str()
        };
        let remote_occupants = &self.rooms.remote_occupants;
        if !remote_occupants.occupants.iter().any(|occupant| is_own(&occupant.client, &occupant.address))
            && !remote_occupants.pending_leaves.iter().any(|leave| leave.matches(to.as_str(), from.as_str()))
        {
            return;
        }
        let room = from.to_bare();
        let Some(sent) = self.delivery.find_in_flight(&room.to_jid(), id) else { return };
        let domain = room.to_domain();
        let notice = ReflectionNotice { id: sent }.to_message(&self.jid, &domain);
        let target = EntityKey::Domain(domain);
        effects.send(target.clone(), EntityEvent::Relay(notice));
        // The domain's entity may be lost, so the outbox does not wait for its confirmation.
        self.on_confirm(
            now,
            ForwardConfirmation { id: sent, target, outcome: ForwardOutcome::Accepted },
            effects,
        );
    }
}
