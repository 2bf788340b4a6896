//! The data that a lost user leaves for the user that is loaded in its place.

use crate::user::User;
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityEvent, ExpectedResource, ResourceSnapshot, TakeoverState, ToSession};
use stentor_xmpp::{PresenceType, Stanza};

impl User {
    /// Asks the sessions to attach again. Returns the first events for the next user.
    pub(crate) fn into_takeover_events(self, effects: &mut Effects) -> Vec<EntityEvent> {
        let mut events = VecDeque::from(self.pending_requests_of_others());
        let mut expected = Vec::new();
        let last_attachment = self.last_attachment;
        let mut awaits_reattach = false;
        for resource in self.resources {
            if let Some(session) = resource.session {
                effects.send_to_session(session, ToSession::Reattach);
            }
            let session = resource.session;
            let snapshot = resource.snapshot();
            expected.push(ExpectedResource { session, jid: resource.jid, snapshot });
        }
        for jid in self.ended {
            let presence = Stanza::presence(PresenceType::Available).with_from(&jid);
            let snapshot = ResourceSnapshot { presence: Some(presence), ..ResourceSnapshot::default() };
            expected.push(ExpectedResource { session: None, jid, snapshot });
        }
        if let Some(reattach) = self.reattach {
            awaits_reattach = reattach.is_open;
            expected.extend(reattach.expected.into_iter().chain(reattach.lost));
            events.extend(reattach.parked);
        }
        let takeover_state =
            TakeoverState { awaits_reattach, is_graceful: false, last_attachment, resources: expected };
        events.push_front(EntityEvent::TakenOver(takeover_state));
        events.into()
    }
}
