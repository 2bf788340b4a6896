//! XEP-0410, version 1.1.0: the messages of a client that is being kept in a room.
//!
//! A room sends a client its own messages back. That proves that they have arrived, even if the connection to the
//! room's server is lost before the acknowledgement. Without the proof a message would be sent again, and arrive twice
//! or come back as an error.

use crate::protocol::{Internal, remote::Arrived};
use crate::user::User;
use stentor_engine::{Confirm, Effects, Event, Key, Now, Outcome};
use stentor_xmpp::{FullJid, Kind, MessageType, Stanza};

impl User {
    /// Settles the message that a stanza reflects, if it does. The client may have left the room since.
    pub(super) fn note_reflection(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if self.mail.is_quiet() {
            return self.forget_left();
        }
        let (Some(from), Some(to), Some(id)) = (stanza.from(), stanza.to(), stanza.id()) else { return };
        if stanza.kind() != Kind::Message || stanza.message_type() != MessageType::Groupchat {
            return;
        }
        let is_own = |client: &FullJid, address: &FullJid| {
            client.as_str() == to.as_str() && address.as_str() == from.as_str()
        };
        let seats = &self.rooms.seats;
        if !seats.seats.iter().any(|seat| is_own(&seat.client, &seat.address))
            && !seats.left.iter().any(|left| left.is_of(to.as_str(), from.as_str()))
        {
            return;
        }
        let room = from.to_bare();
        let Some(sent) = self.mail.under_way(&room.to_jid(), id) else { return };
        let domain = room.to_domain();
        let told = Arrived { id: sent }.to_message(&self.jid, &domain);
        let target = Key::Domain(domain);
        effects.send(target.clone(), Event::Relay(told));
        // The domain's entity may be lost, so the outbox does not wait for its answer.
        self.confirmed(now, Confirm { id: sent, target, outcome: Outcome::Accepted }, effects);
    }
}
