//! Rules about senders, for messages that a room sends for somebody: invitations and their replies, private messages,
//! and mentions. The sender of the stanza is the room, so the rules are applied to its author too.

use crate::protocol::InternalElement;
use crate::protocol::rooms::MessageAuthor;
use crate::user::User;
use crate::user::received::{FilterStep, ReceivedStanza, rejected};
use stentor_engine::Effects;
use stentor_xmpp::{Jid, Stanza, StanzaCondition, ns};

/// The author that a message of any room names: the inviter, the person who declines, or the occupant who mentions.
pub(crate) fn named_author(message: &Stanza) -> Option<Jid> {
    message.from().filter(|from| from.is_bare())?;
    let of_invitation = || {
        let x = message.child("x", ns::MUC_USER)?;
        let element = x.child("invite", ns::MUC_USER).or_else(|| x.child("decline", ns::MUC_USER))?;
        Jid::parse(element.attribute("from")?).ok()
    };
    let of_mention = || {
        let mentions = message.child("mentions", "urn:xmpp:mmn:0")?;
        let element = mentions.child("forwarded", ns::FORWARD)?.child("message", ns::CLIENT)?;
        Jid::parse(element.attribute("from")?).ok()
    };
    of_invitation().or_else(of_mention)
}

impl User {
    /// Stops a message whose author could not send it directly. A room of this server gets an error, and passes it on
    /// to the author. A remote room gets none, since it might remove the user for it (XEP-0045 16.1.2).
    pub(crate) fn filter_by_author(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { stanza, is_reliable, .. } = received;
        let author = MessageAuthor::from_stanza(stanza).map(|author| author.jid);
        let is_unwanted =
            author.as_ref().is_some_and(|jid| self.is_blocked(jid) || self.is_unwanted_non_contact(jid))
                || named_author(stanza).is_some_and(|author| self.is_blocked(&author));
        let is_of_own_room = || stanza.from().is_some_and(|from| self.hosts.is_room_service(from.domain()));
        match author {
            _ if is_unwanted && is_reliable && is_of_own_room() => {
                FilterStep::Done(rejected(StanzaCondition::ServiceUnavailable))
            }
            _ if is_unwanted => FilterStep::CONSUMED,
            Some(_) => {
                let mut shown = stanza.clone();
                MessageAuthor::remove_from(&mut shown);
                FilterStep::Done(self.run_filters(ReceivedStanza { stanza: &shown, ..received }, effects))
            }
            None => FilterStep::Continue,
        }
    }
}
