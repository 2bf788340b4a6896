//! Messages that a backend posts in the room without entering it.

use crate::room::lifecycle::Stage;
use crate::room::occupants::stamp;
use crate::room::{Fact, Room};
use crate::stanza::xep_0334_hints;
use crate::submission::Submission;
use crate::user;
use stentor_engine::{Effects, Now, Reply};
use stentor_xmpp::{Condition, Jid, Stanza, StanzaError, ns};

impl Room {
    /// Stores a submitted message, and sends it to all occupants. The room itself counts as its author. The answer has
    /// its id in the archive.
    pub(crate) fn submitted(
        &mut self,
        now: Now,
        request: &Stanza,
        submission: Submission,
        effects: &mut Effects,
    ) -> Reply {
        if !self.stage.exists() || matches!(self.stage, Stage::Locked) {
            return Reply::NotFound;
        }
        let refused = |condition, text| Err(StanzaError::new(condition).with_text(text));
        let accept = |this: &mut Self, mut message: Stanza, effects: &mut Effects| {
            let (room, nick) = (this.jid.clone(), message.from().and_then(Jid::resource).unwrap_or_default());
            if this.is_anothers(nick, &room) {
                return refused(Condition::Conflict, "somebody in the room has this nickname");
            }
            if !xep_0334_hints::is_lasting(&message) {
                return refused(Condition::NotAllowed, "a hint forbids to store the message");
            }
            message.remove(|child| child.is("x", ns::MUC_USER) || child.is("delay", ns::DELAY));
            user::strip_own(&mut message, &room);
            stamp(&mut message, &this.secret.id_of(&room));
            let id = this.mail.next_id(now.unix);
            let message = this.publish(now, id, &room, message, effects);
            this.tell(now, Fact::Said(&message), effects);
            Ok(this.ids.text(id).to_string())
        };
        submission.decide(self, |it| &mut it.receipts, now, request, effects, accept)
    }
}
