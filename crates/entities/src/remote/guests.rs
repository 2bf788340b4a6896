//! Users whose clients are in rooms of the remote domain. When a connection to the domain breaks, they are notified,
//! because the rooms may have removed them. They are notified again when the domain can be reached. A user then asks
//! the rooms itself (`crate::user`, XEP-0410), which also opens the next connection.
//!
//! Users also report which of their messages the rooms have sent back to them.

use super::RemoteDomain;
use crate::protocol::Internal;
use crate::protocol::remote::{Arrived, Broken};
use stentor_engine::{Effects, Event, ForwardName, Key, Outcome};
use stentor_xmpp::{Kind, Stanza, ns};

/// Users that are notified. Others find out later by themselves.
const GUESTS_MAX: usize = 10_000;

impl RemoteDomain {
    /// Remembers the sender of a stanza that enters a room or pings one.
    pub(super) fn note_guest(&mut self, stanza: &Stanza) {
        let is_of_guest = match stanza.kind() {
            Kind::Presence => stanza.has_child("x", ns::MUC),
            Kind::Iq => stanza.has_child("ping", ns::PING) && stanza.to().is_some_and(|to| !to.is_bare()),
            Kind::Message => false,
        };
        let sender = stanza.from().filter(|_| is_of_guest && self.guests.len() < GUESTS_MAX);
        if let Some(Key::User(sender)) = sender.and_then(|from| self.hosts.entity_of(from)) {
            self.guests.insert(sender);
        }
    }

    /// A user has seen his message in the room. So the other server has handled it, though it has not acknowledged
    /// it. Only the user's entity sends this from a bare address. Clients send from full addresses.
    pub(super) fn note_arrived(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let sender = stanza.from().filter(|from| from.is_bare()).and_then(|from| self.hosts.entity_of(from));
        let Some((sender, Arrived { id })) = sender.zip(Arrived::within(stanza)) else { return };
        let name = ForwardName { sender, id };
        if self.links.values_mut().any(|link| link.take_arrived(&name)) {
            self.confirm(name, Outcome::Accepted, effects);
        }
    }

    /// Notifies the users. An open connection was lost, or the domain can be reached again.
    pub(super) fn tell_guests(&mut self, effects: &mut Effects) {
        for guest in std::mem::take(&mut self.guests) {
            let told = Broken {}.to_message(&self.domain, &guest);
            effects.send(Key::User(guest), Event::Relay(told));
        }
    }
}
