//! Users whose clients are in rooms of the remote domain. When a connection to the domain breaks, they are notified,
//! because the rooms may have removed them. They are notified again when the domain can be reached. A user then asks
//! the rooms itself (`accounts/src/user/rooms/`, XEP-0410), which also opens the next connection.
//!
//! Users also report which of their messages the rooms have sent back to them.

use super::RemoteDomain;
use stentor_engine::{Effects, EntityEvent, EntityKey, ForwardOutcome, OutboxEntryId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::{ConnectionLossNotice, ReflectionNotice};
use stentor_xmpp::{Stanza, StanzaKind, ns};

/// Users that are notified. Others find out later by themselves.
const ROOM_USERS_MAX: usize = 10_000;

impl RemoteDomain {
    /// Remembers the sender of a stanza that enters a room or pings one.
    pub(super) fn track_room_user(&mut self, stanza: &Stanza) {
        let is_of_room_user = match stanza.kind() {
            StanzaKind::Presence => stanza.has_child("x", ns::MUC),
            StanzaKind::Iq => {
                stanza.has_child("ping", ns::PING) && stanza.to().is_some_and(|to| !to.is_bare())
            }
            StanzaKind::Message => false,
        };
        if is_of_room_user
            && self.room_users.len() < ROOM_USERS_MAX
            && let Some(EntityKey::User(sender)) = stanza.from().and_then(|from| self.hosts.entity_of(from))
        {
            self.room_users.insert(sender);
        }
    }

    /// A user has seen his message in the room. So the other server has handled it, though it has not acknowledged
    /// it. Only the user's entity sends this from a bare address. Clients send from full addresses.
    pub(super) fn on_reflection(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let sender = stanza.from().filter(|from| from.is_bare()).and_then(|from| self.hosts.entity_of(from));
        let Some((sender, ReflectionNotice { id })) = sender.zip(ReflectionNotice::from_stanza(stanza))
        else {
            return;
        };
        let name = OutboxEntryId { sender, id };
        if self.links.values_mut().any(|link| link.take_arrived(&name)) {
            self.confirm(name, ForwardOutcome::Accepted, effects);
        }
    }

    /// Notifies the users. An open connection was lost, or the domain can be reached again.
    pub(super) fn notify_room_users(&mut self, effects: &mut Effects) {
        for user in std::mem::take(&mut self.room_users) {
            let notice = ConnectionLossNotice {}.to_message(&self.domain, &user);
            effects.send(EntityKey::User(user), EntityEvent::Relay(notice));
        }
    }
}
