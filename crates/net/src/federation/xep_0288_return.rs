//! XEP-0288 Bidirectional Server-to-Server Connections, version 1.0.1: sending on a stream that the other server
//! opened. The entity of its domain is offered the stream, and sends on it like on the connection of a component.

use super::limits::RETURNED_MAX;
use super::mailbox::Bound;
use bytes::Bytes;
use std::net::IpAddr;
use stentor_engine::{Key, ToSession};
use stentor_runtime::SessionMessage;
use stentor_xmpp::{BareJid, StreamCondition, StreamError};
use tokio::sync::mpsc::{Receiver, channel};

pub(super) struct Return {
    bound: Bound,
    messages: Receiver<(usize, SessionMessage)>,
}

/// A request of the domain's entity.
pub(super) enum Wanted {
    Send(Bytes),
    /// End the stream.
    End(StreamError),
}

impl Return {
    /// Offers the stream for stanzas from one of our domains to a domain that the peer has proved.
    pub(super) fn offer(from: Box<str>, to: &str, address: IpAddr) -> Option<Self> {
        let (sender, messages) = channel(RETURNED_MAX);
        // The resource is the served domain whose stanzas may be sent.
        let bound = Bound::new(Key::Domain(BareJid::new(None, to).ok()?), (from, address), 0, sender)?;
        bound.bind();
        Some(Self { bound, messages })
    }

    /// Waits for the next request of the entity. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> Wanted {
        loop {
            let message = self.messages.recv().await;
            if let Some(wanted) = self.told(message) {
                return wanted;
            }
        }
    }

    /// The next request of the entity, if it is there already.
    pub(super) fn more(&mut self) -> Option<Wanted> {
        while let Ok(message) = self.messages.try_recv() {
            if let Some(wanted) = self.told(Some(message)) {
                return Some(wanted);
            }
        }
        None
    }

    fn told(&self, message: Option<(usize, SessionMessage)>) -> Option<Wanted> {
        match message.map(|(_, message)| message) {
            Some(SessionMessage::User(ToSession::Outbound { stanza, .. })) => Some(Wanted::Send(stanza)),
            Some(SessionMessage::User(ToSession::Reattach)) => {
                self.bound.reattach();
                None
            }
            Some(SessionMessage::User(ToSession::End(error))) => Some(Wanted::End(error)),
            // The task was too slow. Stanzas without an acknowledgement are sent on the next connection.
            None => Some(Wanted::End(StreamCondition::ResourceConstraint.into())),
            Some(SessionMessage::Shutdown { .. }) => {
                Some(Wanted::End(StreamCondition::SystemShutdown.into()))
            }
            // The member with the entity cannot be reached. The entity's next owner will send a message.
            Some(SessionMessage::Lost | SessionMessage::User(_) | SessionMessage::Timer(_)) => None,
        }
    }

    /// The stream is over. `was_closed` is false if the connection was lost before its end.
    pub(super) fn leave(&self, was_closed: bool) {
        self.bound.leave(was_closed);
    }
}
