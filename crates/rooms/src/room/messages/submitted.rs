//! Messages that a backend posts in the room without entering it.

use super::groupchat::strip_room_elements;
use crate::room::lifecycle::RoomLifecycle;
use crate::room::occupants::stamp;
use crate::room::{Room, RoomFact};
use stentor_engine::{CommandReply, Effects, Now};
use stentor_entity_core::stanza::xep_0334_hints;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_entity_core::transfer::Importer;
use stentor_xmpp::{Jid, Stanza, StanzaCondition, StanzaError, ns};

impl Room {
    /// Stores a submitted message, and sends it to all occupants. The room itself counts as its author. The response has
    /// its id in the archive.
    pub(crate) fn handle_submission(
        &mut self,
        now: Now,
        request: &Stanza,
        submission: StanzaSubmission,
        effects: &mut Effects,
    ) -> CommandReply {
        if !self.lifecycle.exists() || matches!(self.lifecycle, RoomLifecycle::Locked) {
            return CommandReply::NotFound;
        }
        let refused = |condition, text| Err(StanzaError::new(condition).with_text(text));
        let accept = |this: &mut Self, mut message: Stanza, effects: &mut Effects| {
            let room = this.jid.clone();
            let nick = message.from().and_then(Jid::resource).unwrap_or_default();
            if this.is_nick_taken(nick, &room) {
                return refused(
                    StanzaCondition::Conflict,
                    "an occupant or subscriber of the room already uses this nickname, or a member has reserved it",
                );
            }
            if !xep_0334_hints::is_storable(&message) {
                return refused(StanzaCondition::NotAllowed, "a processing hint forbids storing the message");
            }
            message.remove(|child| child.is("delay", ns::DELAY));
            strip_room_elements(&mut message, &room);
            stamp(&mut message, &this.occupant_id_key.occupant_id(&room));
            this.record_use(effects);
            let id = this.delivery.next_id(now.unix);
            let message = this.publish(now, id, &room, message, effects);
            this.emit_fact(now, RoomFact::MessageHandled(&message), effects);
            Ok(this.ids.encode(id).to_string())
        };
        submission.process(self, |room| &mut room.receipts, now, request, effects, accept)
    }
}
