//! Messages: to all occupants (XEP-0045 7.4), the subject (8.1), and private ones (7.5).

use crate::room::lifecycle::{RoomLifecycle, RoomSubject};
use crate::room::occupants::stamp;
use crate::room::{Participant, Room, RoomFact};
use stentor_engine::{Effects, ForwardOutcome, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::{PredecessorRemoval, RoomUserRemoval};
use stentor_entity_core::room_model::{OccupantRole, PrivateMessagePolicy, has_content, is_subject};
use stentor_entity_core::stanza::xep_0359_stanza_ids::strip_own;
use stentor_entity_core::stanza::{xep_0203_delay, xep_0334_hints};
use stentor_entity_core::{closed_error, protocol};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, StanzaCondition, StanzaError, ns};

/// Removes the elements that only the room may add to a message. With `<retracted/>`, the message would count as a
/// tombstone, and could never be retracted.
pub(super) fn strip_room_elements(stanza: &mut Stanza, room: &BareJid) {
    stanza.remove(|child| child.is("x", ns::MUC_USER) || child.is("retracted", ns::RETRACT));
    strip_own(stanza, room);
}

impl Room {
    /// Accepts or rejects a message. An accepted one is stored, if it has to be.
    pub(crate) fn handle_message(
        &mut self,
        now: Now,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        if let Some(removal) = RoomUserRemoval::from_stanza(&stanza) {
            self.on_account_removed(now, &stanza, &removal, effects);
            return ForwardOutcome::Accepted;
        }
        let waiting = self.parked.len();
        let accepted = |room: &Self| {
            if room.parked.len() > waiting { ForwardOutcome::Deferred } else { ForwardOutcome::Accepted }
        };
        if stanza.from().is_some_and(Jid::is_bare) && self.offer_to_listeners(now, &stanza, effects) {
            return accepted(self);
        }
        if self.handle_catch_up_request(&stanza, effects)
            || self.handle_progress(&stanza, effects)
            || self.handle_receipt(&stanza, effects)
        {
            return ForwardOutcome::Accepted;
        }
        if let Err(error) = self.filter_muted(&mut stanza) {
            return ForwardOutcome::Rejected(error);
        }
        let decided = match (stanza.message_type(), stanza.to().and_then(Jid::resource)) {
            (MessageType::Error, _) => {
                self.on_remote_rejection(now, &stanza, effects);
                self.handle_bounce(now, &stanza, effects);
                Ok(())
            }
            _ if self.hosts.is_closed(self.jid.domain()) => Err(closed_error()),
            // 17.2.
            _ if !self.lifecycle.exists() => Err(StanzaCondition::ItemNotFound.into()),
            (MessageType::Groupchat, None) => self.handle_groupchat(now, stanza, effects),
            // 7.5.
            (MessageType::Groupchat, Some(_)) => Err(StanzaCondition::BadRequest.into()),
            (_, Some(_)) => self.handle_private_message(now, stanza, effects),
            (_, None) => self.handle_mediated(now, &stanza, effects),
        };
        decided.map_or_else(ForwardOutcome::Rejected, |()| accepted(self))
    }

    /// The participant who has sent a stanza.
    pub(super) fn sender_of(&self, stanza: &Stanza) -> Result<Participant, StanzaError> {
        let from = stanza.from().ok_or(StanzaCondition::NotAcceptable)?;
        if let Some(sender) = self.participant(from) {
            return Ok(sender);
        }
        // The room may just have removed the sender for this reason.
        self.check_server_bans(&from.to_bare(), self.affiliation_of(from))?;
        // 17.2: a locked room does not exist yet for anybody but its creator. 7.5 has no such exception for
        // private messages.
        let is_locked =
            matches!(self.lifecycle, RoomLifecycle::Locked) && stanza.to().is_some_and(Jid::is_bare);
        Err(if is_locked { StanzaCondition::ItemNotFound } else { StanzaCondition::NotAcceptable }.into())
    }

    /// Refuses a message with content while the room is closed. People can still mark it as read.
    fn check_writable(&self, stanza: &Stanza) -> Result<(), StanzaError> {
        if self.config.is_read_only && has_content(stanza) {
            return Err(StanzaError::new(StanzaCondition::Forbidden).with_text("The room is closed."));
        }
        Ok(())
    }

