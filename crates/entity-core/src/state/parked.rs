//! Parked stanzas wait, undecided and unconfirmed, while a listener makes an external request. Later stanzas of the
//! same sender are queued behind them.
//!
//! A local room is not one sender. Its stanzas pass a parked private message, until one is from that message's author.
//! That one is parked, and so are the room's later stanzas, because the room's order must be kept too. None passes a
//! message from the room's own address, such as an invitation. So that a slow listener cannot silence the room, they wait
//! at most for [`timeouts::PRIVATE_MESSAGE`].

use super::FilterVerdict;
use super::wait_queue::{ParkedRequest, refuse};
use crate::delivery::{DECLINED, has_next_substream};
use crate::lazy_box::{ConstEmpty, LazyBox};
use crate::protocol::InternalElement;
use crate::protocol::rooms::MessageAuthor;
use crate::{Hosts, timeouts};
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityCommand, EntityEvent, FromSession, Now, SessionKey};
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCondition, StanzaError, StanzaKind};

/// Stanzas of one other sender that wait behind its first, in addition to as many as its outbox can have. So none of its
/// reliable messages is declined, which would let a later stanza overtake it. Those of a client are limited by its
/// session's window.
const EXTRA_FOLLOWERS_MAX: usize = 1_024;
/// Bytes of waiting stanzas, of all senders together. Further ones are declined, and a sender that keeps them retries.
const FOLLOWERS_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A client of the account whose stanzas wait.
#[derive(Clone, Copy, Debug)]
pub struct ParkedClient {
    /// The client's session.
    pub session: SessionKey,
    /// The number of the session's attachment.
    pub attachment: u64,
    /// True if its stream has stream management (XEP-0198).
    pub is_managed: bool,
    /// True if its stream can be resumed. Then the client sends again what waits here.
    pub is_resumable: bool,
}

/// The events of one sender, in order.
#[derive(Debug)]
pub struct ParkedQueue {
    /// The sender of the first stanza.
    from: Jid,
    pub client: Option<ParkedClient>,
    pub events: VecDeque<EntityEvent>,
    bytes: usize,
    /// True if stanzas of a local room wait here.
    has_room_stanzas: bool,
}

/// The queues of an entity, one for each sender. Listeners limit their number by limiting their own requests.
#[derive(Debug, Default)]
pub struct ParkedStanzas {
    queues: Vec<ParkedQueue>,
    /// When the stanzas of rooms stop waiting, on the monotonic clock. It is not part of a queue, because each further
    /// private message starts a new one.
    room_deadline: Option<u64>,
}

impl ConstEmpty for ParkedStanzas {
    const EMPTY: &'static Self = &Self { queues: Vec::new(), room_deadline: None };
}

/// True if another server's stream has put one stanza right behind the other. Then it cannot be decided before that one,
/// whoever has sent it.
fn is_next_in_stream(later: &EntityEvent, earlier: &EntityEvent) -> bool {
    matches!((later, earlier), (EntityEvent::Command(_, EntityCommand::Deliver(later)), EntityEvent::Command(_, EntityCommand::Deliver(earlier)))
        if (later.stream, later.previous) == (earlier.stream, Some(earlier.number)))
}

/// True for a stanza from a local room to its occupants.
fn is_from_local_room(event: &EntityEvent, hosts: &Hosts) -> bool {
    let EntityEvent::Relay(stanza) = event else { return false };
    let is_private = |from: &Jid| {
        !from.is_bare()
            && stanza.kind() == StanzaKind::Message
            && matches!(stanza.message_type(), MessageType::Chat | MessageType::Normal)
    };
    stanza.from().is_some_and(|from| hosts.is_room_service(from.domain()) && !is_private(from))
}

/// True if two stanzas of a room are from one occupant, or the room has sent the later one for the earlier one's author.
fn has_same_author(earlier: &Stanza, later: &Stanza) -> bool {
    if !later.from().is_some_and(Jid::is_bare) {
        return earlier.from() == later.from();
    }
    let author_of = |stanza: &Stanza| MessageAuthor::from_stanza(stanza).map(|author| author.jid);
    author_of(later).is_some_and(|author| author_of(earlier) == Some(author))
}

impl ParkedQueue {
    /// True for a reliable message that is not newer than the last one of its sender in this queue. Its sender keeps
    /// retransmitting it until it is confirmed, so the copy is not needed.
    fn is_retransmission(&self, event: &EntityEvent) -> bool {
        let EntityEvent::Forward(forward) = event else { return false };
        let last_id = self.events.iter().rev().find_map(|queued| match queued {
            EntityEvent::Forward(queued) if queued.name.sender == forward.name.sender => Some(queued.name.id),
            _ => None,
        });
        last_id.is_some_and(|last_id| forward.name.id <= last_id)
    }

