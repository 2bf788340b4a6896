//! XEP-0288 Bidirectional Server-to-Server Connections, version 1.0.1: sending on a stream that the other server
//! opened. The entity of its domain is offered the stream, and sends on it like on the connection of a component.

use super::limits::BIDI_QUEUE_MAX;
use super::mailbox::DomainBinding;
use bytes::Bytes;
use std::net::IpAddr;
use stentor_engine::{EntityKey, ToSession};
use stentor_runtime::SessionMessage;
use stentor_xmpp::{BareJid, StreamCondition, StreamError};
use tokio::sync::mpsc::{Receiver, channel};

pub(super) struct BidiSender {
    binding: DomainBinding,
    messages: Receiver<(usize, SessionMessage)>,
}

/// A request of the domain's entity.
pub(super) enum BidiCommand {
    Send(Bytes),
    /// End the stream.
    End(StreamError),
}

impl BidiSender {
    /// Offers the stream for stanzas from one of our domains to a domain that the peer has proved.
    pub(super) fn offer(from: Box<str>, to: &str, address: IpAddr) -> Option<Self> {
        let (sender, messages) = channel(BIDI_QUEUE_MAX);
        // The resource is the served domain whose stanzas may be sent.
        let binding =
            DomainBinding::new(EntityKey::Domain(BareJid::new(None, to).ok()?), (from, address), 0, sender)?;
        binding.bind();
        Some(Self { binding, messages })
    }

    /// Waits for the next request of the entity. Dropping the future loses nothing.
    pub(super) async fn recv(&mut self) -> BidiCommand {
        loop {
            let message = self.messages.recv().await;
            if let Some(bidi_command) = self.on_entity_message(message) {
                return bidi_command;
            }
        }
    }

    /// Returns the next request of the entity, if one is already queued.
    pub(super) fn try_recv(&mut self) -> Option<BidiCommand> {
        while let Ok(message) = self.messages.try_recv() {
            if let Some(bidi_command) = self.on_entity_message(Some(message)) {
                return Some(bidi_command);
            }
        }
        None
    }

    fn on_entity_message(&self, message: Option<(usize, SessionMessage)>) -> Option<BidiCommand> {
        match message.map(|(_, message)| message) {
            Some(SessionMessage::User(ToSession::Outbound { stanza, .. })) => Some(BidiCommand::Send(stanza)),
            Some(SessionMessage::User(ToSession::Reattach)) => {
                self.binding.reattach();
                None
            }
            Some(SessionMessage::User(ToSession::End(error))) => Some(BidiCommand::End(error)),
            // The task was too slow. Stanzas without an acknowledgement are sent on the next connection.
            None => Some(BidiCommand::End(StreamCondition::ResourceConstraint.into())),
            Some(SessionMessage::Shutdown { .. }) => {
                Some(BidiCommand::End(StreamCondition::SystemShutdown.into()))
            }
            // The member with the entity cannot be reached. The entity's next owner will send a message.
            Some(SessionMessage::Lost | SessionMessage::User(_) | SessionMessage::Timer(_)) => None,
        }
    }

    /// Reports that the stream has ended. `was_closed` is false if the connection was lost before its end.
    pub(super) fn unbind(&self, was_closed: bool) {
        self.binding.unbind(was_closed);
    }
}