    /// Handles a message to all occupants.
    fn handle_groupchat(
        &mut self,
        now: Now,
        stanza: Stanza,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let speaker = self.sender_of(&stanza)?;
        self.check_writable(&stanza)?;
        let sets_subject = is_subject(&stanza);
        let min_role = if sets_subject && !self.config.is_subject_open {
            OccupantRole::Moderator
        } else {
            OccupantRole::Participant
        };
        if self.sending_role(&speaker) < min_role {
            return Err(StanzaCondition::Forbidden.into());
        }
        self.check_correction(&speaker.user, &stanza)?;
        let mut predecessor = None;
        if stanza.has_child("retract", ns::RETRACT) {
            self.check_retractions()?;
            predecessor = self.check_predecessor(&stanza)?;
        }
        let Some(mut stanza) = self.filter_message(now, stanza, effects)? else { return Ok(()) };
        if predecessor.is_some() {
            PredecessorRemoval::remove_from(&mut stanza);
        }
        let stanza = self.reflect(&speaker, stanza);
        if matches!(self.lifecycle, RoomLifecycle::Locked) {
            // 10.1.1: the creator has sent a message before configuring the room, as simple clients do. This accepts
            // the default configuration.
            self.unlock(now, effects);
        }
        if sets_subject {
            let text = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
            self.subject = Some(RoomSubject::new(now, text));
            self.put_subject(effects);
        }
        if !xep_0334_hints::is_storable(&stanza) {
            self.send_to_all(&stanza, effects);
            self.emit_fact(now, RoomFact::TransientSent(&stanza), effects);
            self.handle_self_retraction(&speaker.user, predecessor, &stanza, effects);
            return Ok(());
        }
        let id = self.delivery.next_id(now.unix);
        let stanza = self.publish(now, id, &speaker.user, stanza, effects);
        self.handle_self_retraction(&speaker.user, predecessor, &stanza, effects);
        self.emit_fact(now, RoomFact::MessageHandled(&stanza), effects);
        Ok(())
    }

    /// A message as occupants get it. It comes from the author's address in the room, keeps its id (7.4), and has no
    /// elements that only the room may add.
    fn reflect(&self, speaker: &Participant, mut stanza: Stanza) -> Stanza {
        stanza.set_from(Some(speaker.address.clone().into()));
        stanza.set_to(None);
        xep_0203_delay::strip(&mut stanza, |from| from == self.jid.as_str());
        strip_room_elements(&mut stanza, &self.jid);
        stamp(&mut stanza, &speaker.id);
        stanza
    }

    /// Handles a private message, which goes to every client of the other occupant.
    fn handle_private_message(
        &mut self,
        now: Now,
        stanza: Stanza,
        effects: &mut Effects,
    ) -> Result<(), StanzaError> {
        let speaker = self.sender_of(&stanza)?;
        self.check_writable(&stanza)?;
        let nick = stanza.to().and_then(Jid::resource).unwrap_or_default();
        let recipient = self.participant_by_nick(nick).ok_or(StanzaCondition::ItemNotFound)?;
        let clients = self.addresses_of(&recipient);
        let min_role = match self.config.private_messages {
            PrivateMessagePolicy::Anyone => OccupantRole::Visitor,
            PrivateMessagePolicy::Participants => OccupantRole::Participant,
            PrivateMessagePolicy::Moderators => OccupantRole::Moderator,
            PrivateMessagePolicy::None => return Err(StanzaCondition::Forbidden.into()),
        };
        if self.sending_role(&speaker) < min_role {
            return Err(StanzaCondition::Forbidden.into());
        }
        let is_storable = xep_0334_hints::is_storable(&stanza);
        if is_storable && let Some(other) = clients.first() {
            self.check_outbox(other)?;
        }
        let Some(stanza) = self.filter_message(now, stanza, effects)? else { return Ok(()) };
        let original = stanza.from().cloned().zip(stanza.to().cloned());
        let mut reflected = self.reflect(&speaker, stanza);
        reflected.push(&ElementBuilder::new("x", ns::MUC_USER).build());
        if is_storable
            && let Some((from, to)) = &original
            && let Some(client) = clients.first()
            && self.hosts.is_remote(client)
        {
            self.remote_relays.record(client.to_bare(), speaker.address.to_jid(), (from, to, reflected.id()));
        }
        for (index, client) in clients.into_iter().enumerate() {
            let mut stanza = reflected.clone();
            if index > 0 {
                // The account gets one copy for each of its clients, and should archive only one.
                stanza.push(&ElementBuilder::new("no-permanent-store", ns::HINTS).build());
            }
            stanza.set_to(Some(client));
            if let Some((from, _)) = &original {
                protocol::rooms::add_author(&mut stanza, from, &self.hosts);
            }
            match &original {
                Some((from, to)) if is_storable => {
                    self.relay_message(now, (from, to, reflected.id()), stanza, effects);
                }
                _ => self.hosts.send(stanza, effects),
            }
        }
        Ok(())
    }
}
