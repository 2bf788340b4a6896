//! Confirms a request of another server or a component to its stream only with the response. The stream does not see
//! responses, and [parks](crate::InboundQueue) the sender's dependent stanzas until the confirmation.

use crate::state::{ParkedRequest, WaitLimits, WaitQueue};
use crate::timeouts;
use stentor_engine::{CommandReply, Effects, EntityEvent, OutgoingEffect, RequestId};
use stentor_xmpp::{Stanza, StanzaKind};

/// At a limit, the request is confirmed without its response. Its sender's next stanza may then overtake it.
const LIMITS: WaitLimits = WaitLimits {
    what: "requests of other servers and components that wait for their response",
    count_max: 4_096,
    bytes_max: 16 * 1024 * 1024,
    timeout: timeouts::PARKED_REQUEST,
    timer: RequestConfirmations::TIMER,
};

/// The requests that an entity has accepted, and has not responded to. Most entities never have one.
#[derive(Debug, Default)]
pub(crate) struct RequestConfirmations(Option<Box<WaitQueue<(RequestId, Stanza)>>>);

/// True if the effect is the response to a request, or passes the request on to somebody who responds.
fn ends(effect: &OutgoingEffect, request: &Stanza) -> bool {
    let (OutgoingEffect::Event(_, EntityEvent::Relay(stanza)) | OutgoingEffect::Call(stanza)) = effect else {
        return false;
    };
    let requester = if stanza.is_request() { stanza.from() } else { stanza.to() };
    stanza.kind() == StanzaKind::Iq && stanza.id() == request.id() && requester == request.from()
}

impl RequestConfirmations {
    /// No kind of entity uses this token.
    pub(crate) const TIMER: u64 = u64::MAX;

    /// Confirms the requests that these effects end, and parks the new ones that they do not. Call it after each event.
    pub(crate) fn update(&mut self, effects: &mut Effects) {
        let mut ended = Vec::new();
        let is_ended = |effects: &Effects, request: &Stanza| {
            effects.outgoing().iter().any(|effect| ends(effect, request))
        };
        if let Some(queue) = &mut self.0 {
            ended = queue.take_if(|(_, request)| is_ended(effects, request));
            ended.extend(queue.take_expired(effects));
        }
        for (request_id, request) in effects.take_unanswered() {
            if is_ended(effects, &request) {
                ended.push((request_id, request));
                continue;
            }
            let bytes = request.size();
            let queue = self.0.get_or_insert_with(|| Box::new(WaitQueue::new(&LIMITS)));
            ended.extend(queue.park((request_id, request), bytes, effects).err());
        }
        self.0.take_if(|queue| queue.is_empty());
        for (request_id, _) in ended {
            effects.reply(request_id, CommandReply::Done);
        }
    }

    /// Confirms all requests, because the entity ends. If it is lost, the shell makes failures of these replies, and
    /// the streams send the requests again.
    pub(crate) fn confirm_all(&mut self, effects: &mut Effects) {
        for (request_id, _) in self.0.take().into_iter().flat_map(|mut queue| queue.take_all()) {
            effects.reply(request_id, CommandReply::Done);
        }
    }

    /// True if the event is one of these requests.
    pub(crate) fn contains(&self, event: &EntityEvent) -> bool {
        let is_same = |one: &Stanza, other: &Stanza| (one.from(), one.id()) == (other.from(), other.id());
        let mut requests = self.0.iter().flat_map(|queue| queue.iter());
        event.stanza().is_some_and(|stanza| requests.any(|(_, request)| is_same(stanza, request)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}
