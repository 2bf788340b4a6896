//! Rooms of this server send a ping to a client after each portion of a long list, to find out when it has arrived
//! (`room/lists.rs`). The client's user answers the ping when there is room for the next portion. So the client
//! itself need not answer, and never has more unacknowledged stanzas than its limit allows.

use crate::user::User;
use crate::user::received::{Received, Step};
use stentor_engine::Effects;
use stentor_xmpp::{IqType, Jid, Stanza, ns};

/// The number of pings that may wait. Further ones are answered at once.
const ASKED_MAX: usize = 256;

/// The pings of rooms that wait until a client has room.
#[derive(Debug, Default)]
pub(super) struct Pings(Vec<Stanza>);

impl User {
    /// Takes a request if it is such a ping to a client that exists.
    pub(crate) fn take_list_ping(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { stanza, .. } = received;
        let is_of_room =
            |from: &Jid| from.is_bare() && from.local().is_some() && self.hosts.has_rooms(from.domain());
        let is_question = stanza.iq_type() == IqType::Get
            && stanza.has_child("ping", ns::PING)
            && stanza.from().is_some_and(is_of_room)
            && self.named_resource(stanza).is_some();
        if is_question {
            // If the same room sends several pings to the same client, only the last one counts.
            self.rooms.pings.0.retain(|other| (other.from(), other.to()) != (stanza.from(), stanza.to()));
            self.rooms.pings.0.push(stanza.clone());
            if self.rooms.pings.0.len() > ASKED_MAX {
                let oldest = self.rooms.pings.0.remove(0);
                self.route(oldest.result_reply(None), effects);
            }
        }
        Step::taken_if(is_question)
    }

    /// Called after each event. Answers the pings for clients that have room again, and removes those for clients
    /// that have left. Also sends the account's own questions.
    pub(crate) fn answer_rooms(&mut self, effects: &mut Effects) {
        self.ask_due(effects);
        if self.rooms.pings.0.is_empty() {
            return;
        }
        for question in std::mem::take(&mut self.rooms.pings.0) {
            let is_meant = |name: &str| question.to().and_then(Jid::resource) == Some(name);
            match self.resources.iter().find(|resource| is_meant(resource.name())) {
                Some(resource) if resource.has_room(&self.hosts.limits) => {
                    self.route(question.result_reply(None), effects);
                }
                Some(_) => self.rooms.pings.0.push(question),
                None => {}
            }
        }
    }
}