    /// True if a stanza of a local room has to wait here.
    fn must_wait(&self, stanza: &Stanza) -> bool {
        let comes_first =
            |earlier: &Stanza| earlier.from().is_some_and(Jid::is_bare) || has_same_author(earlier, stanza);
        self.client.is_none()
            && stanza.from().is_some_and(|from| from.bare() == self.from.bare())
            && (self.has_room_stanzas || self.events.iter().filter_map(EntityEvent::stanza).any(comes_first))
    }

    fn is_full(&self, hosts: &Hosts) -> bool {
        self.events.len() > hosts.limits.outbox_max + EXTRA_FOLLOWERS_MAX || self.bytes > FOLLOWERS_BYTES_MAX
    }

    fn push(&mut self, event: EntityEvent) {
        self.bytes += event.stanza().map_or(0, Stanza::size);
        self.events.push_back(event);
    }

    /// Moves the stanzas of a room to `released`. The first event is the one that waits for the listener.
    fn release_room(&mut self, hosts: &Hosts, released: &mut Vec<Stanza>) {
        if !std::mem::take(&mut self.has_room_stanzas) {
            return;
        }
        let followers = self.events.split_off(1);
        self.bytes = 0;
        for event in followers {
            let is_of_room = is_from_local_room(&event, hosts);
            match event {
                EntityEvent::Relay(stanza) if is_of_room => released.push(stanza),
                event => self.push(event),
            }
        }
    }

    fn accepts(&self, event: &EntityEvent) -> bool {
        use FromSession::{AckRequest, Detached, EnableManagement, HandledLocally, Inbound};
        match (self.client, event) {
            (Some(client), EntityEvent::Session(session, event)) if client.session == *session => match event
            {
                Inbound { .. } | HandledLocally { .. } | EnableManagement { .. } | AckRequest { .. } => true,
                Detached { end, .. } => !(client.is_resumable && end.allows_resumption()),
                _ => false,
            },
            (Some(_), _) => false,
            (None, EntityEvent::Command(_, EntityCommand::Request(_))) => false,
            (None, _) => {
                event.stanza().and_then(Stanza::from).is_some_and(|from| from.bare() == self.from.bare())
                    || self.events.iter().any(|earlier| is_next_in_stream(event, earlier))
            }
        }
    }
}

impl ParkedStanzas {
    /// The number of senders that wait.
    pub fn len(&self) -> usize {
        self.queues.len()
    }

    /// True if no stanza is parked.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Starts a queue with a stanza of somebody else. It counts as relayed, unless [`Self::wrap_last`] follows.
    pub fn park(&mut self, stanza: &Stanza) {
        let Some(from) = stanza.from() else { return };
        self.queues.push(ParkedQueue {
            from: from.clone(),
            client: None,
            events: [EntityEvent::Relay(stanza.clone())].into(),
            bytes: 0,
            has_room_stanzas: false,
        });
    }

    /// Wraps the stanza that has just started a queue in the event by which it was received.
    pub fn wrap_last(&mut self, wrap: impl FnOnce(Stanza) -> EntityEvent) {
        if let Some(queue) = self.queues.last_mut()
            && let Some(EntityEvent::Relay(stanza)) = queue.events.pop_front()
        {
            queue.events.push_front(wrap(stanza));
        }
    }

    /// Starts a queue with the stanza that has this number in a client's stream.
    pub fn park_for_client(&mut self, client: ParkedClient, first: u64, stanza: Stanza) {
        let Some(from) = stanza.from().cloned() else { return };
        let inbound = FromSession::Inbound { attachment: client.attachment, first, stanzas: vec![stanza] };
        self.park_session_event(client, from, inbound);
    }

    /// Starts a queue with an event of the session of the client `from`.
    pub fn park_session_event(&mut self, client: ParkedClient, from: Jid, event: FromSession) {
        let events = [EntityEvent::Session(client.session, event)].into();
        self.queues.push(ParkedQueue {
            from,
            client: Some(client),
            events,
            bytes: 0,
            has_room_stanzas: false,
        });
    }

    /// Adds what a client has sent behind the stanza that waits, if one does.
    pub fn append_for_client(&mut self, attachment: u64, events: impl IntoIterator<Item = FromSession>) {
        for queue in &mut self.queues {
            if let Some(client) = queue.client.filter(|client| client.attachment == attachment) {
                queue
                    .events
                    .extend(events.into_iter().map(|event| EntityEvent::Session(client.session, event)));
                return;
            }
        }
    }

