//! The data that a lost user leaves for the user that is loaded in its place.

use crate::user::User;
use std::collections::VecDeque;
use stentor_engine::{Effects, Event, Expected, Snapshot, TakenOver, ToSession};
use stentor_xmpp::{PresenceType, Stanza};

impl User {
    /// Asks the sessions to attach again. Returns the first events for the next user.
    pub(crate) fn left(self, effects: &mut Effects) -> Vec<Event> {
        let (mut expected, attachments, mut gathers) = (Vec::new(), self.attachments, false);
        for resource in self.resources {
            if let Some(session) = resource.session {
                effects.session(session, ToSession::Reattach);
            }
            let (session, snapshot) = (resource.session, resource.snapshot());
            expected.push(Expected { session, jid: resource.jid, snapshot });
        }
        for jid in self.ended {
            let presence = Stanza::presence(PresenceType::Available).with_from(&jid);
            let snapshot = Snapshot { presence: Some(presence), ..Snapshot::default() };
            expected.push(Expected { session: None, jid, snapshot });
        }
        let mut events = VecDeque::new();
        if let Some(gathering) = self.gathering {
            gathers = gathering.is_open;
            expected.extend(gathering.expected.into_iter().chain(gathering.gone));
            events = gathering.deferred;
        }
        let taken_over = TakenOver { gathers, is_given: false, attachments, resources: expected };
        events.push_front(Event::TakenOver(taken_over));
        events.into()
    }
}
