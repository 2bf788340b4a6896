//! Rules about senders, for messages that a room sends for somebody: invitations and their answers, private messages,
//! and mentions. The sender of the stanza is the room, so the rules are applied to its author too.

use crate::protocol::{Internal, rooms::Author};
use crate::user::User;
use crate::user::received::{Received, Step, refused};
use stentor_engine::Effects;
use stentor_xmpp::{Condition, Jid, Stanza, ns};

/// The author that a message of any room names: the inviter, the person who declines, or the occupant who mentions.
pub(crate) fn named_author(message: &Stanza) -> Option<Jid> {
    message.from().filter(|from| from.is_bare())?;
    let of_invitation = || {
        let x = message.child("x", ns::MUC_USER)?;
        let said = x.child("invite", ns::MUC_USER).or_else(|| x.child("decline", ns::MUC_USER))?;
        Jid::parse(said.attribute("from")?).ok()
    };
    let of_mention = || {
        let mentions = message.child("mentions", "urn:xmpp:mmn:0")?;
        let said = mentions.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
        Jid::parse(said.attribute("from")?).ok()
    };
    of_invitation().or_else(of_mention)
}

impl User {
    /// Stops a message whose author could not send it directly. A room of this server is told, and passes the error on
    /// to the author. Another room gets no error, since it might remove the user for it (XEP-0045 16.1.2).
    pub(crate) fn judge_author(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { stanza, is_kept, .. } = received;
        let author = Author::within(stanza).map(|author| author.jid);
        let is_unwanted = author.iter().any(|it| self.is_blocked(it) || self.is_unwanted_stranger(it))
            || named_author(stanza).is_some_and(|author| self.is_blocked(&author));
        let is_of_own_room = || stanza.from().is_some_and(|from| self.hosts.has_rooms(from.domain()));
        match author {
            _ if is_unwanted && is_kept && is_of_own_room() => {
                Step::Done(refused(Condition::ServiceUnavailable))
            }
            _ if is_unwanted => Step::TAKEN,
            Some(_) => {
                let mut shown = stanza.clone();
                Author::remove_from(&mut shown);
                Step::Done(self.outcome_of(Received { stanza: &shown, ..received }, effects))
            }
            None => Step::Continue,
        }
    }
}