    /// Returns the event, unless an earlier one of its sender waits.
    pub fn pass_or_park(
        &mut self,
        event: EntityEvent,
        hosts: &Hosts,
        effects: &mut Effects,
    ) -> Option<EntityEvent> {
        if is_from_local_room(&event, hosts) {
            return self.pass_or_park_room_stanza(event);
        }
        let bytes = self.queues.iter().map(|queue| queue.bytes).sum::<usize>();
        let Some(queue) = self.queues.iter_mut().find(|queue| queue.accepts(&event)) else {
            return Some(event);
        };
        if queue.is_retransmission(&event) {
            return None;
        }
        if let EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)) = &event
            && has_next_substream(delivery)
            && delivery.stanza.from().is_some_and(|from| from.bare() != queue.from.bare())
        {
            effects.reply(*request_id, DECLINED);
            return None;
        }
        if queue.client.is_none() && (queue.is_full(hosts) || bytes > FOLLOWERS_BYTES_MAX) {
            effects.limit_reached(format!(
                "Stanzas that wait behind one that a script decides have reached their limit of {FOLLOWERS_BYTES_MAX} \
                 bytes, or that of their number."
            ));
            refuse(event, StanzaCondition::ResourceConstraint.into(), hosts, effects);
        } else {
            queue.push(event);
        }
        None
    }

    /// Returns a local room's stanza, unless it would overtake its author's private message, or an earlier stanza of the
    /// room.
    fn pass_or_park_room_stanza(&mut self, event: EntityEvent) -> Option<EntityEvent> {
        let stanza = event.stanza();
        let queue = self.queues.iter_mut().find(|queue| stanza.is_some_and(|stanza| queue.must_wait(stanza)));
        let Some(queue) = queue else { return Some(event) };
        queue.has_room_stanzas = true;
        queue.push(event);
        None
    }

    /// Sets the deadline when the stanzas of rooms begin to wait, and clears it when none do. Returns true if it is new.
    pub fn update_room_deadline(&mut self, now: Now) -> bool {
        let are_waiting = self.queues.iter().any(|queue| queue.has_room_stanzas);
        let is_new = are_waiting && self.room_deadline.is_none();
        if is_new {
            self.room_deadline = Some(now.monotonic + timeouts::PRIVATE_MESSAGE);
        } else if !are_waiting {
            self.room_deadline = None;
        }
        is_new
    }

    /// Removes and returns the stanzas of rooms that have waited too long, or that fill their queue.
    pub fn release_overdue(&mut self, now: Now, hosts: &Hosts) -> Vec<Stanza> {
        let is_overdue = self.room_deadline.is_some_and(|until| until <= now.monotonic);
        let mut released = Vec::new();
        for queue in self.queues.iter_mut().filter(|queue| is_overdue || queue.is_full(hosts)) {
            queue.release_room(hosts, &mut released);
        }
        released
    }

    /// The sender of each queue.
    pub fn senders(&self) -> Vec<Jid> {
        self.queues.iter().map(|queue| queue.from.clone()).collect()
    }

    /// Removes and returns the queue of this sender.
    pub fn release(&mut self, sender: &Jid) -> Option<ParkedQueue> {
        self.queues.extract_if(.., |parked_queue| parked_queue.from == *sender).next()
    }

    /// Declines the stanzas of others, since the entity ends. Sessions hand over their own.
    pub fn reject(&mut self, hosts: &Hosts, effects: &mut Effects) {
        let queues = self.queues.extract_if(.., |queue| queue.client.is_none());
        for event in queues.flat_map(|queue| queue.events) {
            refuse(event, StanzaCondition::ResourceConstraint.into(), hosts, effects);
        }
    }
}

impl FilterVerdict {
    /// True if the stanza of somebody else passes. If it has to wait, it is parked.
    pub fn apply(self, stanza: &Stanza, parked: &mut LazyBox<ParkedStanzas>) -> Result<bool, StanzaError> {
        match self {
            Self::Pass | Self::Changed => return Ok(true),
            Self::Reject(error) => return Err(error),
            Self::Drop => {}
            Self::Wait => parked.park(stanza),
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::{InboundDelivery, RequestId};

    #[test]
    fn next_stanza_of_a_stream_joins_the_parked_queue() {
        let delivery = |sender: &str, stream, number, previous| {
            let stanza = Stanza::parse(&format!("<message from='{sender}@far.example'/>")).unwrap();
            EntityEvent::Command(
                RequestId(0),
                EntityCommand::Deliver(InboundDelivery { stream, number, previous, stanza }),
            )
        };
        let from = Jid::parse("a@far.example").unwrap();
        let events = [delivery("a", 1, 5, None)].into();
        let parked_queue = ParkedQueue { from, client: None, events, bytes: 0, has_room_stanzas: false };
        assert!(parked_queue.accepts(&delivery("b", 1, 9, Some(5))));
        assert!(
            !parked_queue.accepts(&delivery("b", 2, 9, Some(5)))
                && !parked_queue.accepts(&delivery("b", 1, 9, None))
        );
    }
}
