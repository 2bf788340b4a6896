//! Messages: to all occupants (XEP-0045 7.4), the subject (8.1), and private ones (7.5).

use crate::protocol::{Internal, rooms::Removed};
use crate::room::lifecycle::{Senders, Stage, Subject};
use crate::room::occupants::{Occupant, stamp};
use crate::room::rights::Role;
use crate::room::{Fact, Room};
use crate::stanza::{xep_0203_delay, xep_0334_hints};
use crate::{protocol, user};
use std::borrow::Cow;
use stentor_engine::{Effects, Now, Outcome};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, Jid, MessageType, Stanza, StanzaError, ns};

/// True if a message sets the subject: it has a subject, but neither a body nor a thread (8.1).
pub(crate) fn is_subject(stanza: &Stanza) -> bool {
    let has = |name| stanza.has_child(name, ns::CLIENT);
    has("subject") && !has("body") && !has("thread")
}

impl Room {
    /// Decides a message. An accepted one is stored, if it has to be.
    pub(crate) fn message(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) -> Outcome {
        if Removed::is_in(&stanza) {
            self.forget_person(now, &stanza, effects);
            return Outcome::Accepted;
        }
        if stanza.from().is_some_and(Jid::is_bare) && self.offer_to_listeners(now, &stanza, effects)
            || self.answer_ask(&stanza, effects)
            || self.take_progress(&stanza, effects)
            || self.take_receipt(&stanza, effects)
        {
            return Outcome::Accepted;
        }
        let waiting = self.parked.len();
        let decided = match (stanza.message_type(), stanza.to().and_then(Jid::resource)) {
            (MessageType::Error, _) => {
                self.refused_abroad(now, &stanza, effects);
                self.undeliverable(now, &stanza, effects);
                Ok(())
            }
            // 17.2.
            _ if !self.stage.exists() => Err(Condition::ItemNotFound.into()),
            (MessageType::Groupchat, None) => self.said(now, stanza, effects),
            // 7.5.
            (MessageType::Groupchat, Some(_)) => Err(Condition::BadRequest.into()),
            (_, Some(_)) => self.whispered(now, stanza, effects),
            (_, None) => self.mediated(now, &stanza, effects),
        };
        decided.map_or_else(Outcome::Refused, |()| {
            if self.parked.len() > waiting { Outcome::Waiting } else { Outcome::Accepted }
        })
    }

    /// The occupant who sent it. A subscriber counts as one.
    pub(crate) fn speaker(&self, stanza: &Stanza) -> Result<Cow<'_, Occupant>, Condition> {
        let occupant = stanza.from().and_then(Jid::to_full).and_then(|from| {
            self.occupants.of(&from).map(Cow::Borrowed).or_else(|| {
                let person = from.to_bare();
                let address = self.jid.with_resource(&self.subscribers().all().get(&person)?.nick).ok()?;
                Some(Cow::Owned(Occupant::absent(
                    address,
                    self.first_role(&person),
                    self.secret.id_of(&person),
                    from,
                )))
            })
        });
        // 17.2: a locked room does not exist yet for anybody but its creator.
        let is_locked = matches!(self.stage, Stage::Locked);
        occupant.ok_or(if is_locked { Condition::ItemNotFound } else { Condition::NotAcceptable })
    }

    /// Handles a message to all occupants.
    fn said(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) -> Result<(), StanzaError> {
        let speaker = self.speaker(&stanza)?;
        let sets_subject = is_subject(&stanza);
        let least =
            if sets_subject && !self.config.is_subject_open { Role::Moderator } else { Role::Participant };
        if speaker.role < least {
            return Err(Condition::Forbidden.into());
        }
        if stanza.has_child("retract", ns::RETRACT) {
            self.check_retractions()?;
        }
        let person = speaker.person();
        let Some(stanza) = self.vet(now, stanza, effects)? else { return Ok(()) };
        let stanza = self.reflected(&*self.speaker(&stanza)?, stanza);
        if matches!(self.stage, Stage::Locked) {
            // 10.1.1: the creator has sent a message before configuring the room, as simple clients do. This accepts
            // the default configuration.
            self.unlock(now, effects);
        }
        if sets_subject {
            let text = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
            self.subject = Some(Subject::new(now, text));
            self.put_subject(effects);
        }
        if !xep_0334_hints::is_lasting(&stanza) {
            self.send_to_all(&stanza, effects);
            self.tell(now, Fact::Passed(&stanza), effects);
            return Ok(());
        }
        let id = self.mail.next_id(now.unix);
        let stanza = self.publish(now, id, &person, stanza, effects);
        self.retracts_own(&person, &stanza, effects);
        self.tell(now, Fact::Said(&stanza), effects);
        Ok(())
    }

    /// A message as occupants get it. It comes from the author's address in the room, keeps its id (7.4), and has no
    /// elements that only the room may add.
    fn reflected(&self, speaker: &Occupant, mut stanza: Stanza) -> Stanza {
        stanza.set_from(Some(speaker.address.clone().into()));
        stanza.set_to(None);
        stanza.remove(|child| child.is("x", ns::MUC_USER));
        xep_0203_delay::strip(&mut stanza, |from| from == self.jid.as_str());
        user::strip_own(&mut stanza, &self.jid);
        stamp(&mut stanza, &speaker.id);
        stanza
    }

    /// Handles a private message, which goes to every client of the other occupant.
    fn whispered(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) -> Result<(), StanzaError> {
        let speaker = self.speaker(&stanza)?;
        let nick = stanza.to().and_then(Jid::resource).unwrap_or_default();
        let clients: Vec<Jid> = match self.occupants.get(nick) {
            Some(other) => other.clients.iter().map(|client| client.jid.to_jid()).collect(),
            None => vec![self.subscribers().holder_of(nick).ok_or(Condition::ItemNotFound)?.to_jid()],
        };
        let least = match self.config.private_messages {
            Senders::Anyone => Role::Visitor,
            Senders::Participants => Role::Participant,
            Senders::Moderators => Role::Moderator,
            Senders::None => return Err(Condition::Forbidden.into()),
        };
        if speaker.role < least {
            return Err(Condition::Forbidden.into());
        }
        let is_lasting = xep_0334_hints::is_lasting(&stanza);
        clients.first().filter(|_| is_lasting).map_or(Ok(()), |other| self.check_outbox(other))?;
        let Some(stanza) = self.vet(now, stanza, effects)? else { return Ok(()) };
        let original = stanza.from().and_then(Jid::to_full).zip(stanza.to().cloned());
        let mut whispered = self.reflected(&*self.speaker(&stanza)?, stanza);
        whispered.push(&ElementBuilder::new("x", ns::MUC_USER).build());
        for (place, client) in clients.into_iter().enumerate() {
            let mut stanza = whispered.clone();
            if place > 0 {
                // The account gets one copy for each of its clients, and should archive only one.
                stanza.push(&ElementBuilder::new("no-permanent-store", ns::HINTS).build());
            }
            stanza.set_to(Some(client));
            // An anonymous room keeps the author secret. Otherwise, people could guess him by blocking addresses.
            if let Some((from, _)) = original.as_ref().filter(|_| self.config.is_non_anonymous) {
                protocol::rooms::name_author(&mut stanza, from, &self.hosts);
            }
            match &original {
                Some((from, to)) if is_lasting => {
                    self.pass_on(now, (from, to, whispered.id()), stanza, effects);
                }
                _ => self.hosts.send(stanza, effects),
            }
        }
        Ok(())
    }
}
