//! Handles the unconfirmed stanzas of a session after its user was lost.

use crate::user::User;
use crate::user::stream_order::is_transient;
use stentor_engine::{Effects, FromSession, Now, UnconfirmedStanza};
use stentor_xmpp::{PresenceType, StanzaKind};

/// Inbound stanzas that a session hands over.
#[derive(Debug)]
pub(crate) struct InboundReplay {
    /// The number of the first.
    pub first: u64,
    pub copies: Vec<UnconfirmedStanza>,
}

impl User {
    /// Handles the unconfirmed stanzas of a session. If the stored count includes a message, the log has it, or its
    /// refusal, so it is skipped. Other stanzas leave no log entry. The count shows that they were handled, but not
    /// that their effects were sent. So they are handled again, which is harmless. If there are several presence
    /// stanzas to all contacts, only the last is replayed. Otherwise contacts would see the client leave and return.
    pub(crate) fn replay(&mut self, now: Now, attachment: u64, replay: InboundReplay, effects: &mut Effects) {
        let last = replay.copies.iter().rposition(is_broadcast);
        let last = last.map_or(0, |last| replay.first + last as u64);
        let mut copies = (replay.first..).zip(replay.copies);
        while let Some((number, copy)) = copies.next() {
            // A stanza may end a resource.
            let Some(index) = self.index_of(attachment) else { return };
            let Some(resource) = self.resources.get_mut(index) else { return };
            let is_new = number > resource.handled;
            resource.handled = number.max(resource.handled);
            if !is_new && number < last && is_broadcast(&copy) {
                continue;
            }
            match copy {
                UnconfirmedStanza::HandledLocally(Some(response)) => self.reply(index, &response, effects),
                UnconfirmedStanza::HandledLocally(None) => {}
                UnconfirmedStanza::Stanza(stanza) if is_new || is_transient(&stanza) => {
                    self.handle_in_order(now, index, number, stanza, effects)
                }
                // It cannot park its stream, because the count of handled stanzas never decreases.
                UnconfirmedStanza::Stanza(stanza) if stanza.kind() != StanzaKind::Message => {
                    self.on_client_stanza(now, index, stanza, effects);
                }
                UnconfirmedStanza::Stanza(_) => {}
            }
            if self.is_held_back(attachment, number) {
                let event = |(number, copy)| match copy {
                    UnconfirmedStanza::Stanza(stanza) => {
                        FromSession::Inbound { attachment, first: number, stanzas: vec![stanza] }
                    }
                    UnconfirmedStanza::HandledLocally(response) => {
                        FromSession::HandledLocally { attachment, number, response }
                    }
                };
                self.parked.append_for_client(attachment, copies.map(event));
                break;
            }
        }
        if let Some(index) = self.index_of(attachment) {
            self.confirm_handled(index, true, effects);
        }
    }
}

/// True if the stanza is presence to all contacts.
fn is_broadcast(copy: &UnconfirmedStanza) -> bool {
    use PresenceType::{Available, Unavailable};
    let UnconfirmedStanza::Stanza(stanza) = copy else { return false };
    stanza.kind() == StanzaKind::Presence
        && stanza.to().is_none()
        && matches!(stanza.presence_type(), Available | Unavailable)
}
