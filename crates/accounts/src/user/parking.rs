//! Lets the stanzas of one sender [wait](stentor_entity_core::state::ParkedStanzas) for a listener or for [an earlier
//! stanza](super::stream_order), and decides them afterwards.

use super::timer::UserTimer;
use super::{Resource, User};
use stentor_engine::{Effects, EntityEvent, FromSession, Now, StreamEnd};
use stentor_entity_core::state::ParkedClient;
use stentor_entity_core::timeouts::PRIVATE_MESSAGE;
use stentor_xmpp::{Stanza, StanzaCondition, StanzaError};

impl Resource {
    /// `None` if it has no session.
    fn parked_client(&self) -> Option<ParkedClient> {
        Some(ParkedClient {
            session: self.session?,
            attachment: self.attachment,
            is_managed: self.management.is_some(),
            is_resumable: self.management.as_ref().is_some_and(|management| management.is_resumable),
        })
    }
}

impl User {
    /// Parks the last stanza of this resource, which then counts as not handled.
    pub(super) fn park(&mut self, index: usize, stanza: Stanza) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let number = resource.handled;
        resource.handled = number.saturating_sub(1);
        if let Some(client) = resource.parked_client() {
            self.parked.park_for_client(client, number, stanza);
        }
    }

    /// Parks the end of this resource's stream, which cannot be resumed from now on.
    pub(super) fn park_end(&mut self, index: usize, end: StreamEnd) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if let Some(management) = &mut resource.management {
            management.is_resumable = false;
        }
        let Some(client) = resource.parked_client() else { return };
        resource.is_leaving |= !client.is_managed;
        let event = FromSession::Detached { attachment: client.attachment, end };
        self.parked.park_session_event(client, resource.jid.to_jid(), event);
    }

    /// Returns the event, unless it waits behind an earlier one. The end of a stream waits too, since programs send a
    /// message and leave at once.
    pub(super) fn pass_or_park(&mut self, event: EntityEvent, effects: &mut Effects) -> Option<EntityEvent> {
        if self.parked.is_empty() {
            return Some(event);
        }
        if let EntityEvent::Session(session, FromSession::Detached { .. }) = &event {
            let leaving = self
                .resources
                .iter_mut()
                .filter(|resource| resource.session == Some(*session) && resource.management.is_none());
            for resource in leaving {
                resource.is_leaving = true;
            }
        }
        self.parked.pass_or_park(event, &self.hosts, effects)
    }

    /// Rejects the parked stanzas of other entities, since the user ends or moves.
    pub(super) fn reject_parked(&mut self, effects: &mut Effects) {
        if !self.parked.is_empty() {
            self.parked.reject(&self.hosts, effects);
        }
    }

    /// Decides the stanzas that have nothing to wait for any more.
    pub(super) fn unpark(&mut self, now: Now, effects: &mut Effects) {
        self.unpark_senders(now, effects);
        let overdue = self.parked.release_overdue(now, &self.hosts);
        if !overdue.is_empty() {
            effects.limit_reached(format!(
                "A room's stanzas wait at most {PRIVATE_MESSAGE} ms for a script to decide a private message, and have overtaken one."
            ));
        }
        for stanza in overdue {
            self.receive(now, stanza, false, effects);
        }
        if self.parked.update_room_deadline(now) {
            UserTimer::ParkedRoomStanzas.set(PRIVATE_MESSAGE, effects);
        }
    }

    fn unpark_senders(&mut self, now: Now, effects: &mut Effects) {
        for sender in self.parked.senders() {
            if self.waits_for(&sender) || self.waits_for_in_flight(&sender) {
                continue;
            }
            let Some(line) = self.parked.release(&sender) else { continue };
            let is_attached = |client: ParkedClient| {
                self.resources
                    .iter()
                    .any(|r| (r.session, r.attachment) == (Some(client.session), client.attachment))
            };
            match line.client.filter(|client| !is_attached(*client)) {
                None => {
                    for event in line.events {
                        self.dispatch_event(now, event, effects);
                    }
                }
                // The client knows that they were not handled.
                Some(client) if client.is_managed || self.is_removed() => {}
                Some(_) => {
                    let error = StanzaError::new(StanzaCondition::ResourceConstraint)
                        .with_text("The stream ended before the message was checked. Send it again.");
                    for event in line.events {
                        let EntityEvent::Session(_, FromSession::Inbound { stanzas, .. }) = event else {
                            continue;
                        };
                        for stanza in
                            stanzas.into_iter().filter(|stanza| self.should_store(stanza)).collect::<Vec<_>>()
                        {
                            self.reject_reliable(
                                now,
                                None,
                                &stanza.with_from(sender.clone()),
                                error.clone(),
                                effects,
                            );
                        }
                    }
                }
            }
        }
    }
}
