//! The one way by which an account sends a message: for its clients, for a backend by the API, and for a component.

use super::strip_forged;
use crate::Responsible;
use crate::mail::{Letter, Mark};
use crate::standing::Stopped;
use crate::stanza::answer::Decided;
use crate::stanza::xep_0334_hints;
use crate::state::Verdict;
use crate::submission::Submission;
use crate::user::feature::Passing;
use crate::user::iq::Origin;
use crate::user::{Fact, User};
use stentor_engine::{Effects, Event, Key, Now, Reply};
use stentor_xmpp::{Condition, MessageType, Stanza, StanzaError};

/// Bytes by which a listener's error can be larger than its message.
const REFUSAL_BYTES_MAX: usize = 8 * 1024;

impl User {
    /// Sends a message. It is archived, and the other clients get copies. A client's message has its sender, has passed
    /// the guards, and gets its error on the stream. All others come from the bare address, and get the error returned.
    pub(crate) fn send(
        &mut self,
        now: Now,
        origin: Origin,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) -> Decided {
        let client = origin.client();
        if client.is_none() {
            stanza.set_from(Some(self.jid.to_jid()));
            // A ban stops a component that sends in the account's name too.
            let stopped = self.standing().may_act().err().filter(|it| *it == Stopped::Disabled);
            let stopped = stopped.map(|it| StanzaError::new(Condition::NotAllowed).with_text(it.to_string()));
            stopped.or_else(|| self.guarded(Passing::Sent, &stanza)).map_or(Ok(()), Err)?;
        }
        strip_forged(&mut stanza, &self.hosts);
        // Only a client can be in a room, and only a client sends a message again.
        let is_kept = self.stores(&stanza) || client.is_some() && self.is_said_in_room(&stanza);
        let mark = client.filter(|_| is_kept).and_then(|_| Mark::of(&stanza));
        if mark.is_some_and(|mark| self.mail.recognise_resent(now, mark, &stanza)) {
            return Ok(());
        }
        let may_repeat = is_kept && !self.has_room_for_error(stanza.size() + REFUSAL_BYTES_MAX);
        let verdict = client.map(|index| (index, self.vet(now, &mut stanza, may_repeat, effects)));
        let is_changed = match verdict {
            None | Some((_, Verdict::Pass)) => false,
            Some((_, Verdict::Changed)) => true,
            Some((index, Verdict::Refuse(error))) => {
                self.note_uncopied(&stanza);
                self.refuse_message(now, index, &stanza, is_kept, error, effects);
                return Ok(());
            }
            Some((index, Verdict::Wait)) => {
                self.park(index, stanza);
                return Ok(());
            }
        };
        let decision = self.decide(Passing::Sent, &stanza);
        if !decision.is_copied && client.is_some() {
            self.note_uncopied(&stanza);
        }
        let target = match (self.target_of(&stanza, origin, is_kept), client) {
            (Ok(target), _) => target,
            (Err(error), None) => return Err(error),
            (Err(error), Some(index)) => {
                self.refuse_message(now, index, &stanza, is_kept, error, effects);
                return Ok(());
            }
        };
        if !is_kept {
            if decision.is_copied && target != self.key {
                self.copy_passing(Passing::Sent, &stanza, effects);
            }
            self.tell(now, Fact::Sent { message: &stanza, id: None, is_archived: false }, effects);
            effects.send(target, Event::Relay(stanza));
            return Ok(());
        }
        if target == self.key {
            self.sent_to_self(now, origin, stanza, mark, effects);
            return Ok(());
        }
        if decision.is_archived {
            self.make_ids(now.unix, effects);
        }
        let counted = client.and_then(|index| self.resources.get_mut(index)?.logged());
        let letter =
            Letter { stanza: stanza.clone(), counted, mark, is_archived: decision.is_archived, is_changed };
        let id = self.mail.send(now, target, letter, effects);
        let sent = Fact::Sent { message: &stanza, id: Some(id), is_archived: decision.is_archived };
        self.tell(now, sent, effects);
        if decision.is_copied && self.resources.len() > usize::from(client.is_some()) {
            let stamped = self.stamped(id, &stanza, decision.is_archived);
            self.copy_entry(Passing::Sent, id, &stamped, effects);
        }
        Ok(())
    }

    /// The entity that gets a message, if there is room for it. Another server sends its errors later, whether there is
    /// room for them or not. So no client's message goes there while there is none.
    fn target_of(&self, stanza: &Stanza, origin: Origin, is_kept: bool) -> Result<Key, StanzaError> {
        let (to, is_of_client) = (stanza.to().ok_or(Condition::BadRequest)?, origin.client().is_some());
        let target = match self.hosts.responsible(to) {
            Responsible::Entity(target) => self.hosts.named_in(stanza, target),
            Responsible::Server => return Err(Condition::ServiceUnavailable.into()),
            Responsible::Nobody => return Err(Condition::RemoteServerNotFound.into()),
        };
        let limit = match &target {
            target if !is_kept || !is_of_client && *target == self.key => None,
            Key::Domain(_) if is_of_client && !self.has_room_for_error(0) => {
                Some("Too many errors wait for your acknowledgement.".to_owned())
            }
            target => self.mail.reached_limit(&self.hosts.limits, target),
        };
        limit.map_or(Ok(target), |text| Err(StanzaError::from(Condition::ResourceConstraint).with_text(text)))
    }

    /// True if a message of one of the user's clients is stored until it has arrived.
    pub(crate) fn stores(&self, stanza: &Stanza) -> bool {
        self.keeps() && xep_0334_hints::is_kept(stanza)
    }

    /// True if a message is for everybody in a room that stores it. The room may be on another server.
    fn is_said_in_room(&self, stanza: &Stanza) -> bool {
        let target = || stanza.to().and_then(|to| self.hosts.entity_of(to));
        let is_to_room = || matches!(target(), Some(Key::Room(_) | Key::Domain(_)));
        let is_lasting = || xep_0334_hints::is_lasting(stanza);
        stanza.message_type() == MessageType::Groupchat && self.keeps() && is_lasting() && is_to_room()
    }

    /// Sends a message that a backend has submitted. It is refused if it would not be stored.
    pub(crate) fn submitted(
        &mut self,
        now: Now,
        request: &Stanza,
        submission: Submission,
        effects: &mut Effects,
    ) -> Reply {
        let accept = |user: &mut Self, message: Stanza, effects: &mut Effects| {
            let refused = |text| Err(StanzaError::new(Condition::NotAllowed).with_text(text));
            if !user.stores(&message) {
                return refused(
                    "the message would not be stored: its host has keep = false, or a hint forbids it",
                );
            }
            let id = message.id().unwrap_or_default().to_owned();
            user.send(now, Origin::Operator, message, effects).map(|()| id)
        };
        submission.decide(self, |it| &mut it.receipts, now, request, effects, accept)
    }
}
