//! Keeps a client's messages to a room ahead of its leave, and of its other changes there.
//!
//! If an overloaded room refuses a message, the outbox retransmits it. Presence and requests bypass the outbox, so they
//! would overtake that message. They wait for the room's confirmation instead. A message is only tracked once such a
//! stanza follows it, so sending it costs nothing here.

use super::{InFlightEnd, InFlightStanza, StreamWait};
use crate::user::User;
use std::collections::BTreeSet;
use stentor_engine::{Effects, EntityKey, ForwardConfirmation, ForwardOutcome, LogId, Now, StreamEnd};
use stentor_entity_core::delivery::ReliableDelivery;
use stentor_entity_core::footprint::{Access, Footprint, Scope};
use stentor_entity_core::timeouts;
use stentor_xmpp::{FullJid, Stanza};

/// The log id and the room of each message of this client that a room has neither accepted nor rejected.
fn unconfirmed<'a>(
    delivery: &'a ReliableDelivery,
    client: &'a FullJid,
) -> impl Iterator<Item = (LogId, &'a EntityKey)> {
    delivery
        .outbox_entries()
        .filter(|entry| matches!(entry.target, EntityKey::Room(_)) && entry.rejection.is_none())
        .filter(move |entry| is_from(entry.stanza, client))
        .map(|entry| (entry.id, entry.target))
}

fn is_from(stanza: &Stanza, client: &FullJid) -> bool {
    stanza.from().is_some_and(|from| from.as_str() == client.as_str())
}

impl User {
    /// Tracks the unconfirmed messages that a stanza of the resource at `index` must not overtake.
    pub(super) fn track_messages_before(&mut self, now: Now, index: usize, footprint: &Footprint) {
        if footprint.scope == Scope::JoinedRooms {
            self.track_room_messages(now, index, None);
        } else if let Scope::Entity(room @ EntityKey::Room(_)) = &footprint.scope
            && matches!(footprint.access, Access::Write | Access::Join)
        {
            self.track_room_messages(now, index, Some(room));
        }
    }

    /// Parks the end of the stream at `index`, if that would overtake a message or parked input. Returns whether it was parked.
    pub(crate) fn park_end_behind_messages(
        &mut self,
        now: Now,
        index: usize,
        end: StreamEnd,
        effects: &mut Effects,
    ) -> bool {
        self.track_room_messages(now, index, None);
        let Some(resource) = self.resources.get_mut(index) else { return false };
        resource.in_flight.stream_wait = Some(if !resource.in_flight.parked.is_empty() {
            StreamWait::ParkedInput
        } else if resource.in_flight.stanzas.iter().any(InFlightStanza::is_room_messages) {
            StreamWait::InFlight(Footprint::immediate(Scope::Unrelated, Access::Read))
        } else {
            return false;
        });
        self.park_end(index, end);
        self.set_order_timer(now, effects);
        true
    }

    /// Retransmits the unconfirmed room messages of the resource at `index` ahead of its leave, since it ends at once.
    pub(crate) fn flush_room_messages(&mut self, now: Now, index: usize, effects: &mut Effects) {
        for room in self.unconfirmed_rooms(index, None) {
            self.delivery.retry(now, Some(&room), effects);
        }
    }

    /// Ends the wait for a room that confirms a client's last message, and extends it at an earlier one. Call it while
    /// the message is still in the outbox.
    pub(crate) fn finish_room_message(&mut self, now: Now, confirmation: &ForwardConfirmation) {
        let room = &confirmation.target;
        let is_final = matches!(confirmation.outcome, ForwardOutcome::Accepted | ForwardOutcome::Rejected(_));
        if !is_final || !matches!(room, EntityKey::Room(_)) {
            return;
        }
        let is_awaited = |stanza: &InFlightStanza| match &stanza.footprint.scope {
            Scope::RoomMessages(awaited) => awaited == room,
            _ => false,
        };
        for resource in &mut self.resources {
            if !resource.in_flight.stanzas.iter().any(is_awaited) {
                continue;
            }
            let entry = self.delivery.outbox_entry(confirmation.id);
            let is_progress =
                entry.is_some_and(|entry| entry.rejection.is_none() && is_from(entry.stanza, &resource.jid));
            let has_more = unconfirmed(&self.delivery, &resource.jid)
                .any(|(id, target)| target == room && id != confirmation.id);
            if !has_more {
                resource.forget_in_flight(is_awaited);
            } else if is_progress
                && let Some(awaited) = resource.in_flight.stanzas.iter_mut().find(|stanza| is_awaited(stanza))
            {
                awaited.deadline = now.monotonic + timeouts::ROOM_CONFIRMATION;
            }
        }
    }

    /// Tracks the unconfirmed messages of the resource at `index` to the room `only`, or else to all rooms.
    fn track_room_messages(&mut self, now: Now, index: usize, only: Option<&EntityKey>) {
        let rooms = self.unconfirmed_rooms(index, only);
        let Some(resource) = self.resources.get_mut(index) else { return };
        for room in rooms {
            let recipient = room.jid().to_jid();
            let footprint = Footprint::deferred(Scope::RoomMessages(room), Access::Write);
            if resource.in_flight.stanzas.iter().all(|stanza| stanza.footprint != footprint) {
                resource.in_flight.push(InFlightStanza {
                    footprint,
                    recipient,
                    end: InFlightEnd::Observed,
                    deadline: now.monotonic + timeouts::ROOM_CONFIRMATION,
                });
            }
        }
    }

    /// The rooms that have not confirmed a message of the resource at `index`. With `only`, at most that one.
    fn unconfirmed_rooms(&self, index: usize, only: Option<&EntityKey>) -> BTreeSet<EntityKey> {
        let Some(resource) = self.resources.get(index) else { return BTreeSet::new() };
        unconfirmed(&self.delivery, &resource.jid)
            .filter(|(_, room)| only.is_none_or(|only| only == *room))
            .map(|(_, room)| room.clone())
            .collect()
    }
}
