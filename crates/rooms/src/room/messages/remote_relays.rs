//! The last invitations and private messages to other servers. Such a server accepts a message first, and may refuse it
//! later by an error. They are not stored, so an error that arrives after a takeover reaches nobody.

use crate::room::Room;
use std::collections::VecDeque;
use stentor_engine::{Effects, Now};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza};

/// Messages that are remembered.
const RELAYS_MAX: usize = 64;

/// A message that the room has passed to a person on another server.
#[derive(Debug)]
struct RemoteRelay {
    recipient: BareJid,
    /// The sender that the recipient sees: the room for an invitation, and an occupant for a private message.
    shown_sender: Jid,
    /// The original message without its content. The error is built from it.
    header: Stanza,
}

/// The remembered messages, newest first.
#[derive(Debug, Default)]
pub(crate) struct RemoteRelays(VecDeque<RemoteRelay>);

impl RemoteRelays {
    /// Remembers a message. `original` has the sender, the address and the id with which it reached the room.
    pub(super) fn record(
        &mut self,
        recipient: BareJid,
        shown_sender: Jid,
        original: (&Jid, &Jid, Option<&str>),
    ) {
        let (from, to, id) = original;
        let mut header = Stanza::message(MessageType::Normal);
        header.set_from(Some(from.clone()));
        header.set_to(Some(to.clone()));
        header.set_id(id);
        self.0.truncate(RELAYS_MAX - 1);
        self.0.push_front(RemoteRelay { recipient, shown_sender, header });
    }

    /// Removes and returns the message that this error refuses.
    fn take_rejected(&mut self, error: &Stanza) -> Option<RemoteRelay> {
        let (from, to) = error.from().zip(error.to())?;
        let index = self.0.iter().position(|relay| {
            relay.recipient.as_str() == from.bare()
                && relay.shown_sender == *to
                && relay.header.id() == error.id()
        })?;
        self.0.remove(index)
    }
}

impl Room {
    /// Passes on an error of another server to the sender, if it refuses an invitation or a private message.
    pub(super) fn on_remote_rejection(&mut self, now: Now, error: &Stanza, effects: &mut Effects) {
        let Some(mut why) = error.error() else { return };
        let Some(relay) = self.remote_relays.take_rejected(error) else { return };
        let is_invitation = relay.shown_sender.is_bare();
        if is_invitation {
            why = self.on_invitation_failed(now, &relay.recipient, why, effects);
        }
        if let Some(reply) = relay.header.error_reply(why) {
            self.hosts.send(reply, effects);
        }
    }
}
